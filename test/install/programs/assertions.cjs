// The simulator has to recognize the errors of a test runner's `expect`, and only the real runner can show that.
const { once } = require('node:events')

/** Declares tests with the `test` and `expect` of Jest or Vitest. `mock` is `jest.fn` or `vi.fn`. */
exports.testAssertions = (Cluster, { test, expect, mock }) => {
  expect.extend({ toBeOdd: (number) => ({ pass: number % 2 === 1, message: () => `${number} is even` }) })

  /** Runs `task` with `whileOwner`, and resolves to the error that fails the run, if there is one. */
  async function failureOf(task) {
    const sim = new Cluster({ seed: 1, service: ({ membership }) => membership.whileOwner('job', task) })
    await sim.start(1)
    return sim
      .run(2000)
      .then(() => sim.close())
      .catch((error) => error)
  }

  const failedAssertions = {
    'a matcher': () => expect(1).toBe(2),
    'a custom matcher': () => expect(2).toBeOdd(),
    'a matcher that gets the wrong type': () => expect(undefined).toBeGreaterThan(0),
    resolves: () => expect(Promise.reject(new Error('down'))).resolves.toBe(1),
    'a matcher after a promise of Node.js': (signal) => once(signal, 'abort').then(() => expect(1).toBe(2)),
  }
  for (const [title, task] of Object.entries(failedAssertions)) {
    test(`${title} fails a simulated run`, async () => {
      expect((await failureOf(task))?.name).toBe('SimulationError')
    })
  }

  test("a mock's error doesn't fail a simulated run", async () => {
    const task = mock().mockRejectedValue(new TypeError('down'))
    expect(await failureOf(task)).toBeUndefined()
    expect(task).toHaveBeenCalled()
  })
}
