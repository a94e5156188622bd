// All docs, doc comments and examples shut down as docs/guide/graceful-shutdown.md does, because their code gets pasted
// into services. This file reads that code, and shutdown-in-service.ts shows that the guide's forms work.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ROOT } from '../support/built.ts'

const SIGNAL_HANDLER = /process\.(on|once)\((\w+|['"]SIG)/
const CLOSED_LISTENER = /\.(on|once)\(['"]closed['"]/
const EXITS_AFTER_LEAVE = /\.leave\([^)]*\)\.then\(\(\) => process\.exit\(|await \w+\.leave\(.*process\.exit\(/s
const EXITS_ONLY_ON_ERROR = /^.*\(\{ error \}\) => error && [\w.]+\(1\)\)/
/** Next.js exits by itself once its requests have finished, and an exit in this file would cut those short. */
const EXITED_BY_FRAMEWORK = 'examples/next-cache-handler.cjs'

const files = ['README.md', ...['docs', 'examples', 'src'].flatMap(filesIn)]

test('a signal handler that calls leave() exits afterwards, or an open server would keep the process running', () => {
  const leaving = listenersLike(SIGNAL_HANDLER).filter(({ code }) => code.includes('.leave('))
  assert.ok(leaving.length > 0)

  for (const { file, code } of leaving) {
    if (file !== EXITED_BY_FRAMEWORK) assert.match(code, EXITS_AFTER_LEAVE, `${file}:\n${code}`)
  }
})

test("a closed listener exits only on an error, or a test's teardown would end the test run", () => {
  const exiting = listenersLike(CLOSED_LISTENER).filter(({ code }) => code.includes('process.exit'))
  assert.ok(exiting.length > 0)

  for (const { file, code } of exiting) assert.match(code, EXITS_ONLY_ON_ERROR, `${file}:\n${code}`)
})

/** Returns the pages and programs in a folder, but nothing that's installed or built. */
function filesIn(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`
    if (/^(node_modules$|dist$|build$|\.)/.test(entry.name)) return []
    if (entry.isDirectory()) return filesIn(path)
    return /\.(md|[cm]?[jt]s)$/.test(path) ? [path] : []
  })
}

/** Finds the statements that add such a listener. `code` is the statement, followed by the functions that it names. */
function listenersLike(firstLine: RegExp): { file: string; code: string }[] {
  return files.flatMap((file) => {
    const lines = readFileSync(join(ROOT, file), 'utf8').split('\n')
    return statementsLike(firstLine, lines).map((statement) => {
      const names = statement.match(/\w+/g)!.join('|')
      const declaration = new RegExp(`function (${names})\\(|const (${names}) = (async )?\\(`)
      return { file, code: [statement, ...statementsLike(declaration, lines)].join('\n') }
    })
  })
}

/** Returns each matching line, together with the lines that are indented under it. */
function statementsLike(firstLine: RegExp, lines: readonly string[]): string[] {
  const indentOf = (line: string): number => line.search(/\S/)
  return lines.flatMap((first, start) => {
    if (!firstLine.test(first)) return []
    const end = lines.findIndex((line, index) => index > start && line !== '' && indentOf(line) <= indentOf(first))
    return lines.slice(start, end).join('\n')
  })
}
