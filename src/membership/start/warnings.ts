// The warnings for problems with the keyring file or the snapshot, which a member finds when it starts. `startMember`
// only collects these warnings, and lifecycle.ts emits them after the start.
import type { WarningCode } from '../../base/errors.ts'
import type { OpenedSnapshot } from '../../driver/snapshot-file.ts'
import type { Keyring } from '../../wire/layers/keyring.ts'
import type { ResolvedOptions } from '../options.ts'

/** The `name` of a snapshot that names no member: a new snapshot, or one that Serf wrote. */
const NO_NAME = ''

export interface StartWarning {
  readonly code: WarningCode
  readonly message: string
}

/** Returns a warning if the keyring in use, which may come from the keyring file, differs from `secretKey`. */
export function keyringWarnings(options: ResolvedOptions, inUse: Keyring | undefined): StartWarning[] {
  const { keyring: fromSecretKey, keyringPath } = options
  if (fromSecretKey === undefined || inUse === undefined) return []
  if (comparableText(fromSecretKey) === comparableText(inUse)) return []

  const problem = `secretKey is ignored, because the keyring file ${keyringPath} exists and its keys differ`
  const ifFileIsRight = 'After a rotation with keyring, update secretKey'
  const ifFileIsOld = 'If this member missed the rotation, or to use secretKey instead, delete the file and restart'
  return [{ code: 'keyring-differs', message: `${problem}. ${ifFileIsRight}. ${ifFileIsOld}` }]
}

/** Returns a string for comparing keyrings. It depends on the primary key and the set of keys, not on their order. */
function comparableText({ primary, keys }: Keyring): string {
  return `${primary} ${keys.map(String).sort().join(' ')}`
}

/**
 * Returns a warning for each problem with the snapshot: it belongs to another member, it has invalid lines, or the
 * previous process exited without calling `leave()`.
 */
export function snapshotWarnings(options: ResolvedOptions, snapshot: OpenedSnapshot | undefined): StartWarning[] {
  if (snapshot === undefined) return []
  const { name, snapshotPath } = options
  const { skipped } = snapshot

  if (belongsToOtherMember(snapshot)) {
    const problem = `the snapshot ${snapshotPath} belongs to "${snapshot.name}", but this member is "${name}"`
    const result = "The file is ignored, so this member won't rejoin automatically"
    const advice = "If it's a copy, delete it. Otherwise, fix snapshotPath or name"
    return [{ code: 'storage-failed', message: `${problem}. ${result}. ${advice}` }]
  }

  const warnings: StartWarning[] = []
  if (skipped.length > 0) {
    const message = `skipped ${skipped.length} invalid line(s) in the snapshot, starting at line ${skipped[0]}`
    warnings.push({ code: 'message-invalid', message })
  }
  if (snapshot.hasIncompleteLine) {
    const message = "skipped the last line of the snapshot, because it doesn't end in a newline and may be incomplete"
    warnings.push({ code: 'message-invalid', message })
  }

  // rollcall writes the member's name into its snapshots. So if this snapshot has a name, a rollcall process used it.
  const isFromPreviousProcess = snapshot.name !== NO_NAME
  if (isFromPreviousProcess && !snapshot.hasLeft) {
    const problem = "the previous process with this snapshot didn't call leave(). It may have crashed"
    const causes = 'still be running, or have missed SIGTERM because it was started by a shell or npm'
    warnings.push({ code: 'no-leave', message: `${problem}, ${causes}` })
  }
  return warnings
}

/**
 * Returns true if the snapshot and the `name` option each give a member name, and the two names differ. In that case,
 * `SnapshotFile.open` returns the snapshot without a `file`.
 */
export function belongsToOtherMember({ file }: OpenedSnapshot): boolean {
  return file === undefined
}
