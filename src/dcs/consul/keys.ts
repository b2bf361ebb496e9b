import { version } from '../../cluster/keys/stored.ts'
import { parseJson, printJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { Answer } from '../../http/gateway.ts'
import type { Listing } from '../tree/cache.ts'
import type { Condition, Write } from '../tree/tree.ts'
import { answerText } from './errors.ts'

/** Builds the requests and reads the answers of Consul's key-value API, without I/O. Its keys have no leading slash. */

export function pathOf(prefix: string): string {
  const name = prefix.replace(/^\/+/, '')
  return `/v1/kv/${name.split('/').map(encodeURIComponent).join('/')}`
}

type Operation = Readonly<Record<string, string>> & { readonly Verb: string }

/**
 * Builds a conditional write of one key as an atomic transaction.
 * @param conditions none may compare a key's value, which Consul cannot do. The caller passes the version at which it has read that value instead
 * @param session the session to which the key is bound, or that holds the lock on which the write depends
 * @param deletesFirst frees a key that is bound to another session
 */
export function transaction(
  prefix: string,
  { key, newValue, strictVersion }: Write,
  conditions: readonly Exclude<Condition, { readonly kind: 'text' }>[],
  { session, deletesFirst }: { readonly session: string | null; readonly deletesFirst: boolean },
): string {
  const name = (one: string): string => `${prefix}${one}`.replace(/^\/+/, '')
  const checks = conditions.map((condition) =>
    condition.kind === 'absent'
      ? { Verb: 'check-not-exists', Key: name(condition.key) }
      : { Verb: 'check-index', Key: name(condition.key), Index: Number(condition.version) },
  )
  const Key = name(key)
  const Value = Buffer.from(newValue?.text ?? '', 'utf8').toString('base64')
  const changes: Operation[] = []
  // Consul does not change a key's index if the same value is written again. So for `strictVersion` the key is deleted first.
  if (newValue === null || deletesFirst || strictVersion) changes.push({ Verb: 'delete', Key })
  if (newValue)
    changes.push(session === null ? { Verb: 'set', Key, Value } : { Verb: 'lock', Key, Value, Session: session })
  return printJson([...checks, ...changes].map((KV) => ({ KV })))
}

/** The result of a transaction. */
export type Verdict =
  | { readonly kind: 'applied'; readonly revision: string | null }
  | { readonly kind: 'conditions-failed' }
  | { readonly kind: 'locked-by-other-session' }
  /** For some time after the end of a session, Consul lets no other session acquire that session's keys. */
  | { readonly kind: 'lock-delay'; readonly reason: string }
  | { readonly kind: 'other'; readonly reason: string }

/** The parts of Consul's answers that are read. */
export const TransactionAnswer = s.lazy(() =>
  s.object({
    Results: s.listOf(s.orNull(s.object({ KV: s.object({ ModifyIndex: s.number }) }))),
    Errors: s.listOf(s.orNull(s.object({ What: s.text, OpIndex: s.or(s.number, 0) }))),
  }),
)
export const Entries = s.lazy(() =>
  s.goodItems(s.object({ Key: s.text, Value: s.or(s.text, ''), ModifyIndex: s.number, Session: s.orNull(s.text) })),
)

/** @param checks how many operations at the start of the transaction are conditions; Consul names the failed operation by its index */
export function readVerdict(answer: Extract<Answer, { readonly kind: 'answer' }>, checks: number): Verdict {
  const document = s.read(TransactionAnswer, parseJson(answer.body))
  if (answer.status === 200 && document)
    return { kind: 'applied', revision: document.Results.at(-1)?.KV.ModifyIndex.toString() ?? null }
  const first = document?.Errors[0]
  if (answer.status !== 409 || !first) {
    return { kind: 'other', reason: answerText(answer) }
  }
  const { What: reason, OpIndex: at } = first
  if (at < checks && !/permission denied/i.test(reason)) return { kind: 'conditions-failed' }
  if (/lock delay/i.test(reason)) return { kind: 'lock-delay', reason }
  return /already held/i.test(reason) ? { kind: 'locked-by-other-session' } : { kind: 'other', reason }
}

/** The keys below the prefix, from the answer to a recursive read; `null` if the answer is not a valid listing. */
export function readListing(prefix: string, answer: Extract<Answer, { readonly kind: 'answer' }>): Listing | null {
  const revision = answer.headers['x-consul-index'] ?? ''
  if (!/^\d+$/.test(revision)) return null
  if (answer.status === 404) return { revision, keys: [] }
  const entries = answer.status === 200 ? s.read(Entries, parseJson(answer.body)) : null
  if (!entries) return null
  const start = prefix.replace(/^\/+/, '')
  const keys = entries
    .filter(({ Key }) => Key.startsWith(start))
    .map(({ Key, Value, ModifyIndex, Session }) => {
      const newValue = {
        text: Buffer.from(Value, 'base64').toString('utf8'),
        version: version(String(ModifyIndex)),
        session: Session,
      }
      return { key: Key.slice(start.length), revision: newValue.version, newValue }
    })
  return { revision, keys }
}
