// The public types of both entry points, as they're stored in public-types.txt. `npm run public-types` updates it.
// docs/internals/decisions/0001-dependencies.md says why this isn't API Extractor.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import ts from '@typescript/typescript6'
import { ROOT } from './built.ts'

export const STORED_TYPES: string = join(ROOT, 'test/package/public-types.txt')

/** Returns the bundled declarations in `dist` without comments, and sorted, so that moving one changes nothing. */
export function publicTypes(dist: string): string {
  const printer = ts.createPrinter({ removeComments: true, newLine: ts.NewLineKind.LineFeed })
  const files = readdirSync(dist).filter((name) => name.endsWith('.d.cts'))
  const reports = files.sort().map((name) => {
    const file = ts.createSourceFile(name, readFileSync(join(dist, name), 'utf8'), ts.ScriptTarget.Latest, true)
    const statements = file.statements.map((node) => printer.printNode(ts.EmitHint.Unspecified, node, file))
    return `// dist/${name}\n\n${statements.sort().join('\n\n')}\n`
  })
  // A long list, such as the exports or the error codes, gets a line for each item, so that a diff shows which changed.
  return reports.join('\n').replace(/^\S.{200,}$/gm, (line) => line.replace(/(,| \|) /g, '$1\n    '))
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(STORED_TYPES, publicTypes(join(ROOT, 'dist')))
