// Refuses to run on a runtime that's too old. npm only warns about `engines`, so without this check, Node.js 24 would
// load rollcall, and then fail in the middle of a `join`.
//
// An old runtime has to get as far as this check, so don't call a newer method while a file is being imported. The
// build rewrites newer syntax, such as `using`.

/**
 * Tests for the newest feature that we use. A version number wouldn't work in Bun, Deno and browsers, nor under
 * `node --build-snapshot`, where V8 leaves out its newest features.
 * @throws Error if the runtime lacks that feature
 */
export function checkRuntime(): void {
  if ('getOrInsert' in Map.prototype) return

  throw new Error(
    'rollcall needs Node.js 26 or later, or another runtime that has Map.prototype.getOrInsert. ' +
      "Node.js lacks that while it builds a startup snapshot, so create members only after it's restored",
  )
}
