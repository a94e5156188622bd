// A machine's simulated disk: files in memory, and the faults that a test can inject. Operations take no virtual time,
// unless the disk is stuck. The files survive when a process exits or crashes.
import { copyOf } from '../../base/bytes.ts'
import { OptionsError } from '../../base/errors.ts'
import type { Storage } from '../../driver/host.ts'

/**
 * A way for a simulated disk to fail:
 * - `full`: writes larger than the free space fail.
 * - `read-only`: all writes fail.
 * - `sync`: `fsync` fails, so no file can be replaced.
 * - `stuck`: every operation hangs until the fault is cleared.
 */
export type DiskFault = 'full' | 'read-only' | 'sync' | 'stuck'

/** A process that uses the disk. */
interface Process {
  /** True once the process has crashed (`SimHost.kill`). Its pending disk operations then never complete. */
  readonly hasEnded: boolean
}

/** How the transcript describes each fault. */
const FAULT_DESCRIPTIONS: Readonly<Record<DiskFault, string>> = {
  full: 'disk is full',
  'read-only': 'disk is read-only',
  sync: 'disk fails to sync',
  stuck: 'disk is stuck',
}

/**
 * A member's in-memory disk, as returned by `sim.disk(name)`. Use it to inject disk faults, or to inspect and edit
 * the snapshot and keyring files.
 */
export class SimDisk implements Storage {
  readonly #files = new Map<string, Uint8Array>()
  /** The free space, in bytes, while the fault is `full`. */
  roomBytes = 0
  /** How many operations each fault has failed or blocked. */
  readonly effects: Record<DiskFault, number> = { full: 0, 'read-only': 0, sync: 0, stuck: 0 }
  /**
   * Called with a description when a fault is set or cleared, and when the disk is erased.
   * @internal
   */
  onChange: ((description: string) => void) | undefined
  #fault: DiskFault | undefined
  /** One function for each operation that hangs on the `stuck` fault. Calling it resumes the operation. */
  #waitingOperations: (() => void)[] = []

  /** The current fault. Assign one to inject it, or `undefined` to clear it and let blocked operations continue. */
  get fault(): DiskFault | undefined {
    return this.#fault
  }

  set fault(fault: DiskFault | undefined) {
    if (fault !== this.#fault) this.onChange?.(fault === undefined ? 'disk works again' : FAULT_DESCRIPTIONS[fault])
    this.#fault = fault

    if (fault === 'stuck') return
    for (const resume of this.#waitingOperations.splice(0)) resume()
  }

  /** Simulates a full disk with `roomBytes` of free space. Replaces any current fault. */
  fill(roomBytes = 0): void {
    if (!(roomBytes >= 0)) throw new OptionsError('roomBytes', roomBytes, 'must be 0 or more')
    this.fault = 'full'
    this.roomBytes = roomBytes
  }

  /** Deletes all files and clears the fault. */
  erase(): void {
    this.fault = undefined
    this.#files.clear()
    this.onChange?.('disk is replaced with an empty one')
  }

  /** Returns a file's content, or `undefined` if it doesn't exist. Ignores faults. */
  content(path: string): Uint8Array | undefined {
    return this.#files.get(path)
  }

  /** Creates or overwrites a file. Ignores faults. */
  put(path: string, bytes: Uint8Array): void {
    this.#files.set(path, copyOf(bytes))
  }

  /**
   * Returns one process's view of the disk. Operations still pending when the process crashes never complete.
   * @internal
   */
  mount(process: Process): Storage {
    const ifRunning = async <Value>(work: () => Promise<Value>): Promise<Value> => {
      await this.#waitWhileStuck()
      // A process that has crashed mustn't touch the disk or run any more code, so its operation hangs forever.
      if (process.hasEnded) await new Promise(() => {})
      return work()
    }

    return {
      readFile: (path, maxBytes) => ifRunning(() => this.readFile(path, maxBytes)),
      replaceFile: (path, bytes) => ifRunning(() => this.replaceFile(path, bytes)),
      realPath: (path) => ifRunning(() => this.realPath(path)),
    }
  }

  /** Reads a file as a member would, so it hangs while the disk is `stuck`. */
  async readFile(path: string, maxBytes: number): Promise<Uint8Array | undefined> {
    await this.#waitWhileStuck()
    const bytes = this.content(path)
    if (bytes !== undefined && bytes.length > maxBytes) throw new Error(`${path} is larger than ${maxBytes} bytes`)
    return bytes && copyOf(bytes)
  }

  /** Writes a file as a member would, subject to the current fault. */
  async replaceFile(path: string, bytes: Uint8Array): Promise<void> {
    await this.#waitWhileStuck()

    if (this.#fault === 'read-only') throw this.#fail('read-only', 'EROFS', 'read-only file system')
    if (this.#fault === 'full' && bytes.length > this.roomBytes) {
      throw this.#fail('full', 'ENOSPC', 'no space left on device')
    }
    if (this.#fault === 'sync') throw this.#fail('sync', 'EIO', 'i/o error')

    this.put(path, bytes)
  }

  /** Resolves to `path` itself, since there are no symlinks. */
  async realPath(path: string): Promise<string> {
    await this.#waitWhileStuck()
    return path
  }

  /** Counts a failure caused by `fault`, and returns an error with a `code`, like the errors of Node.js. */
  #fail(fault: DiskFault, code: string, message: string): Error {
    this.effects[fault]++
    return Object.assign(new Error(`${code}: ${message}`), { code })
  }

  async #waitWhileStuck(): Promise<void> {
    if (this.#fault === 'stuck') this.effects.stuck++
    while (this.#fault === 'stuck') await new Promise<void>((resume) => this.#waitingOperations.push(resume))
  }
}
