import type { ClusterView } from '../cluster/keys/view.ts'
import type { MemberProblem } from '../cluster/reports/member-problem.ts'
import type { OverloadMemory } from '../cluster/reports/overload.ts'
import type { Wait } from '../cluster/reports/waits.ts'
import type { ClusterSettings, Timing } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import type { Instant } from '../cluster/time.ts'
import type { Archiving } from '../cluster/wal/archiving.ts'
import type { Lsn } from '../cluster/wal/lsn.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'
import type { IncompleteWalMarker, WalProof } from '../cluster/wal/wal-end.ts'
import type { WalOnDisk } from '../ports/control.ts'
import type { DcsTrust } from './leadership/facts/dcs-trust.ts'
import type { PrimaryFailsafe, StandbyConsent } from './state/consent.ts'
import type { Divergence } from './state/divergence.ts'
import type { FreeLock } from './state/free-lock.ts'
import type { Partner, RejoinRefusal } from './state/partner.ts'
import type { Progress } from './state/progress.ts'
import type { Rebuild } from './state/rebuild.ts'
import type { SyncMemory } from './state/sync.ts'

/** What one agent carries from cycle to cycle. Each part is immutable, and exactly one file may replace it (memory.test.ts checks that). */
export interface Memory {
  /** The last read of the DCS, and how far it is trusted. */
  store: LastRead
  settings: ClusterSettings
  /** Until when this member is the leader, by its own clock. */
  lease: OwnLease
  /** Since when this member has held the lock without being a primary. */
  idleSince: Instant | null
  /** The stall detection's samples and verdicts. */
  progress: Progress
  /** How far this member is in the WAL, as it was last seen. */
  position: OwnPosition
  /** Whether the data may lack WAL that this member has confirmed. */
  wal: OwnWal
  /** What this member has last published about itself. */
  report: OwnReport
  /** The state of the present election. */
  freeLock: FreeLock
  /** What keeps this member from taking the free lock, or from being promoted. */
  wait: Wait | null
  bootstrap: Bootstrapping
  /** The last start of PostgreSQL that this agent ordered, and what came of it. */
  start: ServerStart
  promotion: Promotion
  /**
   * Whether the DCS lacked the record of the last primary when this member began its promotion, which overwrites that record. A newly started
   * agent assumes that it did.
   */
  primaryRecord: { readonly wasMissing: boolean }
  /**
   * This primary's first checkpoint on its timeline. Other members rewind from it only once the member key announces that the checkpoint is
   * written.
   */
  checkpoint: { readonly timeline: Timeline; readonly state: 'running' | 'written' | 'announced' } | null
  /** Whether the data have diverged from the leader's history, and how their repair stands. */
  divergence: Divergence
  /** Why this standby gets no WAL, and how the automatic replacement of its data stands. */
  rebuild: Rebuild
  /** The check for a standby that cannot stream because its binaries were upgraded under it. */
  outdated: OutdatedServer
  /** What is known of the partner site, the other cluster of a pair. */
  partner: Partner
  /** Why this member cannot rejoin the partner site: its old data cannot be kept beside a new copy. */
  rejoinRefusal: RejoinRefusal | null
  /** Failsafe mode, as the primary that goes on without the DCS, and as a standby that consents to that. */
  failsafe: PrimaryFailsafe
  consent: StandbyConsent
  scheduledRestart: ScheduledRestart | null
  sync: SyncMemory
  /** When each replication slot was last seen on the leader. */
  slotsSeen: ReadonlyMap<string, Instant>
  /** The member that this standby follows, while its server is not running. */
  stoppedUpstream: string | null
}

/** The cluster and its configuration as the DCS last showed them. Written only by view-loading.ts. */
export interface LastRead {
  /** The view from which the REST server answers. A failed read drops it. */
  readonly view: ClusterView | null
  /** When the DCS last answered, in seconds since 1970. */
  readonly lastSeen: number
  /**
   * The last view that had a leader, or the first view until there is one. It stands in while the DCS cannot be read,
   * and members whose keys have expired since still take part in an election.
   */
  readonly lastLeaderView: ClusterView | null
  /** The member that had the lock at the last read; `undefined` before the first. */
  readonly owner: string | null | undefined
  /** The last valid dynamic configuration. */
  readonly dynamicConfig: JsonObject
  readonly timing: Timing
  /** A pause has ended, and no cycle has handled that yet. */
  readonly isResumed: boolean
  /** Whether the keys of the DCS can be taken as current. */
  readonly trust: DcsTrust
  readonly distrust: Distrust
}

