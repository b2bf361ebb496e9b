/**
 * The interface between an agent and its REST server: the state that the server reports (`MemberStatus`), and the requests that it passes on
 * (`AgentControl`).
 */
import type { InstanceState, Role } from '../cluster/instance.ts'
import type { FailoverRequest } from '../cluster/keys/failover-request.ts'
import type { PeerLeaseAnswer, PeerLeaseRequest } from '../cluster/keys/peer-lease.ts'
import type { Tags } from '../cluster/keys/tags.ts'
import type { ClusterView } from '../cluster/keys/view.ts'
import type { Seen } from '../cluster/reports/journal-event.ts'
import type { MemberProblem } from '../cluster/reports/member-problem.ts'
import type { PartnerRecord } from '../cluster/reports/partner-record.ts'
import type { ProgressVerdict } from '../cluster/reports/progress.ts'
import type { VoteFacts } from '../cluster/reports/vote.ts'
import type { Wait } from '../cluster/reports/waits.ts'
import type { Amount } from '../cluster/reports/work-progress.ts'
import type { ClusterSettings } from '../cluster/settings/settings.ts'
import type { SilenceReport } from '../cluster/silences.ts'
import type { SuccessorCheck } from '../cluster/switchover-check.ts'
import type { Json, JsonObject } from '../cluster/text/json.ts'
import type { Instant } from '../cluster/time.ts'
import type { Archiving } from '../cluster/wal/archiving.ts'
import type { DivergedWal } from '../cluster/wal/diverged-wal.ts'
import type { Lsn } from '../cluster/wal/lsn.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'
import type { BackupApi, BackupFigures } from './backups.ts'
import type { CertificateApi } from './certificates.ts'
import type { CoordinatorApi } from './citus.ts'
import type { Budget } from './clock.ts'
import type { Dcs } from './dcs.ts'
import type { Insight } from './insight.ts'
import type { CycleRecord } from './journal.ts'
import type { FailsafeRelease, ProbeAnswer, ProbeQuestion } from './peers.ts'
import type { PendingRestart } from './postgres-settings.ts'
import type { ObservationOutcome } from './postgres-sql.ts'
import type { RequestAnswer } from './request-answer.ts'
import type { RoutingApi } from './routers.ts'
import type { WarmingApi } from './warming.ts'

/** How far a base backup is. */
export type CloneProgress = Amount

/** The end of a stopped server's WAL. Until the agent has read the WAL, it comes from the control file, and the real end may be later. */
export interface WalOnDisk {
  readonly timeline: Timeline | null
  readonly lsn: Lsn
  /** The agent is about to find the real end. */
  readonly isMeasuring?: boolean
}

