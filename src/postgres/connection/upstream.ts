import { type Lsn, parseLsn } from '../../cluster/wal/lsn.ts'
import { parseTimeline, parseTimelineHistory, type Timeline, type TimelineSwitch } from '../../cluster/wal/timeline.ts'
import { budgetOf } from '../../ports/clock.ts'
import type { ProbedRole, RewindSource, ServerHistory, ServerRole } from '../../ports/postgres-recovery.ts'
import type { Upstream } from '../../ports/upstream.ts'
import type { Context } from '../context.ts'
import { isLoginRefused, isServerError } from './connection.ts'
import type { ConnectionKeywords } from './conninfo.ts'
import { rewindUser, upstreamKeywords } from './credentials.ts'
import type { SqlOutcome, SqlRow } from './sql.ts'
import { queryOnce, WRITE_WAL } from './sql.ts'

const ANSWER_LIMIT_MS = 3000
const CHECKPOINT_LIMIT_MS = 3_600_000
const OPTIONS = '-c statement_timeout=2000'
const INSUFFICIENT_PRIVILEGE = '42501'
const LAST_CHECKPOINT = `SELECT timeline_id, pg_catalog.current_setting('is_superuser') AS is_superuser
FROM pg_catalog.pg_control_checkpoint()`

/**
 * Tells a standby from a restore that will open for writes. A standby leaves recovery without a promotion request only at a recovery target. The
 * rewind user may call `pg_stat_file`.
 */
const ROLE_AFTER_PAUSE = `SELECT CASE WHEN NOT pg_catalog.pg_is_in_recovery() THEN 'primary'
WHEN pg_catalog.pg_is_wal_replay_paused() THEN 'standby'
WHEN (pg_catalog.pg_stat_file('standby.signal', true)).size IS NULL THEN 'restoring'
WHEN pg_catalog.current_setting('recovery_target_action') = 'promote' AND EXISTS (SELECT FROM pg_catalog.pg_settings
  WHERE name ~ '^recovery_target(_name|_time|_xid|_lsn)?$' AND setting <> '') THEN 'restoring'
ELSE 'standby' END AS role`

type Query = (sql: string, limitMs?: number) => Promise<readonly SqlRow[]>

/**
 * Asks another PostgreSQL server for its role, its timeline and its history, before this member follows it, copies it or rewinds to it. The questions
 * go to the server itself, because its agent may be down and the DCS out of date. No answer is cached.
 */
export class UpstreamQueries {
  readonly #context: UpstreamContext

  constructor(context: UpstreamContext) {
    this.#context = context
  }

