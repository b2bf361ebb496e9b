/*
 * An in-place major upgrade runs pg_upgrade on the leader's own data. `matriarchctl` and all agents coordinate it through one record in the dynamic
 * configuration. Its phases go from `preparing` through `converting`, `starting` and `upgraded` to `finished`. An abort ends in `called off`, and a
 * rollback goes through `returning` to `returned`.
 */
import { parseReplicaUpgrades, type ReplicaUpgrades } from '../../../cluster/reports/replica-upgrade.ts'
import { isObject, type Json, type JsonObject } from '../../../cluster/text/json.ts'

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
export interface Generation {
  readonly major: number
  /** The folder of its programs on the leader's host, or `null` for the usual places. */
  readonly binDir: string | null
  /** Its system identifier, or `null` if the cluster has not been created yet. */
  readonly system: string | null
}

/**
 * The state of an in-place upgrade in the DCS. It alone says which version is in force. It is changed only by compare-and-set, and each change
 * except one of `replicas` increments `step`.
 */
export interface InPlaceRecord {
  readonly step: number
  readonly phase: InPlacePhase
  readonly old: Generation
  readonly new: Generation
  /** The member that converts its data. From `returning` on, it is the last leader of the new version. */
  readonly leader: string
  /** The replica that keeps the old data, or `null` if no rollback is possible. */
  readonly kept: string | null
  /** Replicas that have the new programs, and do not take over while the phase is `converting`. */
  readonly ready: readonly string[]
  /** The reason why the upgrade was called off. */
  readonly reason: string | null
  /** The upgrade was begun without `upgrade check`, so the leader also makes the trial restore of the schema while it prepares. */
  readonly unchecked?: true
  /** `demote-cluster --rejoin` has copied this record from the partner site. Such a record only selects the binaries, and gives no member a duty. */
  readonly adopted?: true
  /** Identifies the old primary's shutdown checkpoint, with which the old version's WAL ends. Matriarch before 5.4 did not write it. */
  readonly lastCheckpoint?: string
  /** The SHA-256 of the list from which the replicas link their files. It is absent if the leader has made none. */
  readonly links?: string
  readonly replicas?: ReplicaUpgrades
}

/**
 * @param dynamic the dynamic configuration
 * @returns `null` if it has no record, or none that can be read
 */
export function inPlaceRecordOf(dynamic: JsonObject | undefined): InPlaceRecord | null {
  const section = dynamic?.[IN_PLACE_SECTION]
  if (!isObject(section)) return null
  const { step, leader, kept, ready, reason, last_checkpoint: lastCheckpoint, links, replicas } = section
  const phase = PHASES.find((one) => one === section['phase'])
  const [old, next] = [parseGeneration(section['old']), parseGeneration(section['new'])]
  if (!phase || !old || !next || !isCount(step) || typeof leader !== 'string') return null
  // The new cluster gets its system identifier during `preparing`. So only that phase, and an upgrade that was called off, may lack it.
  const needsBoth = phase !== 'preparing' && phase !== 'called off'
  if (old.system === null || old.system === next.system || (needsBoth && next.system === null)) return null
  const names = Array.isArray(ready) ? (ready as readonly Json[]).filter((name) => typeof name === 'string') : []
  const unchecked = section['unchecked'] === true ? { unchecked: true as const } : {}
  return {
    step,
    phase,
    old,
    new: next,
    leader,
    kept: textOrNull(kept),
    ready: names,
    reason: textOrNull(reason),
    ...unchecked,
    ...(section['adopted'] === true && { adopted: true as const }),
    ...(typeof lastCheckpoint === 'string' && { lastCheckpoint }),
    ...(typeof links === 'string' && { links }),
    ...(isObject(replicas) && { replicas: parseReplicaUpgrades(replicas) }),
  }
}

function parseGeneration(section: Json | undefined): Generation | null {
  if (!isObject(section) || !isCount(section['major'])) return null
  return { major: section['major'], binDir: textOrNull(section['bin_dir']), system: textOrNull(section['system']) }
}

function isCount(value: Json | undefined): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value > 0
}

function textOrNull(value: Json | undefined): string | null {
  return typeof value === 'string' ? value : null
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
