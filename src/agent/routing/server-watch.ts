import type { ServerSeen } from '../../cluster/reports/routing.ts'
import { type Clock, withBudget } from '../../ports/clock.ts'
import { Notifier } from '../../ports/news.ts'
import type { LocalServer } from '../../ports/postgres.ts'
import type { ServerSql } from '../../ports/postgres-sql.ts'

export interface SeenServer {
  /** `writable`, `standby`, or `away` if it is down or not known to be up. */
  readonly server: ServerSeen
  /** The server's timeline, or `null` unless the server is writable. */
  readonly timeline: number | null
}

export interface ServerWatchParts {
  readonly clock: Clock
  readonly postgres: Pick<LocalServer, 'role' | 'state' | 'isAlive'>
  readonly sql: Pick<ServerSql, 'observeNow'>
  /** The server is queried only while this returns true. */
  readonly isWanted: () => boolean
  readonly onChange: () => void
  /** Called when the queries have ended, with or without a change. */
  readonly onRefreshed: () => void
}

const QUERY_LIMIT_MS = 2000
/** The first pause between two queries of a server that is about to take writes. PostgreSQL sends no notification, so it is polled. */
const PAUSE_MS = 10
const PAUSE_MAX_MS = 1000
const AWAY: SeenServer = { server: 'away', timeline: null }
const NEVER = new AbortController().signal

/**
 * Tells the routers and the virtual IP whether this server takes writes. Only a query shows that, because a leader has the lock some time before its
 * server leaves recovery, and a primary that comes back may do so as a standby.
 */
export class ServerWatch {
  readonly #parts: ServerWatchParts
  readonly #changeSignal: Notifier
  #seen = AWAY
  #isOutdated = true
  #isQuerying = false

  constructor(parts: ServerWatchParts) {
    this.#parts = parts
    this.#changeSignal = new Notifier(parts.clock)
  }

  get seen(): SeenServer {
    return this.#seen
  }

  /** Called when the role or the state has changed, or the server has ended. */
  onServerChange(): void {
    if (!this.#parts.postgres.isAlive()) this.#set(AWAY)
    this.#isOutdated = true
    this.#changeSignal.notifyAll()
    if (this.#parts.isWanted()) this.refreshIfOutdated()
  }

  /** Treats the server as away until the next query shows otherwise. */
  assumeAway(): void {
    this.#set(AWAY)
    this.onServerChange()
  }

  /** Starts a query if the known state is outdated. Returns true if a query is running, and only then will `onRefreshed` be called. */
  refreshIfOutdated(): boolean {
    if (!this.#isOutdated) return false
    if (this.#isQuerying) return true
    this.#isQuerying = true
    void this.#queryUntilSettled().finally(() => {
      this.#isQuerying = false
      this.#parts.onRefreshed()
    })
    return true
  }

  async #queryUntilSettled(): Promise<void> {
    let pauseMs = PAUSE_MS
    while (this.#isOutdated && this.#parts.isWanted()) {
      this.#isOutdated = false
      const found = await this.#query()
      // The state changed during the query, so the result is outdated.
      if (this.#hasChangedDuringQuery()) continue
      if (found) this.#set(found)
      if (this.#mayStopPolling()) return
      this.#isOutdated = true
      await this.#changeSignal.next(pauseMs, NEVER)
      pauseMs = Math.min(pauseMs * 1.2, PAUSE_MAX_MS)
    }
  }

  /** Whether `onServerChange` was called during the query. It is a method because the compiler would take the field for still false. */
  #hasChangedDuringQuery(): boolean {
    return this.#isOutdated
  }

  /** Returns `null` if the known state should stay. */
  async #query(): Promise<SeenServer | null> {
    const { clock, postgres, sql } = this.#parts
    if (!postgres.isAlive()) return AWAY
    if (this.#isStartingOrStopping()) return null
    const outcome = await withBudget(clock, QUERY_LIMIT_MS, NEVER, ({ signal }) => sql.observeNow(signal))
    // A server that is too busy to answer the agent has not gone.
    if (outcome.kind !== 'observed') return null
    const { inRecovery, timeline } = outcome.observation
    return inRecovery ? { server: 'standby', timeline: null } : { server: 'writable', timeline }
  }

  /** Whether the server is starting or stopping. `onServerChange` is called when the start or stop ends, so no polling is needed. */
  #isStartingOrStopping(): boolean {
    return ['starting', 'starting after custom bootstrap', 'restarting', 'stopping'].includes(
      this.#parts.postgres.state,
    )
  }

  /** Whether polling can end. It goes on only while a server that should be the primary runs and is not yet seen to take writes. */
  #mayStopPolling(): boolean {
    const { role } = this.#parts.postgres
    const shouldWrite = role === 'primary' || role === 'promoted'
    return (
      !shouldWrite ||
      this.#seen.server === 'writable' ||
      !this.#parts.postgres.isAlive() ||
      this.#isStartingOrStopping()
    )
  }

  #set(seen: SeenServer): void {
    if (seen.server === this.#seen.server && seen.timeline === this.#seen.timeline) return
    this.#seen = seen
    this.#parts.onChange()
  }
}
