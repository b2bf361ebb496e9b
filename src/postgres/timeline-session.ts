import { parseTimeline, type Timeline } from '../cluster/timeline.ts'
import { budgetOf } from '../ports/clock.ts'
import type { ConnectionKeywords } from './conninfo.ts'
import type { Context } from './context.ts'
import type { SqlConnection } from './sql.ts'

const QUESTION = { sql: 'IDENTIFY_SYSTEM', limitMs: 3000 }
const KEPT_MS = 250

/**
 * Asks the local server for its timeline over a replication connection. A standby is asked three times between the leader race and its
 * promotion, while nobody can write, and a login costs far more than the question. So it keeps the connection for a moment.
 */
export class TimelineSession {
  readonly #context: Pick<Context, 'clock' | 'connector'>
  readonly #keywords: () => ConnectionKeywords
  #kept: { readonly connection: SqlConnection; readonly taken: AbortController } | null = null

  constructor(context: Pick<Context, 'clock' | 'connector'>, keywords: () => ConnectionKeywords) {
    this.#context = context
    this.#keywords = keywords
  }

  /** @param mayKeep asked after the answer; a primary would list the connection among its standbys */
  async identify(mayKeep: () => boolean, signal: AbortSignal): Promise<Timeline | null> {
    const { clock, connector } = this.#context
    const kept = this.#take()
    const connection = kept ?? connector.connection(this.#keywords())
    const budget = budgetOf(clock, QUESTION.limitMs, signal)
    let outcome = await connection.query(QUESTION.sql, [], budget)
    // The server may have ended the kept connection unnoticed.
    if (kept && outcome.kind !== 'rows') {
      connection.close()
      outcome = await connection.query(QUESTION.sql, [], budget)
    }
    if (outcome.kind === 'rows' && mayKeep()) void this.#keep(connection)
    else connection.close()
    return parseTimeline(outcome.kind === 'rows' ? outcome.rows[0]?.['timeline'] : undefined)
  }

  close(): void {
    this.#take()?.close()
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