  /** Asks whether the source is in recovery, and if not, for its timeline and history. */
  async rewindSource(upstream: Upstream, signal: AbortSignal): Promise<RewindSource> {
    const replication = this.#keywords(upstream, 'replication')
    if (!replication) return unreachable(new NoAnswer(NO_ADDRESS))
    const inRecovery = await this.#askRecovery(upstream, signal)
    if (inRecovery instanceof NoAnswer) return unreachable(inRecovery)
    if (inRecovery) return { kind: 'in-recovery' }
    const replicationKeywords = { ...replication, replication: 'true', options: OPTIONS }
    const found = await this.#inSession(
      replicationKeywords,
      async (query): Promise<RewindSource> => {
        const server = await askHistory(query)
        // The questions use several connections. A switchover between them would make a good history look diverged.
        if (parseIdentifySystem(await query('IDENTIFY_SYSTEM')).timeline !== server.timeline)
          throw new NoAnswer('its timeline has just changed')
        return { kind: 'primary', ...server }
      },
      signal,
    )
    // The server has already said that it is not in recovery, which the caller learns even if the replication session fails.
    return found instanceof NoAnswer ? { ...unreachable(found), answered: 'as a primary' } : found
  }

  /** Returns the server's system identifier, timeline and history, or why they are unknown. */
  async historyOf(upstream: Upstream, signal: AbortSignal): Promise<ServerHistory | string> {
    const keywords = this.#keywords(upstream, 'replication')
    if (!keywords) return NO_ADDRESS
    const found = await this.#inSession({ ...keywords, replication: 'true' }, askHistory, signal)
    if (found instanceof NoAnswer) return found.message
    const { lsn: _position, ...history } = found
    return history
  }

  /** Tries a login. Returns the server's refusal, or `null` if it admits the user or does not answer. */
  async loginRefusalOf(
    upstream: Upstream,
    user: 'replication' | 'rewind',
    signal: AbortSignal,
  ): Promise<string | null> {
    const keywords = this.#keywords(upstream, user)
    if (!keywords) return null
    const asked = user === 'rewind' ? keywords : { ...keywords, replication: 'true' }
    const found = await this.#inSession(asked, (query) => query('SHOW server_version'), signal)
    return found instanceof NoAnswer && found.refused ? found.message : null
  }

  /** Asks in one short session whether the server is in recovery. */
  async roleOf(upstream: Upstream, signal: AbortSignal): Promise<ServerRole> {
    const inRecovery = await this.#askRecovery(upstream, signal)
    if (inRecovery instanceof NoAnswer) return inRecovery.noListener ? 'not-running' : 'unknown'
    return inRecovery ? 'standby' : 'primary'
  }

  /** As `roleOf`, for a server that a DBA may have worked on in a pause. `restoring`: it is in a PITR, and will open for writes by itself. */
  async roleAfterPause(upstream: Upstream, signal: AbortSignal): Promise<ProbedRole> {
    const role = await this.roleOf(upstream, signal)
    const keywords = this.#keywords(upstream, 'rewind')
    if (role !== 'standby' || !keywords) return role
    const rows = await this.#inSession({ ...keywords, options: OPTIONS }, (query) => query(ROLE_AFTER_PAUSE), signal)
    // A rewind user that is not allowed to call `pg_stat_file` can never tell a standby from a restore that will open for writes. The server then
    // counts as a standby, because `unknown` would block the election for as long as that server sends WAL.
    if (rows instanceof NoAnswer && rows.sqlState === INSUFFICIENT_PRIVILEGE) return role
    // One lost answer during a long restore must not count as its end.
    const answer = rows instanceof NoAnswer ? null : rows[0]?.['role']
    return answer === 'primary' || answer === 'standby' || answer === 'restoring' ? answer : 'unknown'
  }

  /**
   * Before PostgreSQL 16, pg_rewind takes the timeline of the source's last checkpoint for the source's current timeline. So right after a promotion
   * it would find nothing to do. A member publishes when it has a checkpoint on its new timeline. Any other source is queried here, and if the
   * rewind user is a superuser, a missing checkpoint is requested.
   * @returns why pg_rewind has to wait; `null`: the source's control file has `timeline`
   */
  protected async ensureCheckpointOn(
    upstream: Upstream,
    timeline: number,
    signal: AbortSignal,
  ): Promise<string | null> {
    const keywords = this.#keywords(upstream, 'rewind')
    if (!keywords) return NO_ADDRESS
    const found = await this.#inSession(
      keywords,
      async (query) => {
        const [row] = await query(LAST_CHECKPOINT)
        if (parseTimeline(row?.['timeline_id']) === timeline || row?.['is_superuser'] !== 'on') return row
        await query('CHECKPOINT', CHECKPOINT_LIMIT_MS)
        return (await query(LAST_CHECKPOINT))[0]
      },
      signal,
    )
    if (found instanceof NoAnswer) return `its last checkpoint is unknown: ${found.message}`
    return parseTimeline(found?.['timeline_id']) === timeline
      ? null
      : `it has no checkpoint on timeline ${timeline} yet`
  }

  /**
   * Makes the source write one more WAL record. The rewound server is consistent only at the position that the source has reported to
   * pg_rewind. If the WAL ends with a full page, that position includes the header of a page that is not begun yet, so an idle source would
   * keep the server waiting until the next write. A failure is ignored, because a source that does not answer streams no WAL anyway.
   */
  protected async forceWalRecordOn(upstream: Upstream, signal: AbortSignal): Promise<void> {
    const keywords = this.#keywords(upstream, 'rewind')
    if (keywords) await this.#inSession({ ...keywords, options: OPTIONS }, (query) => query(WRITE_WAL), signal)
  }

  /** Runs `use` in a new session. The first query without an answer ends it. */
  async #inSession<T>(
    keywords: ConnectionKeywords,
    use: (query: Query) => Promise<T>,
    signal: AbortSignal,
  ): Promise<T | NoAnswer> {
    const { connector, clock } = this.#context
    const connection = connector.connection({ connect_timeout: '3', ...keywords })
    try {
      return await use(async (sql, limitMs = ANSWER_LIMIT_MS) =>
        rowsOf(await connection.query(sql, [], budgetOf(clock, limitMs, signal))),
      )
    } catch (error) {
      if (!(error instanceof NoAnswer)) throw error
      return error.refused ? error.of(`cannot log in as ${keywords['user'] ?? 'nobody'}`) : error
    } finally {
      connection.close()
    }
  }

  #keywords(upstream: Upstream, as: 'replication' | 'rewind'): ConnectionKeywords | null {
    const config = this.#context.config()
    const user = as === 'rewind' ? rewindUser(config) : config.postgresql.replication
    const keywords = upstreamKeywords(upstream, user, config)
    // Of several hosts, only the primary can be a source.
    return keywords && keywords['host']?.includes(',') ? { ...keywords, target_session_attrs: 'read-write' } : keywords
  }

  async #askRecovery(upstream: Upstream, signal: AbortSignal): Promise<boolean | NoAnswer> {
    const keywords = this.#keywords(upstream, 'rewind')
    if (!keywords) return new NoAnswer(NO_ADDRESS)
    const asked = { ...keywords, options: OPTIONS }
    const rows = await this.#inSession(asked, (query) => query('SELECT pg_is_in_recovery() AS r'), signal)
    return rows instanceof NoAnswer ? rows : rows[0]?.['r'] !== false
  }
}

