import type { Role } from '../cluster/instance.ts'
import type { Tags } from '../cluster/keys/tags.ts'
import type { Lsn } from '../cluster/wal/lsn.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'
import type { ReplayPoint, WalEnd } from '../cluster/wal/wal-end.ts'
import type { Budget } from './clock.ts'

/** What another member says about itself over REST. */
export type PeerStatus =
  | {
      readonly kind: 'unreachable'
      readonly name: string
      /** Its agent does answer, and says that its server is stopped, or at least no primary. */
      readonly stopped?: true
      /** Its server runs as a standby, but the end of its WAL is not proven. Only an operator's order promotes it. */
      readonly unproven?: true
      /**
       * Its agent is about to start its server, and may take over then: from this position, or from a later one. `null`: the agent
       * has not looked yet. Missing: nothing is known of a start.
       */
      readonly startsFrom?: { readonly lsn: Lsn; readonly timeline: Timeline | null } | null
    }
  | {
      readonly kind: 'reachable'
      readonly name: string
      readonly inRecovery: boolean
      /** 0 for a primary. */
      readonly lsn: WalEnd
      /** See `Vote`. Missing: it is Patroni or an older release, and its position may be that of an unfinished replay. */
      readonly follows?: string | null
      readonly replayed?: ReplayPoint
      readonly heardTimeline?: Timeline
      readonly replayWaits?: true
      readonly role: Role | null
      readonly timeline: Timeline | null
      readonly tags: Tags
      readonly watchdogFailed: boolean
      /** In failsafe mode it runs without a store, or has consented that somebody does, less than one `ttl` ago. */
      readonly failsafeActive?: true
      /** It leads, and commits wait until another standby streams from it. Patroni and older releases do not say. */
      readonly lacksStandby?: true
    }

export interface PeerAddress {
  readonly name: string
  readonly apiUrl: string
  /** Its agent has said that it ended in good order: that it does not answer is what is expected. */
  readonly stopped?: true
}

/** `leader`: does the leader's PostgreSQL answer you? `candidate`: do your own disk and postmaster work? */
export type ProbeQuestion = 'leader' | 'candidate'

/** `pending`: no result in time. `unavailable`: the member cannot run the probe, or does not know it. */
export const PROBE_ANSWERS = ['passed', 'failed', 'pending', 'unavailable'] as const
export type ProbeAnswer = (typeof PROBE_ANSWERS)[number]

/** Talking with the other members' REST servers. */
export interface Peers {
  /** Asks all at once; answers in the order given. A member that does not answer in time is `unreachable`. */
  statuses(members: readonly PeerAddress[], budget: Budget): Promise<readonly PeerStatus[]>
  /** POST /failsafe on all at once. */
  askFailsafe(members: readonly PeerAddress[], body: FailsafeBody, budget: Budget): Promise<readonly FailsafeAnswer[]>
  /** GET /probe. */
  probe(member: PeerAddress, question: ProbeQuestion, budget: Budget): Promise<ProbeAnswer>
  /** Whether anything answers at GET /liveness of this REST server. */
  isAlive(apiUrl: string, budget: Budget): Promise<boolean>
}

export interface FailsafeBody {
  readonly name: string
  readonly conn_url: string
  readonly api_url: string
  /** The same in all requests of one DCS outage. */
  readonly outage?: number
  readonly slots?: Readonly<Record<string, Lsn>>
}

export interface FailsafeAnswer {
  readonly name: string
  readonly accepted: boolean
  readonly lsn: Lsn | null
}
