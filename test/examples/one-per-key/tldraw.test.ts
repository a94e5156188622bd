// examples/one-per-key/tldraw, with the real editor in two pages. Needs `chromium`. This also takes the screenshot:
//
//   npm run build && SCREENSHOT=docs/pictures/tldraw.png npx tsx test/run.ts test/examples/one-per-key/tldraw.test.ts
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { type Page, startBrowser } from '../browser.ts'
import { Deployment, install, LIMIT, until } from './harness.ts'

const BUILD = 'npx esbuild client.jsx --bundle --minify --jsx=automatic --outdir=public/bundle'
const SIZE = { width: 560, height: 400 }
/** Runs before the page's own scripts. */
const RECORD_CLOSES = `window.closes = []
  window.WebSocket = class extends WebSocket {
    constructor(...all) {
      super(...all)
      this.addEventListener('open', () => this.addEventListener('close', ({ code }) => closes.push(code)))
    }
  }`
const application = await install('tldraw')

test('tldraw: both pages have every shape after a scale-up, a rolling restart and a crash', LIMIT, async (t) => {
  await application.shell(application.documented(BUILD))
  const open = await startBrowser(t)
  const deployment = await Deployment.start(t, application, 'node server.js')
  const openEditor = async (): Promise<Page> => {
    const page = await open('about:blank')
    await page.send('Page.enable')
    await page.send('Page.addScriptToEvaluateOnNewDocument', { source: RECORD_CLOSES })
    await page.send('Emulation.setDeviceMetricsOverride', { ...SIZE, deviceScaleFactor: 1, mobile: false })
    await page.send('Page.navigate', { url: `${deployment.url}/?room=test` })
    await until('the editor has loaded', () => page.evaluate('window.editor !== undefined'))
    return page
  }
  const pages = [await openEditor(), await openEditor()]
  const closes = () => Promise.all(pages.map((page) => page.evaluate('closes.splice(0)') as Promise<number[]>))

  const drawn: string[] = []
  const draw = async (user: number): Promise<void> => {
    const id = `shape:${drawn.length}`
    // Below the visible area, so that they cost no rendering.
    const shape = { id, type: 'geo', x: 0, y: 1000 + drawn.length }
    drawn.push(id)
    await pages[user]!.evaluate(`void editor.createShape(${JSON.stringify(shape)})`)
  }
  const expectShapes = async (editors: Page[]): Promise<void> => {
    const ids = JSON.stringify(drawn)
    for (const page of editors)
      await until('a page has every shape', () => page.evaluate(`${ids}.every((id) => editor.getShape(id))`))
  }
  /** Both users keep drawing while `disturb` runs. */
  const drawDuring = async (disturb: () => Promise<void>): Promise<void> => {
    const load = deployment.load(['0', '1'], (user) => draw(Number(user)))
    await load.progress()
    await disturb()
    await load.progress()
    await load.stop()
    await expectShapes(pages)
  }

  await drawDuring(() => deployment.scaleUp())
  assert.deepEqual(await closes(), [[], []])
  assert.equal(deployment.opens.length, 1)

  const holder = await deployment.holderOf('test')
  await drawDuring(() => deployment.restart(holder))
  assert.deepEqual(await closes(), [[1012], [1012]])
  assert.notEqual(await deployment.holderOf('test'), holder)

  await drawDuring(() => deployment.rollingRestart())
  t.diagnostic(`close codes in the rolling restart: ${JSON.stringify(await closes())}`)
  await drawDuring(async () => deployment.kill(await deployment.holderOf('test')))
  t.diagnostic(`close codes after kill -9: ${JSON.stringify(await closes())}`)
  if (process.env.SCREENSHOT) writeFileSync(process.env.SCREENSHOT, await screenshot(pages, await open('about:blank')))
  // A new page has only what the server has.
  await expectShapes([await openEditor()])
  t.diagnostic(`${drawn.length} shapes, and the room opened ${deployment.opens.length} times`)
})

/** Lets each user draw a shape, and returns a PNG of the pages side by side. */
async function screenshot(pages: Page[], canvas: Page): Promise<Buffer> {
  const capture = async (page: Page) => (await page.send<{ data: string }>('Page.captureScreenshot')).data
  for (const [at, page] of pages.entries()) {
    const [geo, color, name] = at === 0 ? ['cloud', 'blue', 'left'] : ['ellipse', 'orange', 'right']
    const paragraph = { type: 'paragraph', content: [{ type: 'text', text: `drawn on the ${name}` }] }
    const props = { geo, color, fill: 'solid', w: 200, h: 140, richText: { type: 'doc', content: [paragraph] } }
    await page.evaluate(`editor.user.updateUserPreferences({ name: '${name}', color: '${color}' })
      void editor.createShape(${JSON.stringify({ type: 'geo', x: 50 + 250 * at, y: 80 + 30 * at, props })})`)
    await page.send('Input.dispatchMouseEvent', { type: 'mouseMoved', x: 170 + 250 * at, y: 230 + 30 * at })
  }
  const isComplete = `document.body.innerText.match(/left|right/g).length >= 3 && document.fonts.status === 'loaded'`
  for (const page of pages) await until('a page shows both shapes and a cursor', () => page.evaluate(isComplete))
  const images = (await Promise.all(pages.map(capture))).map((data) => `<img src="data:image/png;base64,${data}">`)
  const size = { width: 2 * SIZE.width + 12, height: SIZE.height + 8, deviceScaleFactor: 1, mobile: false }
  await canvas.send('Emulation.setDeviceMetricsOverride', size)
  await canvas.evaluate(`document.body.style = 'display: flex; gap: 4px; margin: 4px; background: #999'
    document.body.innerHTML = '${images.join('')}'`)
  await until('the images have loaded', () => canvas.evaluate('[...document.images].every((image) => image.complete)'))
  return Buffer.from(await capture(canvas), 'base64')
}
