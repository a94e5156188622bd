// Runs tests as run.ts does, and reports which code ran: once for the tests themselves, and once for `src`.
//
//   npm run coverage                              the tests of `npm test`
//   tsx test/coverage.ts test/unit/wire           only these
import { spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { CoverageReport } from 'monocart-coverage-reports'

const RAW = resolve('coverage/raw')
/** Saves the code that tsx generates. Without it, the report can't find the statements, and its figures are wrong. */
const SAVE_CODE = ['--import', 'monocart-coverage-reports/register']

rmSync('coverage', { recursive: true, force: true })
const args = ['--import', 'tsx', 'test/run.ts', ...process.argv.slice(2), '--', ...SAVE_CODE]
const { status } = spawnSync(process.execPath, args, {
  env: { ...process.env, NODE_V8_COVERAGE: RAW },
  stdio: 'inherit',
})
for (const folder of ['test', 'src']) {
  console.log(`\n${folder}: coverage/${folder}/index.html`)
  const report = new CoverageReport({
    outputDir: `coverage/${folder}`,
    reports: ['text-summary', 'html', 'json'],
    entryFilter: ({ url }) => url.startsWith(`${pathToFileURL(folder)}/`),
  })
  await report.addFromDir(RAW)
  await report.generate()
}
process.exitCode = status ?? 1
