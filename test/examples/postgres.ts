// Starts a PostgreSQL server for one test. It listens only on a Unix socket in a temporary folder.
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { chownSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { temporaryFolder } from '../support/folders.ts'

const INSTALLED = '/usr/lib/postgresql'

export interface Postgres {
  /** The environment in which `pg` and `psql` connect to this server. */
  readonly env: NodeJS.ProcessEnv
  /** Resolves to the rows, one on each line. */
  query(sql: string): Promise<string>
  /** Stops the server abruptly, which drops its connections. */
  stop(): Promise<unknown>
  start(): Promise<unknown>
  /** Suspends the server's processes, so that connections and queries hang. */
  freeze(): Promise<void>
  resume(): void
}

export async function startPostgres(t: { after(stop: () => unknown): void }): Promise<Postgres> {
  assert.ok(existsSync(INSTALLED), 'this test needs PostgreSQL: apt-get install postgresql')
  const bin = join(INSTALLED, readdirSync(INSTALLED).at(-1)!, 'bin')
  const { path: folder, remove } = temporaryFolder('postgres')
  // PostgreSQL refuses to run as root.
  const idOf = (flag: string): number => Number(execFileSync('id', [flag, 'postgres']))
  const user = process.getuid?.() === 0 ? { uid: idOf('-u'), gid: idOf('-g') } : undefined
  if (user !== undefined) chownSync(folder, user.uid, user.gid)
  const env = { ...process.env, PGHOST: folder, PGUSER: 'test', PGDATABASE: 'postgres', PGDATA: join(folder, 'data') }
  const run = async (program: string, ...words: string[]): Promise<string> =>
    (await promisify(execFile)(join(bin, program), words, { ...user, env, cwd: folder })).stdout
  await run('initdb', '--username=test', '--auth=trust', '--no-sync')
  const start = () => run('pg_ctl', 'start', '--log=log', `--options=-k ${folder} -c listen_addresses= -c fsync=off`)
  const stop = () => run('pg_ctl', 'stop', '--mode=immediate')
  await start()
  const suspended: number[] = []
  const resume = (): void => {
    for (const pid of suspended.splice(0).reverse()) process.kill(pid, 'SIGCONT')
  }
  t.after(async () => {
    resume()
    if (existsSync(join(env.PGDATA, 'postmaster.pid'))) await stop()
    remove()
  })

  const query = (sql: string) => run('psql', '--tuples-only', '--no-align', '--command', sql)
  const suspend = (pid: string): void => {
    process.kill(Number(pid), 'SIGSTOP')
    suspended.push(Number(pid))
  }
  const freeze = async (): Promise<void> => {
    const [server = ''] = readFileSync(join(env.PGDATA, 'postmaster.pid'), 'utf8').split('\n')
    suspend(server)
    // The suspended server neither starts nor reaps a child, so this list stays valid.
    const { stdout } = await promisify(execFile)('pgrep', ['--parent', server])
    for (const child of stdout.trimEnd().split('\n')) suspend(child)
  }
  return { env, query, stop, start, freeze, resume }
}
