// The public types of both entry points, as they're stored in public-types.txt. `npm run public-types` updates it.
// docs/internals/decisions/0001-dependencies.md says why this isn't API Extractor.
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from '@typescript/typescript6'
import { ROOT } from '../support/built.ts'

export const STORED_TYPES: string = join(ROOT, 'test/package/public-types.txt')

const printer = ts.createPrinter({ removeComments: true, newLine: ts.NewLineKind.LineFeed })

/**
 * Returns the exports of each entry point in `dist`, and then all declarations, without comments. Both are sorted, so
 * the report doesn't change if a declaration moves, or if the bundler splits the files in another way.
 */
export function publicTypes(dist: string): string {
  const statementsOf = (name: string) => parse(join(dist, name))
  const entries = ['index.d.cts', 'sim.d.cts'].map((name) => {
    const exported = statementsOf(name).flatMap(exportsOf)
    return `// The exports of dist/${name}\n\n${exported.sort().join('\n')}`
  })

  const declarations = globSync('*.d.cts', { cwd: dist })
    .flatMap(statementsOf)
    .filter((node) => !ts.isImportDeclaration(node) && !ts.isExportDeclaration(node))
    .map((node) => printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile()).replace(/^export /, ''))

  const report = `${[...entries, '// The declarations', ...declarations.sort()].join('\n\n')}\n`
  // A long list, such as the error codes, gets a line for each item, so that a diff shows which changed.
  return report.replace(/^\S.{200,}$/gm, (line) => line.replace(/(,| \|) /g, '$1\n    '))
}

function parse(path: string): readonly ts.Statement[] {
  return ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true).statements
}

/** Returns the names that a statement exports. Those without a value at run time start with `type`. */
function exportsOf(node: ts.Statement): string[] {
  if (ts.isExportDeclaration(node)) {
    const { elements } = node.exportClause as ts.NamedExports
    return elements.map(({ name, isTypeOnly }) => (node.isTypeOnly || isTypeOnly ? `type ${name.text}` : name.text))
  }

  if (!node.getText().startsWith('export ')) return []
  const { name } = node as ts.DeclarationStatement
  return [ts.isClassDeclaration(node) ? name!.text : `type ${name!.text}`]
}

if (import.meta.main) writeFileSync(STORED_TYPES, publicTypes(join(ROOT, 'dist')))
