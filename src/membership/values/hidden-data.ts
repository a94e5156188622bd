// Recognizes a class instance that would lose its data in a payload, which only carries an object's own properties.
//
// JavaScript can't list an object's private fields, so we go by three signs: the instance has no properties, its class
// has getters, and its class has private fields. Each alone is common in classes that lose nothing, such as a zero
// interval from `pg`, or an entity with a computed getter or a private cache. So it takes two.

interface ClassSigns {
  readonly hasGetters: boolean
  readonly hasPrivateFields: boolean
}

const NO_SIGNS: ClassSigns = { hasGetters: false, hasPrivateFields: false }

/**
 * Matches a private field in the source of a class, or the helper that TypeScript, Babel, SWC or esbuild compiles
 * its use to. It can't tell a private method from a field, and it misses a helper that was minified.
 */
const PRIVATE_FIELD = /this\.#|_classPrivateField|_class_private_field|__privateGet/

/** The signs of each class, by its prototype. An array often has thousands of instances of one class. */
const knownSigns = new WeakMap<object, ClassSigns>()

/** Returns true for a class instance whose properties evidently aren't all of its data. */
export function hidesData(value: object): boolean {
  if (Array.isArray(value)) return false

  const { hasGetters, hasPrivateFields } = signsOf(Object.getPrototypeOf(value))
  if (hasGetters && hasPrivateFields) return true
  return (hasGetters || hasPrivateFields) && Object.keys(value).length === 0
}

/** Returns the signs of a class, including those of its base classes. */
function signsOf(prototype: object | null): ClassSigns {
  if (!isOfClass(prototype)) return NO_SIGNS

  const known = knownSigns.get(prototype)
  if (known !== undefined) return known

  const inherited = signsOf(Object.getPrototypeOf(prototype))
  const signs = {
    hasGetters: inherited.hasGetters || hasOwnGetter(prototype),
    hasPrivateFields: inherited.hasPrivateFields || PRIVATE_FIELD.test(sourceOf(prototype)),
  }
  knownSigns.set(prototype, signs)
  return signs
}

/** Returns false for `null` and `Object.prototype`, even for that of another context. */
function isOfClass(prototype: object | null): prototype is object {
  return prototype !== null && Object.getPrototypeOf(prototype) !== null
}

function hasOwnGetter(prototype: object): boolean {
  return Object.values(Object.getOwnPropertyDescriptors(prototype)).some(({ get }) => get !== undefined)
}

function sourceOf(prototype: object): string {
  const ownClass: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value
  return typeof ownClass === 'function' ? Function.prototype.toString.call(ownClass) : ''
}
