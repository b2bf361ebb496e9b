import { errorText } from '../../cluster/text/error-text.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import { aborted, type Clock, inTime, withBudget } from '../../ports/clock.ts'
import type { AgentControl, MemberStatus } from '../../ports/control.ts'
import type { ObservationOutcome } from '../../ports/postgres-sql.ts'
import { FAILED, isWorthAsking, NOT_ASKED, type ServerQueryResult } from './snapshot.ts'

/** One observation of the server serves all health checks for this long (spec rest-api.md 21.19). */
const SHARED_FOR_MS = 1_000
/** The timeout for one observation of the server. The query has a statement timeout of 2 s, but a frozen server does not enforce that. */
const QUERY_LIMIT_MS = 2_500
/** While the server is known not to answer, a caller waits only this long for it. */
const WAIT_AFTER_FAILURE_MS = 250
/** The timeout of `fresh`. It is below the 2 s that other members wait for this member's status in an election, to leave time for the network. */
const FRESH_LIMIT_MS = 1_800
/** `fresh` accepts an observation that the agent has made at most this long ago. */
const FRESH_MAX_AGE_MS = 10
/** The first query after a start needs a new session and finds cold caches, so every caller waits at least this long for it. */
const FIRST_ANSWER_MS = 2_000
/** A server counts as just started for this long. */
const JUST_STARTED_MS = 10_000

interface CachedObservation {
  readonly outcome: ObservationOutcome
  /** The time before the query was sent, so the outcome is at least as new as this. */
  readonly at: Instant
  readonly role: MemberStatus['role']
  readonly state: MemberStatus['state']
}

/**
 * Queries the local PostgreSQL for the REST server's health checks. All requests share one observation (the result of
 * the status query), which is renewed in the background while clients ask. No client waits long for a server that
 * hangs.
 */
export class Observations {
  readonly #control: Pick<AgentControl, 'observe'>
  readonly #clock: Clock
  #last: CachedObservation | null = null
  #pendingQuery: { readonly done: Promise<void>; readonly since: Instant } | null = null

  constructor(control: Pick<AgentControl, 'observe'>, clock: Clock) {
    this.#control = control
    this.#clock = clock
  }

  /**
   * Returns an observation that this class asked for at most a second ago, or waits for a new one. A cached one is returned without a promise, so the
   * hot path stays synchronous. A server is asked only if its state is `running`, `starting` or `restarting` (`isWorthAsking`).
   * @param patienceMs how long to wait for the server before reporting that it does not answer
   */
  recent(status: MemberStatus, patienceMs: number): ServerQueryResult | Promise<ServerQueryResult> {
    if (!isWorthAsking(status.state)) return NOT_ASKED
    const last = this.#last
    if (last && isStillValid(last, status)) {
      const age = elapsedMs(last.at, this.#clock.now())
      if (age > SHARED_FOR_MS / 2) void this.#refresh(status)
      if (age <= SHARED_FOR_MS) return queryResultOf(last.outcome)
    }
    return this.#wait(status, this.#isComingUp(status) ? Math.max(patienceMs, FIRST_ANSWER_MS) : patienceMs)
  }

  /** Makes a new observation for this request, because peers decide an election by the answer. */
  async fresh(status: MemberStatus): Promise<ServerQueryResult> {
    if (!isWorthAsking(status.state)) return NOT_ASKED
    const at = this.#clock.now()
    const outcome = await this.#ask(FRESH_MAX_AGE_MS, FRESH_LIMIT_MS)
    this.#remember(outcome, at, status)
    return queryResultOf(outcome)
  }

  /** Whether the server is starting or has just started, and has neither answered nor hung since. */
  #isComingUp({ state, stateSince = LONG_AGO }: MemberStatus): boolean {
    const isKnown = this.#last?.state === state && this.#last.at >= stateSince
    return !isKnown && (state !== 'running' || elapsedMs(stateSince, this.#clock.now()) < JUST_STARTED_MS)
  }

  /**
   * Caches the outcome, unless it is a quick refusal by a server that is not `running` yet. A starting server may
   * accept connections at any moment, so its refusal must not answer a later request or count as a hang.
   */
  #remember(outcome: ObservationOutcome, at: Instant, { role, state }: MemberStatus): void {
    const isRefusal = outcome.kind === 'unreachable' && elapsedMs(at, this.#clock.now()) < SHARED_FOR_MS
    this.#last = isRefusal && state !== 'running' ? null : { outcome, at, role, state }
  }

  /**
   * Waits for the shared query, and returns `FAILED` if it takes longer than `patienceMs`. If the last query has failed too, callers wait only until
   * the present one is `WAIT_AFTER_FAILURE_MS` old.
   */
  async #wait(status: MemberStatus, patienceMs: number): Promise<ServerQueryResult> {
    const hasFailed = this.#last?.outcome.kind === 'unreachable' && this.#last.state === status.state
    const sharesEarlierQuery = this.#pendingQuery !== null
    const query = this.#refresh(status)
    const waited = elapsedMs(query.since, this.#clock.now())
    const limitMs = hasFailed ? Math.max(0, WAIT_AFTER_FAILURE_MS - waited) : patienceMs
    // A starting server may have refused the shared query before this request came, so it is asked once more.
    const answered = query.done.then(() => (sharesEarlierQuery && !this.#last ? this.#refresh(status).done : undefined))
    const isInTime = (await inTime(this.#clock, limitMs, answered)) !== null
    return isInTime && this.#last ? queryResultOf(this.#last.outcome) : FAILED
  }

  /** Starts an observation, or joins the one under way. */
  #refresh(status: MemberStatus): { readonly done: Promise<void>; readonly since: Instant } {
    if (this.#pendingQuery) return this.#pendingQuery
    const at = this.#clock.now()
    // The agent caches observations too, and its last one may be from before a change of role or state.
    const maxAgeMs = !this.#last || isStillValid(this.#last, status) ? SHARED_FOR_MS / 2 : 0
    const done = this.#ask(maxAgeMs, QUERY_LIMIT_MS).then((outcome) => {
      this.#remember(outcome, at, status)
      this.#pendingQuery = null
    })
    this.#pendingQuery = { done, since: at }
    return this.#pendingQuery
  }

  /**
   * Gets an observation from the agent, which may reuse one of its own that is at most `maxAgeMs` old. It returns within `limitMs` even if the
   * agent's query does not.
   */
  async #ask(maxAgeMs: number, limitMs: number): Promise<ObservationOutcome> {
    try {
      const outcome = await withBudget(this.#clock, limitMs, new AbortController().signal, (budget) =>
        Promise.race([this.#control.observe(maxAgeMs, budget), aborted(budget.signal)]),
      )
      return outcome ?? { kind: 'unreachable', reason: `no answer within ${limitMs} ms` }
    } catch (error) {
      return { kind: 'unreachable', reason: errorText(error) }
    }
  }
}

/**
 * An observation from before a change of role or state says nothing about the present. Nor does one of a standby that is being promoted,
 * because the agent learns only later that the promotion has ended.
 */
function isStillValid({ outcome, role, state }: CachedObservation, status: MemberStatus): boolean {
  const isPromoting = role === 'promoted' && outcome.kind === 'observed' && outcome.observation.inRecovery
  return role === status.role && state === status.state && !isPromoting
}

function queryResultOf(outcome: ObservationOutcome): ServerQueryResult {
  return outcome.kind === 'observed' ? outcome : FAILED
}
