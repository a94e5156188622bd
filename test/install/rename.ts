// Sets the name under which the package is published, as "Once" in RELEASING.md describes. Afterwards, every page and
// example installs and imports the package by that name. The project, its command, its debug output, its metrics and
// its traces are still called rollcall.
//
//   npm run rename -- @acme/rollcall
//
// The build and the tests read the name from package.json, so this is only a search and replace in the tracked files.
// `mentionsOf` lists the forms that it finds. If you mention the package's name anywhere, use one of them.
import { readFileSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { join } from 'node:path'
import { PACKAGE, ROOT } from '../support/built.ts'
import { run } from '../support/run.ts'

const VALID_NAME = /^(@[a-z\d][a-z\d._-]*\/)?[a-z\d][a-z\d._-]*$/
/** These two are npm's rules for a new package. */
const MAX_NAME_LENGTH = 214
const RESERVED_NAMES = ['node_modules', 'favicon.ico']

const newName = nameFrom(process.argv.slice(2))
const files = await readCommittedFiles()
if (newName !== PACKAGE) refuseIfInUse(newName)

let changedCount = 0
for (const [path, text] of files) {
  const published = path.endsWith('.md') ? withoutTarballs(text) : text
  const renamed = published.replace(mentionsOf(PACKAGE, path), newName)
  if (renamed === text) continue

  writeFileSync(join(ROOT, path), renamed)
  changedCount++
}

// Another name changes the length of lines, and the order of imports.
await outputOf('npm', 'run', 'format')
console.log(`The package is called ${newName}. Changed ${changedCount} files: check them with git diff, and commit.`)

function nameFrom(args: readonly string[]): string {
  const [name] = args
  if (name === undefined || args.length > 1) fail('pass one name, as in: npm run rename -- @acme/rollcall')

  const invalid = `${JSON.stringify(name)} isn't a valid package name`
  if (!VALID_NAME.test(name)) {
    fail(`${invalid}. Use name or @scope/name, where each part starts with a-z or 0-9, and may also contain - . _`)
  }
  if (name.length > MAX_NAME_LENGTH)
    fail(`${invalid}: it has ${name.length} characters, and the limit is ${MAX_NAME_LENGTH}`)
  if (isBuiltin(name) || RESERVED_NAMES.includes(name)) fail(`${invalid}: Node.js or npm reserves it`)
  return name
}

/** Returns the text of each tracked file, by path. All must be committed, so that `git restore .` undoes the rename. */
async function readCommittedFiles(): Promise<Map<string, string>> {
  const changes = await outputOf('git', 'status', '--porcelain')
  if (changes !== '') fail(`there are uncommitted changes. Commit or stash them first:\n${changes.trimEnd()}`)

  const paths = (await outputOf('git', 'ls-files', '-z')).split('\0').filter((path) => path !== '')
  return new Map(paths.map((path) => [path, readFileSync(join(ROOT, path), 'utf8')]))
}

/** If we took the name of a package that we import, such as a dependency, a later rename would replace both. */
function refuseIfInUse(name: string): void {
  for (const [path, text] of files) {
    if (mentionsOf(name, path).test(text)) fail(`${path} already uses "${name}" for something else. Pick another name`)
  }
}

/** Until the first release, the pages say that the packages aren't on npm yet, and install them from files. */
function withoutTarballs(page: string): string {
  return page
    .replace(/<!-- unpublished -->.*?<!-- published -->\n*/gs, '')
    .replace(/\/path\/to\/(\S+)-[\d.]+\.tgz/g, '$1')
    .replaceAll('git+file:///path/to/', '')
    .replace(/(?<=^COPY .*) \S+\.tgz/gm, '')
}

/** Matches `name` wherever it means the package in that file, and not the project or the command. */
function mentionsOf(name: string, path: string): RegExp {
  const forms = [
    { before: /(from |import |import\(|require\(|resolve\()['"]/, after: /(\/sim)?['"]/ },
    { before: /`/, after: /\/sim`/ },
    { before: /npm install /, after: /[\s`]/ },
    { before: /node_modules\//, after: /\// },
  ]
  if (path === 'package.json' || path === 'package-lock.json') forms.push({ before: /"name": "/, after: /"/ })
  if (path === 'tsconfig.json' || path === 'examples/socket.io/package.json') {
    forms.push({ before: /"/, after: /(\/\*)?":/ })
  }

  const literal = name.replaceAll('.', '\\.')
  return new RegExp(
    forms.map(({ before, after }) => `(?<=${before.source})${literal}(?=${after.source})`).join('|'),
    'g',
  )
}

async function outputOf(program: string, ...args: string[]): Promise<string> {
  const { code, output } = await run(program, args, ROOT)
  if (code !== 0) fail(`${program} ${args.join(' ')} has failed:\n${output.trimEnd()}`)
  return output
}

function fail(problem: string): never {
  console.error(`rename: ${problem}`)
  process.exit(1)
}
