import type { InstanceState, Role } from '../cluster/instance.ts'
import type { FailoverRequest } from '../cluster/keys/failover-request.ts'
import type { PeerLeaseAnswer, PeerLeaseRequest } from '../cluster/keys/peer-lease.ts'
import type { Tags } from '../cluster/keys/tags.ts'
import type { ClusterView } from '../cluster/keys/view.ts'
import type { Seen } from '../cluster/reports/journal-event.ts'
import type { MemberProblem } from '../cluster/reports/member-problem.ts'
import type { ProgressVerdict } from '../cluster/reports/progress.ts'
import type { Voter } from '../cluster/reports/vote.ts'
import type { Amount } from '../cluster/reports/work-progress.ts'
import type { ClusterSettings } from '../cluster/settings/settings.ts'
import type { SilenceReport } from '../cluster/silences.ts'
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
import type { ProbeAnswer, ProbeQuestion } from './peers.ts'
import type { ObservationOutcome } from './postgres-sql.ts'
import type { RequestAnswer } from './request-answer.ts'
import type { RoutingApi } from './routers.ts'
import type { WarmingApi } from './warming.ts'

/** How far a base backup is. */
export type CloneProgress = Amount

/** The end of the WAL by the control file of a stopped server, or a position before it. */
export interface WalOnDisk {
  readonly timeline: Timeline | null
  readonly lsn: Lsn
}

/** The state of this member as its REST server tells it. Every field is memory; reading it never waits. */
export interface MemberStatus {
  readonly name: string
  readonly scope: string
  /** Dotted integers, 4.1 or later: members decide by it. */
  readonly site?: string | undefined
  readonly version: string
  readonly role: Role
  readonly state: InstanceState
  /** The lease has not run out: this member is the leader now. */
  readonly holdsLock: boolean
  /** This cluster is the side of an upgrade that takes no clients now. */
  readonly isClosed?: boolean
  /** In a synchronous mode the lock does not mean a prompt promotion: the standbys catch up first. */
  readonly awaitsStandbys?: boolean
  /** The last read of the store; `null` after a failed read, or when it is older than the ttl. */
  readonly view: ClusterView | null
  /** Seconds since 1970 of the last successful read; 0 before the first. */
  readonly dcsLastSeen: number
  readonly settings: ClusterSettings
  /** The last valid dynamic configuration. */
  readonly dynamicConfig: JsonObject
  readonly configuredTags: Tags
  /** With the temporary additions of a standby that steps down. */
  readonly effectiveTags: Tags
  readonly pendingRestart: Readonly<Record<string, { readonly old_value: string; readonly new_value: string }>>
  /** What a person has to mend at this member; where it is not said, nothing. */
  readonly problems?: readonly MemberProblem[]
  /** Missing: the server makes progress. */
  readonly progress?: ProgressVerdict
  /** Of a leader with fast failover; missing or `null` elsewhere. */
  readonly silences?: SilenceReport | null
  /** Of a server that archives its WAL; missing or `null`: it does not. */
  readonly archiving?: Archiving | null
  /** Of the leader, where the cluster manages its backups; missing or `null` elsewhere. */
  readonly backups?: BackupFigures | null
  /** As in the member key. */
  readonly scheduledRestart: JsonObject | null
  readonly failsafeActive: boolean
  readonly watchdogFailed: boolean
  readonly systemIdentifier: string | null
  readonly serverVersion: number
  /** A replica with data that are not in the leader's history; where it is not said, it has none. */
  readonly onDeadTimeline?: boolean
  /** How far the data of a server go that is about to be started; `unread`: not known yet; `null` or not said: none is. */
  readonly walOnDisk?: WalOnDisk | 'unread' | null
  /** What its vote rests on; not said: it has none. */
  readonly walProof?: Voter['proof']
  readonly isIncomplete?: Voter['isIncomplete']
  readonly heardTimeline?: Voter['heardTimeline']
  /** Cached timeline of a replica. */
  readonly localTimeline: Timeline | null
  /** When the next (or the running) cycle was due. */
  readonly nextRunAt: Instant
  /** Name of the long action under way. */
  readonly longAction: string | null
  /** Whether a postmaster lives; where it is not said, a state of `running` stands for it. */
  readonly postmasterAlive?: boolean
  /** The `failsafe` key as last read, kept while the store is away; where it is not said, that of `view`. */
  readonly failsafeTopology?: Json | null
  /** Commits that a rewind or a new copy discarded here, within their retention; the newest first. */
  readonly divergedWal?: readonly DivergedWal[]
  /** Of a base backup under way; missing or `null`: none is. */
  readonly cloneProgress?: CloneProgress | null
  /** How many cycles the agent has gone through since it began, and how long they took together. */
  readonly cycles?: { readonly cycles: number; readonly tookMs: number }
  /** Records that wait to be written to the log, and those that had to be dropped. */
  readonly logQueue?: { readonly size: number; readonly lost: number }
}

