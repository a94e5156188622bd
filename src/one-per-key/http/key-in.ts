// Extracts a key from a request's path, for code that has no router, such as a listener for `upgrade`.
import { OptionsError } from '../../base/errors.ts'

/** Returns the parameter of a path such as `/chats/:id`, decoded as in Express. Longer paths match too. Returns
 *  `undefined` if the request's path doesn't match or is malformed.
 *  @throws OptionsError unless `path` has exactly one parameter. A bad request never makes it throw */
export function keyIn(path: string, { url = '' }: { readonly url?: string | undefined }): string | undefined {
  if (!/^(\/[\w.~-]+)*\/:\w+(\/[\w.~-]+)*$/.test(path))
    throw new OptionsError('path', path, 'must be a path with one parameter, such as /chats/:id')
  const parts = path.toLowerCase().split('/')
  const at = parts.findIndex((part) => part.startsWith(':'))
  try {
    const given = new URL(url.startsWith('/') ? `http://host${url}` : url).pathname.split('/')
    const matches = parts.every((part, index) => index === at || part === given[index]?.toLowerCase())
    return (matches && decodeURIComponent(given[at] ?? '')) || undefined
  } catch {
    return undefined
  }
}
