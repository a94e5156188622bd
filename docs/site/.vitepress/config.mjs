import { readFileSync } from 'node:fs'
import { defineConfig } from 'vitepress'
import api from '../build/pages/api/typedoc-sidebar.json' with { type: 'json' }

/** These would crowd the guide out of the search results. */
const UNSEARCHED = /^(source\/|CONTRIBUTING|CHANGELOG|docs\/(internals\/|index))/

/** The sections and links of docs/README.md. */
const contents = readFileSync('build/pages/docs/index.md', 'utf8')
  .split(/^## /m)
  .slice(1)
  .map((section) => ({
    text: section.split('\n')[0],
    collapsed: section.startsWith('Internals'),
    items: Array.from(section.matchAll(/\[(.+)\]\((.+?)(?:index)?\.md\)/g), ([, text, link]) => ({ text, link })),
  }))

// biome-ignore lint/style/noDefaultExport: VitePress requires it
export default defineConfig({
  title: 'rollcall',
  description: 'Cluster membership and failure detection for Node.js',
  base: `${process.env.BASE_PATH ?? ''}/`,
  srcDir: 'build/pages',
  outDir: 'build/site',
  cacheDir: 'build/cache',
  markdown: {
    // Doc comments cite pages by their path in the package.
    config: (md) =>
      md.core.ruler.before('normalize', 'cited-pages', (state) => {
        if (state.env.relativePath?.startsWith('api/')) state.src = state.src.replace(/docs\/[\w/-]+\.md/g, '[$&](/$&)')
      }),
    // GitHub's anchors, so that one link works in both places.
    anchor: {
      slugify: (text) =>
        text
          .toLowerCase()
          .replace(/[^\p{L}\p{N}_ -]/gu, '')
          .replaceAll(' ', '-'),
    },
  },
  themeConfig: {
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        _render: (source, env, md) => (UNSEARCHED.test(env.relativePath) ? '' : md.render(source, env)),
        miniSearch: {
          // Keeps `member-dead` as one word.
          options: { tokenize: (text) => text.split(/[^\p{L}\p{N}_-]+/u).filter(Boolean) },
          // The generated API repeats event names in every signature, so it ranks lower.
          searchOptions: { combineWith: 'AND', fuzzy: 0.1, boostDocument: (id) => (id.includes('/api/') ? 0.3 : 1) },
        },
      },
    },
    nav: [
      { text: 'Guide', link: '/docs/guide/getting-started' },
      { text: 'API', link: '/api/rollcall/classes/Membership' },
      { text: 'Playground', link: '/playground.html', target: '_self' },
    ],
    sidebar: { '/api/': api, '/': contents },
  },
})
