// A test that's wrong inside a callback has to fail under each test runner, and only the real runner can show that.
const { once } = require('node:events')

/** For each kind of callback, hands one to the member, and makes the member call it. */
const KINDS = {
  'event listener': ({ membership }, call) => membership.on('user-event', call),
  'watch listener': ({ membership }, call) => membership.watch(call),
  'onEvent listener': ({ membership }, call) => membership.onEvent('go', call),
  'onQuery listener': ({ membership }, call) => membership.serf.onQuery('go', call),
  'onMessage handler': ({ membership }, call) => membership.onMessage('go', call),
  'whileOwner task': ({ membership }, call) => membership.whileOwner('job', call),
  'seeds function': ({ membership }, call) => void membership.join(call),
  timer: ({ clock }, call) => clock.after(10, call),
}

/** @param test the runner's function that declares a test. `checkEqual` is an assertion that its users would write */
exports.testAssertions = (Cluster, test, checkEqual) => {
  /** Resolves to the error that fails the run, if there is one. */
  async function failureOf(use, call, expectedErrors) {
    const sim = new Cluster({ seed: 1, expectedErrors, service: (setup) => setup })
    await sim.start(1)
    const member = sim.member('m-1')
    use(sim.service('m-1'), call)
    void member.sendEvent('go')
    void member.send('m-1', 'go')
    member.serf.query('go')
    return sim
      .run(2000)
      .then(() => sim.close())
      .catch((error) => error)
  }

  for (const [kind, use] of Object.entries(KINDS)) {
    test(`a failed assertion in an async ${kind} fails a simulated run, unless it's declared`, async () => {
      const call = async () => checkEqual(1, 2)
      checkEqual((await failureOf(use, call))?.message.split(':')[0], `m-1's ${kind} threw`)
      checkEqual(await failureOf(use, call, () => true), undefined)
    })
  }

  test('so does one after a promise of Node.js', async () => {
    const task = (signal) => once(signal, 'abort').then(() => checkEqual(1, 2))
    checkEqual((await failureOf(KINDS['whileOwner task'], task))?.name, 'SimulationError')
  })
}
