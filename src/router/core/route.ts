/*
 * The types of the router's decision about where a pooler sends its clients. While the primary moves, the router "holds" the clients: it pauses the
 * pooler, so that they wait instead of seeing errors.
 */
import type { Handover, RoutingState } from '../../cluster/reports/routing.ts'
import type { Instant } from '../../cluster/time.ts'

/** The server to which a pooler sends its clients. */
export interface Target {
  readonly member: string
  readonly host: string
  readonly port: number
  readonly timeline: number
  readonly systemIdentifier: string | null
  /**
   * A counter that grows whenever a logical upgrade moves the clients between its old and its new cluster. Of two servers in different clusters, the
   * one with the higher value is preferred.
   */
  readonly epoch: number
  /** The server belongs to the cluster in the other site, which the configuration calls `partner`. */
  readonly isOfPartner?: true
}

/** One member as the router knows it. */
export interface MemberSeen {
  /** The member's last answer, or `null` before its first. */
  readonly state: RoutingState | null
  /** The member's REST server answers. While it does not, its last answer does not count as current. */
  readonly isAnswering: boolean
  /** The first request to the member has ended, with or without an answer. */
  readonly hasBeenAsked: boolean
  /** The member's REST server is silent, and its PostgreSQL accepts no connections either. */
  readonly isServerUnreachable: boolean
  /** It belongs to the cluster in the other site, which the configuration calls `partner`. */
  readonly isOfPartner?: true
}

export interface Hold {
  readonly since: Instant
  /** The ID of the primary's announcement of a planned stop that caused the hold, or `null` if the primary was lost. */
  readonly handover: string | null
}

/** What the router remembers about its clients between two decisions. */
export interface Route {
  readonly target: Target | null
  /** This is set while clients wait. */
  readonly hold: Hold | null
  /** The hold limit ran out without a primary. Clients are not held again until a server has become writable. */
  readonly isHoldExhausted: boolean
  readonly startedAt: Instant
  /**
   * If clients were already waiting in a pooler when this router started, the time when their wait began. It counts only until the router has a
   * target.
   */
  readonly foundWaitingSince?: Instant
  /**
   * True if the site to which clients are not sent was seen as a standby cluster, and the two sites have not both had a primary since. A primary that
   * appears in that site is then the result of a promotion.
   */
  readonly isOtherSiteStandby?: boolean
}

/** What the router does with its pooler after a decision. */
export type Action =
  | { readonly kind: 'none' }
  /** Makes the clients of this server wait. With a `handover`, the primary has announced a planned stop, and waits to hear that they are held. */
  | { readonly kind: 'hold'; readonly of: Target; readonly handover: Handover | null }
  /** Sends clients to another server, and ends the hold. */
  | { readonly kind: 'redirect'; readonly to: Target; readonly disconnectsOldServer: boolean }
  /** Ends the hold, and clients continue on the same server. */
  | { readonly kind: 'resume' }
  /** Ends the hold although there is no primary, so clients see errors. */
  | { readonly kind: 'give up' }

/** The input of a decision. `holdLimitMs` is the longest time for which clients are held. */
export interface Facts {
  readonly members: readonly MemberSeen[]
  readonly route: Route
  readonly now: Instant
  readonly holdLimitMs: number
}
