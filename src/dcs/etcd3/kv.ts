import { type JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { Condition, Write } from '../tree/tree.ts'
import type { CallOutcome } from './gateway.ts'
import { encode, type KeyValue, prefixEnd, Range } from './wire.ts'

/** Builds the requests and reads the answers of etcd's key-value API as JSON, without I/O. */

export function rangeOfPrefix(prefix: string): JsonObject {
  return { key: encode(prefix), range_end: prefixEnd(prefix) }
}

export function put(key: string, value: string, lease: string | null): JsonObject {
  return { key: encode(key), value: encode(value), ...(lease === null ? {} : { lease }) }
}

function compare(prefix: string, condition: Condition): JsonObject {
  const key = encode(prefix + condition.key)
  switch (condition.kind) {
    case 'absent':
      return { key, target: 'CREATE', create_revision: '0' }
    case 'version':
      return { key, target: 'MOD', mod_revision: condition.version }
    case 'text':
      return { key, target: 'VALUE', value: encode(condition.text) }
  }
}

/**
 * Builds a conditional write of one key. Each alternative set of conditions becomes one nested transaction. If none holds, the answer has the key's
 * value, so that an earlier attempt whose answer was lost can be told from a change by another client.
 * @param lease the lease to which the key is bound
 */
export function transaction(prefix: string, write: Write, lease: string | null): JsonObject {
  const { key, newValue, onlyIf } = write
  const [conditions = [], ...others] = onlyIf
  const change = newValue
    ? { request_put: put(prefix + key, newValue.text, lease) }
    : { request_delete_range: { key: encode(prefix + key) } }
  const otherwise =
    others.length > 0
      ? { request_txn: transaction(prefix, { ...write, onlyIf: others }, lease) }
      : { request_range: { key: encode(prefix + key) } }
  return {
    compare: conditions.map((condition) => compare(prefix, condition)),
    success: [change],
    failure: [otherwise],
  }
}

/** How a transaction ended on the server. `present` is the key as it was found where the conditions did not hold. */
export type TransactionResult =
  | { readonly kind: 'applied'; readonly revision: string }
  | { readonly kind: 'not-applied'; readonly present: KeyValue | null; readonly revision: string }

/** The answer to `/kv/txn`, with one level of nesting, which covers a write with up to two alternatives. */
export const TransactionAnswer = s.lazy(() => {
  const range = { response_range: s.orNull(Range) }
  const nested = s.object({ succeeded: s.flag, responses: s.listOf(s.object(range)) })
  return s.object({ succeeded: s.flag, responses: s.listOf(s.object({ ...range, response_txn: s.orNull(nested) })) })
})

export function readTransactionResult({
  answer,
  header,
}: Extract<CallOutcome, { readonly kind: 'answer' }>): TransactionResult {
  const { revision } = header
  const outer = s.readFields(TransactionAnswer, answer)
  const nested = outer.responses[0]?.response_txn
  if (outer.succeeded || nested?.succeeded) return { kind: 'applied', revision }
  return { kind: 'not-applied', present: (nested ?? outer).responses[0]?.response_range?.kvs[0] ?? null, revision }
}
