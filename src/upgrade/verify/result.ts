/*
 * `upgrade verify` compares the rows of the two clusters of a logical upgrade. This file stores its result, and clears the warnings that equal rows
 * disprove. `storeInSideComment` keeps such values as JSON in the comment of the upgrade's database role.
 */
import { parseJson } from '../../cluster/text/json.ts'
import { quoteLiteral } from '../../cluster/text/sql.ts'
import { parseVerification, type Verification } from '../core/verification.ts'
import { clearLocalWrites } from '../following/local-writes.ts'
import { CURRENT_TIMELINE_SQL, SIDE_COMMENT, storeInSideComment, UPGRADE_ROLE } from '../following/side.ts'
import { MAINTENANCE_DATABASE, queryValue, type Server } from '../server.ts'

/** The WAL position and timeline of one cluster when the comparison began. */
export interface VerificationStart {
  readonly server: Server
  readonly position: string
  readonly timeline: number
}

/**
 * Stores the result in both clusters, so that it survives the loss of one. It disappears when the upgrade's database role is dropped.
 * @throws {ServerRefused}
 */
export async function saveVerification(servers: readonly Server[], verification: Verification): Promise<void> {
  await Promise.all(
    servers.map((server) =>
      storeInSideComment(server, 'verification', `${quoteLiteral(JSON.stringify(verification))}::jsonb`),
    ),
  )
}

/** @throws {ServerRefused} */
export async function lastVerification(servers: readonly Server[]): Promise<Verification | null> {
  const answers = await Promise.all(
    servers.map((server) => queryValue(server, `SELECT ${SIDE_COMMENT}::jsonb->>'verification'`)),
  )
  const found = answers.flatMap((text) => parseVerification(parseJson(text ?? '')) ?? [])
  return found.sort((one, other) => other.atMs - one.atMs)[0] ?? null
}

/** @throws {ServerRefused} */
export async function positionBeforeVerify(server: Server): Promise<VerificationStart> {
  const [row] = await server.rows(MAINTENANCE_DATABASE, `SELECT pg_current_wal_flush_lsn(), ${CURRENT_TIMELINE_SQL}`)
  return { server, position: String(row?.[0]), timeline: Number(row?.[1]) }
}

/**
 * After a failover of the publisher, the subscriber can be at a position that the new primary has not reached. The
 * subscriber will skip all commits up to that position, so the clusters can diverge even if their rows are equal now.
 * @throws {ServerRefused}
 */
export async function isSubscriberAhead(publisher: Server, subscriber: Server): Promise<boolean> {
  const received = await queryValue(
    subscriber,
    `SELECT remote_lsn FROM pg_replication_origin_status JOIN pg_subscription ON external_id = 'pg_' || oid WHERE subname = '${UPGRADE_ROLE}' ORDER BY 1 DESC`,
  )
  const sql = `SELECT 1 FROM pg_replication_slots WHERE slot_name ~ '^${UPGRADE_ROLE}_'
    AND greatest(confirmed_flush_lsn, '${received ?? '0/0'}') > pg_current_wal_insert_lsn()`
  return (await publisher.rows(MAINTENANCE_DATABASE, sql)).length > 0
}

/**
 * Must be called only if all rows are equal. It records that neither a write to the subscriber nor a failover before the start of the comparison
 * has left a difference.
 * @throws {ServerRefused}
 */
export async function markVerifiedUpTo({ server, position, timeline }: VerificationStart): Promise<void> {
  await clearLocalWrites(server, position)
  await storeInSideComment(server, 'timeline', String(timeline))
}
