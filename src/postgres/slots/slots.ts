import {
  isInterrupted,
  isUpgradeSlot,
  ofSlot,
  requiredSlots,
  type SlotRecords,
  type SlotStates,
  shortfallWords,
  slotShortfall,
  type UnrecordedSlots,
} from '../../cluster/logical-slots.ts'
import { printLsn, ZERO_LSN } from '../../cluster/lsn.ts'
import type { Member } from '../../cluster/member.ts'
import type { ClusterSettings } from '../../cluster/settings.ts'
import { isNofailover } from '../../cluster/tags.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { textForm } from '../../cluster/values.ts'
import type { ClusterView } from '../../cluster/view.ts'
import type { ReplicationSlots } from '../../ports/postgres-settings.ts'
import type { Observation, SlotFact } from '../../ports/postgres-sql.ts'
import type { Configuration } from '../configuration/configuration.ts'
import type { Context } from '../context.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import { askOnce, failureText, type SqlFailure, type SqlOutcome } from '../sql.ts'
import type { SqlSessions } from '../sql-sessions.ts'
import type { WatchedServer } from '../watched-server.ts'
import { SLOT_IN_USE } from './advance.ts'
import { holdsSynchronization, isOwnFailoverSlot, ownSlotFate } from './failover-slots.ts'
import { gapText, slotRecords } from './gaps.ts'
import { type PlanInput, planSlots, type SlotStep } from './plan.ts'
import { SlotWitness } from './slot-witness.ts'
import { StandbyCopies } from './standby-copies.ts'
import { withPresumed, withReported } from './unrecorded.ts'
import { type LogicalSlot, needsFeedback, type SlotSituation, type WantedSlot, wantedSlots } from './wanted.ts'

export interface SlotParts extends Context {
  readonly server: WatchedServer
  readonly sql: SqlSessions
  readonly lifecycle: Lifecycle
  readonly configuration: Configuration
  readonly dataDirectory: LocalDataDirectory
}

type Cluster = Pick<SlotSituation, 'view' | 'settings'>
type PhysicalMove = Extract<SlotStep, { readonly kind: 'advance-physical' }>

const STATEMENT_LIMIT_MS = 2500
/** A new copy of a failover slot takes up to a minute on a healthy cluster. */
const UNREADY_TOLERATED_MS = 300_000

const DROP = `SELECT active, CASE WHEN NOT active THEN pg_catalog.pg_drop_replication_slot(slot_name)::text IS NOT NULL END AS dropped
FROM pg_catalog.pg_replication_slots WHERE slot_name = $1`

const CREATE_PHYSICAL = `SELECT pg_catalog.pg_create_physical_replication_slot($1, true)
WHERE NOT EXISTS (SELECT 1 FROM pg_catalog.pg_replication_slots WHERE slot_type = 'physical' AND slot_name = $1)`

const CREATE_LOGICAL = `SELECT pg_catalog.pg_create_logical_replication_slot($1, $2)
WHERE NOT EXISTS (SELECT 1 FROM pg_catalog.pg_replication_slots WHERE slot_type = 'logical' AND slot_name = $1)`

/** Dropped by the same statement, or with its session. */
const TRY_LOGICAL = `SELECT pg_catalog.pg_drop_replication_slot(slot_name)
FROM pg_catalog.pg_create_logical_replication_slot($1, $2, true)`
const TRIAL_SLOT = 'matriarch_trial'
/** No such database, no such plugin, a plugin that is not allowed, `wal_level` too low. */
const CANNOT_EXIST = ['3D000', '58P01', '42501', '55000']

/** Of the two sides of an upgrade, the one whose subscriptions rest is followed: its slots have been in use. */
const CREATE_UNLESS_FOLLOWED = `${CREATE_LOGICAL}
AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_subscription WHERE subname = 'matriarch_upgrade' AND NOT subenabled)`

const ADVANCE_PHYSICAL = `SELECT pg_catalog.pg_replication_slot_advance(s.slot_name, m.lsn)
FROM ROWS FROM (pg_catalog.unnest($1::pg_catalog.text[]), pg_catalog.unnest($2::pg_catalog.pg_lsn[])) AS m (name, lsn)
JOIN pg_catalog.pg_replication_slots AS s ON s.slot_name OPERATOR(pg_catalog.=) m.name::pg_catalog.name AND NOT s.active`