/** The state of this member as its REST server reports it. Every field comes from memory, so reading it never waits. */
export interface MemberStatus {
  readonly name: string
  readonly scope: string
  /** The site of this member, if its configuration names one. */
  readonly site?: string | undefined
  readonly version: string
  readonly role: Role
  readonly state: InstanceState
  readonly stateSince?: Instant
  /** The lease has not run out: this member is the leader now. */
  readonly holdsLock: boolean
  /** This cluster is the old or the new cluster of a major upgrade, and takes no clients now. */
  readonly isClosed?: boolean
  /** A synchronous mode is on, and the server is not yet the primary. Even with the lock, it is promoted only after the standbys have caught up. */
  readonly awaitsStandbys?: boolean
  /** The last read of the store; `null` after a failed read, or when it is older than the ttl. */
  readonly view: ClusterView | null
  /** The time of the last successful read of the DCS, in seconds since 1970. It is 0 before the first read. */
  readonly dcsLastSeen: number
  readonly settings: ClusterSettings
  /** The last valid dynamic configuration. */
  readonly dynamicConfig: JsonObject
  readonly configuredTags: Tags
  /** These include the tags that the agent overrides for a while, such as `nosync` on a standby that is about to stop. */
  readonly effectiveTags: Tags
  readonly pendingRestart: PendingRestart
  /** These faults need an administrator. The field is absent if there are none. */
  readonly problems?: readonly MemberProblem[]
  /** The text of the problem `setting_ignored`. It is not in `problems`, because earlier releases treat an unknown code there as an error. */
  readonly ignoredSettings?: string | null
  /** The field is absent while the server makes progress. */
  readonly progress?: ProgressVerdict
  /** The longest recent gaps between the heartbeats of fast failover. Only a leader with fast failover sets this. */
  readonly silences?: SilenceReport | null
  /** Only a server that archives its WAL sets this. */
  readonly archiving?: Archiving | null
  /** Only the leader of a cluster that manages its backups sets this. */
  readonly backups?: BackupFigures | null
  /** The scheduled restart, in the same form as in the member key. */
  readonly scheduledRestart: JsonObject | null
  /** In failsafe mode, this member runs as the primary without the DCS, or has recently consented that the primary does. */
  readonly failsafeActive: boolean
  /** This member's watchdog or lease guard does not work, so it must not become the primary. */
  readonly watchdogFailed: boolean
  /** What this member had seen of the partner site when it lost the DCS as the primary. */
  readonly partnerRecord?: PartnerRecord | null
  readonly systemIdentifier: string | null
  readonly serverVersion: number
  /** This replica has data that are not in the leader's history. An absent field means false. */
  readonly onDeadTimeline?: boolean
  /** Where the WAL ends, for a server that is about to start. `unread` until the agent has read it; `null` or absent if no start is pending. */
  readonly walOnDisk?: WalOnDisk | 'unread' | null
  /** How the agent has established where this standby's WAL ends, which its vote in an election relies on. It is absent if the end is not certain. */
  readonly walProof?: VoteFacts['proof']
  /** The data directory may lack WAL that this member has confirmed. This field and the next three go into the member's `Vote`. */
  readonly isIncomplete?: VoteFacts['isIncomplete']
  /** A timeline that this agent has heard of and the DCS lacks, as after a restore of the DCS. */
  readonly heardTimeline?: VoteFacts['heardTimeline']
  /** A server that has recently shown this standby that it is still a primary without the lock. */
  readonly seesPrimary?: VoteFacts['seesPrimary']
  /** This standby has given the lock up because it could not be promoted, and has seen no primary since. */
  readonly promotionFailed?: VoteFacts['promotionFailed']
  /** What keeps this member from taking the free lock, or from being promoted. */
  readonly wait?: Wait | null
  /** Cached timeline of a replica. */
  readonly localTimeline: Timeline | null
  /** When the next (or the running) cycle was due. */
  readonly nextRunAt: Instant
  /** Name of the long action under way. */
  readonly longAction: string | null
  /** Whether a postmaster is running. If the field is absent, the state `running` decides. */
  readonly postmasterAlive?: boolean
  /** The `failsafe` key as it was last read, which is kept during a DCS outage. If the field is absent, the key in `view` counts. */
  readonly failsafeTopology?: Json | null
  /** The reports on commits that a rewind or a new copy discarded on this member, newest first. Each is listed until its retention ends. */
  readonly divergedWal?: readonly DivergedWal[]
  /** This is set only while a base backup runs. */
  readonly cloneProgress?: CloneProgress | null
  /** How many cycles the agent has gone through since it began, and how long they took together. */
  readonly cycles?: { readonly cycles: number; readonly tookMs: number }
  /** Records that wait to be written to the log, and those that had to be dropped. */
  readonly logQueue?: { readonly size: number; readonly lost: number }
}

/** The server is restarted only if it has this `role`, runs a version below `postgresVersion`, and has a pending restart, where those are given. */
export interface RestartRequest {
  readonly role?: string
  readonly postgresVersion?: string
  readonly timeoutMs?: number
  readonly restartPending?: boolean
}

/** `ok` is `null` if PostgreSQL was still starting at the deadline. */
export interface RestartAnswer {
  readonly ok: boolean | null
  readonly text: string
}

