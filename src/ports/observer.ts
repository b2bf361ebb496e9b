/**
 * `matriarch observe` runs beside a member that Patroni manages, and shows what Matriarch would report there. These are the interfaces that it is
 * limited to. No method here changes the DCS, PostgreSQL, Patroni or a file.
 */
import type { Member } from '../cluster/keys/member.ts'
import type { ClusterView } from '../cluster/keys/view.ts'
import type { MemberProblem } from '../cluster/reports/member-problem.ts'
import type { ClusterSettings } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import type { Instant } from '../cluster/time.ts'
import type { SessionList } from './activity.ts'
import type { Checkup, LatentFault, ServerCheckup } from './checkup.ts'
import type { Budget, Clock } from './clock.ts'
import type { Dcs } from './dcs.ts'
import type { Insight, LostMember, MemberReply, MemberRequest } from './insight.ts'
import type { Log } from './log.ts'
import type { CommitSettings, Observation, ObservationOutcome } from './postgres-sql.ts'

export interface ObserverPorts {
  /** The name of the member on this host. */
  readonly name: string
  readonly scope: string
  /** Each observer listens on the REST port of its Patroni plus this offset. */
  readonly portOffset: number
  readonly clock: Clock
  readonly log: Log
  readonly dcs: Pick<Dcs, 'load'>
  readonly server: Pick<ServerReader, 'connect' | 'observeNow' | 'commitSettings' | 'latentFaults'>
  /** A GET request to Patroni or to another observer. */
  readonly get: (
    apiUrl: string,
    request: Omit<MemberRequest, 'method' | 'body'>,
    budget: Budget,
  ) => Promise<MemberReply>
  readonly host: Pick<Insight, 'disks' | 'activity'> & {
    /** Measures the disks, and updates `problems`. */
    examine(seen: Observation | null): Promise<void>
    problems(): readonly MemberProblem[]
    checkup(settings: ClusterSettings): Promise<Checkup>
  }
  /** Milliseconds from this host to each member's PostgreSQL port, by a TCP handshake. */
  roundTrips(members: readonly Member[], signal: AbortSignal): Promise<Readonly<Record<string, number>>>
  /** Remembers the members whose member key has expired. */
  readonly lostMembers: {
    recordView(view: ClusterView, now: Instant): void
    list(now: Instant, settings: ClusterSettings): readonly LostMember[]
  }
  /** Reads the member's configuration file and combines it with this dynamic configuration, as an agent would. */
  configure(dynamic: JsonObject): MemberFile
}

/** Fixed queries of the PostgreSQL on this host. */
export interface ServerReader {
  /**
   * Connects unless the connection is already open. `isDown` means that no postmaster listens.
   * @returns `null` if the connection is open
   */
  connect(signal: AbortSignal): Promise<{ readonly reason: string; readonly isDown: boolean } | null>
  observeNow(signal: AbortSignal): Promise<ObservationOutcome>
  commitSettings(signal: AbortSignal): Promise<CommitSettings | null>
  sessions(signal: AbortSignal): Promise<SessionList | null>
  /** @returns the findings, or a text that says why the server could not be asked */
  checkup(signal: AbortSignal): Promise<ServerCheckup | string>
  /** Finds what would break at the first start of an agent, or at a change of leader. It also reads the server's files. */
  latentFaults(settings: ClusterSettings, signal: AbortSignal): Promise<readonly LatentFault[]>
  close(): void
}

/** What an agent would make of a member's configuration. */
export interface MemberFile {
  readonly hasGuard: boolean
  readonly requiresWatchdog: boolean
  readonly isCitus: boolean
  /** The cluster would get the default `synchronous_mode`. */
  readonly awaitsConversion: boolean
  readonly hasRestoreCommand: boolean
  /** `null` if the journal is turned off. */
  readonly journalDir: string | null
  readonly divergedWalDir: string | null
  readonly warnings: readonly string[]
}
