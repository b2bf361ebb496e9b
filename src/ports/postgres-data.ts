import type { ClusterSettings } from '../cluster/settings/settings.ts'
import type { Lsn } from '../cluster/wal/lsn.ts'
import type { WalSearch } from '../cluster/wal/missing-wal.ts'
import type { Timeline, TimelineSwitch } from '../cluster/wal/timeline.ts'
import type { WalDoubt, WalEnd } from '../cluster/wal/wal-end.ts'
import type { Upstream } from './upstream.ts'

/** What lies on the disk of this member, whether or not a server runs on it. */
export interface DataDirectory {
  look(): Promise<DataDirectoryContent>
  controlData(signal: AbortSignal): Promise<ControlData | null>
  /** Cached until `forgetSystemIdentifier`. `null`: pg_controldata has no valid one. */
  systemIdentifier(signal: AbortSignal): Promise<string | null>
  forgetSystemIdentifier(): void
  /** recovery.conf, recovery.signal or standby.signal. */
  hasRecoverySignal(): Promise<boolean>
  hasBackupLabel(): Promise<boolean>
  /** History of a timeline from pg_wal with the file's time (ISO 8601, local zone); `null` when unreadable. */
  timelineHistory(timeline: Timeline): Promise<TimelineHistory | null>
  /** Positions of the shutdown checkpoint of a stopped server; `null` when it is not cleanly shut down. */
  shutdownPositions(signal: AbortSignal): Promise<ShutdownPositions | null>
  remove(): Promise<void>
  /** Renames it (WAL and tablespaces as well) to `<name>.failed`; not while a server runs on it. */
  moveAside(): Promise<void>
}

export type DataDirectoryContent =
  | { readonly kind: 'empty' }
  | { readonly kind: 'present' }
  | { readonly kind: 'inaccessible'; readonly reason: string }

/** The facts of `pg_controldata` that decide something. */
export interface ControlData {
  readonly systemIdentifier: string
  /** `Database cluster state` as printed: `in production`, `shut down`, … */
  readonly clusterState: string
  readonly checkpointLsn: Lsn | null
  /** Where crash recovery begins. */
  readonly redoLsn: Lsn | null
  readonly checkpointTimeline: Timeline | null
  readonly minRecoveryLsn: Lsn | null
  readonly minRecoveryTimeline: Timeline | null
  readonly walLogHints: boolean
  readonly dataChecksums: boolean
  /** Every item as printed, for the log. */
  readonly items: Readonly<Record<string, string>>
}

export interface TimelineHistory {
  readonly switches: readonly TimelineSwitch[]
  readonly modifiedAt: string
}

/** Positions of a cleanly stopped primary. */
export interface ShutdownPositions {
  /** Start of the shutdown checkpoint record: what a successor must have received. */
  readonly checkpoint: Lsn
  /** Start of the WAL switch record before it, if archiving made one; else the same. What `status` publishes. */
  readonly previous: Lsn
}

/** Makes the first member of a new cluster (spec postgres.md 4). */
export interface Bootstrap {
  /** Whether the configuration says how. */
  isConfigured(): boolean
  /** Who must be present and empty before a cluster is created: member names, or hosts of REST addresses. */
  listedMembers(): readonly string[]
  /** initdb or the custom method, then a start. @returns false: it failed, the state says where */
  create(signal: AbortSignal): Promise<boolean>
  /** Users, `post_bootstrap`, and what must be done before the new cluster is open. @returns false: it must not be opened */
  finish(signal: AbortSignal): Promise<boolean>
  /** After a failure: data of `create` that are still in the data directory are deleted, or marked so that no agent starts them. */
  abandon(): Promise<void>
}

/** Makes this member a copy of another one (spec postgres.md 5). */
export interface Copies {
  /** Whether some replica method needs no source (`no_leader`). */
  areMadeWithoutSource(settings: ClusterSettings): boolean
  /** Whether this standby can do without a copy: asks for the WAL that it needs next. It ends in bounded time, and never rejects. */
  searchWal(request: WalSearchRequest, signal: AbortSignal): Promise<WalSearch>
  /** Why `make` cannot work now, asked before data are given up for it; `null`: nothing known stands in the way. */
  obstacle(request: CopyRequest, signal: AbortSignal): Promise<string | null>
  /** Decides what becomes of the present data if they are replaced. It changes nothing, and may take as long as a base backup. */
  fateOfOldData(request: ReplacementRequest, signal: AbortSignal): Promise<OldDataFate>
  /** Renames the data of the stopped server, with WAL and tablespaces, so that the data directory is empty. */
  setOldDataAside(kind: 'replaced' | 'kept'): Promise<void>
  /** Reports `old_data_kept` if replaced data are still on the disk. */
  reportOldData?(): Promise<void>
  /** Runs the replica methods in order; `null` source: those that need none. Leaves a stopped server. */
  make(request: CopyRequest, signal: AbortSignal): Promise<boolean>
}

/** `replaced`: set aside until the copy streams. `kept`: set aside for good. `overwritten`: left to the copy. */
export type OldDataFate =
  | { readonly kind: 'replaced' | 'kept' | 'overwritten' }
  | { readonly kind: 'refused'; readonly reason: string }

export interface WalSearchRequest {
  readonly leader: Upstream
  /** The standby that it follows instead; `null`: none. */
  readonly upstream: Upstream | null
  /** `null`: the server is starting, and needs the first segment that `pg_wal` lacks. */
  readonly end: WalEnd | null
}

export interface ReplacementRequest extends CopyRequest {
  /** The data may have commits that the source lacks and that cannot be saved apart. */
  readonly mayHoldRealData: boolean
}

export interface CopyRequest {
  readonly source: Upstream | null
  /** Only pg_basebackup, from exactly this source (reinitialize from the leader). */
  readonly basebackupOnly?: boolean
  readonly methods?: readonly string[]
  /** Written into the copy before it counts as finished. */
  readonly doubt?: WalDoubt | null
  /** Of the cluster that is copied: what a method has made of another one is not used. */
  readonly systemIdentifier?: string | null
}
