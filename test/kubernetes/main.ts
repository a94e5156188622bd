// Runs the scenarios in the arguments, or all of them, as one test each. run.sh starts this program inside the cluster.
import { test } from 'node:test'
import { select } from './scenarios/index.ts'
import { App } from './support/app.ts'

for (const { name, title, run } of select(process.argv.slice(2))) {
  test(`${name}: ${title}`, async (t) => {
    const app = new App(name, (line) => t.diagnostic(line))
    try {
      await app.create()
      await run(app)
    } catch (error) {
      await app.printState()
      throw error
    } finally {
      await app.remove()
    }
  })
}