export interface RestartRequest {
  readonly role?: string
  readonly postgresVersion?: string
  readonly timeoutMs?: number
  readonly restartPending?: boolean
}

/** `null`: no verdict in time, PostgreSQL is still starting. */
export interface RestartAnswer {
  readonly ok: boolean | null
  readonly text: string
}

/** What the REST server may ask of the agent. Each hands a request over; the loop decides. */
export interface AgentControl {
  status(): MemberStatus
  /**
   * Queries the running server, shared by all who ask at the same time; an answer younger than `maxAgeMs` is used
   * again. Ends by `budget` even if PostgreSQL hangs.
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
  /** Of a member of the coordinator of a Citus formation. */
  readonly coordinator?: CoordinatorApi
  /** One message of fast failover from another member. */
  receivePeerLease?(request: PeerLeaseRequest): PeerLeaseAnswer
  /** Makes this side of an upgrade what the record in the store says now, and answers when it is so. */
  followUpgrade?(budget: Budget): Promise<RequestAnswer>
  /** What the last cycles did and why, oldest first: records that ended at `sinceMs` (since 1970) or later. */
  journal?(sinceMs: number): readonly CycleRecord[]
  /** The REST addresses of all members by name, as the store had them last; also while it is away. */
  knownMembers?(): Readonly<Record<string, string>>
  /** For the journal: who asks for a change, and for which. */
  noteRequest?(request: NonNullable<Seen['REST request']>): void
  /** Runs a probe for a primary that suspects a stall. */
  probe?(question: ProbeQuestion): Promise<ProbeAnswer>
  /** Runs a cycle now. */
  wake(): void
  /** Reads the local configuration again, as SIGHUP does. */
  reload(): void
  restart(request: RestartRequest, budget: Budget): Promise<RestartAnswer>
  /** @returns `ok: false` when one is scheduled already. */
  scheduleRestart(
    request: RestartRequest & { readonly schedule: string; readonly raw: JsonObject },
  ): Promise<RequestAnswer>
  /** @returns whether there was one. */
  deleteScheduledRestart(): Promise<boolean>
  /** Creates a new cluster without waiting for absent members. */
  bootstrap(budget: Budget): Promise<RequestAnswer>
  reinitialize(
    request: { readonly force: boolean; readonly fromLeader: boolean; readonly allowSlotLoss?: boolean },
    budget: Budget,
  ): Promise<RequestAnswer>
  /**
   * Whether somebody could take over by this request.
   * @returns `null` when possible, else the text for the client
   */
  switchoverObstacle(
    view: ClusterView,
    request: Omit<FailoverRequest, 'version'>,
    budget: Budget,
  ): Promise<string | null>
  /** A primary without a store asks for our consent. */
  receiveFailsafe(body: JsonObject): { readonly status: number; readonly body: string; readonly lsn: Lsn | null }
  /** Ends the agent as SIGTERM does. */
  terminate(): void
}

/** The part that changes neither the cluster nor a server. It is all that `matriarch observe` has. */
export interface ReadingControl
  extends Pick<
    AgentControl,
    'status' | 'observe' | 'loadView' | 'insight' | 'journal' | 'knownMembers' | 'noteRequest'
  > {
  readonly warming?: Pick<WarmingApi, 'warmth'> | undefined
  readonly certificates?: Pick<CertificateApi, 'expiries'> | undefined
}
