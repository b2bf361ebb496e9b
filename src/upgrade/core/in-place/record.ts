/*
 * An in-place major upgrade runs pg_upgrade on the leader's own data. `matriarchctl` and all agents coordinate it through one record in the dynamic
 * configuration. Its phases go from `preparing` through `converting`, `starting` and `upgraded` to `finished`. An abort ends in `called off`, and a
 * rollback goes through `returning` to `returned`.
 */

import * as v from 'valibot'
import { parseReplicaUpgrades } from '../../../cluster/reports/replica-upgrade.ts'
import { isObject, type JsonObject } from '../../../cluster/text/json.ts'
import * as s from '../../../cluster/text/schema.ts'

/** The key of the record in the dynamic configuration. */
export const IN_PLACE_SECTION = 'upgrade_in_place'

const PHASES = [
  /** The leader creates an empty cluster of the new version and checks both clusters. Clients are still served. */
  'preparing',
  /** The replicas confirm that they will not take over (`ready`). Then clients wait, and the leader runs pg_upgrade. */
  'converting',
  /** From here on, the new version is in force. The leader swaps the directories and updates the DCS. */
  'starting',
  /** One replica keeps the old data, and the others link their files or are reinitialized. */
  'upgraded',
  /** The rollback was given up, so the old data are deleted. */
  'finished',
  /** The upgrade was aborted during `preparing` or `converting`. The old version goes on with all its data. */
  'called off',
  /** A rollback is under way: the new version stops, and the replica with the old data takes the lock. */
  'returning',
  /** The rollback is done, and the old version is in force again. */
  'returned',
] as const
export type InPlacePhase = (typeof PHASES)[number]

/** The cluster under one major version. */
export type Generation = s.Output<typeof Generation>
export const Generation = s.lazy(() =>
  s.snakeCase({
    major: s.positiveCount,
    /** The folder of its programs on the leader's host, or `null` for the usual places. */
    binDir: s.orNull(s.text),
    /** Its system identifier, or `null` if the cluster has not been created yet. */
    system: s.orNull(s.text),
  }),
)

/**
 * The state of an in-place upgrade in the DCS. It alone says which version is in force. It is changed only by compare-and-set, and each change
 * except one of `replicas` increments `step`.
 */
export type InPlaceRecord = s.Output<typeof InPlaceRecord>
export const InPlaceRecord = s.lazy(() =>
  s.snakeCase({
    step: s.positiveCount,
    phase: v.picklist(PHASES),
    old: Generation,
    new: Generation,
    /** The member that converts its data. From `returning` on, it is the last leader of the new version. */
    leader: s.text,
    /** The replica that keeps the old data, or `null` if no rollback is possible. */
    kept: s.orNull(s.text),
    /** Replicas that have the new programs, and do not take over while the phase is `converting`. */
    ready: s.listOf(s.text),
    /** The reason why the upgrade was called off. */
    reason: s.orNull(s.text),
    /** The upgrade was begun without `upgrade check`, so the leader also makes the trial restore of the schema while it prepares. */
    unchecked: s.mark,
    /** `demote-cluster --rejoin` has copied this record from the partner site. Such a record only selects the binaries, and gives no member a duty. */
    adopted: s.mark,
    /** Identifies the old primary's shutdown checkpoint, with which the old version's WAL ends. */
    lastCheckpoint: s.orAbsent(s.text),
    /** The SHA-256 of the list from which the replicas link their files. It is absent if the leader has made none. */
    links: s.orAbsent(s.text),
    replicas: s.orAbsent(s.parsed(s.json, (ways) => (isObject(ways) ? parseReplicaUpgrades(ways) : null))),
  }),
)

/**
 * @param dynamic the dynamic configuration
 * @returns `null` if it has no record, or none that can be read
 */
export function inPlaceRecordOf(dynamic: JsonObject | undefined): InPlaceRecord | null {
  const record = s.read(InPlaceRecord, dynamic?.[IN_PLACE_SECTION])
  if (!record) return null
  const { phase, old, new: next } = record
  // The new cluster gets its system identifier during `preparing`. So only that phase, and an upgrade that was called off, may lack it.
  const needsBoth = phase !== 'preparing' && phase !== 'called off'
  return old.system === null || old.system === next.system || (needsBoth && next.system === null) ? null : record
}

/** Returns the dynamic configuration with this record in it. */
export function withInPlaceRecord(dynamic: JsonObject, record: InPlaceRecord): JsonObject {
  const print = ({ major, binDir, system }: Generation): JsonObject => withoutNulls({ major, bin_dir: binDir, system })
  const { lastCheckpoint = null, ...rest } = record
  const section = { ...rest, old: print(record.old), new: print(record.new), last_checkpoint: lastCheckpoint }
  return { ...dynamic, [IN_PLACE_SECTION]: withoutNulls(section) }
}

function withoutNulls(section: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(section).filter(([, value]) => value !== null))
}

export function nextStep(record: InPlaceRecord, changes: Partial<InPlaceRecord>): InPlaceRecord {
  return { ...record, ...changes, step: record.step + 1 }
}

/** Returns the version whose data the cluster uses in the record's phase. */
export function generationInForce(record: InPlaceRecord): Generation {
  return ['starting', 'upgraded', 'finished'].includes(record.phase) ? record.new : record.old
}

/** Whether the upgrade needs no further command, so that another one may begin. */
export function isInPlaceUpgradeOver({ phase }: InPlaceRecord): boolean {
  return phase === 'finished' || phase === 'called off' || phase === 'returned'
}

/** Whether the new version has never been in force, so that the old one can go on without any loss. */
export function canBeCalledOff({ phase }: InPlaceRecord): boolean {
  return phase === 'preparing' || phase === 'converting'
}

/**
 * Returns the system identifier that the cluster had under the other version, or `null` if `own`, the identifier of the local data, is not that of
 * the version in force.
 */
export function otherVersionSystemId(record: InPlaceRecord | null, own: string | null): string | null {
  if (!record || own === null || own !== generationInForce(record).system) return null
  return own === record.new.system ? record.old.system : record.new.system
}