/** The REST server makes its requests to the agent here, and decides nothing itself. */
export interface AgentControl {
  status(): MemberStatus
  /**
   * Queries the running server. Concurrent callers share one query, and an answer younger than `maxAgeMs` is reused. The call ends within
   * `budget` even if PostgreSQL hangs.
   */
  observe(maxAgeMs: number, budget: Budget): Promise<ObservationOutcome>
  /** A fresh read of the store. */
  loadView(budget: Budget): Promise<ClusterView | null>
  readonly dcs: Dcs
  readonly routing: RoutingApi
  readonly insight: Insight
  readonly backups?: BackupApi
  readonly certificates?: CertificateApi | undefined
  readonly warming?: WarmingApi | undefined
  /** Only a member of the coordinator group of a Citus formation has this. */
  readonly coordinator?: CoordinatorApi
  /** Answers one message of fast failover from another member. */
  receivePeerLease?(request: PeerLeaseRequest): PeerLeaseAnswer
  /** Opens or closes this cluster to clients as the record of a major upgrade in the DCS demands, and answers when that is done. */
  followUpgrade?(budget: Budget): Promise<RequestAnswer>
  /** Why this member could not copy the upgraded partner site. The list is empty if it can. */
  readonly obstaclesToRejoin?: (copy: PartnerCopy, signal: AbortSignal) => Promise<readonly string[]>
  /** What the last cycles did and why, oldest first: records that ended at `sinceMs` (since 1970) or later. */
  journal?(sinceMs: number): readonly CycleRecord[]
  /** Maps member names to REST URLs as the DCS last listed them, also during a DCS outage. */
  knownMembers?(): Readonly<Record<string, string>>
  /** The REST URLs in the other groups of a Citus formation, and in the other cluster of an upgrade. */
  relatedMembers?(budget: Budget): Promise<readonly string[]>
  /** Records in the journal which client asked for which change. */
  noteRequest?(request: NonNullable<Seen['REST request']>): void
  /** Runs a probe for a primary that suspects a stall. */
  probe?(question: ProbeQuestion): Promise<ProbeAnswer>
  /** Runs a cycle now. */
  wake(): void
  /** Reads the local configuration again, as SIGHUP does. */
  reload(): void
  restart(request: RestartRequest, budget: Budget): Promise<RestartAnswer>
  /** @returns `ok: false` if a restart is already scheduled */
  scheduleRestart(
    request: RestartRequest & { readonly schedule: string; readonly raw: JsonObject },
  ): Promise<RequestAnswer>
  /** @returns whether a restart was scheduled */
  deleteScheduledRestart(): Promise<boolean>
  /** Creates a new cluster without waiting for absent members. */
  bootstrap(budget: Budget): Promise<RequestAnswer>
  /** Gives the superuser in the running primary the password of the local configuration. @returns what went wrong */
  setSuperuserPassword(signal: AbortSignal): Promise<string | null>
  reinitialize(request: ReinitializeRequest, budget: Budget): Promise<RequestAnswer>
  /**
   * Checks whether any member could take over under this request.
   * @returns `null` if one could, and otherwise the refusal for the client
   */
  switchoverObstacle(
    view: ClusterView,
    request: Omit<FailoverRequest, 'version'>,
    budget: Budget,
  ): Promise<string | null>
  /** Tries afresh the replication logins that the successor of this switchover needs to commit. */
  checkSuccessors(
    view: ClusterView,
    request: Omit<FailoverRequest, 'version'>,
    signal: AbortSignal,
  ): Promise<SuccessorCheck>
  /** In failsafe mode, a primary that cannot reach the DCS asks for this member's consent. */
  receiveFailsafe(body: JsonObject): { readonly status: number; readonly body: string; readonly lsn: Lsn | null }
  /**
   * A primary that ran in failsafe mode has shut down, and releases this member from its consent, so that the election need not wait.
   * @returns false if this member stays bound by a consent that the message does not cover
   */
  receiveFailsafeRelease(release: FailsafeRelease): boolean
}

/** These methods change neither the cluster nor a server. `matriarch observe` gets no others. */
export interface ReadingControl
  extends Pick<
    AgentControl,
    'status' | 'observe' | 'loadView' | 'insight' | 'journal' | 'knownMembers' | 'relatedMembers' | 'noteRequest'
  > {
  readonly warming?: Pick<WarmingApi, 'warmth'> | undefined
  readonly certificates?: Pick<CertificateApi, 'expiries'> | undefined
}

/** A copy of a partner site that has another major version. */
export interface PartnerCopy {
  readonly major: number
  /** Where the partner has the binaries; `null`: in the usual places. */
  readonly binDir: string | null
  readonly bytes: number
}

export interface ReinitializeRequest {
  /** Cancels any long action that runs. */
  readonly force: boolean
  /** Copies the leader with pg_basebackup, instead of using the usual source and replica methods. */
  readonly fromLeader: boolean
  /** Permits the loss of logical slots that the primary lacks. It defaults to `force`. */
  readonly allowSlotLoss?: boolean
}