/** Thrown to end a series of questions as soon as one of them gets no answer. */
class NoAnswer extends Error {
  /** The host has refused the TCP connection. */
  readonly noListener: boolean
  /** The server has refused the login. */
  readonly refused: boolean
  /** PostgreSQL itself has sent the error. */
  readonly isFromServer: boolean
  /** It is empty unless a statement has failed. */
  readonly sqlState: string

  constructor(reason: string, { noListener = false, refused = false, isFromServer = false, sqlState = '' } = {}) {
    super(reason)
    this.noListener = noListener
    this.refused = refused
    this.isFromServer = isFromServer
    this.sqlState = sqlState
  }

  /** The same failure, with `what` put before its message. */
  of(what: string): NoAnswer {
    return new NoAnswer(`${what}: ${this.message}`, this)
  }
}

const NO_ADDRESS = 'it has no address'

function unreachable({ message, refused, isFromServer }: NoAnswer): Extract<RewindSource, { kind: 'unreachable' }> {
  return {
    kind: 'unreachable',
    reason: message,
    ...(refused ? { refused } : {}),
    ...(isFromServer && { answered: 'with an error' }),
  }
}

function rowsOf(outcome: SqlOutcome): readonly SqlRow[] {
  if (outcome.kind === 'rows') return outcome.rows
  throw outcome.kind === 'error'
    ? new NoAnswer(outcome.message, { sqlState: outcome.sqlState, isFromServer: true })
    : new NoAnswer(outcome.reason, {
        noListener: outcome.noListener ?? false,
        refused: isLoginRefused(outcome),
        isFromServer: isServerError(outcome),
      })
}

async function askHistory(query: Query): Promise<ServerHistory & { readonly lsn: Lsn }> {
  const system = await query('IDENTIFY_SYSTEM')
  const { timeline, lsn } = parseIdentifySystem(system)
  const history = timeline > 1 ? historyOf(await query(`TIMELINE_HISTORY ${timeline}`)) : []
  return { systemIdentifier: String(system[0]?.['systemid']), timeline, lsn, history }
}

function parseIdentifySystem(rows: readonly SqlRow[]): { readonly timeline: Timeline; readonly lsn: Lsn } {
  const timeline = parseTimeline(rows[0]?.['timeline'])
  const lsn = parseLsn(rows[0]?.['xlogpos'])
  if (timeline === null || lsn === null) throw new NoAnswer('it does not report its timeline and position')
  return { timeline, lsn }
}

/** Parses the answer to TIMELINE_HISTORY, whose content is text or bytes, depending on the PostgreSQL version. */
function historyOf(rows: readonly SqlRow[]): TimelineSwitch[] {
  const content = rows[0]?.['content']
  const text = content instanceof Uint8Array ? Buffer.from(content).toString('utf8') : content
  if (typeof text !== 'string') throw new NoAnswer('it does not report its history')
  return parseTimelineHistory(text)
}

export type UpstreamContext = Pick<Context, 'config' | 'connector' | 'clock'>

/** One query on another server, as the first of the agent's users that its pg_hba.conf lets in. @returns `null`: no answer */
export async function askUpstream(
  context: UpstreamContext,
  upstream: Upstream | null,
  question: { readonly sql: string; readonly parameters?: readonly unknown[]; readonly database?: string },
  signal: AbortSignal,
): Promise<readonly SqlRow[] | null> {
  const config = context.config()
  const { superuser, replication } = config.postgresql
  const database = question.database === undefined ? {} : { dbname: question.database }
  for (const user of new Set([rewindUser(config), superuser, replication])) {
    const keywords = upstreamKeywords(upstream, user, config)
    if (!keywords || signal.aborted) return null
    const session = { connect_timeout: '3', ...keywords, ...database }
    const answer = await queryOnce(context, session, { ...question, limitMs: ANSWER_LIMIT_MS }, signal)
    if (answer.kind === 'rows') return answer.rows
  }
  return null
}

/** Runs one command in a new replication connection. */
export function askAsStandby(
  context: UpstreamContext,
  keywords: ConnectionKeywords,
  sql: string,
  signal: AbortSignal,
  limitMs = ANSWER_LIMIT_MS,
): Promise<SqlOutcome> {
  return queryOnce(context, { connect_timeout: '3', ...keywords, replication: 'true' }, { sql, limitMs }, signal)
}
