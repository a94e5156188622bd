// Keeps a second process away from a folder. Each process listens on a socket in the folder. If that process has
// crashed, its socket refuses connections, so the next process can use the folder.
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, realpathSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'

/** Throws if another process uses the folder. If two processes start at the same moment, at most one of them gets it. */
export async function lock(folder: string): Promise<void> {
  if (process.platform === 'win32') {
    // On Windows, Node.js has named pipes instead of Unix sockets. Only one process at a time can listen on a name.
    const id = createHash('sha256').update(realpathSync.native(folder)).digest('hex')
    await once(createServer().listen(`\\\\.\\pipe\\log-${id}`).unref(), 'listening')
    return
  }
  const own = `${randomBytes(4).toString('hex')}.lock`
  await once(createServer().listen(join(folder, own)).unref(), 'listening')
  for (const name of readdirSync(folder).filter((file) => file.endsWith('.lock') && file !== own)) {
    const socket = connect(join(folder, name))
    const isInUse = await once(socket, 'connect').then(Boolean, () => false)
    if (isInUse) throw new Error(`another process uses the folder ${folder}`)
    rmSync(join(folder, name), { force: true })
  }
}
