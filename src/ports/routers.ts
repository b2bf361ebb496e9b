import type { Arrival, HandoverReason, HoldAnswer, RoutingState } from '../cluster/reports/routing.ts'

/** The outcome of asking the poolers to hold their clients. */
export interface HoldReport {
  /** This many routers were asked. */
  readonly routers: number
  /** This many routers have no transaction left on this server. */
  readonly held: number
  /** This many transactions had not ended, so their clients see an error. */
  readonly open: number
  readonly tookMs: number
  /** These routers do not hold their clients, because they did not answer or their attempt failed. */
  readonly unheld: readonly string[]
}

/** A primary that is about to stop reaches the routers through this interface. One `matriarch router` runs beside each pooler. */
export interface Routers {
  /** The names of the connected routers. */
  readonly present: readonly string[]
  /** Asks the routers to hold their clients, and waits at most `limitMs` for the answers. Without routers it returns at once. */
  hold(because: HandoverReason, limitMs: number, signal: AbortSignal): Promise<HoldReport>
  /** Ends the hold, whether or not the stop succeeded. If this server is writable, the clients continue on it. */
  release(): void
}

/** What the REST server asks on behalf of routers. */
export interface RoutingApi {
  /**
   * A long poll: returns the routing state as soon as its `seq` differs from `since`, and at the latest after `waitMs`. The router counts as
   * present while it waits.
   * @param request.scope the router's cluster, if it names one. A router of another cluster is answered at once, and never waited for.
   */
  pollRouting(
    request: {
      readonly router: string
      readonly scope: string | null
      readonly since: string | null
      readonly waitMs: number
      readonly isPoolerFailing?: boolean
      /** The router is being removed on purpose. */
      readonly isLeaving?: boolean
    },
    signal: AbortSignal,
  ): Promise<RoutingState>
  /** Returns the current routing state to a router without valid credentials. Such a router does not count as present. */
  currentRouting(signal: AbortSignal): Promise<RoutingState>
  /** @returns false if the planned stop that this answer refers to is already over */
  recordHoldAnswer(answer: HoldAnswer): boolean
  /** A router reports that it now sends its clients to this member, as after the cutover of an upgrade. */
  recordArrival(arrival: Arrival): void
  /** Waits until these routers have reported (by an `Arrival`) that they now send their clients to this member. */
  awaitArrivals(routers: readonly string[], limitMs: number, signal: AbortSignal): Promise<readonly string[]>
}
