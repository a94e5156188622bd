// examples/playground in a real browser. Needs `chromium`.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { type Page, startBrowser } from './browser.ts'
import { examplesPlace } from './support.ts'

/** Takes at least 100 seconds. */
const MAX_CHECKS = 2_000
const SENTENCE = `document.querySelector('[aria-live]')?.innerText.replaceAll('\u2011', '-')`
const EVENTS = `document.querySelector('[role=log]')?.innerText`

test('another instance runs the job after a kill, and two after a split', { timeout: 300_000 }, async (t) => {
  const [url, file] = await startPlayground(t)
  const open = await startBrowser(t)
  const page = await open(url)
  const [, owner] = await shown(page, /^(web-\d) runs the job\./)
  await page.evaluate(`document.querySelector('[value="kill ${owner}"]').click()`)
  const [sentence, next] = await shown(page, new RegExp(`^${owner} was killed\\. (web-\\d) runs its job\\.$`))
  assert.notEqual(next, owner)

  await page.evaluate(`document.querySelector('#share').click()`)
  const replay = await open(`${pathToFileURL(file)}${await page.evaluate('location.hash')}`)
  await shown(replay, new RegExp(`^${sentence}$`))

  await replay.evaluate(`document.querySelector('#split').click()`)
  await shown(replay, /^The network is split\. web-\d and web-\d each run the job\.$/)
})

test('lists the last 40 member events, and which instance got each', { timeout: 300_000 }, async (t) => {
  const [url] = await startPlayground(t)
  const open = await startBrowser(t)
  const page = await open(`${url}#seed=7`)
  const press = (button: string) => page.evaluate(`document.querySelector('[value="${button}"]').click()`)
  await shown(page, /web-1 got member-join +web-2/, EVENTS)
  await press('kill web-2')
  for (const peer of [1, 3, 4, 5]) await shown(page, new RegExp(`web-${peer} got member-dead +web-2`), EVENTS)
  await wait(500) // or it would count as a double tap
  await press('kill web-2') // restarts it
  await shown(page, /member-dead +web-2.*web-1 got member-join +web-2/s, EVENTS)
  await press('split')
  await shown(page, /web-1 got member-suspect web-5.*web-1 got member-dead +web-5/s, EVENTS)
  await shown(page, /^40$/, `document.querySelectorAll('[role=log] b').length`)
  await press('split') // heals it
  await shown(page, /member-dead +web-5.*web-1 got member-join +web-5/s, EVENTS)
  assert.equal(await page.evaluate(`document.querySelectorAll('[role=log] b').length`), 40)
})

test('a double tap kills, and a copied link has the whole run and plays in the same tab', {
  timeout: 300_000,
}, async (t) => {
  const [url] = await startPlayground(t)
  const open = await startBrowser(t)
  const steps = 'seed=7&5000.5=kill+web-1&900000.5=split'
  const page = await open(`${url}#${steps}`)
  const copyLink = () => page.evaluate(`document.querySelector('#share').click(), location.hash`)
  await shown(page, /^web-1 was killed/)
  assert.equal(await copyLink(), `#${steps}`)

  // A press ends the replay, so the split never happens.
  await page.evaluate(`for (const tap of [1, 2]) document.querySelector('[value="kill web-2"]').click()`)
  await shown(page, /^web-2 was killed/)
  const link = String(await copyLink())
  assert.match(link, /^#seed=7&5000\.5=kill\+web-1&[\d.]+=kill\+web-2$/)

  await page.evaluate('window.isOldRun = true')
  await page.send('Page.navigate', { url: `${url}/${link}` })
  await shown(page, /^undefined$/, 'window.isOldRun')
  await shown(page, /^web-2 was killed/)
})

test('says how to pick another port if its own is taken', { timeout: 300_000 }, async (t) => {
  const [url] = await startPlayground(t)
  const { status, stderr } = spawnSync(process.execPath, ['--import', 'tsx', 'examples/playground/main.ts'], {
    cwd: await examplesPlace(),
    env: { ...process.env, PORT: new URL(url).port },
    encoding: 'utf8',
  })
  assert.equal(status, 1)
  assert.match(stderr, /^The port is in use\. Pick another, as in PORT=7901/m)
})

test('without the site, the logo loads and links to the README', { timeout: 300_000 }, async (t) => {
  const [url, file] = await startPlayground(t)
  const open = await startBrowser(t)
  for (const address of [url, pathToFileURL(file).href]) {
    const page = await open(address)
    await shown(page, /runs the job/)
    assert.ok(await page.evaluate(`document.querySelector('header img').naturalWidth`))
    const link = new URL(String(await page.evaluate(`document.querySelector('header a').href`)))
    await page.send('Page.close')
    if (link.protocol === 'https:') continue // package.json lists a home page
    const text = link.protocol === 'file:' ? readFileSync(link, 'utf8') : await (await fetch(link)).text()
    assert.match(text, /^# rollcall/)
  }
})

/** Waits until the page's sentence, or another expression, matches. */
async function shown(page: Page, pattern: RegExp, expression = SENTENCE): Promise<RegExpExecArray> {
  let sentence = ''
  for (let check = 0; check < MAX_CHECKS; check++) {
    sentence = String(await page.evaluate(expression))
    const match = pattern.exec(sentence)
    if (match !== null) return match
    await wait(50)
  }
  return assert.fail(`the page does not show ${pattern}, but: ${sentence}`)
}

/** Starts the example. Returns the URL and the file that it prints. */
async function startPlayground(t: TestContext): Promise<[url: string, file: string]> {
  const child = spawn(process.execPath, ['--import', 'tsx', 'examples/playground/main.ts'], {
    cwd: await examplesPlace(),
    env: { ...process.env, PORT: '0' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.after(() => child.kill('SIGKILL'))
  let output = ''
  for await (const text of child.stdout.setEncoding('utf8')) {
    output += text
    const [, url, file] = /^(http:\S+)\n.*: (\S+)\n/.exec(output) ?? []
    if (url !== undefined && file !== undefined) return [url, file]
  }
  return assert.fail(`examples/playground has ended: ${output}`)
}
