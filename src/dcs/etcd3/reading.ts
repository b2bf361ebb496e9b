// Reads a cluster's keys from etcd v3.
import { version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { Budget } from '../../ports/clock.ts'
import type { StoreOutcome } from '../../ports/dcs.ts'
import type { Change, Listing } from '../tree/cache.ts'
import { isKnownKey, SINGLE_KEYS } from '../tree/known-keys.ts'
import type { Keys } from '../tree/tree.ts'
import type { CallOutcome, Gateway } from './gateway.ts'
import { reasonOf } from './gateway.ts'
import { rangeOfPrefix, TransactionAnswer } from './kv.ts'
import { encode, type KeyValue, Range } from './wire.ts'

/** The most ranges that go into one request. Servers allow 128 by default. */
const RANGES_MAX = 100

/** Converts a key of etcd into an update for the agent's cache of the DCS. Its key is relative to the prefix. */
export function asChange(prefix: string, { key, value, modRevision, lease }: KeyValue): Change {
  return {
    key: key.slice(prefix.length),
    revision: modRevision,
    newValue: { text: value, version: version(modRevision), session: lease },
  }
}

/**
 * Reads the keys of one cluster at one revision, in one request. Each key is requested by name, so that other data below the prefix,
 * however large, cannot keep a cluster from reading its own. The read is linearizable, because a lagging server must not show an older
 * state than the agent has seen.
 */
export async function readKeys(gateway: Gateway, prefix: string, budget: Budget): Promise<Listing | string> {
  const ranges = [rangeOfPrefix(prefix + KEYS.members), ...SINGLE_KEYS.map((key) => ({ key: encode(prefix + key) }))]
  const outcome = await readRanges(gateway, ranges, budget)
  if (outcome.kind !== 'answer') return reasonOf(outcome)
  return { revision: outcome.header.revision, keys: keyValuesIn(outcome.answer).map((kv) => asChange(prefix, kv)) }
}

/**
 * Reads the keys of every Citus group below a prefix that names no group. It lists the names first, and then reads those that belong to a
 * cluster.
 */
export async function readEverything(gateway: Gateway, prefix: string, budget: Budget): Promise<StoreOutcome<Keys>> {
  const listed = await readNames(gateway, prefix, budget)
  if (listed.kind !== 'done') return listed
  const { revision, names } = listed.value
  const wanted = names.filter((key) => isKnownKey(key.slice(prefix.length).replace(/^\d+\//, '')))
  const keys = new Map<string, NonNullable<Change['newValue']>>()
  for (let i = 0; i < wanted.length; i += RANGES_MAX) {
    const ranges = wanted.slice(i, i + RANGES_MAX).map((key) => ({ key: encode(key), revision }))
    const outcome = await readRanges(gateway, ranges, budget)
    if (outcome.kind !== 'answer') return { kind: 'unknown', reason: reasonOf(outcome) }
    for (const kv of keyValuesIn(outcome.answer)) {
      const { key, newValue } = asChange(prefix, kv)
      if (newValue) keys.set(key, newValue)
    }
  }
  return { kind: 'done', value: keys }
}

/** All keys below a prefix, without their values. */
export async function readNames(
  gateway: Gateway,
  prefix: string,
  budget: Budget,
): Promise<StoreOutcome<{ readonly revision: string; readonly names: readonly string[] }>> {
  const listed = await gateway.call('/kv/range', { ...rangeOfPrefix(prefix), keys_only: true }, budget, 'persist')
  if (listed.kind !== 'answer') return { kind: 'unknown', reason: reasonOf(listed) }
  const names = s.readFields(Range, listed.answer).kvs.map(({ key }) => key)
  return { kind: 'done', value: { revision: listed.header.revision, names } }
}

function readRanges(gateway: Gateway, ranges: readonly JsonObject[], budget: Budget): Promise<CallOutcome> {
  return gateway.call('/kv/txn', { success: ranges.map((range) => ({ request_range: range })) }, budget, 'persist')
}

function keyValuesIn(answer: JsonObject): KeyValue[] {
  return s.readFields(TransactionAnswer, answer).responses.flatMap(({ response_range }) => response_range?.kvs ?? [])
}
