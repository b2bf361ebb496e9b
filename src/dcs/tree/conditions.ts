/**
 * The conditions of a write. Some kinds of DCS cannot check every key atomically with a write of another: etcd's API v2 checks only the written key,
 * and Kubernetes only the keys on the same object.
 */
import type { StoredValue } from '../../cluster/keys/stored.ts'
import { type Budget } from '../../ports/clock.ts'
import type { Atomic, Condition, Keys, Tree, Write, WriteOutcome } from './tree.ts'

/** Whether the DCS can check `other` in the same step in which it writes `key`. */
function isTogether(atomic: Atomic, key: string, other: string): boolean {
  return key === other || atomic === 'tree' || atomic.some((group) => group.includes(key) && group.includes(other))
}

/** Splits the conditions by whether the DCS can check them atomically with a write of `key`. */
export function splitConditions(
  atomic: Atomic,
  key: string,
  conditions: readonly Condition[],
): { readonly inSameStep: readonly Condition[]; readonly separate: readonly Condition[] } {
  const inSameStep = conditions.filter((condition) => isTogether(atomic, key, condition.key))
  return { inSameStep, separate: conditions.filter((condition) => !inSameStep.includes(condition)) }
}

export function conditionHolds(condition: Condition, keys: Keys): boolean {
  const present = keys.get(condition.key)
  switch (condition.kind) {
    case 'absent':
      return present === undefined
    case 'version':
      return present?.version === condition.version
    case 'text':
      return present?.text === condition.text
  }
}

/** The condition that a key is still as it was read. */
export function unchangedSince(key: string, seen: StoredValue['version'] | null): Condition {
  return seen === null ? { kind: 'absent', key } : { kind: 'version', key, version: seen }
}

/**
 * Writes a key. If the write is refused and the cached keys do not show why, the cache is invalidated, so that the next read shows the change that
 * caused the refusal. For example, the loser of an election reads again at once, and with a lagging watch it would still see no leader.
 */
export async function checkedWrite(tree: Tree, write: Write, budget: Budget): Promise<WriteOutcome> {
  const outcome = await tree.write(write, budget)
  if (outcome.kind === 'not-applied' && !explainsRefusal(tree.cachedKeys, write, outcome.present))
    tree.invalidateCache?.(`${write.key} is not as believed`)
  return outcome
}

/**
 * Whether the cached keys already show why the write was refused. Without a cache the answer is no: the adapter may be rebuilding the cache
 * from a listing that is older than the refusal.
 */
function explainsRefusal(cachedKeys: Keys | null, { key, onlyIf }: Write, present: StoredValue | null): boolean {
  if (cachedKeys === null || cachedKeys.get(key)?.version !== present?.version) return false
  return !onlyIf.some((conditions) => conditions.every((condition) => conditionHolds(condition, cachedKeys)))
}
