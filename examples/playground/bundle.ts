// Bundles a script that imports `rollcall/sim`, so that it runs in a browser.
import { fileURLToPath } from 'node:url'
import { build, type Plugin } from 'esbuild'

/** Stubs out Node.js built-ins. The simulator has its own network and disks, so it needs very little. */
const withoutNode: Plugin = {
  name: 'without-node',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^node:/ }, ({ path }) => ({ path, namespace: 'node' }))
    onLoad({ filter: /./, namespace: 'node' }, () => ({
      contents: `exports.hostname = () => 'browser'; exports.uptime = () => 0
        exports.AsyncResource = class { runInAsyncScope = (task) => task() }
        exports.AsyncLocalStorage = class { run = (_store, task) => task(); getStore() {} }`,
    }))
  },
}

export async function bundle(script: URL): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(script)],
    bundle: true,
    format: 'esm',
    minify: true,
    write: false,
    plugins: [withoutNode],
  })
  return outputFiles[0]!.text
}
