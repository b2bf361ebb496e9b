/*
 * A cluster whose manifest names no `synchronous_mode` has the default replication, in which strict mode and the number of standbys that a commit
 * waits for depend on the number of members. The operator does not hold these values in place: it writes one only when a new size changes its
 * default, so a DBA's `edit-config` stays.
 *
 * Invariant: a cluster counts as larger only once its standbys are synchronous, and as smaller before a pod is removed. So no commit waits for a pod
 * that has never run, or that is gone for good.
 */
import { defaultReplication, suitsStrictMode } from '../../../cluster/settings/default-replication.ts'
import { clusterSettings, DEFAULT_TIMING, syncMode } from '../../../cluster/settings/settings.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { parseBool, textForm } from '../../../cluster/text/values.ts'
import { configurationPatch, type ManagedPaths } from './configuration-patch.ts'

const MODE = 'synchronous_mode'
const STRICT = 'synchronous_mode_strict'
const COUNT = 'synchronous_node_count'
const ORIGIN = 'synchronous_default'

export const namesMode = (wanted: JsonObject): boolean => MODE in wanted

/** Whether commits wait for a standby, so that a switchover needs a synchronous one. */
export const isSynchronous = (configuration: JsonObject | null): boolean =>
  syncMode(clusterSettings(configuration ?? {}, DEFAULT_TIMING)) !== 'off'

/** It is true while strict mode is only suspended, too. */
export const hasStrictMode = (configuration: JsonObject): boolean => parseBool(configuration[STRICT] ?? false) === true

const hasDefaultMode = (configuration: JsonObject): boolean =>
  clusterSettings(configuration, DEFAULT_TIMING).synchronousDefault !== null

/** Whether strict mode, if it is on, comes from the default and not from the manifest. */
export const hasDefaultStrictness = (configuration: JsonObject, wanted: JsonObject): boolean =>
  hasDefaultMode(configuration) && !(STRICT in wanted)

export interface ReplicationFacts {
  /** The dynamic configuration as the manifest wants it. */
  readonly wanted: JsonObject
  readonly configuration: JsonObject
  readonly members: readonly Readonly<Record<'isLeader' | 'isHealthy' | 'isSynchronous', boolean>>[]
}

/**
 * As `configurationPatch`, but it also passes the mode between the manifest and the default. For a `false` that the manifest does not name, as
 * earlier releases wrote it, the operator only requests the default: the agents convert the cluster when all of them can.
 */
export function patchWithMode(
  { wanted, configuration, members }: ReplicationFacts,
  managed: ManagedPaths,
): JsonObject | null {
  // With this key, the mode is the default or a DBA's.
  const isReleased = ORIGIN in configuration
  // After a rollback, an earlier operator has written its `false` again, and has left that key behind.
  const isWrittenAgain = configuration[MODE] === false && configuration[ORIGIN] !== 'chosen'
  const own = isReleased && !isWrittenAgain ? managed.filter((path) => path !== JSON.stringify([MODE])) : managed
  const patch = configurationPatch(configuration, wanted, own) ?? {}
  if (isReleased && namesMode(wanted))
    return { [ORIGIN]: null, ...(hasDefaultMode(configuration) && { [COUNT]: wanted[COUNT] ?? null }), ...patch }
  // Removing a synchronous mode would let commits go unconfirmed until the conversion.
  if (patch[MODE] === null)
    return { ...patch, ...(isSynchronous(configuration) ? defaultReplication([]) : { [ORIGIN]: 'requested' }) }
  // A strict mode that had no effect in the manifest before the conversion must not make commits wait for an absent standby.
  const isEarly =
    configuration[ORIGIN] === 'converted' && patch[STRICT] === true && !members.some((one) => one.isSynchronous)
  const due = Object.entries(patch).filter(([key]) => !(isEarly && key === STRICT))
  return due.length > 0 ? Object.fromEntries(due) : null
}

/** Whether the patch only requests the default, which changes nothing for the members yet. */
export const isOnlyRequest = (patch: JsonObject): boolean =>
  patch[ORIGIN] === 'requested' && Object.keys(patch).every((key) => [MODE, STRICT, ORIGIN].includes(key))

export interface SizeFacts extends ReplicationFacts {
  /** How many pods the manifest wants. */
  readonly instances: number
  /** No agent is older than the operator, so a conversion is near. */
  readonly areAgentsCurrent: boolean
  /** The `size` of the last verdict, or `null` if none is recorded. */
  readonly recorded: number | null
}

export interface SizeVerdict {
  readonly patch: JsonObject | null
  /** The number of members that the settings suit after the patch. It is `null` while the manifest names the mode. */
  readonly size: number | null
  /** More standbys stream than are synchronous yet, so the verdict may change although no pod does. */
  readonly isGrowing: boolean
}

export function followSize(facts: SizeFacts): SizeVerdict {
  const { instances, wanted, configuration, members, recorded } = facts
  if (namesMode(wanted)) return { patch: null, size: null, isGrowing: false }
  if (instances === 0) return { patch: null, size: recorded, isGrowing: false }
  const isStrict = hasStrictMode(configuration)
  // Data that are used again bring the settings of their former cluster, which may have been larger.
  const before = recorded ?? (isStrict && ORIGIN in configuration ? Math.max(instances, 3) : 1)
  const isConverting = configuration[ORIGIN] === 'requested' && !namesMode(configuration) && facts.areAgentsCurrent
  const mayGrow = (hasDefaultMode(configuration) && isSynchronous(configuration)) || isConverting
  const standbys = members.filter(({ isLeader, isHealthy }) => mayGrow && !isLeader && isHealthy)
  const voters = standbys.filter((one) => one.isSynchronous).length
  // A preference for a site leaves out standbys that would vote if the preferred ones were gone.
  const hasReserves = voters > 0 && /^prefer_/i.test(textForm(configuration['synchronous_cross_site']))
  const size = Math.min(instances, Math.max(before, 1 + (hasReserves ? standbys.length : voters)))
  const [old, due] = [defaultsFor(before), defaultsFor(size)]
  // A value that the manifest has named and no longer names is gone from the configuration.
  const isLost = (key: string): boolean => voters > 0 && !(key in configuration) && due[key] !== defaultsFor(1)[key]
  const changed = [STRICT, COUNT].filter(
    (key) => old[key] !== due[key] || isLost(key) || (key === STRICT && instances === 1 && isStrict),
  )
  const entries = changed
    .filter((key) => !(key in wanted) && configuration[key] !== due[key])
    .map((key) => [key, due[key] ?? null] as const)
  return {
    patch: entries.length > 0 ? Object.fromEntries(entries) : null,
    size,
    isGrowing: suitsStrictMode(instances) && size < Math.min(instances, 1 + standbys.length),
  }
}

const defaultsFor = (size: number): JsonObject => defaultReplication(Array.from({ length: size }, () => ({})))
