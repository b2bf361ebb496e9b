import { parseLsn } from '../../cluster/wal/lsn.ts'
import { parseTimeline, type Timeline } from '../../cluster/wal/timeline.ts'
import { isGivenUp } from '../../http/failure.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import { inTime } from '../../ports/clock.ts'
import type { Context } from '../context.ts'
import { replayTimeline } from '../wal/replay-timeline.ts'
import type { ConnectionKeywords } from './conninfo.ts'
import { userKeywords } from './credentials.ts'
import type { LocalAddress } from './local-address.ts'
import { failureText, queryOnce, type SqlRow } from './sql.ts'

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