/** Keeps the replication slots of this server as the cluster needs them. */
export class ServerSlots implements ReplicationSlots {
  readonly #parts: SlotParts
  readonly #copies: StandbyCopies
  readonly #witness: SlotWitness
  #incarnation: string | null = null
  #wantedBefore: ReadonlyMap<string, WantedSlot> = new Map()
  #states: SlotStates | null = null
  #beforePromotion: SlotStates | null = null
  #unreadySince: Instant | null = null
  readonly #recorded = new Set<string>()
  /** Of presumed slots that were tried: whether the last primary could have created it. */
  readonly #couldExist = new Map<string, boolean>()
  readonly #said = new Set<string>()
  /** Why wanted slots could not be created in this cycle. */
  #failures: string[] = []

  constructor(parts: SlotParts) {
    this.#parts = parts
    this.#copies = new StandbyCopies(parts)
    this.#witness = new SlotWitness(parts)
    parts.dataDirectory.beforeSlotsAreLost = () => this.#witness.readDisk()
    parts.lifecycle.onPromotion = () => this.#copies.beforePromotion()
  }

  get states(): SlotStates | null {
    if (this.#states === null || this.#isSameServer()) return this.#states
    return Object.fromEntries(Object.keys(this.#states).map((name) => [name, 'unverified']))
  }

  get unrecorded(): UnrecordedSlots {
    return this.#witness.unrecorded
  }

  records(known: SlotRecords, { view, settings }: Cluster, seen: Observation | null): SlotRecords {
    const presumed = withPresumed(known, this.#situation({ view, settings }), this.#recorded)
    return seen ? this.#judged(presumed, { view, settings }, seen) : presumed
  }

  #judged(all: SlotRecords, { view, settings }: Cluster, seen: Observation): SlotRecords {
    const known = Object.fromEntries(
      Object.entries(all).filter(([name, { presumed }]) => !presumed || this.#couldExist.get(name) !== false),
    )
    const beforePromotion = this.#isSameServer() ? this.#beforePromotion : null
    const facts = { name: this.#parts.config().name, known, settings, seen, beforePromotion }
    return withReported(slotRecords(facts), view.members, facts)
  }

  #situation({ view, settings }: Cluster): SlotSituation {
    const { config, server, sql } = this.#parts
    const { name, tags, citus } = config()
    const citusDatabase = citus?.database ?? null
    return { view, settings, name, tags, role: server.role, version: sql.serverVersion, citusDatabase }
  }

  /** A faulty entry in `slots` must not become a gap at each failover. */
  async #recordsOnPrimary(situation: SlotSituation, seen: Observation, signal: AbortSignal): Promise<SlotRecords> {
    const records = (): SlotRecords => this.records(situation.view.status.logicalSlots ?? {}, situation, seen)
    for (const [name, { presumed, failover, database, plugin }] of Object.entries(records())) {
      if (!presumed || failover || this.#couldExist.has(name)) continue
      const outcome = await this.#inDatabase(database, TRY_LOGICAL, [TRIAL_SLOT, plugin], signal)
      this.#couldExist.set(name, outcome.kind === 'rows' || !CANNOT_EXIST.includes(outcome.sqlState ?? ''))
    }
    return records()
  }

  /** Costs no query where the last observation shows what is wanted. */
  async sync(view: ClusterView, settings: ClusterSettings, signal: AbortSignal): Promise<readonly string[]> {
    const { configuration, sql } = this.#parts
    const version = sql.serverVersion
    if (version > 0 && version < 90400) return []
    const outcome = await sql.observe(signal)
    if (outcome.kind !== 'observed') return []
    const { observation } = outcome
    const situation = this.#situation({ view, settings })
    await this.#noticeRestart()
    await this.#witness.settle(situation, observation)
    const { slots: wanted, errors } = wantedSlots(situation)
    this.#wantedBefore = wanted
    const records = observation.inRecovery
      ? this.#judged(view.status.logicalSlots ?? {}, situation, observation)
      : await this.#recordsOnPrimary(situation, observation, signal)
    for (const slot of Object.keys(records)) this.#recorded.add(slot)
    const broken = this.#copies.advance.takeBroken()
    const input: PlanInput = { situation, wanted, observation, records, recorded: this.#recorded, broken }
    const forced = {
      ...(needsFeedback(situation) ? { hot_standby_feedback: 'on' } : {}),
      ...(holdsSynchronization(input) ? { sync_replication_slots: 'off' } : {}),
    }
    await configuration.forceForSlots(forced, signal)
    const steps = planSlots(input)
    await this.#performAll(steps, signal)
    this.#report(input, steps, errors)
    const dropped = steps.flatMap((step) => (step.kind === 'drop' ? [step.name] : []))
    await this.#assess(input, dropped, signal)
    const missing = steps.flatMap((step) => (step.kind === 'copy-logical' ? [step.name] : []))
    return this.#copies.copyable(missing, situation, observation, signal)
  }

  copyLogical(names: readonly string[], leader: Member, signal: AbortSignal): Promise<boolean> {
    const wanted = names.flatMap((name) => {
      const slot = this.#wantedBefore.get(name)
      return slot?.kind === 'logical' ? [slot] : []
    })
    return this.#copies.copy(wanted, leader, signal)
  }

  scheduleReload(): void {
    this.#copies.forget()
  }

  #isSameServer(): boolean {
    return this.#parts.server.identity === this.#incarnation
  }

  async #noticeRestart(): Promise<void> {
    if (this.#isSameServer()) return
    this.#incarnation = this.#parts.server.identity
    this.#beforePromotion = null
    this.#copies.forget()
    this.#couldExist.clear()
    await this.#witness.readDisk()
  }

  /** Finds out which logical slots this server could serve as a primary. */
  async #assess(input: PlanInput, dropped: readonly string[], signal: AbortSignal): Promise<void> {
    const { situation, wanted, observation, records } = input
    const isUsable = ({ name, type, walStatus, failover, confirmedFlushLsn }: SlotFact): boolean => {
      const record = ofSlot(records, name)
      const isAfterGap = record?.gap && isInterrupted(record) && (confirmedFlushLsn ?? ZERO_LSN) > record.gap.at
      const isKept = failover || wanted.has(name) || record !== undefined
      return type === 'logical' && isKept && walStatus !== 'lost' && !isAfterGap && !dropped.includes(name)
    }
    const usable = observation.slots.filter(isUsable)
    const copies = observation.inRecovery ? usable.filter(({ synced }) => !synced) : []
    const verified = await this.#copies.verify(situation, copies, signal)
    const states: SlotStates = { ...Object.fromEntries(usable.map(({ name }) => [name, 'ready'])), ...verified }
    const isDecoding = textForm(this.#parts.config().postgresql.parameters['wal_level']).toLowerCase() === 'logical'
    this.#states = isDecoding || usable.length > 0 || Object.keys(records).length > 0 ? states : null
    if (observation.inRecovery) this.#beforePromotion = states
    const isCandidate = observation.inRecovery && !isNofailover(situation.tags) && !situation.settings.standbyCluster
    this.#reportUnready(isCandidate ? shortfallWords(slotShortfall(requiredSlots(records), states)) : null)
  }

  #reportUnready(words: string | null): void {
    const { clock, problems } = this.#parts
    const now = clock.now()
    this.#unreadySince = words === null ? null : (this.#unreadySince ?? now)
    const isLasting = this.#unreadySince !== null && elapsedMs(this.#unreadySince, now) >= UNREADY_TOLERATED_MS
    const advice = 'Check that the consumer runs, hot_standby_feedback and, for a failover slot, sync_replication_slots'
    problems.report(
      'slot_not_ready',
      isLasting ? `This member ${words}: a failover to it may leave a gap. ${advice}` : null,
    )
  }

  #report(input: PlanInput, steps: readonly SlotStep[], errors: readonly string[]): void {
    const { log, problems } = this.#parts
    const { observation, records } = input
    const named = (kind: 'leave-active' | 'leave-last'): readonly string[] =>
      steps.flatMap((step) => (step.kind === kind ? [step.name] : []))
    const onlyCopies = observation.slots.filter(
      (slot) => observation.inRecovery && isOwnFailoverSlot(slot) && ownSlotFate(slot, input) === 'only-copy',
    )
    const unusable = [
      ...this.#failures,
      ...named('leave-last').map(
        (name) =>
          `Logical slot ${name} is kept, but its entry in slots, use_slots or this member's tags do not ask for it: correct that, or remove the entry`,
      ),
      ...onlyCopies.map(
        ({ name }) =>
          `The primary lacks failover slot ${name}, and this member has it: switch over to it, or run here SELECT pg_drop_replication_slot('${name}')`,
      ),
    ]
    const active = named('leave-active').map((name) => `Unable to drop replication slot '${name}', slot is active`)
    this.#complain([...errors, ...active, ...unusable])
    problems.report('slot_unusable', unusable.join('; ') || null)
    const gap = observation.inRecovery && input.situation.role !== 'standby_leader' ? null : gapText(records)
    if (problems.report('slot_gap', gap) && gap) log.error(gap)
  }

  async #performAll(steps: readonly SlotStep[], signal: AbortSignal): Promise<void> {
    this.#failures = []
    let changed = false
    for (const step of steps) if (!signal.aborted) changed = (await this.#perform(step, signal)) || changed
    if (changed) this.#parts.sql.forgetObservation()
    await this.#advancePhysical(
      steps.filter((step) => step.kind === 'advance-physical'),
      signal,
    )
  }

  /** Mistakes last for many cycles; they are told when they appear. */
  #complain(errors: readonly string[]): void {
    for (const text of errors) if (!this.#said.has(text)) this.#parts.log.error(text)
    this.#said.clear()
    for (const text of errors) this.#said.add(text)
  }

  #failed(what: string, failure: SqlFailure): void {
    this.#parts.log.error(`${what}: ${failureText(failure)}`)
  }

