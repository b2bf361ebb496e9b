/*
 * `upgrade verify` compares a table in two clusters while clients write to one and the other replicates from it. This file opens the pair of
 * transactions in which the table is read, if need be so that both see the same commits.
 */
import { backoff, later } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import { SIDE_COMMENT, UPGRADE_ROLE } from '../following/side.ts'
import { COMPARISON_SETTINGS, queryValue, type Server, ServerRefused } from '../server.ts'

/** One database in both clusters of the upgrade. Each server stands for one session that stays open. */
export interface DatabasePair {
  readonly database: string
  /** The logical replication slot on the publisher. It is `null` for a template database, which is not replicated. */
  readonly slot: string | null
  /** The cluster that serves the clients. */
  readonly publisher: Server
  readonly subscriber: Server
  /** A second session on the publisher, which holds the lock that blocks the table's writers while both snapshots are taken. */
  readonly locker: Server
  /** The writers of a table wait at most this long. */
  readonly limitMs: number
  readonly clock: Clock
  readonly signal: AbortSignal
}

const ATTEMPTS = 4
const FIRST_PAUSE_MS = 250
export const CATCH_UP_MS = 60_000
const POLL_MAX_MS = 100

/**
 * Begins a transaction in each cluster, at about the same time. The table is locked first, because TRUNCATE ignores snapshots.
 * @throws {ServerRefused}
 */
export async function beginSnapshots({ database, publisher, subscriber }: DatabasePair, table: string): Promise<void> {
  const sql = `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; ${COMPARISON_SETTINGS}; SET LOCAL enable_sort = off;
    SET LOCAL max_parallel_workers_per_gather = 0; LOCK ONLY ${table} IN ACCESS SHARE MODE; SELECT 1`
  await Promise.all([publisher.rows(database, sql), subscriber.rows(database, sql)])
}

export async function endSnapshots({ database, publisher, subscriber }: DatabasePair): Promise<void> {
  await Promise.all([rollBack(publisher, database), rollBack(subscriber, database)])
}

/**
 * Begins a transaction in each cluster, and both see the same commits in this table. A subscription cannot be stopped at a position, so the
 * writers of the table wait until the subscriber has their last commit. They go on before any row is read.
 * @throws {ServerRefused}
 */
export async function beginConsistentSnapshots(pair: DatabasePair, table: string): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    await awaitSubscriber(pair)
    try {
      return await beginSnapshotsUnderLock(pair, table)
    } catch (error) {
      if (!(error instanceof ServerRefused)) throw error
      await endSnapshots(pair)
      if (attempt === ATTEMPTS)
        throw new ServerRefused(
          `no consistent point in ${ATTEMPTS} attempts: ${error.message}. End long transactions, or raise --limit`,
          null,
        )
    }
    await pair.clock.sleep(backoff(FIRST_PAUSE_MS, Infinity, attempt), pair.signal)
  }
}

async function beginSnapshotsUnderLock(pair: DatabasePair, table: string): Promise<void> {
  const { database, locker, limitMs } = pair
  // Writers queue behind the lock from the moment it is requested. So half of `limitMs` is for getting it, and half for holding it.
  const halfMs = Math.ceil(limitMs / 2)
  try {
    // The server limits both the wait for the lock and how long it is held, even if this program freezes. deadlock_timeout is short, because an
    // autovacuum worker that blocks the lock is cancelled only after that time.
    await locker.rows(
      database,
      `BEGIN; SET LOCAL lock_timeout = ${halfMs}; SET LOCAL deadlock_timeout = ${Math.ceil(halfMs / 10)};
      SET LOCAL idle_in_transaction_session_timeout = ${halfMs}; LOCK ONLY ${table} IN SHARE MODE`,
    )
    await awaitSubscriber(pair, halfMs)
    await beginSnapshots(pair, table)
    // The commit fails if the lock was lost in the meantime.
    await locker.rows(database, 'COMMIT')
  } catch (error) {
    await rollBack(locker, database)
    throw error
  }
}

/** Waits until the subscriber has all that the publisher has committed so far. @throws {ServerRefused} */
export async function awaitSubscriber(
  { database, slot, publisher, clock, signal }: DatabasePair,
  limitMs = CATCH_UP_MS,
): Promise<void> {
  if (slot === null) return
  const deadline = later(clock.now(), limitMs)
  // A logical message is written after all present commits. Once the slot has confirmed its LSN, the subscriber has them.
  const mark = await queryValue(
    publisher,
    `SET LOCAL synchronous_commit = local; SELECT pg_logical_emit_message(true, '${UPGRADE_ROLE}', '')`,
    database,
  )
  const sql = `SELECT (confirmed_flush_lsn >= '${mark}')::text, ${SIDE_COMMENT}::jsonb->>'open' FROM pg_replication_slots WHERE slot_name = '${slot}'`
  for (let pauseMs = 2; ; pauseMs = Math.min(pauseMs * 1.2, POLL_MAX_MS)) {
    const [[hasAll, isOpen] = []] = await publisher.rows(database, sql)
    if (hasAll === undefined) throw new ServerRefused(`the replication slot ${slot} was lost`, null)
    if (isOpen !== 'true') throw new ServerRefused('clients are being moved', null)
    if (hasAll === 'true') return
    if (clock.now() > deadline || signal.aborted)
      throw new ServerRefused(`replication of ${database} did not catch up within ${limitMs / 1000} s`, null)
    await clock.sleep(pauseMs, signal)
  }
}

/** Errors are ignored, because a lost session has no transaction either. */
async function rollBack(server: Server, database: string): Promise<void> {
  await server.rows(database, 'ROLLBACK').catch(() => [])
}
