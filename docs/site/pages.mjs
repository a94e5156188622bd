// Copies the repository's Markdown to build/pages, starting at the README and following its links. The originals stay
// plain Markdown with relative links, so they read well on GitHub and test/package/readme.test.ts can check them.
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, extname, join } from 'node:path/posix'

const ROOT = '../..'
const OUT = 'build/pages'
/** On GitHub, a link to one of these leads to its doc comments. Here it leads to the page generated from them. */
const API_PAGES = {
  'src/membership/membership.ts': 'api/rollcall/classes/Membership.md',
  'src/sim/cluster.ts': 'api/rollcall/sim/classes/Cluster.md',
}
const LANGUAGES = { '.ts': 'ts', '.js': 'js', '.cjs': 'js', '.sh': 'sh' }
const PICTURE = /\.(svg|png)$/

rmSync(OUT, { recursive: true, force: true })
const files = new Set(['README.md'])
for (const file of files) {
  if (file in API_PAGES) continue
  if (PICTURE.test(file)) cpSync(join(ROOT, file), join(OUT, file))
  else write(pageOf(file), file.endsWith('.md') ? withSiteLinks(file) : listingOf(file))
}
const playground = readFileSync('build/playground.html', 'utf8')
write('public/playground.html', playground.replace(/href="[^"]*README\.md"/, 'href="./"'))

function pageOf(file) {
  if (PICTURE.test(file)) return file
  if (file.endsWith('.md')) return file.replace('README.md', 'index.md')
  return API_PAGES[file] ?? `source/${file.replaceAll('.', '-')}.md`
}

/** Also queues the files that the page links to. */
function withSiteLinks(page) {
  const text = readFileSync(join(ROOT, page), 'utf8')
  return text.replace(/\]\((?!\w+:|#)([^)\s#]+)/g, (_, link) => {
    const file = join(dirname(page), link)
    files.add(file)
    return `](/${pageOf(file)}`
  })
}

function listingOf(file) {
  const [fence, source] = ['`'.repeat(4), readFileSync(join(ROOT, file), 'utf8')]
  const head = `---\naside: false\n---\n# ${basename(file)}\n\n\`${file}\``
  return `${head}\n\n${fence}${LANGUAGES[extname(file)] ?? 'text'}\n${source}${fence}\n`
}

function write(path, text) {
  mkdirSync(dirname(join(OUT, path)), { recursive: true })
  writeFileSync(join(OUT, path), text)
}