  /** @returns whether the server's slots are other ones now */
  async #perform(step: SlotStep, signal: AbortSignal): Promise<boolean> {
    switch (step.kind) {
      case 'drop':
        if (step.successor && !(await this.#canCreate(step.successor, signal))) return false
        await this.#drop(step.name, step.message, signal)
        return true
      case 'leave-active':
      case 'leave-last':
      case 'copy-logical':
      case 'advance-physical':
        return false
      case 'create-physical': {
        const outcome = await this.#parts.sql.query(CREATE_PHYSICAL, [step.name], signal)
        if (outcome.kind !== 'rows')
          this.#failures.push(`Failed to create physical replication slot '${step.name}': ${failureText(outcome)}`)
        return true
      }
      case 'create-logical':
        await this.#createLogical(step.slot, signal)
        return true
      case 'advance-logical':
        this.#copies.advance.schedule(step.name, step.database, step.lsn)
        return false
    }
  }

  async #drop(name: string, message: string | null, signal: AbortSignal): Promise<void> {
    const { log, sql } = this.#parts
    if (message) log.info(message)
    const outcome = await sql.query(DROP, [name], signal)
    if (outcome.kind !== 'rows') return this.#failed(`Failed to drop replication slot '${name}'`, outcome)
    const [row] = outcome.rows
    if (row?.['active'] === true) log.error(`Unable to drop replication slot '${name}', slot is active`)
    else if (row) log.info(`Dropped replication slot '${name}'`)
  }

