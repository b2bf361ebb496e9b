import {
  entryForSlot,
  hasSlotGap,
  requiredSlots,
  type SlotRecords,
  type SlotStates,
  slotShortfall,
  slotShortfallText,
  type UnrecordedSlots,
} from '../../cluster/keys/logical-slots.ts'
import type { Member } from '../../cluster/keys/member.ts'
import { isNofailover } from '../../cluster/keys/tags.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import { returnedSlotRecords } from '../../cluster/removed-slots.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { textForm } from '../../cluster/text/values.ts'
import { ZERO_LSN } from '../../cluster/wal/lsn.ts'
import type { ReplicationSlots } from '../../ports/postgres-settings.ts'
import type { Observation, SlotFact } from '../../ports/postgres-sql.ts'
import type { Configuration } from '../configuration/configuration.ts'
import type { Context } from '../context.ts'
import {
  awaitsPromotion,
  needsFeedback,
  type SlotSituation,
  type WantedSlot,
  wantedSlots,
} from '../core/wanted-slots.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import { mustDisableSlotSync } from './failover-slots.ts'
import { type GivenUpSlots, slotRecords, withGapsOfGivenUpSlots } from './gaps.ts'
import { type PlanInput, planSlots } from './plan.ts'
import { SlotReports } from './reports.ts'
import type { UnrecordedSlotTracker } from './slot-witness.ts'
import { StandbyCopies } from './standby-copies.ts'
import { SlotSteps } from './steps.ts'
import { UnmanagedSlots, withGapsOfExpiredSlots } from './unmanaged.ts'
import { withGapsOfReportedSlots, withPresumedSlots, withSlotsAtShutdown } from './unrecorded.ts'

export interface SlotParts extends Context {
  readonly server: WatchedServer
  readonly sql: SqlSessions
  readonly lifecycle: Lifecycle
  readonly configuration: Configuration
  /** Remembers the slots that the DCS has no record of yet, and notices a permanent slot that was dropped and created again. */
  readonly unrecordedSlots: UnrecordedSlotTracker
  /** The slots that are sacrificed to keep WAL from filling the disk. */
  readonly givenUp: GivenUpSlots
}

type Cluster = Pick<SlotSituation, 'view' | 'settings'>

/** The permanent logical slots of a primary that the DCS has recorded with the same database and plugin, and without a gap. */
function intactPermanentSlots({ view }: Cluster, seen: Observation): readonly string[] {
  return seen.slots.flatMap(({ name, database, plugin, failover }) => {
    const record = entryForSlot(view.status.logicalSlots, name)
    const isIntact = record?.database === database && record.plugin === plugin && !hasSlotGap(record)
    return isIntact && !failover && !seen.inRecovery ? [name] : []
  })
}

/**
 * Keeps the replication slots of this server as the cluster needs them: in each cycle, `sync` plans the steps and runs them. A standby keeps *copies*
 * of the primary's logical slots, so that they survive a failover. A slot with PostgreSQL's `failover` flag needs none, because PostgreSQL
 * synchronizes it. A logical slot is *permanent* if the setting `slots` names it, and *unmanaged* if a consumer has created it without that.
 *
 * The class also computes the records of logical slots that the leader keeps in the DCS, so that a slot which a failover has lost is noticed. A
 * record has a *gap* if the slot's consumer cannot get every change. A record is *presumed* if the last primary may have created that configured slot
 * just before it failed, without recording it.
 */
export class ServerSlots implements ReplicationSlots {
  readonly #parts: SlotParts
  readonly #copies: StandbyCopies
  readonly #steps: SlotSteps
  readonly #reports: SlotReports
  readonly #unmanaged = new UnmanagedSlots()
  /** Permanent logical slots that were dropped and created again under the same name since the previous cycle. */
  #recreated: readonly string[] = []
  /** Identifies the postmaster of the last `sync`, so that a restart is noticed. */
  #postmasterIdentity: string | null = null
  #lastWanted: ReadonlyMap<string, WantedSlot> = new Map()
  #states: SlotStates | null = null
  /** The `states` at this postmaster's last cycle as a standby. After a promotion they help to decide which slots have a gap. */
  #statesAsStandby: SlotStates | null = null
  /** The slots that this agent has seen with a record. If such a record is gone, the slot was dropped on purpose. */
  readonly #recorded = new Set<string>()
  /** For each configured slot that the last primary may have had without a record: whether a trial shows that such a slot can be created. */
  readonly #couldExist = new Map<string, boolean>()

  constructor(parts: SlotParts) {
    this.#parts = parts
    this.#copies = new StandbyCopies(parts)
    this.#steps = new SlotSteps(parts, this.#copies.advance)
    this.#reports = new SlotReports(parts)
  }

  beforePromotion(): void {
    this.#copies.beforePromotion()
  }

