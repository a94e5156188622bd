// Reads the keyring file (the `keyringPath` option) when a member starts, or creates the file if it's missing.
import { DecodeError, messageOf, StorageError } from '../../base/errors.ts'
import { tracer } from '../../base/trace.ts'
import type { Storage } from '../../driver/host.ts'
import { formatKeyringFile, MAX_KEYRING_FILE_BYTES, parseKeyringFile } from '../../serf/files/keyring-file.ts'
import type { Keyring } from '../../wire/layers/keyring.ts'

const trace = tracer('keys')

/**
 * Returns the secret keys in the keyring file. If the file is missing, creates it with the keys in `initial`. No error
 * message includes a key.
 * @throws StorageError if the file is invalid or inaccessible, or if it's missing and there's no `initial`
 */
export async function openKeyring(
  storage: Pick<Storage, 'readFile' | 'replaceFile' | 'realPath'>,
  path: string,
  initial: Keyring | undefined,
): Promise<Keyring> {
  // We call `realPath` only because it refuses a FIFO. Opening one would block a thread until something writes to it,
  // even in `process.exit`. We then read `path` itself, because `--permission` may not allow a symlink's target.
  const read = () => storage.realPath(path).then(() => storage.readFile(path, MAX_KEYRING_FILE_BYTES))
  const bytes = await orStorageError(path, "can't read the keyring file", read)
  if (bytes !== undefined) return parseKeyring(path, bytes)

  if (initial === undefined) {
    throw new StorageError(path, "the keyring file doesn't exist. Create it, or set secretKey")
  }

  const isSecret = true
  const write = () => storage.replaceFile(path, formatKeyringFile(initial.keys), isSecret)
  await orStorageError(path, "can't create the keyring file", write)
  trace('created %s', path)
  return initial
}

/** Runs `task`. If the task fails, throws a `StorageError` that describes `problem` and its cause. */
async function orStorageError<Result>(path: string, problem: string, task: () => Promise<Result>): Promise<Result> {
  try {
    return await task()
  } catch (error) {
    throw new StorageError(path, `${problem}: ${messageOf(error)}`, error)
  }
}

function parseKeyring(path: string, bytes: Uint8Array): Keyring {
  try {
    const keyring = parseKeyringFile(bytes)
    trace('read %d keys from %s', keyring.keys.length, path)
    return keyring
  } catch (error) {
    if (error instanceof DecodeError) throw new StorageError(path, `invalid keyring file: ${error.message}`)
    throw error
  }
}
