/**
 * The facts from which the rules of an election decide whether this member takes the free leader lock, and what follows
 * from them directly. gather.ts collects them beforehand, so that the rules are pure and all see the same state.
 */

import { slotName } from '../../../cluster/connections/slot-name.ts'
import type { FailoverRequest } from '../../../cluster/keys/failover-request.ts'
import { sharedWalEnd } from '../../../cluster/keys/history.ts'
import type { Tags } from '../../../cluster/keys/tags.ts'
import type { ClusterView } from '../../../cluster/keys/view.ts'
import { type ClusterSettings, syncMode } from '../../../cluster/settings/settings.ts'
import type { Instant } from '../../../cluster/time.ts'
import { type Lsn, ZERO_LSN } from '../../../cluster/wal/lsn.ts'
import type { Timeline, TimelineSwitch } from '../../../cluster/wal/timeline.ts'
import type { WalEnd } from '../../../cluster/wal/wal-end.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import type { ProbedRole } from '../../../ports/postgres-recovery.ts'
import type { FreeLock, SignOfPrimary } from '../../state/free-lock.ts'
import type { Considered, LogLine } from '../rules/rule.ts'
import type { DcsTrust } from './dcs-trust.ts'

/** Where a member is in the WAL. */
export interface WalPosition {
  readonly lsn: WalEnd
  /** `null`: the timeline is that of the cluster, or it is not known. */
  readonly timeline: Timeline | null
  /** Where the member left its earlier timelines, according to its own history file; `null`: that is not known. */
  readonly timelineSwitches: readonly TimelineSwitch[] | null
}

/** The cluster as the DCS shows it in one cycle. */
export interface ClusterFacts {
  readonly view: ClusterView
  readonly settings: ClusterSettings
}

/** What a member knows before it asks the other members. */
export interface OwnFacts extends ClusterFacts, Pick<FreeLock, 'promotionFailedAt' | 'fenceFailedAt'> {
  readonly name: string
  readonly tags: Tags
  readonly now: Instant
  readonly server: OwnServer
  /** The operator's request, once it is due. It is `null` while it is scheduled for later. */
  readonly request: FailoverRequest | null
  /** The last view in which the lock had an owner: members whose keys have expired since still count. */
  readonly lastLeaderView: ClusterView | null
  /**
   * This election may follow an outage of all members, so others may be about to return. Either this agent has seen no leader since its start, or it
   * was cut off from the DCS and a standby does not answer.
   */
  readonly mayFollowFullOutage?: boolean
  /** Whether the keys in the DCS are known to be current, and not restored from a snapshot. */
  readonly trust: DcsTrust
  /** Since when this member has known that the lock is free. */
  readonly freeSince: Instant
  readonly agentStartedAt: Instant

  /** `false` if this member needs a watchdog to lead, and cannot use it. */
  readonly watchdogWorks: boolean
}

/** The state of this member's PostgreSQL. */
export type OwnServer =
  | { readonly kind: 'starting' }
  | { readonly kind: 'standby' }
  | {
      readonly kind: 'primary'
      /** `null`: the server does not answer now. */
      readonly timeline: Timeline | null
      readonly systemIdentifier: string | null
    }

type WaitStarts = Pick<FreeLock, 'startSeenAt' | 'primarySeen'> &
  Partial<Pick<FreeLock, 'aheadSeenAt' | 'gaveWayAt' | 'outdatedSeenAt'>>

/** What a standby knows in the race for the free lock, once it has asked the other members. The facts are immutable. */
export interface RaceFacts extends OwnFacts, WaitStarts {
  /** Where this standby's WAL ends; `null`: that is not known for certain yet. */
  readonly position: WalPosition | null
  /** Why this standby's data directory may lack WAL. If this is set, `position` is `null`. */
  readonly incompleteWalReason?: string | null

  /** The former leader, if fast failover has just fenced its server: it counts as stopped and is not asked. */
  readonly revokedLeader?: string | null
  /** One answer of each member that was asked. */
  readonly answers: readonly PeerStatus[]

  /** The last leader's server, if it may still be a primary because neither its agent nor a lease guard has stopped it; otherwise `null`. */
  readonly unattended: UnattendedServer | null
  /** Whether another member can win. Only the old leader of a switchover has this fact. */
  readonly succession?: {
    readonly winners: readonly string[]
    readonly notes: readonly LogLine[]
    readonly considered: readonly Considered[]
  }
}

