// test/sim/transcripts has a text for each run of transcript-runs.ts, so that a protocol change shows in the diff.
//
//   npm run transcripts      renews the texts; rejected if CI=true
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { Cluster } from '../../../src/sim/cluster.ts'
import { OPTIONS, RUNS, type Run } from './transcript-runs.ts'

const FOLDER = new URL('../../sim/transcripts/', import.meta.url)

/** Returns the stored texts by file name. */
export function storedTranscripts(): Readonly<Record<string, string>> {
  const files = readdirSync(FOLDER).filter((file) => file.endsWith('.txt'))
  return Object.fromEntries(files.map((file) => [file, readFileSync(new URL(file, FOLDER), 'utf8')]))
}

/** Repeats the runs, and returns their texts by file name. */
export async function currentTranscripts(): Promise<Readonly<Record<string, string>>> {
  const texts: Record<string, string> = {}
  for (const [name, run] of Object.entries(RUNS)) texts[`${name}.txt`] = await transcriptOf(run)
  return texts
}

async function transcriptOf({ title, members, options, before, run }: Run): Promise<string> {
  const cluster = new Cluster({
    seed: 1,
    transcript: 'packets',
    latencyMs: 0,
    spreadMs: 0,
    options: { ...OPTIONS, ...options, internal: { ...OPTIONS.internal, ...options?.internal } },
  })
  await cluster.start(members)
  await cluster.settle({ withinMs: 3_600_000 })
  await cluster.run(2_000) // until no broadcast is pending
  await before?.(cluster)
  const from = cluster.transcript.length
  const startMs = cluster.now
  await run(cluster)
  const lines = cluster.transcript.slice(from).trimEnd().split('\n')
  await cluster.close()
  return `${title}\n\n${readable(lines, startMs).join('\n')}\n`
}

/**
 * Shortens a transcript to one line for each event, packet and message on a stream. Leaves out what can differ without
 * a change of the protocol: sizes, sequence numbers and the texts of warnings.
 */
function readable(lines: readonly string[], startMs: number): readonly string[] {
  const result: string[] = []
  for (const line of lines) {
    const [, ms, subject, rest = ''] = /^ *([\d.]+) +(\S+) +(.*)$/.exec(line) ?? []
    if (/^<- |^=> \S+ stream (dialled|opened|accepted|ended|destroyed)/.test(rest)) continue
    const seconds = (Math.max(0, Number(ms) - startMs) / 1_000).toFixed(1).padStart(4)
    const text = `${seconds}  ${subject} ${rest}`
      .replace(/ \(\d+ B\)$/, '')
      .replaceAll(/\b(ping|n?ack) \d+/g, '$1')
      .replace(/( warning [\w-]+): .*/, '$1')
      .replace(/(\S+) <= (\S+):/, '$2 => $1:')
    // A lost packet has two lines: `a -> b: ping` and `a -> b loss: ping`. The second one replaces the first one.
    const sent = text.replace(/( -> [^: ]+) [\w-]+:/, '$1:')
    const at = sent === text ? -1 : result.lastIndexOf(sent)
    if (at === -1) result.push(text)
    else result[at] = text
  }
  return result
}

async function renew(): Promise<void> {
  if (process.env.CI === 'true') throw new Error('transcripts cannot be renewed if CI=true')
  const texts = await currentTranscripts()
  rmSync(FOLDER, { recursive: true, force: true })
  mkdirSync(FOLDER)
  for (const [file, text] of Object.entries(texts)) writeFileSync(new URL(file, FOLDER), text)
}

if (import.meta.main) await renew()
