import { isObject, type Json, type JsonObject } from '../../../cluster/text/json.ts'

/** The key of the record in the dynamic configuration. */
export const IN_PLACE_SECTION = 'upgrade_in_place'

const PHASES = [
  /** The leader makes an empty cluster of the new version and checks both. Clients work. */
  'preparing',
  /** The replicas promise not to take over. Then clients wait, and the leader runs pg_upgrade. */
  'converting',
  /** The new version counts from here on: the leader exchanges the directories, and tells the store. */
  'starting',
  /** One replica keeps the old data; the others are copied anew. */
  'upgraded',
  'finished',
  /** From `preparing` or `converting`: the old version goes on with all its data. */
  'called off',
  /** The new version stops, and the replica with the old data takes the lock. */
  'returning',
  'returned',
] as const
export type InPlacePhase = (typeof PHASES)[number]

/** The cluster under one major version. */
export interface Generation {
  readonly major: number
  /** Where its programs are on the host of the leader; `null`: in the usual places. */
  readonly binDir: string | null
  /** Its system identifier; `null`: it is not made yet. */
  readonly system: string | null
}

/** The only place that says which version counts. It is changed by compare-and-set only, and each change counts `step` up. */
export interface InPlaceRecord {
  readonly step: number
  readonly phase: InPlacePhase
  readonly old: Generation
  readonly new: Generation
  /** The member that converts its data; from `returning` on the last leader of the new version. */
  readonly leader: string
  /** The replica that keeps the old data; `null`: there is no way back. */
  readonly kept: string | null
  /** Replicas that have the new programs, and do not take over while the phase is `converting`. */
  readonly ready: readonly string[]
  /** Why it was called off. */
  readonly reason: string | null
  /** It was begun without `upgrade check`, so the leader also tries the schema while it prepares. */
  readonly unchecked?: true
}

/** @param dynamic the dynamic configuration. @returns `null`: it has no record, or none that can be read */
export function inPlaceRecordOf(dynamic: JsonObject | undefined): InPlaceRecord | null {
  const section = dynamic?.[IN_PLACE_SECTION]
  if (!isObject(section)) return null
  const { step, leader, kept, ready, reason } = section
  const phase = PHASES.find((one) => one === section['phase'])
  const [old, next] = [parseGeneration(section['old']), parseGeneration(section['new'])]
  if (!phase || !old || !next || !isCount(step) || typeof leader !== 'string') return null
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

/** The dynamic configuration with this record. */
export function withInPlaceRecord(dynamic: JsonObject, record: InPlaceRecord): JsonObject {
  const print = ({ major, binDir, system }: Generation): JsonObject => withoutNulls({ major, bin_dir: binDir, system })
  return { ...dynamic, [IN_PLACE_SECTION]: withoutNulls({ ...record, old: print(record.old), new: print(record.new) }) }
}

function withoutNulls(section: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(section).filter(([, value]) => value !== null))
}

export function nextStep(record: InPlaceRecord, changes: Partial<InPlaceRecord>): InPlaceRecord {
  return { ...record, ...changes, step: record.step + 1 }
}

/** The version whose data count. */
export function generationInForce(record: InPlaceRecord): Generation {
  return ['starting', 'upgraded', 'finished'].includes(record.phase) ? record.new : record.old
}

/** No command is left to give: another upgrade may begin. */
export function isOver({ phase }: InPlaceRecord): boolean {
  return phase === 'finished' || phase === 'called off' || phase === 'returned'
}

/** The new version has never counted, so the old one can go on without any loss. */
export function canBeCalledOff({ phase }: InPlaceRecord): boolean {
  return phase === 'preparing' || phase === 'converting'
}

/** The system identifier that the cluster had under the other version; `null`: the record is not about these data. */
export function otherSystem(record: InPlaceRecord | null, own: string | null): string | null {
  if (!record || own === null || own !== generationInForce(record).system) return null
  return own === record.new.system ? record.old.system : record.new.system
}
