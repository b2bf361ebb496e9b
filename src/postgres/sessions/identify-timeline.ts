import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import {
  historyFileName,
  parseTimeline,
  parseTimelineHistory,
  type Timeline,
  timeline,
} from '../../cluster/wal/timeline.ts'
import { segmentName } from '../../cluster/wal/wal-segment.ts'
import { isGivenUp } from '../../http/failure.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import { inTime } from '../../ports/clock.ts'
import type { ConnectionKeywords } from '../connection/conninfo.ts'
import { userKeywords } from '../connection/credentials.ts'
import type { LocalAddress } from '../connection/local-address.ts'
import { failureText, queryOnce, type SqlRow } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import { readPart } from '../files.ts'

const REPLAY = `SELECT pg_catalog.pg_last_wal_replay_lsn()::text AS replayed,
  pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size'))::text AS segment_bytes
  WHERE pg_catalog.pg_is_in_recovery()`
const FILES_LIMIT_MS = 1000
const QUESTION = { sql: 'IDENTIFY_SYSTEM', limitMs: 3000 }
const SUPERUSER_LIMIT_MS = 1000
const REPLICATION = { replication: 'true', options: '-c statement_timeout=2000', connect_timeout: '3' }

interface Sessions {
  readonly address: LocalAddress
  readonly superuserKeywords: ConnectionKeywords
  rows(sql: string, parameters: readonly unknown[], signal: AbortSignal): Promise<readonly SqlRow[] | null>
}

/**
 * The timeline of the local server. A standby tells it only to a replication connection (IDENTIFY_SYSTEM), and a failover should not depend on a new
 * login. So its WAL files are read first.
 */
export async function identifyTimeline(
  context: Context,
  sessions: Sessions,
  signal: AbortSignal,
): Promise<Timeline | null> {
  return (await fromFiles(context, sessions, signal)) ?? byLogin(context, sessions, signal)
}

async function fromFiles(
  { config, clock }: Context,
  sessions: Sessions,
  signal: AbortSignal,
): Promise<Timeline | null> {
  const [row] = (await sessions.rows(REPLAY, [], signal)) ?? []
  const replayed = parseLsn(row?.['replayed'])
  if (!replayed) return null
  const found = replayTimeline(walFolder(config().postgresql.dataDir), replayed, Number(row?.['segment_bytes']))
  return inTime(
    clock,
    FILES_LIMIT_MS,
    found.catch(() => null),
  )
}

async function byLogin(context: Context, sessions: Sessions, signal: AbortSignal): Promise<Timeline | null> {
  const replication = { ...userKeywords(context.config().postgresql.replication), ...sessions.address.replication }
  let outcome = await queryOnce(context, { ...replication, ...REPLICATION }, QUESTION, signal)
  if (outcome.kind !== 'rows') {
    // pg_hba.conf often has no local `replication` line, and a superuser's replication connection to a database needs none.
    const superuser = { ...sessions.superuserKeywords, replication: 'database' }
    outcome = await queryOnce(context, superuser, { ...QUESTION, limitMs: SUPERUSER_LIMIT_MS }, signal)
  }
  if (outcome.kind === 'rows') return parseTimeline(outcome.rows[0]?.['timeline'])
  // This is not logged as an error, because a server that starts or stops refuses too.
  if (!isGivenUp(signal)) context.log.info(`Could not identify the timeline: ${failureText(outcome)}`)
  return null
}

/*
 * Finds the timeline of a standby's replay in `pg_wal`. PostgreSQL itself tells it only to a new replication connection, and a failover must
 * not depend on a login or a free WAL sender.
 *
 * Invariant: the last replayed record was read from a file in `pg_wal` that has its segment number. The newest such file gives the answer,
 * unless a file of an older timeline has other WAL for the same positions. The server may then have replayed either.
 */

const PAGE_BYTES = 8192

/** @returns `null` if the files allow more than one answer. It throws if a file cannot be read. */
async function replayTimeline(walDirectory: string, replayed: Lsn, segmentBytes: number): Promise<Timeline | null> {
  const segmentStart = replayed - 1 - ((replayed - 1) % segmentBytes)
  const pattern = new RegExp(`^${segmentName('[0-9A-F]{8}', segmentStart / segmentBytes, segmentBytes)}$`)
  const [newest, ...older] = (await readdir(walDirectory))
    .filter((name) => pattern.test(name))
    .sort()
    .toReversed()
  if (newest === undefined) return null
  const newestTimeline = timelineOf(newest)
  const history =
    newestTimeline === 1
      ? []
      : parseTimelineHistory(await readFile(join(walDirectory, historyFileName(newestTimeline)), 'utf8'))
  for (const name of older) {
    const fork = Math.max(segmentStart, history.find((ended) => ended.timeline === timelineOf(name))?.switchpoint ?? 0)
    if (fork >= replayed) continue
    const [inNewest, inOlder] = await Promise.all([
      embeddedLsnAt(join(walDirectory, newest), fork - segmentStart),
      embeddedLsnAt(join(walDirectory, name), fork - segmentStart),
    ])
    // The answer is ambiguous if the older file has real WAL past the fork. It then stores the same LSN there as the
    // newest file, or at least a plausible one. The latter covers a newest file that a WAL receiver has only begun, and
    // that does not reach the fork yet.
    if (inOlder === inNewest || (inOlder >= segmentStart && inOlder <= fork + 8)) return null
  }
  // The first segment of a timeline begins with a copy of its parent's WAL.
  return history.find(({ switchpoint }) => switchpoint >= replayed)?.timeline ?? newestTimeline
}

const timelineOf = (file: string): Timeline => timeline(Number.parseInt(file.slice(0, 8), 16))

/**
 * Reads the LSN that is stored in the WAL at `offset`: `xl_prev` of a record, or `xlp_pageaddr` of a page. It shows whether the file has real WAL
 * there. Where a file has no such WAL, it has zeros or what was written before the file was recycled.
 */
async function embeddedLsnAt(path: string, offset: number): Promise<bigint> {
  const isAtPageEnd = (offset + 8) % PAGE_BYTES === 0
  return (await readPart(path, offset + (isAtPageEnd ? 16 : 8), 8)).buffer.readBigUInt64LE()
}
