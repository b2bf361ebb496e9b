/**
 * The checks of `demote-cluster --rejoin` for a partner site that has another system identifier. That is expected after `pg_upgrade`, but it could
 * also be an unrelated database. The upgrade record that the partner has saved with its data must show that it descends from this cluster's database.
 */

import type { Member } from '../../cluster/keys/member.ts'
import { expectedSystem } from '../../cluster/partner-site.ts'
import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { textItems } from '../../cluster/text/values.ts'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import {
  checkpointMark,
  recordIfUpgradedFromOwn,
  SAVED_CONFIGURATION,
  savedUpgradeRecord,
} from '../../upgrade/core/in-place/descent.ts'
import { generationInForce, type InPlaceRecord, inPlaceRecordOf } from '../../upgrade/core/in-place/record.ts'
import type { Group } from '../dcs/snapshot.ts'
import { answerText, callMember, documentOf } from '../members/calls.ts'
import type { Session } from '../session.ts'
import { firstRow } from '../sql/ask.ts'
import { knownCopies, type PartnerPrimary } from './plan.ts'

/** How long to wait for an agent's check of its host. The limit is long, because the agent measures the size of its whole data directory. */
const CHECK_MS = 250_000
const SIZE = 'SELECT pg_catalog.sum(pg_catalog.pg_database_size(oid))::text FROM pg_catalog.pg_database'
/**
 * Reads a standby's last checkpoint, and whether its WAL ends with that record. The WAL counts as ending there if it ends less than 256 bytes after
 * the record's start, and no promotion has begun a later timeline. A checkpoint record fits into 256 bytes even if it crosses a page header.
 */
const LAST_CHECKPOINT = `SELECT timeline_id, checkpoint_lsn::text, EXTRACT(epoch FROM checkpoint_time)::bigint,
pg_catalog.pg_is_in_recovery() AND min_recovery_end_timeline <= timeline_id
AND GREATEST(pg_catalog.pg_last_wal_replay_lsn(), pg_catalog.pg_last_wal_receive_lsn()) - checkpoint_lsn < 256
FROM pg_catalog.pg_control_checkpoint(), pg_catalog.pg_control_recovery()`

/** @returns the upgrade record that this cluster needs to follow the partner's upgraded primary, or the reason why it must not follow */
export async function proveUpgrade(
  session: Session,
  { view }: Group,
  primary: PartnerPrimary,
): Promise<InPlaceRecord | string> {
  const saved = await firstRow(session, primary, SAVED_CONFIGURATION)
  if (typeof saved === 'string') return `its record of upgrades cannot be read: ${saved}`
  return recordIfUpgradedFromOwn(
    { system: expectedSystem(view), record: inPlaceRecordOf(view.config?.document) },
    { system: primary.systemIdentifier, record: savedUpgradeRecord(saved[0] ?? '') },
  )
}

/**
 * Finds the members whose old data may be deleted later, because they hold nothing but what the partner had before its upgrade. Being in a standby
 * cluster does not show that: a lost site that was demoted by hand, and never rewound, has the only copy of its last commits. The proof is an earlier
 * `--rejoin`, or WAL that ends with the checkpoint at which the old primary stopped. A member that lagged or cannot be asked lacks the latter, and
 * keeps its data.
 */
export async function membersWithoutOwnCommits(
  session: Session,
  { view, settings }: Group,
  { lastCheckpoint }: InPlaceRecord,
): Promise<readonly string[]> {
  if (!settings.standbyCluster) return []
  // After an earlier `--rejoin`, the configuration lists the members whose data are a copy of the partner's.
  const known = knownCopies(view.config?.document ?? {})
  if (known !== null) return view.members.map(({ name }) => name).filter((name) => known.includes(name))
  if (lastCheckpoint === undefined) return []
  const ends = await Promise.all(view.members.map((member) => endOfWal(session, member)))
  return view.members.filter((_, i) => ends[i] === lastCheckpoint).map(({ name }) => name)
}

/** @returns the checkpoint with which a standby's WAL ends; `null`: it ends with another record, or the server does not say */
async function endOfWal(session: Session, member: Member): Promise<string | null> {
  const { host, port } = memberAddress(member)
  if (!host) return null
  const server = { host, port: String(port) }
  // A standby writes its last replayed checkpoint into the control file only at a restartpoint, so CHECKPOINT is run to force one. If that fails, an
  // older checkpoint is read, and the member does not count as a proven copy.
  await firstRow(session, server, 'CHECKPOINT')
  const row = await firstRow(session, server, LAST_CHECKPOINT)
  if (typeof row === 'string') return null
  const [timeline, position, seconds, endsThere] = row
  const lsn = parseLsn(position)
  return endsThere === 't' && lsn !== null ? checkpointMark(Number(timeline), lsn, Number(seconds)) : null
}

/** Asks each agent whether its host has the binaries for the new copy, and room for it beside the old data. */
export async function hostBlockers(
  session: Session,
  members: readonly Member[],
  primary: PartnerPrimary,
  record: InPlaceRecord,
): Promise<readonly string[]> {
  const size = await firstRow(session, primary, SIZE)
  if (typeof size === 'string') return [`${primary.host}:${primary.port} does not tell its size: ${size}`]
  // This is the PostgreSQL version that the partner runs according to its upgrade record.
  const { major, binDir } = generationInForce(record)
  const body = { major, bin_dir: binDir, bytes: Number(size[0]) }
  const call = { method: 'POST', endpoint: 'rejoin-check', body, limitMs: CHECK_MS } as const
  const found: string[] = []
  for (const member of members) {
    const { name } = member
    const answer = await callMember(session, { name, member }, call)
    const obstacles = documentOf(answer, 200)?.['obstacles']
    if (Array.isArray(obstacles)) found.push(...textItems(obstacles).map((text) => `${name}: ${text}`))
    else if (answer.kind !== 'answered') found.push(`${name} cannot be asked: ${answer.reason}`)
    else found.push(`${name} cannot be asked: ${answer.status} ${answerText(answer.body)}`)
  }
  return found
}