  #inDatabase(database: string, sql: string, parameters: readonly string[], signal: AbortSignal): Promise<SqlOutcome> {
    const keywords = {
      ...this.#parts.sql.superuserKeywords,
      dbname: database,
      options: '-c statement_timeout=2000 -c search_path=pg_catalog',
      connect_timeout: '3',
    }
    const context = { clock: this.#parts.clock, connector: this.#parts.sql.connector }
    return askOnce(context, keywords, { sql, parameters, limitMs: STATEMENT_LIMIT_MS }, signal)
  }

  async #canCreate({ database, name, plugin }: LogicalSlot, signal: AbortSignal): Promise<boolean> {
    const outcome = await this.#inDatabase(database, TRY_LOGICAL, [TRIAL_SLOT, plugin], signal)
    if (outcome.kind !== 'rows')
      this.#failures.push(`Logical slot ${name} is kept as it is, its new definition fails: ${failureText(outcome)}`)
    return outcome.kind === 'rows'
  }

  async #createLogical({ database, name, plugin }: LogicalSlot, signal: AbortSignal): Promise<void> {
    const isOfUpgrade = isUpgradeSlot(name)
    const outcome = await this.#inDatabase(
      database,
      isOfUpgrade ? CREATE_UNLESS_FOLLOWED : CREATE_LOGICAL,
      [name, plugin],
      signal,
    )
    if (outcome.kind !== 'rows')
      this.#failures.push(
        `Failed to create logical replication slot '${name}' plugin='${plugin}': ${failureText(outcome)}`,
      )
    else if (isOfUpgrade && outcome.rows.length === 0)
      this.#parts.log.error(
        `The slot '${name}' is lost. A new one would hide that the other cluster of the upgrade lacks rows`,
      )
  }

  /**
   * Moves slots of absent members on, all of them with one statement. One that cannot be moved ends it for those that come
   * after it: then each has one of its own.
   */
  async #advancePhysical(moves: readonly PhysicalMove[], signal: AbortSignal): Promise<void> {
    if (moves.length === 0) return
    const positions = [moves.map(({ name }) => name), moves.map(({ lsn }) => printLsn(lsn))]
    const outcome = await this.#parts.sql.query(ADVANCE_PHYSICAL, positions, signal)
    if (outcome.kind === 'rows') return
    const [move, ...others] = moves
    if (outcome.kind === 'error' && others.length > 0) {
      for (const one of moves) if (!signal.aborted) await this.#advancePhysical([one], signal)
    } else if (outcome.sqlState !== SLOT_IN_USE)
      this.#failed(`Failed to advance physical replication slot '${move?.name}'`, outcome)
    // else its member has come back since we looked: then it advances the slot itself
  }
}