  /**
   * For each usable logical slot, whether it would work on this server as the primary. After a restart all count as `unverified` until the next
   * `sync`.
   */
  get states(): SlotStates | null {
    if (this.#states === null || this.#isSamePostmaster()) return this.#states
    return Object.fromEntries(Object.keys(this.#states).map((name) => [name, 'unverified']))
  }

  /** Logical slots that this server had as the primary, and that the DCS has no record of. */
  get unrecorded(): UnrecordedSlots {
    return { ...this.#unmanaged.leftBehind, ...this.#parts.unrecordedSlots.unrecorded }
  }

  /** Returns the records to write to the DCS: the `known` ones, the presumed ones, and the gaps that `seen` shows. */
  recordsToPublish(known: SlotRecords, { view, settings }: Cluster, seen: Observation | null): SlotRecords {
    const presumed = withPresumedSlots(known, this.#situation({ view, settings }), this.#recorded)
    return seen ? this.#withGaps(presumed, { view, settings }, seen) : presumed
  }

  /** Returns the records to write at a clean shutdown, including slots that no cycle has recorded yet. */
  recordsAtShutdown(cluster: Cluster): Promise<SlotRecords> {
    const situation = { ...this.#situation(cluster), role: 'primary' } as const
    return withSlotsAtShutdown(cluster.view.status.logicalSlots ?? {}, situation, (name) =>
      this.#parts.unrecordedSlots.has(name),
    )
  }

  /**
   * Adds the gaps: for slots that this server lacks or has recreated, that a former primary reports as left behind, that have expired without a
   * consumer, or that are given up to free the disk.
   */
  #withGaps(all: SlotRecords, { view, settings }: Cluster, seen: Observation): SlotRecords {
    // A presumed record is left out if a trial has shown that its slot cannot have existed.
    const possible = Object.entries(all).filter(
      ([name, { presumed }]) => !presumed || this.#couldExist.get(name) !== false,
    )
    const known = {
      ...Object.fromEntries(possible),
      ...(seen.inRecovery ? {} : returnedSlotRecords(view.status, settings, seen)),
    }
    const beforePromotion = this.#isSamePostmaster() ? this.#statesAsStandby : null
    const facts = {
      name: this.#parts.config().name,
      known,
      settings,
      seen,
      beforePromotion,
      recreated: this.#recreated,
    }
    const records = withGapsOfReportedSlots(slotRecords(facts), view.members, facts)
    const withExpired = withGapsOfExpiredSlots(records, this.#unmanaged.expired, settings, seen)
    return withGapsOfGivenUpSlots(withExpired, this.#parts.givenUp, settings, seen)
  }

  #situation({ view, settings }: Cluster): SlotSituation {
    const { config, server, sql } = this.#parts
    const { name, tags, citus } = config()
    const citusDatabase = citus?.database ?? null
    return { view, settings, name, tags, role: server.role, version: sql.serverVersion, citusDatabase }
  }

  /**
   * Returns the records, after a trial of each presumed slot. A configured slot that cannot be created at all is not assumed to have existed.
   * Otherwise a faulty entry in `slots` would become a gap at each failover.
   */
  async #recordsOnPrimary(situation: SlotSituation, seen: Observation, signal: AbortSignal): Promise<SlotRecords> {
    const records = (): SlotRecords => this.recordsToPublish(situation.view.status.logicalSlots ?? {}, situation, seen)
    for (const [name, { presumed, failover, database, plugin }] of Object.entries(records())) {
      if (!presumed || failover || this.#couldExist.has(name)) continue
      this.#couldExist.set(name, await this.#steps.couldExist(database, plugin, signal))
    }
    return records()
  }

  /**
   * Creates, drops and advances slots, in these stages:
   * 1. Observe the server, and compute the wanted slots and the records.
   * 2. Set the parameters that the slots need.
   * 3. Plan the steps, perform them, and report what has failed. Slots that are already as wanted need no step.
   * 4. Find out which logical slots would work here after a promotion (`states`), and which copies are missing.
   * @param keepsAll the view may be partial or outdated, so only a slot whose WAL is gone may be dropped
   * @returns the logical slots that this standby should now copy from the leader
   */
  async sync(
    view: ClusterView,
    settings: ClusterSettings,
    signal: AbortSignal,
    keepsAll = false,
  ): Promise<readonly string[]> {
    const { configuration, sql } = this.#parts
    const outcome = await sql.observe(signal)
    if (outcome.kind !== 'observed') return []
    const { observation } = outcome
    const situation = this.#situation({ view, settings })
    await this.#resetAfterRestart()
    await this.#parts.unrecordedSlots.markRecordedSlots(situation, observation)
    const { slots: wanted, errors } = wantedSlots(situation)
    this.#lastWanted = wanted
    this.#recreated = await this.#parts.unrecordedSlots.recreatedAmong(intactPermanentSlots(situation, observation))
    const records = observation.inRecovery
      ? this.#withGaps(view.status.logicalSlots ?? {}, situation, observation)
      : await this.#recordsOnPrimary(situation, observation, signal)
    for (const slot of Object.keys(records)) this.#recorded.add(slot)
    // These are the copies whose WAL turned out to be gone when they were advanced. They must be copied again.
    const broken = this.#copies.advance.takeBroken()
    const unmanaged = this.#unmanaged
    unmanaged.trackEdit(situation, observation)
    const input: PlanInput = {
      situation,
      wanted,
      observation,
      records,
      recorded: this.#recorded,
      broken,
      unmanaged,
      keepsAll,
    }
    // These parameters override the user's. The feedback makes the primary keep the catalog rows that copies of logical slots need.
    const forced = {
      ...(needsFeedback(situation) ? { hot_standby_feedback: 'on' } : {}),
      ...(mustDisableSlotSync(input) ? { sync_replication_slots: 'off' } : {}),
    }
    await configuration.forceForSlots(forced, signal)
    const steps = planSlots(input)
    const unmanagedNames = steps.flatMap((step) => (step.kind === 'leave-unmanaged' ? [step.name] : []))
    // With `keepsAll` the plan considers no drops, so it does not say which of a primary's slots are unmanaged.
    if (!awaitsPromotion(situation) && (observation.inRecovery || !keepsAll))
      unmanaged.trackUse(unmanagedNames, this.#parts.givenUp.crowdingSlot, situation, observation)
    const failures = await this.#steps.performAll(steps, signal)
    this.#reports.report(input, steps, errors, failures)
    const dropped = steps.flatMap((step) => (step.kind === 'drop' ? [step.name] : []))
    await this.#assessReadiness(input, dropped, signal)
    // If this standby has dropped a slot to free its disk, the slot is copied again only once it has reached the LSN at which this standby was at
    // the drop. An earlier copy would fill the disk again.
    const isPastDropLsn = (name: string): boolean =>
      (wanted.get(name)?.lsn ?? 0) >= (this.#parts.givenUp.dropped.get(name) ?? 0)
    const missing = steps.flatMap((step) =>
      step.kind === 'copy-logical' && isPastDropLsn(step.name) ? [step.name] : [],
    )
    return this.#copies.copyable(missing, situation, observation, signal)
  }

  copyLogical(names: readonly string[], leader: Member, signal: AbortSignal): Promise<boolean> {
    const wanted = names.flatMap((name) => {
      const slot = this.#lastWanted.get(name)
      return slot?.kind === 'logical' ? [slot] : []
    })
    return this.#copies.copy(wanted, leader, signal)
  }

  /** Makes the next `sync` verify this standby's slot copies again. */
  scheduleReload(): void {
    this.#copies.resetReadiness()
  }

  #isSamePostmaster(): boolean {
    return this.#parts.server.identity === this.#postmasterIdentity
  }

  /** After a restart of PostgreSQL, forgets what was known of the previous postmaster. */
  async #resetAfterRestart(): Promise<void> {
    if (this.#isSamePostmaster()) return
    this.#postmasterIdentity = this.#parts.server.identity
    this.#statesAsStandby = null
    this.#copies.resetReadiness()
    this.#couldExist.clear()
    await this.#parts.unrecordedSlots.readDisk()
  }

  /** Finds out which logical slots this server could serve as a primary. */
  async #assessReadiness(input: PlanInput, dropped: readonly string[], signal: AbortSignal): Promise<void> {
    const { situation, wanted, observation, records } = input
    const isUsable = ({ name, type, walStatus, failover, confirmedFlushLsn }: SlotFact): boolean => {
      const record = entryForSlot(records, name)
      // A slot that has moved past a recorded gap has skipped changes that its consumer never got.
      const isAfterGap = record?.gap && hasSlotGap(record) && (confirmedFlushLsn ?? ZERO_LSN) > record.gap.at
      const isKept = failover || wanted.has(name) || record !== undefined
      return type === 'logical' && isKept && walStatus !== 'lost' && !isAfterGap && !dropped.includes(name)
    }
    const usable = observation.slots.filter(isUsable)
    // Only the agent's own copies have to be verified. `synced` slots are kept by PostgreSQL's slot synchronization.
    const copies = observation.inRecovery ? usable.filter(({ synced }) => !synced) : []
    const verified = await this.#copies.verify(situation, copies, signal)
    const states: SlotStates = { ...Object.fromEntries(usable.map(({ name }) => [name, 'ready'])), ...verified }
    const isDecoding = textForm(this.#parts.config().postgresql.parameters['wal_level']).toLowerCase() === 'logical'
    // A cluster that makes no use of logical slots publishes no states.
    this.#states = isDecoding || usable.length > 0 || Object.keys(records).length > 0 ? states : null
    if (observation.inRecovery) this.#statesAsStandby = states
    const isCandidate = observation.inRecovery && !isNofailover(situation.tags) && !situation.settings.standbyCluster
    this.#reports.reportUnready(isCandidate ? slotShortfallText(slotShortfall(requiredSlots(records), states)) : null)
  }
}
