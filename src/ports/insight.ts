/*
 * The port through which the REST server gets the diagnostic facts for the dashboard, `status` and `doctor`: disks, lost members, the Raft group, the
 * forecast of an election, and requests to other members.
 */

import * as v from 'valibot'
import type { Distance } from '../cluster/distance.ts'
import type { FastFailoverState } from '../cluster/keys/peer-lease.ts'
import type { ClusterView } from '../cluster/keys/view.ts'
import type { Position, Verdict } from '../cluster/reports/journal-event.ts'
import type { MemberProblem } from '../cluster/reports/member-problem.ts'
import type { RehearsedLogin } from '../cluster/reports/rehearsal.ts'
import type { RunningWork } from '../cluster/reports/work-progress.ts'
import type { AskedServer } from '../cluster/store-servers.ts'
import * as s from '../cluster/text/schema.ts'
import type { Activity } from './activity.ts'
import type { Checkup } from './checkup.ts'
import type { Budget } from './clock.ts'
import type { OtherSiteReport } from './other-site.ts'
import type { StreamError } from './postgres-probes.ts'
import type { ServerRole } from './postgres-recovery.ts'
import type { CommitSettings } from './postgres-sql.ts'

/** One request to another member's REST server. */
export interface MemberRequest {
  readonly method: 'GET' | 'POST' | 'DELETE'
  /** The path and the query, without a leading slash. */
  readonly endpoint: string
  readonly body?: string
  /** The endpoint answers only callers that may also make changes, so the request carries credentials. */
  readonly needsCredentials?: true
  /** For an answer that may be larger than a status document. */
  readonly maxBodyBytes?: number
}

/** `silent` means that no answer came. The member may still have carried out the request. */
export type MemberReply =
  | { readonly kind: 'answered'; readonly status: number; readonly body: string }
  | { readonly kind: 'silent'; readonly reason: string }

export interface DiskSpace {
  readonly of: 'data' | 'wal' | 'raft'
  /** What PostgreSQL may still use. */
  readonly freeBytes: number
  readonly totalBytes: number
  /** The disk is full after this time if the trend of the last hours continues. `null` if that is far off or not known yet. */
  readonly fullInMs: number | null
  /** The WAL that is filling this disk, and what retains it. */
  readonly retained?: { readonly by: string; readonly bytes: number }
  /** The space that is used outside the data directory. It is measured only while the disk is nearly full. */
  readonly otherBytes?: number
}

/** A member whose key has expired, or is no longer updated. */
export interface LostMember {
  readonly name: string
  readonly apiUrl: string | null
  /** The time since the member's agent last ran, accurate to about `loop_wait`. */
  readonly goneForMs: number
  /** The problems from the member's last key, if they say why its agent exited. */
  readonly lastProblems?: readonly MemberProblem[]
  readonly raftAddress?: string | undefined
}

/** The built-in Raft group, as one of its members sees it. */
export interface RaftGroup {
  readonly self: string
  readonly members: readonly { readonly address: string; readonly isVoter: boolean; readonly isConnected: boolean }[]
  /** `raft.partner_addrs` and this member's address. The list still names hosts that have been removed from the group. */
  readonly configured?: readonly string[]
  /** Why this member has not joined the group since it started. */
  readonly waiting?: RaftWait
}

export interface RaftWait {
  readonly because: string
  /** Its only obstacle is that the group has no leader, so starting other members helps. */
  readonly lacksOnlyLeader?: true
}

/** How a member would fare in the election if the leader were lost now. */
export interface ElectionProspect {
  readonly member: string
  readonly verdict: Verdict
  readonly detail?: Position
  /** The reason why an election rule excludes the member, for rules that have no `verdict` value of their own. */
  readonly because?: string
  /** The member is fit, but with the present WAL positions another member wins the election. */
  readonly yields?: true
  /** Why the verdict is only an estimate. Messages print this text after the member's name. */
  readonly unknown?: string
}

/** A running primary other than the leader. */
export interface StrayPrimary {
  readonly name: string
  /** `host:port` of its PostgreSQL. */
  readonly address: string
  /** A different server now runs as the member with this name. */
  readonly isNamesake: boolean
}

/** A port of another standby, `member`, to which the local standby could not connect. */
export interface UnreachedPort {
  readonly member: string
  readonly port: 'rest' | 'postgres'
}

export type MemberLag = s.Output<typeof MemberLag>
export const MemberLag = s.lazy(() =>
  s.object({
    member: s.line(1000, s.nonEmptyText),
    /** The member had yet to replay this much WAL. */
    bytes: s.number,
  }),
)

