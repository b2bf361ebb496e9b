import type { Arrival, HandoverReason, HoldAnswer, RoutingPicture } from '../cluster/reports/routing.ts'

/** What came of asking the poolers to let their clients wait. */
export interface HoldReport {
  /** Routers that were there to be asked. */
  readonly routers: number
  /** Of these, how many have no transaction on this server any more. */
  readonly held: number
  /** Transactions that had not ended: their clients see an error. */
  readonly open: number
  readonly tookMs: number
  /** The names of those where clients do not wait: they did not answer, or could not do it. */
  readonly unheld: readonly string[]
}

/** Those who lead clients to the primary (`matriarch router`, beside each pooler), as a primary that is about to stop sees them. */
export interface Routers {
  /** The names of those that are there. */
  readonly present: readonly string[]
  /** Asks them to let clients wait, and waits for their answers: `limitMs` at most, not at all where there is none. */
  hold(because: HandoverReason, limitMs: number, signal: AbortSignal): Promise<HoldReport>
  /** The stop is over, whatever came of it: if this server can be written to, clients go on here. */
  release(): void
}

/** What the REST server asks on behalf of routers. */
export interface RoutingApi {
  /**
   * The picture as soon as it is another one than `since`, at the latest after `waitMs`. As long as it waits, the router counts
   * as present.
   * @param request.scope the cluster that the router is for, where it says so: one of another cluster is answered at once, and never
   * waited for
   */
  picture(
    request: {
      readonly router: string
      readonly scope: string | null
      readonly since: string | null
      readonly waitMs: number
      readonly isPoolerFailing?: boolean
      /** It is being removed on purpose. */
      readonly isLeaving?: boolean
    },
    signal: AbortSignal,
  ): Promise<RoutingPicture>
  /** The picture as it is now, for a router without valid credentials. It does not count as present. */
  currentPicture(signal: AbortSignal): Promise<RoutingPicture>
  /** @returns false: there is no such handover any more */
  answer(answer: HoldAnswer): boolean
  arrive(arrival: Arrival): void
  /** Waits until these routers have arrived in the present epoch. @returns those that have not */
  awaitArrivals(routers: readonly string[], limitMs: number, signal: AbortSignal): Promise<readonly string[]>
}
