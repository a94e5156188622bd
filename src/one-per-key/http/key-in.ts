// The key in the path of a request, for programs without a router. No router sees the event `upgrade`.
import { OptionsError } from '../../base/errors.ts'

/** Returns the parameter of a path such as `/chats/:id`, decoded as in Express. Longer paths match too. Returns
 *  `undefined` if the request has another path, or a malformed one.
 *  @throws OptionsError if `path` does not have one parameter. No request makes it throw */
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
