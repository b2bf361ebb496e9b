/** Handlers get a request in this parsed form, without its socket. */
export interface ApiRequest {
  readonly method: string
  /** The path is not percent-decoded, and always begins with one slash. */
  readonly path: string
  /** The first component of the path, which is empty for `/`. It alone selects the handler (spec rest-api.md 2.3). */
  readonly segment: string
  /** The parameters are decoded. Empty ones are dropped, and of repeated ones the first counts. */
  readonly query: ReadonlyMap<string, string>
  readonly body: RequestBody
}

/** `none` means that the request had neither a Content-Length nor chunks. */
export type RequestBody =
  | { readonly kind: 'none' }
  | { readonly kind: 'bytes'; readonly bytes: Uint8Array }
  | { readonly kind: 'too-large' }

export const NO_BODY: RequestBody = { kind: 'none' }

export type Target = Pick<ApiRequest, 'path' | 'segment' | 'query'>

const NO_QUERY: ReadonlyMap<string, string> = new Map()

/** Parsed targets are cached, because health checks ask for the same few again and again. */
const KEPT_TARGETS_MAX = 100
const KEPT_LENGTH_MAX = 200
const targetCache = new Map<string, Target>()

/** Works like `parseTarget`, with a cache of recent targets. */
export function parseTargetCached(target: string): Target {
  const known = targetCache.get(target)
  if (known) return known
  const parsed = parseTarget(target)
  if (target.length <= KEPT_LENGTH_MAX) {
    if (targetCache.size >= KEPT_TARGETS_MAX) targetCache.clear()
    targetCache.set(target, parsed)
  }
  return parsed
}

/**
 * Splits the target of a request line. An absolute form loses its scheme and authority, leading slashes collapse to one, and only `&`
 * separates parameters (spec rest-api.md 2.2).
 */
export function parseTarget(target: string): Target {
  const local = /^[a-z][a-z0-9+.-]*:\/\/[^/?#]*/i.test(target) ? target.replace(/^[^:]*:\/\/[^/?#]*/, '') : target
  const hash = local.indexOf('#')
  const withoutFragment = hash < 0 ? local : local.slice(0, hash)
  const mark = withoutFragment.indexOf('?')
  const path = `/${(mark < 0 ? withoutFragment : withoutFragment.slice(0, mark)).replace(/^\/+/, '')}`
  const slash = path.indexOf('/', 1)
  return {
    path,
    segment: slash < 0 ? path.slice(1) : path.slice(1, slash),
    query: mark < 0 ? NO_QUERY : parseQuery(withoutFragment.slice(mark)),
  }
}

function parseQuery(search: string): ReadonlyMap<string, string> {
  const query = new Map<string, string>()
  for (const [name, value] of new URLSearchParams(search)) if (value !== '' && !query.has(name)) query.set(name, value)
  return query
}
