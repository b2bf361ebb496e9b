/*
 * Tells the agents which members a scale-down has removed, through the setting `removed_members`.
 *
 * Invariant: a name is listed only while neither the manifest nor the StatefulSet wants its pod. So a member that is merely down, or part of a
 * stopped cluster, keeps its alarm.
 */
import * as v from 'valibot'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { goodItems, read } from '../../../cluster/text/schema.ts'
import { ordinalOf } from '../names.ts'
import type { RolloutStep } from './rollout.ts'

export interface RemovalFacts {
  readonly cluster: string
  /** How many pods the manifest wants. */
  readonly wanted: number
  /** The StatefulSet's `replicas` before the step. */
  readonly replicas: number
  /** The operator is about to take this step. */
  readonly step: RolloutStep
  /** The names of the pods, and of the members about which the agents report a problem. */
  readonly known: readonly string[]
  /** The dynamic configuration. */
  readonly configuration: JsonObject
}

export function removedIn(configuration: JsonObject | null): readonly string[] {
  return read(goodItems(v.string()), configuration?.['removed_members']) ?? []
}

/** @returns the change of the dynamic configuration, or `null` if the agents know all that they need */
export function removalPatch({
  cluster,
  wanted,
  replicas,
  step,
  known,
  configuration,
}: RemovalFacts): JsonObject | null {
  if (wanted === 0) return null
  const size = Math.max(wanted, step.kind === 'scale' ? step.to : replicas)
  const before = removedIn(configuration)
  const removed = [...new Set([...before, ...known])].filter((name) => ordinalOf(name, cluster) >= size)
  if (removed.length === before.length && removed.every((name) => before.includes(name))) return null
  return { removed_members: removed.length === 0 ? null : removed.toSorted() }
}
