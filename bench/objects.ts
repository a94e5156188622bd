// Prints the tables about `onePerKey` in docs/reference/benchmarks.md: what a request and a WebSocket cost through
// another instance, beside the usual alternatives, and what opens, joins and leaves cost. Takes a few minutes. Needs
// Linux, `haproxy` and `redis-server`. The first run installs the packages of objects/package.json.
//
//   npm run bench bench/objects.ts
//   npm run bench -- bench/objects.ts --only requests --beside ../old/dist    also measures another build
//   npm run bench -- bench/objects.ts --only clusters --sizes 3x1000,30x100000
//   npm run bench -- bench/objects.ts --only handshakes --node /opt/node-24/bin/node
//
// `--rows` and `--columns` take regular expressions, which select from the table of requests. With `--profile FOLDER`,
// each Node.js server writes a CPU profile there.
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { measureClusters } from './objects/clusters.ts'
import { options, printTable } from './objects/processes.ts'
import { countHandshakes, measureRequests } from './objects/requests.ts'

const folder = fileURLToPath(new URL('objects', import.meta.url))
const wants = (part: string): boolean => options.only?.split(',').includes(part) ?? true
const goals: [what: string, measured: string, goal: string][] = []

console.log(`${availableParallelism()} cores, Node ${execFileSync(options.node, ['--version'], { encoding: 'utf8' })}`)
if (wants('requests')) {
  if (!existsSync(`${folder}/node_modules`)) execFileSync('npm', ['install', '--no-package-lock'], { cwd: folder })
  const { request, webSocket } = await measureRequests()
  goals.push(['CPU time of a forwarded `GET`, relative to `http-proxy`', request.toFixed(1), '3'])
  goals.push(['the same for a new WebSocket', webSocket.toFixed(1), '3'])
}
if (wants('handshakes')) goals.push(['TLS handshakes for 1,000 requests in turn', `${await countHandshakes()}`, '1'])
if (wants('clusters')) {
  const { instances, objects, messages, leaveBlockMs } = await measureClusters()
  goals.push([`messages for each \`open\` after a join, with ${instances} instances`, messages, '0'])
  goals.push([`longest block of the event loop in a leave with ${objects} objects`, `${leaveBlockMs} ms`, '50 ms'])
}
printTable(['', 'measured', 'goal'], goals)