/** What one member measured over the `ms` milliseconds before `at` (milliseconds since 1970). */
export type WalSample = s.Output<typeof WalSample>
export const WalSample = s.lazy(() =>
  s.object({
    at: s.number,
    ms: v.pipe(s.number, v.gtValue(0)),
    /** A primary counts the WAL that it wrote, and a replica the WAL that it received. */
    walBytes: s.number,
    isPrimary: s.flag,
    lag: s.listOf(MemberLag),
  }),
)

/** The diagnostic queries that a running agent answers, beyond its own member status. These calls leave no journal entry. */
export interface Insight extends Distance {
  /** Returns the last view that was read from the DCS, also during an outage. It is `null` before the first read. */
  view(): ClusterView | null
  /** Returns the time since the DCS last answered, or since the agent started if it never has. Changes of the wall clock do not affect it. */
  storeHeardMsAgo(): number
  /**
   * Whether the DCS has stopped answering, even if the loop has not noticed yet. The answer is valid only if this is called every second or two.
   */
  isStoreSilent(): boolean
  /** Reads the DCS now, on a connection that the HA cycle does not use. Returns `null` if the DCS gives no answer in time. */
  freshView?(budget: Budget): Promise<ClusterView | null>
  /** Returns the file that PostgreSQL's logging collector writes. It is `null` without a collector, or if the disk does not answer at once. */
  serverLog?(): Promise<string | null>
  /** Reads in PostgreSQL's log why this standby does not stream. It is `null` if the disk does not answer at once. */
  streamError?(): Promise<StreamError | null>
  /** The size of all databases, which can be some minutes old. It is `null` if the first measurement takes long. */
  dataSize?(): Promise<number | null>
  /** The measured round trips to the other members, in milliseconds. */
  roundTrips?(): Readonly<Record<string, number>>
  lostMembers(): readonly LostMember[]
  /** The state of the Raft group; `null` unless the DCS is the built-in Raft. */
  raftGroup?(): RaftGroup | null
  /** Queries the servers that were recently primaries, even those that no member key lists any more. */
  strayPrimaries?(budget: Budget): Promise<readonly StrayPrimary[]>
  /** This member keeps the lock for this long without another renewal. It is 0 if the member does not hold the lock. */
  leaseLeftMs(): number
  /** The postmaster is suspended. Open sessions still work, including the agent's, but new connections hang. */
  isServerSuspended(): boolean
  disks(): readonly DiskSpace[]
  /** Returns the samples of up to a day, oldest first. */
  walHistory(sinceMs: number): readonly WalSample[]
  /** The long operations that this member is running. */
  work(): readonly RunningWork[]
  /** Takes a sample of the server's activity on demand, at most once a second. */
  activity(): Promise<Activity>
  /** Runs the checkup on demand, which can take minutes. */
  checkup?(): Promise<Checkup>
  /** No checkup has succeeded since this agent started. */
  isCheckupPending?(): boolean
  /** Returns the ports of other standbys that the last check could not reach, and starts the next check. */
  unreachedPorts?(): Promise<readonly UnreachedPort[]>
  /** The replication logins that this member would need after a change of leader. */
  readonly rehearsal?: {
    readonly logins: readonly RehearsedLogin[]
    /** Tries the login to one member, or to all, now. */
    tryNow(member?: string): Promise<readonly RehearsedLogin[]>
  }
  /** Asks the servers of an external DCS for a sign of life, within a deadline of its own. Returns `null` if they are unknown. */
  storeServers?(): Promise<readonly AskedServer[] | null>
  /** The names of the routers that are connected to this member. */
  routers?(): readonly string[]
  /** Returns the current state of fast failover, which reaches the member key only in the next cycle. `null` if fast failover is off. */
  fastFailover?(): FastFailoverState | null
  /** Returns what is known of the partner site, without asking it. It is `null` unless this member leads a cluster with `partner_site`. */
  otherSite?(): OtherSiteReport | null
  /** Whether this agent was told to end. */
  isAgentStopping?(): boolean
  /** Queries the settings that decide whether commits are durable and wait for standbys. It is `null` if PostgreSQL does not answer. */
  commitSettings(signal: AbortSignal): Promise<CommitSettings | null>
  /** Sends a request with the certificates and the password that members use to call each other. */
  ask(apiUrl: string, request: MemberRequest, budget: Budget): Promise<MemberReply>
  /** Asks a member's PostgreSQL for its role directly, for use when that member's agent does not answer. */
  serverRole(member: string, budget: Budget): Promise<ServerRole>
  /**
   * Predicts by the rules of the election how each member would fare if the leader were lost now.
   * @param documents maps each member's name to its answer to `GET /patroni`, or to a document that includes those fields
   */
  successors(leader: string | null, documents: ReadonlyMap<string, string>): readonly ElectionProspect[]
  /** The members whose tags and sites let them be synchronous standbys of `primary` once `lost` is gone. */
  readonly standbysOf: (primary: string, lost: string | null) => readonly string[]
}
