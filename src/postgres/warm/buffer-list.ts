import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import { type HotList, TOP_UP_MS } from '../../ports/warming.ts'
import { failureText, textColumn } from '../connection/sql.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import { LIST_HOT_BLOCKS } from './hot-blocks.ts'

const SCAN_LIMIT_MS = 60_000
/** The settings of the session that scans shared_buffers. It creates functions for that, in a transaction that is rolled back. */
const OPTIONS = [
  `statement_timeout=${SCAN_LIMIT_MS}`,
  'lock_timeout=1000',
  // Before PostgreSQL 17 only this keeps event triggers from firing for CREATE FUNCTION.
  'session_replication_role=replica',
  'work_mem=64MB',
  'pg_stat_statements.track=none',
  'citus.enable_ddl_propagation=off',
]
/** A list of hot blocks stays valid for this multiple of the time that its scan took, so that scans take at most 1 % of one core. */
const COST_FACTOR = 100
/** Standbys that ask at about the same time share a list. */
const SHARED_MS = 30_000
/** Before a switchover, a list is reused only for this long. */
const URGENT_SHARED_MS = 1_000
/** A failed scan, as without the library of pg_buffercache, is not repeated for this long. */
const RETRY_MS = 300_000
/** With fewer new buffers than this, the last list is reused. A scan writes some WAL, which an idle cluster should not do. */
const FEW_BUFFERS = 256
/** The SQLSTATE of a missing library. */
const UNDEFINED_FILE = '58P01'

const BUFFER_ALLOCATIONS = `SELECT pg_catalog.pg_stat_get_buf_alloc() AS buffers, pg_catalog.pg_postmaster_start_time()::text AS started`

interface Scan {
  readonly list: HotList
  readonly at: Instant
  readonly tookMs: number
  /** How many buffers the server had allocated before the scan. The counter can be compared only under the same postmaster start time (`started`). */
  readonly buffers: number
  readonly started: string
}

/**
 * The primary's side of `warm_standbys`. It lists the "hot" blocks, those in its shared_buffers, which the standbys read ahead of time so that a
 * failover does not begin with a cold cache. A scan is costly, so one runs at a time, and all standbys get its result.
 */
export class BufferList {
  readonly #sql: Pick<SqlSessions, 'query' | 'runAndRollBack'>
  readonly #clock: Clock
  #last: Scan | null = null
  #running: Promise<HotList> | null = null

  constructor(sql: Pick<SqlSessions, 'query' | 'runAndRollBack'>, clock: Clock) {
    this.#sql = sql
    this.#clock = clock
  }

  /** @param isUrgent a switchover waits for the list */
  get(isUrgent: boolean, signal: AbortSignal): Promise<HotList> {
    const last = this.#last
    if (last && elapsedMs(last.at, this.#clock.now()) < cacheLifetimeMs(last, isUrgent))
      return Promise.resolve(last.list)
    this.#running ??= this.#renew(signal).finally(() => {
      this.#running = null
    })
    return this.#running
  }

  forget(): void {
    this.#last = null
  }

  /** Scans shared_buffers, unless the server has loaded hardly any blocks since the last scan. */
  async #renew(signal: AbortSignal): Promise<HotList> {
    const counted = await this.#sql.query(BUFFER_ALLOCATIONS, [], signal)
    if (counted.kind !== 'rows') return { kind: 'failed', reason: failureText(counted) }
    const [row = {}] = counted.rows
    const [buffers, started] = [Number(row['buffers']), textColumn(row, 'started')]
    const last = this.#last
    if (last?.list.kind === 'listed' && last.started === started && Math.abs(buffers - last.buffers) < FEW_BUFFERS)
      return last.list
    const at = this.#clock.now()
    const options = OPTIONS.map((one) => `-c ${one}`).join(' ')
    const outcome = await this.#sql.runAndRollBack(LIST_HOT_BLOCKS, { options, limitMs: SCAN_LIMIT_MS + 1000 }, signal)
    const hint =
      'sqlState' in outcome && outcome.sqlState === UNDEFINED_FILE ? "; install PostgreSQL's contrib modules there" : ''
    const list: HotList =
      outcome.kind === 'rows'
        ? { kind: 'listed', document: textColumn(outcome.rows[0] ?? {}, 'document') }
        : { kind: 'failed', reason: `${failureText(outcome)}${hint}` }
    this.#last = { list, at, tookMs: elapsedMs(at, this.#clock.now()), buffers, started }
    return list
  }
}

function cacheLifetimeMs({ list, tookMs }: Scan, isUrgent: boolean): number {
  if (list.kind === 'failed') return Math.max(RETRY_MS, COST_FACTOR * tookMs)
  // Before a switchover the list is renewed sooner, unless the scan is so slow that it would use up the time that the candidate has for reading the
  // blocks (`TOP_UP_MS`).
  return isUrgent && tookMs < TOP_UP_MS / 2 ? URGENT_SHARED_MS : Math.max(SHARED_MS, COST_FACTOR * tookMs)
}
