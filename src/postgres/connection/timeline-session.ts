import { parseTimeline, type Timeline } from '../../cluster/wal/timeline.ts'
import { isGivenUp } from '../../http/failure.ts'
import { budgetOf } from '../../ports/clock.ts'
import type { Context } from '../context.ts'
import type { ConnectionKeywords } from './conninfo.ts'
import { askOnce, failureText, type SqlConnection, type SqlOutcome } from './sql.ts'

const QUESTION = { sql: 'IDENTIFY_SYSTEM', limitMs: 3000 }
const SUPERUSER_LIMIT_MS = 1000
const REPLICATION = { replication: 'true', options: '-c statement_timeout=2000', connect_timeout: '3' }
const KEPT_MS = 250

type Parts = Pick<Context, 'clock' | 'connector' | 'log'>

/** Address and credentials of each user. */
type Logins = Readonly<Record<'replication' | 'superuser', () => ConnectionKeywords>>

function timelineOf(outcome: SqlOutcome): Timeline | null {
  return outcome.kind === 'rows' ? parseTimeline(outcome.rows[0]?.['timeline']) : null
}

/**
 * Asks the local server for its timeline over a replication connection. A standby is asked three times between the leader race and its
 * promotion, while the cluster takes no writes, and a login costs far more than the query. So the connection is kept for a moment.
 */
export class TimelineSession {
  readonly #context: Parts
  readonly #logins: Logins
  #kept: { readonly connection: SqlConnection; readonly taken: AbortController } | null = null

  constructor(context: Parts, logins: Logins) {
    this.#context = context
    this.#logins = logins
  }

  /** @param mayKeep whether the connection may stay open, asked after the answer; a primary would list the connection among its standbys */
  async identify(mayKeep: () => boolean, signal: AbortSignal): Promise<Timeline | null> {
    return (
      timelineOf(await this.#askAsReplicationUser(mayKeep, signal)) ?? timelineOf(await this.#askAsSuperuser(signal))
    )
  }

  close(): void {
    this.#take()?.close()
  }

  async #askAsReplicationUser(mayKeep: () => boolean, signal: AbortSignal): Promise<SqlOutcome> {
    const { clock, connector } = this.#context
    const kept = this.#take()
    const connection = kept ?? connector.connection({ ...this.#logins.replication(), ...REPLICATION })
    const budget = budgetOf(clock, QUESTION.limitMs, signal)
    let outcome = await connection.query(QUESTION.sql, [], budget)
    // The server may have ended the kept connection unnoticed.
    if (kept && outcome.kind !== 'rows') {
      connection.close()
      outcome = await connection.query(QUESTION.sql, [], budget)
    }
    if (outcome.kind === 'rows' && mayKeep()) void this.#keep(connection)
    else connection.close()
    return outcome
  }

  /**
   * The fallback if the replication user cannot log in, because a promotion needs the timeline. pg_hba.conf often has no local `replication`
   * line, and a superuser's replication connection to a database needs none.
   */
  async #askAsSuperuser(signal: AbortSignal): Promise<SqlOutcome> {
    const keywords = { ...this.#logins.superuser(), replication: 'database' }
    const outcome = await askOnce(this.#context, keywords, { ...QUESTION, limitMs: SUPERUSER_LIMIT_MS }, signal)
    // This is not logged as an error, because a server that starts or stops refuses too.
    if (outcome.kind !== 'rows' && !isGivenUp(signal))
      this.#context.log.info(`Could not identify the timeline: ${failureText(outcome)}`)
    return outcome
  }

  #take(): SqlConnection | null {
    const kept = this.#kept
    this.#kept = null
    kept?.taken.abort()
    return kept?.connection ?? null
  }

  async #keep(connection: SqlConnection): Promise<void> {
    this.close()
    const taken = new AbortController()
    this.#kept = { connection, taken }
    await this.#context.clock.sleep(KEPT_MS, taken.signal)
    if (!taken.signal.aborted) this.close()
  }
}
