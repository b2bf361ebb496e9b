import { version } from '../../cluster/keys/stored.ts'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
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

/** A key or a directory. A key without a `value` was deleted. */
export type EtcdNode = s.Output<typeof EtcdNode>
export const EtcdNode = s.lazy(() =>
  s.object({
    key: s.orNull(s.text),
    value: s.orNull(s.text),
    createdIndex: s.orNull(s.number),
    modifiedIndex: s.orNull(s.number),
    dir: s.flag,
    /** The content of a directory, each an `EtcdNode` again. */
    nodes: s.listOf(s.jsonObject),
  }),
)

export const KeysAnswer = s.lazy(() =>
  s.object({
    node: s.orNull(EtcdNode),
    errorCode: s.orNull(s.number),
    message: s.or(s.text, ''),
    cause: s.or(s.text, ''),
    index: s.orNull(s.number),
  }),
)

const ERROR = { keyNotFound: 100, compareFailed: 101, keyExists: 105, watcherCleared: 400, indexCleared: 401 } as const

/** What the server has said about a request. */
export type Verdict =
  | { readonly kind: 'node'; readonly node: EtcdNode; readonly revision: string }
  | { readonly kind: 'missing'; readonly revision: string }
  | { readonly kind: 'conditions-failed' }
  /** The awaited index is older than the 1,000 events that the server remembers. */
  | { readonly kind: 'index-cleared' }
  /** The server refuses the request, whatever the state of the keys. */
  | { readonly kind: 'forbidden'; readonly reason: string }
  | { readonly kind: 'unreadable'; readonly reason: string }

export function readVerdict({ status, headers, body }: Answered): Verdict {
  const document = s.read(KeysAnswer, parseJson(body))
  const revision = headers['x-etcd-index'] ?? ''
  if (document) {
    const { errorCode, message, cause, index, node } = document
    if (status < 300 && node && /^\d+$/.test(revision)) return { kind: 'node', node, revision }
    const reason = [message, cause].filter(Boolean).join(': ')
    if (errorCode === ERROR.keyNotFound && index !== null) return { kind: 'missing', revision: String(index) }
    if (errorCode === ERROR.compareFailed || errorCode === ERROR.keyExists) return { kind: 'conditions-failed' }
    if (errorCode === ERROR.watcherCleared || errorCode === ERROR.indexCleared) return { kind: 'index-cleared' }
    if (status === 401) return { kind: 'forbidden', reason: `etcd refuses it to this user: ${reason}` }
    if (errorCode !== null && status < 500) return { kind: 'forbidden', reason: `etcd: ${reason}` }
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
    case 'conditions-failed':
    case 'index-cleared':
      return `etcd answered ${answer.status} to a read`
  }
}

/** Collects the keys below `root`, from directories of any depth. */
function leaves(prefix: string, root: EtcdNode): Change[] {
  const found: Change[] = []
  const unvisited = [root]
  for (let node = unvisited.pop(); node; node = unvisited.pop()) {
    for (const child of node.nodes) unvisited.push(s.readFields(EtcdNode, child))
    const change = node.dir ? null : readNode(prefix, node)
    if (change) found.push(change)
  }
  return found
}

/** @returns `null` if the node is not a key of this cluster */
export function readNode(prefix: string, { key, value, modifiedIndex }: EtcdNode): Change | null {
  if (!key?.startsWith(prefix) || modifiedIndex === null) return null
  const revision = String(modifiedIndex)
  const newValue = value === null ? null : { text: value, version: version(revision), session: null }
  return { key: key.slice(prefix.length), revision, newValue }
}
