/*
 * Two ports through which the HA loop manages its PostgreSQL server: the configuration and the replication slots.
 *
 * The leader keeps a record of each permanent logical slot and each failover slot in the DCS. A slot has a "gap" when its consumer can no longer get
 * every change, for example because a standby was promoted without the slot (cluster/keys/logical-slots.ts).
 */
import type { SlotRecords, SlotStates, UnrecordedSlots } from '../cluster/keys/logical-slots.ts'
import type { Member } from '../cluster/keys/member.ts'
import type { ClusterView } from '../cluster/keys/view.ts'
import type { ClusterSettings } from '../cluster/settings/settings.ts'
import type { Observation } from './postgres-sql.ts'
import type { Upstream } from './upstream.ts'

/** What the running server is configured with. */
export interface ServerConfiguration {
  /** The parameters that wait for a restart, each with its old and new value. */
  readonly pendingRestart: PendingRestart
  /** What would have to be done to follow `upstream`; `none` while the server cannot be asked. */
  recoveryDifference(upstream: Upstream | null, signal: AbortSignal): Promise<RecoveryDifference>
  /**
   * The `synchronous_standby_names` that ALTER SYSTEM has set while this primary ran. It stays until `forgetSyncOverride`; `null`: there is none.
   */
  readonly syncOverride: string | null
  /** Clears `syncOverride`, unless a pause leaves the value from ALTER SYSTEM in force. */
  forgetSyncOverride(): void
  /** Whether the DBA has prepared or started an archive recovery by hand, which the agent leaves alone. */
  isInManualRecovery?(): Promise<boolean>
  /**
   * Records whether this server would have a standby if it were promoted now. If so, in a synchronous mode it runs with the placeholder, a name that
   * no standby has, in `synchronous_standby_names` while it is still a standby, so that commits wait from the moment of its promotion. That takes
   * effect at the next observation, or the next change of that parameter.
   */
  expectStandbys(areExpected: boolean): void
  /** Replaces synchronous_standby_names and reloads; `null` removes it (the user's own value, if any, comes back). */
  setSynchronousStandbyNames(text: string | null, signal: AbortSignal): Promise<void>
}

export type PendingRestart = Readonly<Record<string, { readonly old_value: string; readonly new_value: string }>>

export type RecoveryDifference = 'none' | 'reload' | 'restart'

/** Replication slots of this server (spec postgres.md 7). */
export interface ReplicationSlots {
  /** The logical slots that this server could serve as a primary; `null`: there is no logical decoding, or the slots were not read yet. */
  readonly states: SlotStates | null
  /** The logical slots that the DCS has no record of. This member publishes them for the leader, which records a gap for each. */
  readonly unrecorded?: UnrecordedSlots
  /**
   * What a leader publishes about logical slots and their gaps.
   * @param known the records that the DCS has
   * @param seen the current observation of the server, which is `null` just before a promotion
   */
  recordsToPublish(
    known: SlotRecords,
    cluster: { readonly view: ClusterView; readonly settings: ClusterSettings },
    seen: Observation | null,
  ): SlotRecords
  /**
   * The records that a primary leaves at its clean shutdown. After a crash, the next leader has to assume that every configured logical slot existed,
   * and reports a gap for each that it lacks. These records tell it which ones did exist.
   */
  recordsAtShutdown?(cluster: { readonly view: ClusterView; readonly settings: ClusterSettings }): Promise<SlotRecords>
  /**
   * Creates, advances and drops slots so that the server has those of spec postgres.md 7.3.
   * @param keepsAll the view may be partial or outdated, so only a slot whose WAL is gone may be dropped
   * @returns the logical slots to copy
   */
  sync(
    view: ClusterView,
    settings: ClusterSettings,
    signal: AbortSignal,
    keepsAll?: boolean,
  ): Promise<readonly string[]>
  /** Copies logical slots from the leader. It stops the server, writes the slots' files, and starts it again. */
  copyLogical(names: readonly string[], leader: Member, signal: AbortSignal): Promise<boolean>
  /** Makes the agent read the slots from the server again, which is needed after a pause has ended or the server has restarted. */
  scheduleReload(): void
}
