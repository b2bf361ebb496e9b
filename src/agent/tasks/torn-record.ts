import type { Member } from '../../cluster/keys/member.ts'
import { type Lsn, lsn, printLsn } from '../../cluster/wal/lsn.ts'
import { LEAST_SEGMENT_BYTES } from '../../cluster/wal/wal-segment.ts'
import type { Log } from '../../ports/log.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { failureText } from '../../postgres/connection/sql.ts'
import type { SqlSessions } from '../../postgres/sessions/sql-sessions.ts'

/*
 * A primary that crashes may leave a torn record: a WAL record that breaks off at the end of segment N. A primary whose disk is full nearly always
 * does. The new primary's timeline forks before that record, so it goes on writing in segment N. A standby that has received the first part of the
 * record asks for segment N+1, and streams nothing until the new primary gets there. With synchronous replication no client can commit meanwhile, so
 * the new primary's agent calls pg_switch_wal().
 */

/** No WAL record is longer. */
const RECORD_MAX_BYTES = 2 ** 30
const PAGE_MAX_BYTES = 2 ** 16

/** A standby that resumes streaming when the primary's WAL reaches `position`. */
interface Waiting {
  readonly name: string
  readonly position: Lsn
}

/**
 * Switches to a new WAL segment unless the WAL has already reached the LSN `$1`. The server compares the positions itself, because the position that
 * the agent last read may be outdated.
 */
const END_SEGMENT = `SELECT pg_catalog.pg_switch_wal() WHERE pg_catalog.pg_current_wal_flush_lsn() < $1::pg_catalog.pg_lsn`

/** Finds a standby that waits for the rest of a record, beyond the end of the primary's WAL. */
export function standbyAtTornRecord(members: readonly Member[], end: Lsn): Waiting | null {
  for (const { name, data } of members) {
    const { receiveLsn: position, replayLsn: replayed } = data
    if (position === null || replayed === null || position % LEAST_SEGMENT_BYTES !== 0) continue
    if (replayed <= end && end < position && position - replayed <= RECORD_MAX_BYTES) return { name, position }
  }
  return null
}

export class TornRecords {
  /**
   * The PIDs of the WAL senders for whose standby `#waitsForPage` has already asked for a WAL switch. Each gets only one switch, because a standby
   * with paused replay would seem to need another for as long as it is paused.
   */
  #switchedFor: readonly number[] = []

  /** Each call switches to a new WAL segment at most once. */
  async switchWalIfNeeded(
    sql: Pick<SqlSessions, 'query' | 'nudgeWal'>,
    { members, seen, log }: { members: readonly Member[]; seen: Observation | null; log: Log },
    signal: AbortSignal,
  ): Promise<void> {
    if (!seen || seen.inRecovery) return
    const waiting = standbyAtTornRecord(members, seen.primaryLsn) ?? this.#waitsForPage(seen)
    if (!waiting) return
    const outcome = await sql.query(END_SEGMENT, [printLsn(waiting.position)], signal)
    if (outcome.kind !== 'rows') return log.warning(`Could not switch WAL for ${waiting.name}: ${failureText(outcome)}`)
    if (outcome.rows.length === 0) return
    log.info(`Switched to a new WAL segment: ${waiting.name} has a WAL record that breaks off`)
    // The standby abandons the torn record only when it sees a new record in the next segment, so one is written.
    await sql.nudgeWal(signal)
  }

  /**
   * Finds a standby that streams but may still lack the WAL just after the timeline's fork. It needs another WAL switch, because PostgreSQL 12 reads
   * the next segment only when it has received a whole page of it.
   */
  #waitsForPage({ walSenders, primaryLsn }: Observation): Waiting | null {
    const withGap = walSenders.filter(({ mayLackFork }) => mayLackFork)
    const sender = withGap.find(({ pid }) => !this.#switchedFor.includes(pid))
    this.#switchedFor = withGap.map(({ pid }) => pid)
    return sender ? { name: sender.applicationName, position: lsn(primaryLsn + PAGE_MAX_BYTES) } : null
  }
}
