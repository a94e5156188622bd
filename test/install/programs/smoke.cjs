// What each tool runs: two encrypted members use the main functions, and two simulated members start. Rejects if
// anything does not work.
exports.smoke = async (Membership, Cluster) => {
  process.exitCode = 1 // in case the process ends before the last line
  if (Membership !== require('rollcall').Membership || Cluster !== require('rollcall/sim').Cluster)
    throw new Error('smoke test: import and require give different classes')
  const options = { bind: '127.0.0.1:0', profile: 'local', probeTimeoutMs: 900, secretKey: 'cm9sbGNhbGwtc21va2UtMQ==' }
  const one = new Membership({ ...options, name: 'one' })
  const two = new Membership({ ...options, name: 'two' })
  const events = []
  for (const type of ['member-join', 'user-event', 'member-left']) one.on(type, () => events.push(type))
  two.serf.onQuery('ping', (_, { respond }) => respond('pong'))
  two.onMessage('size', (payload) => payload.length)

  await one.join([])
  const { joined } = await two.join([one.local.address])
  two.sendEvent('hello')
  const responses = await one.serf.query('ping', undefined, { names: ['two'], timeoutMs: 5000 }).collect()
  const rtt = await one.serf.ping('two')
  // The receiver stops reading after 2 MiB, and continues later.
  const sizes = await Promise.all([1, 2, 3].map(() => one.send('two', 'size', new Uint8Array(1e6))))
  await two.leave()
  await one.destroy()

  const result = JSON.stringify([joined.length, events, responses.length, rtt > 0, sizes])
  if (result !== '[1,["member-join","user-event","member-left"],1,true,[1000000,1000000,1000000]]')
    throw new Error(`smoke test: ${result}`)

  const cluster = new Cluster({ seed: 1 })
  await cluster.start(2)
  await cluster.settle()
  await cluster.close()
  process.exitCode = 0
}
