import type { Distance } from '../cluster/distance.ts'
import type { Role } from '../cluster/instance.ts'
import type { Tags } from '../cluster/keys/tags.ts'
import type { PartnerRecord } from '../cluster/reports/partner-record.ts'
import type { RehearsedLogin } from '../cluster/reports/rehearsal.ts'
import type { Lsn } from '../cluster/wal/lsn.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'
import type { ReplayPoint, WalEnd } from '../cluster/wal/wal-end.ts'
import type { Budget } from './clock.ts'

/** What another member says about itself over REST. */
export type PeerStatus = ServerStatus & {
  /** What the member knew of the partner site when it lost the DCS as the primary. Patroni leaves it out. */
  readonly partnerRecord?: PartnerRecord
  /** A timeline that the member knows to exist and the DCS lacks, as after a restore of the DCS. */
  readonly heardTimeline?: Timeline
}

/** `unreachable` means that the member gives no WAL position that an election can use, even if its agent answers. */
type ServerStatus =
  | {
      readonly kind: 'unreachable'
      readonly name: string
      /** The member's agent does answer, and says that its server is stopped, or at least is no primary. */
      readonly stopped?: true
      /** The member's server runs as a standby, but the end of its WAL is not known for certain. Only a manual failover or switchover promotes it. */
      readonly unproven?: true
      /**
       * The member's agent is about to start its server, which may then take over from this position or a later one. The value is `null` if
       * that agent has not read its position yet, and absent if no start is known.
       */
      readonly aboutToStartFrom?: { readonly lsn: Lsn; readonly timeline: Timeline | null } | null
      /** `aboutToStartFrom` comes from the control file, and the agent is about to report the real end of the WAL. */
      readonly isMeasuring?: true
    }
  | {
      readonly kind: 'reachable'
      readonly name: string
      readonly inRecovery: boolean
      /** Where the standby's WAL ends. It is 0 for a primary. */
      readonly lsn: WalEnd
      /**
       * The leader that this standby follows. Patroni leaves this out, and its `lsn` may be that of an unfinished
       * replay.
       */
      readonly follows?: string | null
      /** How far the standby has replayed, with the timeline of that position. */
      readonly replayed?: ReplayPoint
      /** Its replay is delayed or paused, and until that ends it connects to no new leader. */
      readonly replayWaits?: true
      /** The standby has given up the lock because it could not be promoted, and has seen no primary since. */
      readonly promotionFailed?: true
      /** A server that has shown this standby, less than `ttl` ago, that it is still a primary without the lock. */
      readonly seesPrimary?: string
      readonly role: Role | null
      readonly timeline: Timeline | null
      readonly tags: Tags
      /** The member's watchdog or lease guard does not work, so it must not become the primary. */
      readonly watchdogFailed: boolean
      /** In failsafe mode, the member itself runs without the DCS, or less than one `ttl` ago it let the primary run without the DCS. */
      readonly failsafeActive?: true
      /** The member leads, and its commits wait until another standby streams from it. Patroni does not report this. */
      readonly lacksStandby?: true
    }

export interface PeerAddress {
  readonly name: string
  readonly apiUrl: string
  /** The member's agent has announced a clean shutdown, so no answer is expected from it. */
  readonly stopped?: true
}

/**
 * What a primary that suspects a stall asks another member. `leader`: does the leader's PostgreSQL answer you? `candidate`: do your own disk and
 * postmaster work? `dcs`: can you read and write the DCS? `port:NAME`: does the PostgreSQL of that member answer you?
 */
export type ProbeQuestion = 'leader' | 'candidate' | 'dcs' | `port:${string}`

/** `pending`: no result in time. `unavailable`: the member cannot run the probe, or does not know it. */
export const PROBE_ANSWERS = ['passed', 'failed', 'pending', 'unavailable'] as const
export type ProbeAnswer = (typeof PROBE_ANSWERS)[number]

/** Calls the REST servers of the other members. */
export interface Peers extends Distance {
  /**
   * Asks all members in parallel, and returns the answers in the given order. A member that does not answer in time is `unreachable`.
   * @param log `quiet` keeps a routine question out of the log
   */
  statuses(members: readonly PeerAddress[], budget: Budget, log?: 'quiet'): Promise<readonly PeerStatus[]>
  /** In failsafe mode a primary may go on without the DCS while every other member consents. This asks them all at once, by POST /failsafe. */
  askFailsafe(members: readonly PeerAddress[], body: FailsafeBody, budget: Budget): Promise<readonly FailsafeAnswer[]>
  /**
   * Releases the member from its consent, by DELETE /failsafe. @returns false: no answer, its consent stays in force, or it runs Patroni or an older
   * release
   */
  endFailsafe(member: PeerAddress, release: FailsafeRelease, budget: Budget): Promise<boolean>
  /** Has the member run one probe, by GET /probe. */
  probe(member: PeerAddress, question: ProbeQuestion, budget: Budget): Promise<ProbeAnswer>
  /** Has the member try a replication login to `upstream`. `null`: it does not answer, or runs Patroni. */
  rehearse(member: PeerAddress, upstream: string, budget: Budget): Promise<RehearsedLogin | null>
  /** Whether anything answers at GET /liveness of this REST server. */
  isAlive(apiUrl: string, budget: Budget): Promise<boolean>
}

/** The body of POST /failsafe: the primary's name, its addresses, and the positions of its replication slots. */
export interface FailsafeBody {
  readonly name: string
  readonly conn_url: string
  readonly api_url: string
  /** Identifies one DCS outage: all requests during that outage have the same value. */
  readonly outage?: number
  readonly slots?: Readonly<Record<string, Lsn>>
}

/** The body of DELETE /failsafe: the primary `name` has shut down, and will never again lead by the consent that it got in this DCS outage. */
export interface FailsafeRelease {
  readonly name: string
  readonly outage: number
}

/** Whether the member consents, and its WAL position if it reports one. */
export interface FailsafeAnswer {
  readonly name: string
  readonly accepted: boolean
  readonly lsn: Lsn | null
}
