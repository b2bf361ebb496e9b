import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { isNewer } from '../tree/revision.ts'
import type { Condition, Write } from '../tree/tree.ts'
import type { CallOutcome } from './gateway.ts'
import { encode, int64, type KeyValue, prefixEnd, readKeyValues } from './wire.ts'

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
 * Builds a conditional write of one key, or its deletion if `write.to` is `null`. `write.when` lists alternatives, each a set of conditions that must
 * all hold, and each alternative becomes one nested transaction. If none holds, the answer has the key's value, so that an earlier attempt whose
 * answer was lost can be told from a change by another client.
 * @param lease the lease to which the key is bound
 */
export function transaction(prefix: string, write: Write, lease: string | null): JsonObject {
  const { key, to, when } = write
  const [conditions = [], ...others] = when
  const change = to
    ? { request_put: put(prefix + key, to.text, lease) }
    : { request_delete_range: { key: encode(prefix + key) } }
  const otherwise =
    others.length > 0
      ? { request_txn: transaction(prefix, { ...write, when: others }, lease) }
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

/** Reads the answer to `transaction`. It follows one level of nesting, which covers a write with up to two alternatives. */
export function readTransactionResult(outcome: Extract<CallOutcome, { readonly kind: 'answer' }>): TransactionResult {
  const { revision } = outcome.header
  if (outcome.answer['succeeded'] === true) return { kind: 'applied', revision }
  const [response] = responses(outcome.answer)
  const inner = response?.['response_txn']
  if (!isObject(inner)) return { kind: 'not-applied', present: presentIn(response), revision }
  if (inner['succeeded'] === true) return { kind: 'applied', revision }
  return { kind: 'not-applied', present: presentIn(responses(inner)[0]), revision }
}

function responses(answer: JsonObject): JsonObject[] {
  const list: Json | undefined = answer['responses']
  return Array.isArray(list) ? (list as readonly Json[]).filter(isObject) : []
}

function presentIn(response: JsonObject | undefined): KeyValue | null {
  const range = response?.['response_range']
  return (isObject(range) && readKeyValues(range['kvs'])[0]) || null
}

/** @returns the remaining seconds; 0 where the lease is gone */
export function readKeepAlive(answer: JsonObject): number {
  const result = answer['result']
  const ttl = isObject(result) ? int64(result['TTL']) : '0'
  // etcd sends 64-bit numbers as text, and `isNewer` tells whether the first such number is the greater.
  return isNewer(ttl, '0') ? Number(ttl) : 0
}