/** Records that a read of the DCS lacked keys that an earlier read had, or showed older values; see retention/doubtful-read.ts. */
export interface Distrust {
  readonly until: Instant
  /** The slots that the leader retained before the read that lost keys. */
  readonly retainSlots: readonly string[]
}

/** Until when this member is the leader, by its own clock. Written only by lease.ts. */
export interface OwnLease {
  readonly until: Instant
  /** How long the lease lasts after a renewal: `ttl`, or as much of it as the DCS grants. */
  readonly termMs: number
  /** This agent took the lock itself. Otherwise it only found its name in the DCS, as after a restart of the agent or a restore of the DCS. */
  readonly isSelfAcquired: boolean
}

/** How far this member is in the WAL, as it was last seen. Written only by local-server.ts. */
export interface OwnPosition {
  readonly lsn: Lsn | null
  /** The position at the start of the previous cycle. */
  readonly previousLsn: Lsn | null
  /** The timeline that a replica reports to the other members. */
  readonly timeline: Timeline | null
  /**
   * The end of this standby's WAL, once it is known for certain. It is set only after `timeline` has been updated to the timeline of that position.
   */
  readonly proof: WalProof | null
  /** The run of the server for which the agent is now reading `pg_wal` to find its end. */
  readonly measuringRun: string | null
}

/** Whether this data directory may lack WAL that its member has confirmed. Written only by data/incomplete-wal.ts. */
interface OwnWal {
  /** This agent has looked for the marker of missing WAL that an earlier agent may have left. */
  readonly isRead: boolean
  /** Why the WAL may be incomplete, such as a new copy or a damaged segment. It is `null` if there is no such reason. */
  readonly incomplete: IncompleteWalMarker | null
}

/** The state of a bootstrap, and the identity of this member's data. Written only by bootstrap.ts. */
export interface Bootstrapping {
  /** This member initializes the cluster. */
  readonly active: boolean
  /** Whether the roles were created and `post_bootstrap` has succeeded; `null` until then. It is also false if no data could be created. */
  readonly isSetUp: boolean | null
  /** Since when the DCS has had no `initialize` key, although this member knows that there was one. */
  readonly missingSince: Instant | null
  /** The system identifier of the data directory, as it was last read. */
  readonly systemIdentifier: string | null
  /** This replica could not join the cluster, so the agent leaves PostgreSQL as it is when it exits. */
  readonly joinAborted: boolean
}

/**
 * Whether a single-user crash recovery has run since the last successful start. `declined`: the agent has checked the WAL and decided against such
 * a recovery. It checks the WAL again if the start as a standby fails.
 */
export type CrashRecovery = 'untried' | 'tried' | 'declined'

/** The last start of PostgreSQL that this agent ordered, and what came of it. Written only in recovery/. */
export interface ServerStart {
  /** The start that was ordered, until a cycle has seen its result. Only a requested restart has a time limit of its own (`grantedMs`). */
  readonly order: { readonly grantedMs: number | null } | null
  /** The server could not be started with its data as they are, perhaps because a rewind was interrupted. */
  readonly failed: boolean
  /** A standby that could not start is not started again before this time. */
  readonly againAt: Instant
  readonly crashRecovery: CrashRecovery
  /**
   * Where the WAL of a server that is about to start ends. It is `unread` until a cycle has decided whether a start is
   * due, and `null` if none is or the end is unknown.
   */
  readonly walOnDisk: WalOnDisk | 'unread' | null
  /** When the timeline of a starting standby was last compared with the leader's. */
  readonly timelineCheckedAt: Instant
  /** The cluster's timeline for which a standby that was stuck at the fork has been restarted. */
  readonly restartedFor: Timeline | null
}

