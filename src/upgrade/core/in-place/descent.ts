/*
 * A standby cluster must replace its data only with a copy of the same database, which the system identifier usually proves. But an in-place upgrade
 * (pg_upgrade) of the other site, its partner, gives that site a new identifier. This file decides whether the partner's data descend from this
 * cluster's.
 *
 * Invariant: only the record of an in-place upgrade is proof. The agent that runs pg_upgrade checks the old identifier against its data, and reads
 * the new one from the result. A record counts only if the server has the system identifier that the record names for its present phase, so a record
 * that was copied to another database proves nothing. Names, versions, tables and WAL positions can all be alike in unrelated databases.
 */
import { isObject, parseJson } from '../../../cluster/text/json.ts'
import { type Lsn, printLsn } from '../../../cluster/wal/lsn.ts'
import { generationInForce, type InPlaceRecord, inPlaceRecordOf } from './record.ts'

/**
 * Reads the dynamic configuration that a server's agent has saved in the data directory. So the record comes from the very server that
 * would be copied, and no other address or password of the partner is needed.
 */
export const SAVED_CONFIGURATION = `SELECT pg_catalog.convert_from(pg_catalog.pg_read_binary_file('patroni.dynamic.json'), 'UTF8') AS saved`

export function savedUpgradeRecord(text: string): InPlaceRecord | null {
  const document = parseJson(text)
  return isObject(document) ? inPlaceRecordOf(document) : null
}

/** A cluster's system identifier, and the record of its last in-place upgrade, which has the identifiers of the `old` and the `new` data. */
export interface Lineage {
  readonly system: string | null
  readonly record: InPlaceRecord | null
}

/** @returns the upgrade record that this cluster is to take over from the partner, or the reason why nothing proves that their data are related */
export function recordIfUpgradedFromOwn(own: Lineage, { system, record }: Lineage): InPlaceRecord | string {
  if (!record || generationInForce(record).system !== system)
    return 'it has no record of an in-place upgrade to these data'
  if (record.phase === 'starting' || record.phase === 'returning') return 'its upgrade or rollback has not ended yet'
  // `kept`, `ready` and `replicas` are cleared, because they name the partner's members.
  const { replicas: _replicas, links: _links, ...withoutMembers } = record
  const adopted = { ...withoutMembers, kept: null, ready: [], adopted: true } as const
  const isUpgraded = record.new.system === system
  // The partner has left these data behind: the old ones by its upgrade, or the new ones by a rollback (the phase `returned`).
  const abandoned = isUpgraded ? record.old : record.new
  if (abandoned.system === own.system && (isUpgraded || record.phase === 'returned')) return adopted
  // The partner has rolled back the upgrade that this cluster has followed, and has begun another from the same data.
  const followed = own.record?.new.system === own.system ? own.record : null
  if (followed?.old.system === record.old.system && followed.step < record.step)
    return isUpgraded ? { ...adopted, old: followed.new } : { ...adopted, phase: 'returned', new: followed.new }
  return `its last in-place upgrade began with the data of ${record.old.system}`
}

/** Whether the partner can no longer roll back the upgrade that `own` follows. A later upgrade begins only after `upgrade finish`. */
export function isUpgradeFinalAtPartner(partner: InPlaceRecord | null, own: InPlaceRecord): boolean {
  const { system } = own.new
  return partner?.old.system === system || (partner?.phase === 'finished' && partner.new.system === system)
}

/**
 * Identifies a checkpoint record. A standby that has replayed the old primary's shutdown checkpoint also has all WAL before it. The checkpoint's
 * time is included, because two sites that have diverged can use the same timeline ID, and with WAL archiving often the same position.
 */
export function checkpointMark(timeline: number, position: Lsn, seconds: number): string {
  return `${timeline} ${printLsn(position)} ${seconds}`
}
