// Compares transcripts, for the tests of determinism.

/**
 * Finds where two transcripts diverge, which helps you track down nondeterminism. Returns the first differing line in
 * `diff` style, or `undefined` if they're identical.
 * @param context how many matching lines to show before the difference. Default: 3
 */
export function firstDifference(one: string, other: string, context = 3): string | undefined {
  if (one === other) return undefined
  const lines = one.split('\n')
  const others = other.split('\n')
  let at = 0
  while (lines[at] === others[at]) at++
  const before = lines.slice(Math.max(0, at - context), at).map((line) => `  ${line}`)
  return [`line ${at + 1}:`, ...before, `- ${lines[at] ?? '(the end)'}`, `+ ${others[at] ?? '(the end)'}`].join('\n')
}