/** The state of this member's promotion, from winning the lock until its server is a primary. Written only in promotion/. */
export interface Promotion {
  /** The result of the `pre_promote` script since this member last won the lock. */
  readonly prePromote: 'none' | 'running' | 'passed' | 'failed'
  /** This member has won the lock during a pause, as the candidate of a manual failover or switchover, and has not begun its promotion yet. */
  readonly isRequestedInPause: boolean
  /** The last promotion did not succeed. */
  readonly failed: boolean
  /** When an obstacle first postponed the promotion, since this member last won the lock. */
  readonly obstructedAt: Instant | null
  /** The timeline that this agent has reserved for the promotion. A view of the DCS may not show it yet, or may no longer show it. */
  readonly reserved: Timeline | null
  /** PostgreSQL was asked to promote onto the reserved timeline, so a further attempt must reserve another timeline ID. */
  readonly isReservationUsed: boolean
  /** The promotion began in the current pause, which happens only on request. The standbys may then be rewound. */
  readonly isOfThisPause: boolean
  /** The progress of WAL replay during the promotion. It is set only if the promotion takes longer than the agent has waited for it. */
  readonly replay: PromotionReplay | null
  /** When this member last gave up a stuck promotion. */
  readonly handedOverAt: Instant | null
}

/** Replay on a server that was told to promote and is still in recovery. */
export interface PromotionReplay {
  readonly lsn: Lsn
  /** When replay was first seen at this position. */
  readonly since: Instant
  /** A stall of this promotion has been written to the journal. */
  readonly isReported: boolean
}

/** A restart that a user has scheduled. */
export interface ScheduledRestart extends RestartConditions {
  readonly at: string
  /** The request as the user sent it. */
  readonly request: JsonObject
  readonly timeoutMs: number | null
  /** When the server had started at the time of the request. If it has restarted since, the scheduled restart is dropped. */
  readonly postmasterStartTime: string | null
}

/**
 * A requested restart happens only if the server has this role, a version below `postgresVersion`, and with `restartPending` a setting that needs a
 * restart. `null` means no condition.
 */
export interface RestartConditions {
  readonly role: string | null
  readonly postgresVersion: string | null
  readonly restartPending: boolean
}

/** What this member has reported about itself. Written only by member-key.ts. */
export interface OwnReport {
  /** The problems as they were last written to the journal. */
  readonly problems: readonly MemberProblem[]
  /** `null`: the server does not archive. */
  readonly archive: ArchiveMemory | null
  /** This replica has WAL beyond the point where the cluster left its timeline. */
  readonly isPastFork: boolean
  /** Writes of the member key that have failed in a row. */
  readonly failedWrites: number
  readonly overload: OverloadMemory
}

/** What the agent remembers about a server that archives. */
export interface ArchiveMemory {
  readonly now: Archiving
  /** How many files had been archived at the last sign of progress. `position` is the WAL position at that time. */
  readonly count: number
  readonly position: Lsn
  /** Since when a finished segment has waited without any progress of the archiver; `null`: none waits. */
  readonly waitsSince: Instant | null
  /** An earlier state of the backlog, which shows how old it is and whether it grows. `segment` was being written then. */
  readonly mark: { readonly at: Instant; readonly segment: number; readonly waitingFiles: number } | null
}

/**
 * After a package upgrade, a standby that still runs the old minor version may be unable to start a WAL receiver. The agent restarts it once trial
 * logins prove that its upstream is not at fault. This is the state of that check. Written only by rebuild/outdated-server.ts.
 */
export interface OutdatedServer {
  /** `null`: the standby streams, is not meant to, or runs the installed version. */
  readonly outage: StreamOutage | null
  /** A trial login to the upstream runs beside the cycle. */
  readonly isAsking: boolean
  /** The number of such restarts since the running and the installed version were last seen to agree. */
  readonly restarts: number
  readonly restartNotBefore: Instant
}

/** A time in which the standby does not stream from `upstream`. Its WAL has stood at `position` since `stillSince`. */
export interface StreamOutage {
  readonly upstream: string
  readonly position: Lsn
  readonly stillSince: Instant
  /** The first and the last of the trial logins that the upstream has accepted in a row. */
  readonly accepted: { readonly since: Instant; readonly last: Instant } | null
  readonly failures: number
  readonly nextTrialAt: Instant
}
