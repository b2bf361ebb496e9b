import { type StoredValue, version } from '../../cluster/keys/stored.ts'
import { isObject, type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import type { Answer, Request } from '../../http/gateway.ts'
import type { Change, Listing } from '../tree/cache.ts'
import type { Condition } from '../tree/tree.ts'

/** Builds the requests and reads the answers of version 2 of etcd's API (spec dcs.md 3.3), without I/O. */

type Answered = Extract<Answer, { readonly kind: 'answer' }>

export function pathOf(key: string): string {
  return `/v2/keys${key.split('/').map(encodeURIComponent).join('/')}`
}

/** The TTL of a key in whole seconds. With `refresh` only the TTL changes, and no watcher is notified. */
export interface Lifetime {
  readonly seconds: number
  readonly refresh: boolean
}

/**
 * A write of one key.
 * @param text `null`: the key is deleted
 * @param conditions they concern this key only, and are checked atomically with the write
 */
export function writeRequest(
  key: string,
  text: string | null,
  conditions: readonly Condition[],
  lifetime: Lifetime | null,
): Request {
  const parameters = Object.fromEntries(conditions.map(asParameter))
  if (text === null) return { method: 'DELETE', path: pathOf(key), query: parameters }
  const value = lifetime?.refresh ? { refresh: 'true' } : { value: text }
  const ttl = lifetime ? { ttl: String(lifetime.seconds) } : {}
  return { method: 'PUT', path: pathOf(key), body: new URLSearchParams({ ...value, ...ttl, ...parameters }).toString() }
}

function asParameter(condition: Condition): readonly [string, string] {
  switch (condition.kind) {
    case 'absent':
      return ['prevExist', 'false']
    case 'version':
      // A condition on version 0 must always fail, but etcd reads `prevIndex=0` as "any version". So the highest possible index, which no key has, is
      // sent instead.
      return ['prevIndex', condition.version === '0' ? '9223372036854775807' : condition.version]
    case 'text':
      return ['prevValue', condition.text]
  }
}

/** What the server has said about a request. */
export type Verdict =
  | { readonly kind: 'node'; readonly action: string; readonly node: JsonObject; readonly revision: string }
  /** There is no such key. */
  | { readonly kind: 'missing'; readonly revision: string }
  /** A condition does not hold. */
  | { readonly kind: 'conditions' }
  /** The awaited index is older than the 1,000 events that the server remembers. */
  | { readonly kind: 'forgotten' }
  /** The server refuses the request, whatever the state of the keys. */
  | { readonly kind: 'forbidden'; readonly reason: string }
  | { readonly kind: 'unreadable'; readonly reason: string }

export function readVerdict({ status, headers, body }: Answered): Verdict {
  const document = parseJson(body)
  const revision = headers['x-etcd-index'] ?? ''
  if (isObject(document)) {
    const { errorCode, message, cause, index, node, action } = document
    if (status < 300 && isObject(node) && /^\d+$/.test(revision)) {
      return { kind: 'node', action: typeof action === 'string' ? action : '', node, revision }
    }
    const reason = [message, cause]
      .flatMap((text) => (typeof text === 'string' && text !== '' ? [text] : []))
      .join(': ')
    // etcd's error codes: 100 key not found, 101 comparison failed, 105 key exists, 400 watcher cleared, 401 event index cleared.
    if (errorCode === 100 && typeof index === 'number') return { kind: 'missing', revision: String(index) }
    if (errorCode === 101 || errorCode === 105) return { kind: 'conditions' }
    if (errorCode === 400 || errorCode === 401) return { kind: 'forgotten' }
    if (status === 401) return { kind: 'forbidden', reason: `etcd refuses it to this user: ${reason}` }
    if (typeof errorCode === 'number' && status < 500) return { kind: 'forbidden', reason: `etcd: ${reason}` }
  }
  const reason =
    status === 404
      ? 'the server does not offer version 2 of its API (etcd 3.4 and 3.5 do with --enable-v2, 3.6 does not): ' +
        'name the section etcd3 for all members'
      : `etcd answered ${status} ${body.slice(0, 200).trim()}`.trim()
  return { kind: 'unreadable', reason }
}

/** All keys below the prefix, from the answer to a recursive read. A string says why there is no listing. */
export function readListing(prefix: string, answer: Answered): Listing | string {
  const verdict = readVerdict(answer)
  switch (verdict.kind) {
    case 'missing':
      return { revision: verdict.revision, keys: [] }
    case 'node':
      return { revision: verdict.revision, keys: leaves(prefix, verdict.node) }
    case 'forbidden':
    case 'unreadable':
      return verdict.reason
    case 'conditions':
    case 'forgotten':
      return `etcd answered ${answer.status} to a read`
  }
}

/** Collects the keys below `root`, from directories of any depth. */
function leaves(prefix: string, root: JsonObject): Change[] {
  const found: Change[] = []
  const unvisited: JsonObject[] = [root]
  for (let node = unvisited.pop(); node; node = unvisited.pop()) {
    const nodes: Json | undefined = node['nodes']
    if (Array.isArray(nodes)) for (const one of nodes as readonly Json[]) if (isObject(one)) unvisited.push(one)
    const change = node['dir'] === true ? null : readNode(prefix, node)
    if (change) found.push(change)
  }
  return found
}

/** Reads a node of an answer. A node without a value was deleted. `null`: it is not a key of this cluster. */
export function readNode(prefix: string, node: JsonObject): Change | null {
  const { key, value, modifiedIndex } = node
  if (typeof key !== 'string' || typeof modifiedIndex !== 'number' || !key.startsWith(prefix)) return null
  const revision = String(modifiedIndex)
  const to: StoredValue | null =
    typeof value === 'string' ? { text: value, version: version(revision), session: null } : null
  return { key: key.slice(prefix.length), revision, to }
}
