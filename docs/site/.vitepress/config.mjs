import { readFileSync } from 'node:fs'
import { defineConfig } from 'vitepress'
import api from '../build/pages/api/typedoc-sidebar.json' with { type: 'json' }

const base = `${process.env.BASE_PATH ?? ''}/`

/** These would crowd the guide out of the search results. */
const UNSEARCHED = /^(index|source\/|CONTRIBUTING|CHANGELOG|docs\/(internals\/|index))/

/** The sections and links of docs/README.md. */
const contents = readFileSync('build/pages/docs/index.md', 'utf8')
  .split(/^## /m)
  .slice(1)
  .map((section) => ({
    text: section.split('\n')[0],
    collapsed: section.startsWith('Internals'),
    items: Array.from(section.matchAll(/\[(.+)\]\((.+?)(?:index)?\.md\)/g), ([, text, link]) => ({ text, link })),
  }))

/** The parts of TypeDoc's pages that only repeat a signature, or name something internal. */
const REDUNDANT = [
  /(?<=^# [\w :]+)\\<.*/, // the type parameters in the title
  /^#{4,} (Call|Get) Signature\n/gm,
  /^## Example\n|^## Extends\n\n- `GuardedEmitter`\n/gm,
  /^#{4,} Returns\n\n.+\n(?=\n#|\n\*\*\*|\n?$(?![\s\S]))/gm, // a type with no description
  /^#{4,} (Type )?Parameters\n\n(?!.*Description)(\|.*\n)+/gm,
  /^#+ (Overrides|Inherited from|Sort Strategy)\n\n.+\n/gm,
]

/** Shortens an API page, and links the pages that doc comments cite by their path in the package. */
function tidied(page) {
  const short = REDUNDANT.reduceRight((text, pattern) => text.replace(pattern, ''), page)
  return short.replace(/docs\/[\w/-]+\.md/g, '[$&](/$&)')
}

/** A type like `Promise<ResponseTo<Messages[Name]>>` has no spaces, so a line would break in the middle of a name. */
function withBreaksInTypes(page) {
  return page.replaceAll('\\<', '\\<<wbr>')
}

/** Copies each column's heading to its cells, because style.css shows a table's rows one below the other on a phone. */
function labelTableCells({ tokens }) {
  let headings = []
  let column = 0
  for (const [index, token] of tokens.entries()) {
    if (token.type === 'table_open') headings = []
    if (token.type === 'tr_open') column = 0
    if (token.type === 'th_open') headings.push(tokens[index + 1].children.map(({ content }) => content).join(''))
    if (token.type === 'td_open') token.attrSet('data-heading', headings[column++])
  }
}

/**
 * Splits a search into words, and drops those that only make it a question. Otherwise "how" would find every heading
 * that starts with it. VitePress sends this function to the browser as text, so it can't use anything outside itself.
 */
function searchWords(search) {
  const filler = new Set(
    `how what why when where which who is are do does can should
    i my we you it a an the to of in on for with if and or`.split(/\s+/),
  )
  const contraction = /(?<=\p{L})['’]\p{L}+/gu // the "s" of "what's" would find every word that starts with it
  // As in `cluster.join()`. The many sections about these words would outrank the method.
  const receiver = /\b(cluster|membership|partitions)[.#](?=\w)/gi
  const text = search.replace(contraction, '').replace(receiver, '')

  const words = text.match(/[\p{L}\p{N}_-]+/gu) ?? []
  const keywords = words.filter((word) => !filler.has(word.toLowerCase()))
  return keywords.length > 0 ? keywords : words
}

/**
 * How much a match of `word` counts in the section at the URL `id`. A method or property of `Membership` ranks high for
 * its own name, followed by that of `Partitions`. Otherwise the generated API ranks low, because it repeats event names
 * in every signature. Like `searchWords`, this function is sent to the browser as text.
 */
function searchWeight(id, word) {
  if (id.endsWith(`/Membership.html#${word}`)) return 3
  if (id.endsWith(`/Partitions.html#${word}`)) return 1
  return id.includes('/api/') ? 0.3 : 1
}

// biome-ignore lint/style/noDefaultExport: VitePress requires it
export default defineConfig({
  title: 'rollcall',
  description: 'Cluster membership and failure detection for Node.js',
  base,
  head: [['link', { rel: 'icon', href: `${base}logo.svg` }]],
  srcDir: 'build/pages',
  outDir: 'build/site',
  cacheDir: 'build/cache',
  transformPageData(page) {
    if (page.relativePath.startsWith('api/')) page.frontmatter.pageClass = 'api'
  },
  markdown: {
    theme: { light: 'github-light-default', dark: 'github-dark-default' }, // comments have enough contrast
    config(md) {
      md.core.ruler.before('normalize', 'api-pages', (state) => {
        if (state.env.relativePath?.startsWith('api/')) state.src = withBreaksInTypes(tidied(state.src))
      })
      md.core.ruler.push('table-cells', labelTableCells)
    },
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
    logo: { src: '/logo.svg', alt: '' },
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        _render: (source, env, md) => (UNSEARCHED.test(env.relativePath) ? '' : md.render(source, env)),
        miniSearch: {
          // Keeps `member-dead` as one word.
          options: { tokenize: (text) => text.split(/[^\p{L}\p{N}_-]+/u).filter(Boolean) },
          searchOptions: {
            tokenize: searchWords,
            fuzzy: 0.1,
            boostDocument: searchWeight,
          },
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
