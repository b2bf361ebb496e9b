/*
 * The interfaces through which the HA cycle reads and creates this member's data: the data directory, the bootstrap of a new cluster, and copies of
 * another member (base backups or other replica methods).
 */

import type { Member } from '../cluster/keys/member.ts'
import type { ClusterSettings } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import type { Lsn } from '../cluster/wal/lsn.ts'
import type { WalSearch } from '../cluster/wal/missing-wal.ts'
import type { Timeline, TimelineSwitch } from '../cluster/wal/timeline.ts'
import type { IncompleteWalMarker, WalEnd } from '../cluster/wal/wal-end.ts'
import type { Upstream } from './upstream.ts'

/** The data directory of this member, whether or not a server runs on it. */
export interface DataDirectory {
  inspect(): Promise<DataDirectoryContent>
  controlData(signal: AbortSignal): Promise<ControlData | null>
  /** The result is cached until `forgetSystemIdentifier`. `null`: pg_controldata shows no valid identifier. */
  systemIdentifier(signal: AbortSignal): Promise<string | null>
  forgetSystemIdentifier(): void
  /** Whether recovery.conf, recovery.signal or standby.signal exists. */
  hasRecoverySignal(): Promise<boolean>
  hasBackupLabel(): Promise<boolean>
  /** Whether an agent has saved a cluster's dynamic configuration in these data. An unreadable file counts. */
  readonly hasSavedConfiguration?: boolean
  /** Reads the history file of a timeline from pg_wal, with its modification time (ISO 8601, local zone); `null` if it is unreadable. */
  timelineHistory(timeline: Timeline): Promise<TimelineHistory | null>
  /** Positions of the shutdown checkpoint of a stopped server; `null` when it is not cleanly shut down. */
  shutdownPositions(signal: AbortSignal): Promise<ShutdownPositions | null>
  remove(): Promise<void>
  /** Renames the directory, its WAL and its tablespaces to `<name>.failed`. It does nothing while a server runs on it. */
  moveAside(): Promise<void>
}

export type DataDirectoryContent =
  | { readonly kind: 'empty' }
  | { readonly kind: 'present' }
  | { readonly kind: 'inaccessible'; readonly reason: string }

/** The items of `pg_controldata` that the agent's decisions use. */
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
  /** The start of the shutdown checkpoint record, which a successor must have received. */
  readonly checkpoint: Lsn
  /**
   * The start of the WAL switch record just before the shutdown checkpoint, if archiving made one, and otherwise the same as `checkpoint`. The
   * `status` key publishes this position.
   */
  readonly previous: Lsn
}

/** Makes the first member of a new cluster (spec postgres.md 4). */
export interface Bootstrap {
  /** Whether the configuration has a section `bootstrap`. */
  isConfigured(): boolean
  /** `bootstrap.members`, which has names or the hosts of REST addresses; `null`: it is not set. */
  listedMembers(): readonly string[] | null
  /** The dynamic configuration of a new cluster of these members. The simulator has no local file, and so no default. */
  foundingConfig?(dynamic: JsonObject, members: readonly Member[]): JsonObject
  /** Why the configuration must create no cluster, with the remedy; `null`: it may. */
  refusal(isStandbyCluster: boolean): string | null
  /** Runs initdb or the custom method, and starts the server. @returns false if that has failed; the server's state says at which step */
  create(signal: AbortSignal): Promise<boolean>
  /** Creates the users, runs `post_bootstrap`, and does whatever else the new cluster needs before it opens. @returns false: it must not open */
  finish(signal: AbortSignal): Promise<boolean>
  /** Cleans up after a failed bootstrap. What `create` has left in the data directory is deleted, or marked so that no agent starts it. */
  abandon(): Promise<void>
}

/** Makes this member a copy of another one (spec postgres.md 5). */
export interface Copies {
  /** Whether at least one method in `create_replica_methods` works without a source server (`no_leader`). */
  needNoSource(settings: ClusterSettings): boolean
  /**
   * Looks for the WAL that this standby needs next, which shows whether it can do without a new copy. It ends in bounded time, and never rejects.
   */
  searchWal(request: WalSearchRequest, signal: AbortSignal): Promise<WalSearch>
  /** Tries one replication login. Returns the server's refusal, or `null` if it admits the user or does not answer. */
  loginRefusal?(source: Upstream, signal: AbortSignal): Promise<string | null>
  /** Why `make` cannot work now; `null`: no obstacle is known. The agent asks this before it gives up data for a copy. */
  obstacle(request: CopyRequest, signal: AbortSignal): Promise<string | null>
  /** Decides what becomes of the present data if they are replaced. It changes nothing, and may take as long as a base backup. */
  fateOfOldData(request: ReplacementRequest, signal: AbortSignal): Promise<OldDataFate>
  /**
   * Renames the data of the stopped server, with WAL and tablespaces, so that the data directory is empty.
   * @param leader the server that has the commits of the old data. `replaced` data are deleted later, but only if the leader of that time has all the
   * WAL that this server has now
   */
  setOldDataAside(kind: 'replaced' | 'kept', leader?: Upstream, signal?: AbortSignal): Promise<void>
  /** Reports `old_data_kept` if replaced data are still on the disk. */
  reportOldData?(): Promise<void>
  /** Runs the replica methods in order, and leaves a stopped server. Without a source it runs only the methods that need none. */
  make(request: CopyRequest, signal: AbortSignal): Promise<boolean>
}

/**
 * What becomes of the old data. `replaced`: they are set aside until the new copy streams. `kept`: they are set aside for good. `overwritten`:
 * they stay in place, and the copy overwrites them.
 */
export type OldDataFate =
  | { readonly kind: 'replaced' | 'kept' | 'overwritten' }
  | { readonly kind: 'refused'; readonly reason: string }

export interface WalSearchRequest {
  readonly leader: Upstream
  /** The standby that this member follows instead of the leader; `null`: there is none. */
  readonly upstream: Upstream | null
  /** Where this standby's WAL ends. `null`: the server is starting, and needs the first segment that `pg_wal` lacks. */
  readonly end: WalEnd | null
}

export interface ReplacementRequest extends CopyRequest {
  /** The data may have commits that the source lacks, and that cannot be saved separately. */
  readonly mayHoldRealData: boolean
}

export interface CopyRequest {
  readonly source: Upstream | null
  /** Only pg_basebackup is used, from exactly this source, as for a `reinit` from the leader. */
  readonly basebackupOnly?: boolean
  /** The replica methods to try instead of the configured ones. */
  readonly methods?: readonly string[]
  /**
   * The files in the data directory are about to be deleted or overwritten. The source must then answer as a server of their database, even for
   * a replica method that needs no source.
   */
  readonly destroysData?: boolean
  /**
   * Why the copy may lack WAL that this member has confirmed as a standby. This marker is written into the copy before the copy counts as finished.
   */
  readonly incomplete?: IncompleteWalMarker | null
  /** The system identifier of the cluster that is copied. A copy with another one is not used. */
  readonly systemIdentifier?: string | null
}
