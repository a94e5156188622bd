// Kills a member with a snapshot under load, many times. The file must be complete, and the member must rejoin each
// time.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { freeAddress } from '../loopback/support.ts'
import { killRepeatedly } from '../slow/real/support/snapshot-kills.ts'

const { values } = parseArgs({
  options: { kills: { type: 'string', default: '50' }, seed: { type: 'string', default: '1' } },
})
const folder = mkdtempSync(join(tmpdir(), 'rollcall-kills-'))
try {
  const report = await killRepeatedly(
    join(folder, 'snapshot'),
    await freeAddress(),
    Number(values.kills),
    Number(values.seed),
  )
  console.log(
    `${report.kills} kills from seed ${values.seed}: the file was complete, and the member rejoined each time`,
  )
  console.log(`the file was written ${report.writes} times; ${report.events} events were delivered`)
  console.log(
    `from the start of a process until all members listed it as alive: at most ${(report.slowestReturnMs / 1000).toFixed(1)} s`,
  )
} finally {
  rmSync(folder, { recursive: true })
}
