/*
 * PostgreSQL 19 needs twice the `max_locks_per_transaction` for the same number of locks, and has doubled its own default.
 *
 * The agents' default stays 64 on every version: Patroni and earlier releases start the other members of a cluster with 64, and a standby must not
 * have a lower value than its primary. So the doubled value goes into the dynamic configuration, which all of these agents obey. It is written only
 * before the cluster's first server of version 19 or later starts.
 */
import { type JsonObject, sectionOf } from '../text/json.ts'
import { parseInteger } from '../text/values.ts'

export const MAX_LOCKS = 'max_locks_per_transaction'
export const DEFAULT_LOCKS = 64
const DOUBLED_FROM = 19

/** @param from the major version before an upgrade, or `null` for a new cluster */
export function needsMoreLocks(from: number | null, to: number): boolean {
  return to >= DOUBLED_FROM && (from ?? 0) < DOUBLED_FROM
}

/** @returns `null` if the parameters do not set `max_locks_per_transaction` */
export function configuredLocks(parameters: JsonObject): { readonly name: string; readonly value: number } | null {
  const name = Object.keys(parameters).findLast((one) => one.toLowerCase() === MAX_LOCKS)
  const value = name === undefined ? undefined : parseInteger(parameters[name])
  return name === undefined || value === undefined ? null : { name, value }
}

/**
 * Returns the dynamic configuration with `max_locks_per_transaction` doubled.
 * @param which whether a value that the operator has chosen is doubled too
 */
export function withDoubledLocks(dynamic: JsonObject, which: 'default only' | 'any value'): JsonObject {
  const postgresql = sectionOf(dynamic, 'postgresql')
  const parameters = sectionOf(postgresql, 'parameters')
  const configured = configuredLocks(parameters)
  if (configured && which === 'default only') return dynamic
  const { name, value } = configured ?? { name: MAX_LOCKS, value: DEFAULT_LOCKS }
  return { ...dynamic, postgresql: { ...postgresql, parameters: { ...parameters, [name]: 2 * value } } }
}