/** The last leader's PostgreSQL, which may still take writes although its agent no longer holds the lock. */
export interface UnattendedServer {
  readonly name: string
  /** Why it is likely that neither an agent nor a lease guard has stopped this server. */
  readonly sign: SignOfPrimary
  /** The result of a direct connection to that server. */
  readonly role: ProbedRole
  /** The server is silent now, but it has answered as a primary since the lock became free, or it has sent WAL until now. */
  readonly isSlow: boolean
  /** For how long it has not answered. */
  readonly silentMs: number
  /** For how long this member has known that the lock is free. */
  readonly suspectedMs: number
  /** The DCS has ended the last leader's session early, so by that leader's own clock its lease may still run. */
  readonly hasLeaseLeft?: boolean
}

/** The answer of a member whose server runs and reports its position. */
export type Reachable = Extract<PeerStatus, { kind: 'reachable' }>

/** A member that says that it is a primary. A promotion beside it would be split-brain. */
export function primaryAmong(answers: readonly PeerStatus[]): PeerStatus | undefined {
  return answers.find((peer) => peer.kind === 'reachable' && !peer.inRecovery)
}

/** The members whose agents say that their servers are stopped, or at least are no primaries. */
export function stoppedAmong(answers: readonly PeerStatus[]): readonly string[] {
  return answers.filter((peer) => peer.kind === 'unreachable' && peer.stopped).map(({ name }) => name)
}

/** The member that had the lock last, as far as this member has seen. */
export function formerLeader({ lastLeaderView }: Pick<OwnFacts, 'lastLeaderView'>): string | null {
  return lastLeaderView?.leader?.name ?? null
}

/** Whether a synchronous mode is on, and the `sync` key names a leader. */
export function isSyncActive(c: ClusterFacts): boolean {
  return syncMode(c.settings) !== 'off' && c.view.sync.leader !== null
}

/**
 * Whether an election counts votes. After a change to mode `on` it still does, until a primary has rewritten the `sync` key of quorum mode.
 * It never does in a standby cluster, whatever an old `sync` key says.
 */
export function isQuorumActive(c: ClusterFacts): boolean {
  return isSyncActive(c) && (isQuorumMode(c) || c.view.sync.quorum > 0)
}

export function isQuorumMode(c: ClusterFacts): boolean {
  return syncMode(c.settings) === 'quorum'
}

/**
 * How many bytes of the last leader's published WAL are lost if a member is promoted at this position. `maximum_lag_on_failover` limits
 * that. WAL beyond the point where the cluster left the member's timeline does not count, however much it is.
 *
 * Example: the cluster left timeline 1 at 0/5000, and its leader was at 0/6000 on timeline 2 when it was lost. A member that
 * is still on timeline 1, at 0/5F00, shares only 0/5000 with the cluster: 0x1000 bytes are lost, not 0x100.
 *
 * In a standby cluster nothing is lost: the remote primary has it all.
 */
export function lostBytesIfPromoted(
  { view, settings }: ClusterFacts,
  at: WalPosition,
  end: Lsn = view.status.lastLsn,
): number {
  return settings.standbyCluster ? 0 : bytesShortOf(view, at, end)
}

/**
 * How far the last leader is known to have acknowledged commits. With synchronous standbys that is not its own position, which a
 * bulk load takes far ahead of them, but what enough of them had confirmed: their slots show it. The `sync` key and the votes prove
 * that the winner has every commit, so this position only exposes a standby that has lost WAL since.
 *
 * Example: `ANY 2 (b, c, d)`, the leader is at LSN 900, and the standbys' slots are at 500, 300 and 100. Commits up to 300 were acknowledged.
 */
export function acknowledgedEnd(facts: ClusterFacts): Lsn {
  const { sync, status } = facts.view
  if (!isSyncActive(facts) || sync.voters.length === 0 || facts.settings.checkUnconfirmedLag) return status.lastLsn
  const lowestFirst = sync.voters.map((name) => status.slots?.[slotName(name)] ?? ZERO_LSN).sort((a, b) => a - b)
  const confirmed = lowestFirst[sync.quorum] ?? status.lastLsn
  return confirmed < status.lastLsn ? confirmed : status.lastLsn
}

/** How much of the cluster's WAL up to `end` a member lacks; negative where it has more. */
export function bytesShortOf({ history }: ClusterFacts['view'], at: WalPosition, end: Lsn): number {
  return end - (at.timeline === null ? at.lsn : sharedWalEnd(history, at.timeline, at.lsn, at.timelineSwitches))
}
