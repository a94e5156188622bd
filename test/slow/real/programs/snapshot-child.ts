// A member with a snapshot in a separate process, to be killed. It sends events all the time. Over Node's IPC channel,
// it reports each content of the snapshot, each member that has joined, each user event and each warning.
//
//   node snapshot-child.ts <label> <snapshot path> <address to bind> <number of this run> <events per second> [<seed>]
import { Membership } from '../../../../src/index.ts'
import { replaceFile } from '../../../../src/node/files.ts'
import { nodeHost } from '../../../../src/node/host.ts'
import { PATIENT_STREAMS } from '../../../support/loopback.ts'

/** What the process reports. */
export type SnapshotReport =
  | { readonly kind: 'started'; readonly incarnation: number }
  | { readonly kind: 'replaced'; readonly text: string }
  | { readonly kind: 'event'; readonly lamportTime: number; readonly run: string }
  | { readonly kind: 'joined'; readonly name: string }
  | { readonly kind: 'warning'; readonly code: string }

const [, , label = '', snapshotPath = '', bind = '', run = '', rate = '0', seed] = process.argv
const BATCH_MS = 20

async function replaceReported(path: string, bytes: Uint8Array, isSecret: boolean): Promise<void> {
  await replaceFile(path, bytes, isSecret)
  report({ kind: 'replaced', text: new TextDecoder().decode(bytes) })
}

const { storage } = nodeHost()
const host = { ...nodeHost(), storage: { ...storage, replaceFile: replaceReported } }
const membership = new Membership({
  name: 'mortal',
  bind,
  profile: 'local',
  ...PATIENT_STREAMS,
  label,
  tags: { run },
  snapshotPath,
  host,
})
membership.on('member-join', ({ member }) => report({ kind: 'joined', name: member.name }))
membership.on('warning', ({ code }) => report({ kind: 'warning', code }))
membership.on('user-event', ({ name, lamportTime }) => report({ kind: 'event', lamportTime, run: name }))
if (seed === undefined) await membership.start()
else await membership.join([seed], { required: true })
report({ kind: 'started', incarnation: membership.local.incarnation })

let pending = 0
setInterval(() => {
  for (pending += (Number(rate) * BATCH_MS) / 1000; pending >= 1; pending--) membership.sendEvent(run)
}, BATCH_MS)
process.once('disconnect', () => process.exit(1))

function report(message: SnapshotReport): void {
  process.send?.(message)
}
