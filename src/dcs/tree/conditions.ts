/**
 * The conditions of a write. Some kinds of DCS cannot check every key atomically with a write of another: etcd's API v2 checks only the written key,
 * and Kubernetes only the keys on the same object.
 */
import type { StoredValue } from '../../cluster/keys/stored.ts'
import type { Atomic, Condition, Keys } from './tree.ts'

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
