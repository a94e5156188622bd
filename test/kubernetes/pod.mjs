// Runs in each pod, inside the documented service. Adds jobs, tasks and routes to it, and reports what they do to the
// test by UDP. support/reports.ts describes the reports, and `PodOptions` in support/manifests.ts the options.
import { randomUUID } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { hostname } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'

const options = JSON.parse(process.env.TEST_OPTIONS)
const { reportTo, tickMs, jobs, tasks, isBroken = false, ignoresRole = false, taskStopMs = 0 } = options
const sender = { pod: hostname(), instance: randomUUID() }
const socket = createSocket('udp4').unref()

// The service imports this file, so it waits too.
if (options.startAt > Date.now()) await sleep(options.startAt - Date.now())

export function instrument(cluster, server) {
  report('start')
  reportOutput(process.stdout, 'log')
  reportOutput(process.stderr, 'warning')
  for (const type of ['member-join', 'member-suspect', 'member-dead', 'member-left']) {
    cluster.on(type, ({ member }) => report(type, { name: member.name }))
  }
  cluster.on('user-event', ({ name }) => report('user-event', { name }))
  if (isBroken) cluster.setReady(false)
  runJobs(cluster, server)
  runTasks(cluster)
  serve(cluster, server)
}

function report(type, details) {
  socket.send(JSON.stringify({ at: Date.now(), ...sender, type, ...details }), reportTo.port, reportTo.host, () => {})
}

function reportOutput(stream, type) {
  const write = stream.write.bind(stream)
  stream.write = (text, ...rest) => {
    report(type, { text: String(text).trim().slice(0, 1000) })
    return write(text, ...rest)
  }
}

/** Every job is due at every tick. All pods share one clock, so they agree on the ticks. */
function runJobs(cluster, server) {
  const filter = ignoresRole ? { tags: {} } : {}
  let tick = Math.floor(Date.now() / tickMs)
  const runDue = () => {
    // Like a cron library, catches up on ticks if the timer was late.
    while (tick < Math.floor(Date.now() / tickMs)) {
      report('tick', {
        tick: ++tick,
        jobs: jobs.filter((job) => cluster.isOwner(job, filter)),
        members: cluster.members().length,
        isReady: cluster.isReady && server.listening,
        isBroken,
      })
    }
    setTimeout(runDue, tickMs + 1 - (Date.now() % tickMs))
  }
  runDue()
}

function runTasks(cluster) {
  for (const key of tasks) {
    cluster.whileOwner(key, async (signal) => {
      report('task-start', { key })
      if (!signal.aborted) await once(signal, 'abort')
      if (taskStopMs > 0) await sleep(taskStopMs)
      report('task-stop', { key })
    })
  }
}

function serve(cluster, server) {
  cluster.onMessage('echo', (payload) => payload)
  const [documentedHandler] = server.listeners('request')
  server.removeAllListeners('request').on('request', async (request, response) => {
    const [, route, argument] = request.url.split('/')
    if (route === 'health' && isBroken) return response.writeHead(500).end()
    if (route === 'wait') {
      request.resume()
      await sleep(Number(argument))
      // A request that outlives the membership couldn't send messages any more.
      return response.writeHead(cluster.status === 'closed' ? 500 : 200).end()
    }
    if (route === 'owners') {
      const [owner] = cluster.owners(argument)
      const failure = await cluster.send(owner?.name, 'echo', argument).then(() => undefined, String)
      if (failure !== undefined) console.error(failure)
      return response.writeHead(failure === undefined ? 200 : 502).end()
    }
    documentedHandler(request, response)
  })
}
