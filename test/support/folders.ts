import { mkdtempDisposableSync, realpathSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Creates a temporary folder, whose path has no symbolic link. Call `remove` to delete it, or declare it with `using`. */
export function temporaryFolder(name: string): ReturnType<typeof mkdtempDisposableSync> {
  return mkdtempDisposableSync(join(realpathSync(tmpdir()), `rollcall-${name}-`))
}
