// Starts a PostgreSQL server for one test. It listens only on a Unix socket in a temporary folder.
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'

const INSTALLED = '/usr/lib/postgresql'

export interface Postgres {
  /** The environment in which `pg` and `psql` connect to this server. */
  readonly env: NodeJS.ProcessEnv
  /** Resolves to the rows, one on each line. */
  query(sql: string): Promise<string>
}

export async function startPostgres(t: { after(stop: () => unknown): void }): Promise<Postgres> {
  assert.ok(existsSync(INSTALLED), 'this test needs PostgreSQL: apt-get install postgresql')
  const bin = join(INSTALLED, readdirSync(INSTALLED).at(-1)!, 'bin')
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-postgres-'))
  // PostgreSQL refuses to run as root.
  const idOf = (flag: string): number => Number(execFileSync('id', [flag, 'postgres']))
  const user = process.getuid?.() === 0 ? { uid: idOf('-u'), gid: idOf('-g') } : undefined
  if (user !== undefined) chownSync(folder, user.uid, user.gid)
  const env = { ...process.env, PGHOST: folder, PGUSER: 'test', PGDATABASE: 'postgres', PGDATA: join(folder, 'data') }
  const run = async (program: string, ...words: string[]): Promise<string> =>
    (await promisify(execFile)(join(bin, program), words, { ...user, env, cwd: folder })).stdout
  await run('initdb', '--username=test', '--auth=trust', '--no-sync')
  await run('pg_ctl', 'start', '--log=log', `--options=-k ${folder} -c listen_addresses= -c fsync=off`)
  t.after(() => run('pg_ctl', 'stop', '--mode=immediate').finally(() => rmSync(folder, { recursive: true })))
  return { env, query: (sql) => run('psql', '--tuples-only', '--no-align', '--command', sql) }
}
