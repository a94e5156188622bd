// Mutation testing of src/one-per-key: plants faults that are drawn from a seed, one at a time, and reports which of
// them the tests in `npm test` notice. It works on a copy of the project.
//
//   npm run mutants -- 1 30         30 faults from seed 1
//   npm run mutants -- 1 30 7 12    only numbers 7 and 12 of that draw
import { spawn } from 'node:child_process'
import { cpSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from '@typescript/typescript6'
import { Random } from '../../src/base/random.ts'
import { ROOT, temporaryFolder } from '../package/built.ts'

const SOURCE = 'src/one-per-key'
const SIMULATED = filesIn('test/sim/one-per-key', '.test.ts')
const REAL = [...filesIn('test/unit/one-per-key', '.test.ts'), 'test/loopback/one-per-key.test.ts']
/** Tests that print nothing for this long are stuck, which counts as noticing the fault. */
const STUCK_MS = 90_000

// biome-ignore format: a table
const OPERATORS: Readonly<Record<string, string>> = {
  '===': '!==', '!==': '===', '&&': '||', '||': '&&', '<': '>=', '<=': '>', '>': '<=', '>=': '<', '+': '-', '-': '+', '*': '/', '/': '*', '+=': '-=', '-=': '+=',
}

interface Mutant {
  readonly file: string
  readonly node: ts.Node
  readonly replacement: string
}

const [seed = 1, count = 30, ...only] = process.argv.slice(2).map(Number)
const all = filesIn(SOURCE, '.ts').flatMap(mutantsOf)
const place = temporaryFolder('mutants')
for (const name of ['src', 'test', 'examples/demo', 'package.json', 'tsconfig.json'])
  cpSync(join(ROOT, name), join(place.path, name), { recursive: true })
symlinkSync(join(ROOT, 'node_modules'), join(place.path, 'node_modules'))
try {
  if ((await resultOf([...SIMULATED, ...REAL])) !== 'survived') throw new Error('the tests fail without a fault')
  const drawn = [...draw().entries()].filter(([number]) => only.length === 0 || only.includes(number))
  let noticed = 0
  for (const [number, { file, node, replacement }] of drawn) {
    const source = node.getSourceFile()
    writeFileSync(
      join(place.path, file),
      source.text.slice(0, node.getStart()) + replacement + source.text.slice(node.end),
    )
    const result = await resultOf(file.includes('/http/') ? [...REAL, ...SIMULATED] : [...SIMULATED, ...REAL])
    writeFileSync(join(place.path, file), source.text)
    if (result !== 'survived') noticed++
    const line = source.getLineAndCharacterOfPosition(node.getStart()).line + 1
    console.log(`${number} ${result}: ${file}:${line}: ${node.getText().split('\n')[0]} => ${replacement}`)
  }
  console.log(`The tests noticed ${noticed} of ${drawn.length} faults, drawn from ${all.length}.`)
} finally {
  place.remove()
}

function filesIn(folder: string, ending: string): string[] {
  const names = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
  return names
    .filter((name) => name.endsWith(ending))
    .sort()
    .map((name) => `${folder}/${name}`)
}

/** Returns every way to swap an operator, flip a boolean, drop a `!`, force a condition or delete a statement. */
function mutantsOf(file: string): Mutant[] {
  const mutants: Mutant[] = []
  const add = (node: ts.Node, replacement: string | undefined): unknown =>
    replacement && mutants.push({ file, node, replacement })
  const visit = (node: ts.Node): void => {
    if (ts.isTypeNode(node) && !ts.isExpressionWithTypeArguments(node)) return
    if (ts.isBinaryExpression(node)) add(node.operatorToken, OPERATORS[node.operatorToken.getText()])
    if (node.kind === ts.SyntaxKind.TrueKeyword) add(node, 'false')
    if (node.kind === ts.SyntaxKind.FalseKeyword) add(node, 'true')
    if (ts.isPrefixUnaryExpression(node) && node.operator === ts.SyntaxKind.ExclamationToken)
      add(node, node.operand.getText())
    if (ts.isIfStatement(node)) for (const value of ['true', 'false']) add(node.expression, value)
    if (ts.isExpressionStatement(node) && !node.getText().startsWith('super')) add(node, ';')
    node.forEachChild(visit)
  }
  visit(ts.createSourceFile(file, readFileSync(join(ROOT, file), 'utf8'), ts.ScriptTarget.Latest, true))
  return mutants
}

function draw(): Mutant[] {
  const random = new Random(seed)
  const left = [...all]
  return Array.from({ length: count }, () => left.splice(random.uint32() % left.length, 1)).flat()
}

/** Runs test files in one process, until the first failure. */
function resultOf(files: readonly string[]): Promise<'noticed' | 'stuck' | 'survived'> {
  writeFileSync(join(place.path, 'tests.mjs'), files.map((file) => `import './${file}'\n`).join(''))
  const child = spawn(process.execPath, ['--import', 'tsx', '--test-reporter=tap', 'tests.mjs'], {
    cwd: place.path,
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  let isStuck = false
  const timer = setTimeout(() => {
    isStuck = child.kill('SIGKILL')
  }, STUCK_MS)
  child.stdout.on('data', (text) => (/^ *not ok/m.test(`${text}`) ? child.kill('SIGKILL') : timer.refresh()))
  return new Promise((resolve) =>
    child.once('exit', (code) => {
      clearTimeout(timer)
      resolve(isStuck ? 'stuck' : code === 0 ? 'survived' : 'noticed')
    }),
  )
}
