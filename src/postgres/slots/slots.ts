import { printLsn } from '../../cluster/lsn.ts'
import type { Member } from '../../cluster/member.ts'
import type { ClusterSettings } from '../../cluster/settings.ts'
import { slotName } from '../../cluster/slot-name.ts'
import { printNames } from '../../cluster/values.ts'
import { type ClusterView, leaderMember } from '../../cluster/view.ts'
import type { ReplicationSlots } from '../../ports/postgres-settings.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import type { Configuration } from '../configuration/configuration.ts'
import type { Context } from '../context.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import { askOnce, failureText, type SqlFailure } from '../sql.ts'
import type { SqlSessions } from '../sql-sessions.ts'
import type { WatchedServer } from '../watched-server.ts'
import { LogicalAdvance, SLOT_IN_USE } from './advance.ts'
import { readHorizons, readSlots, writeSlots } from './logical-copy.ts'
import { isIgnored, planSlots, type SlotStep } from './plan.ts'
import { CopyReadiness } from './readiness.ts'
import { needsFeedback, type SlotSituation, topOfChain, type WantedSlot, wantedSlots } from './wanted.ts'

export interface SlotParts extends Context {
  readonly server: WatchedServer
  readonly sql: SqlSessions
  readonly lifecycle: Lifecycle
  readonly configuration: Configuration
}

type PhysicalMove = Extract<SlotStep, { readonly kind: 'advance-physical' }>

const STATEMENT_LIMIT_MS = 2500

const DROP = `SELECT active, CASE WHEN NOT active THEN pg_catalog.pg_drop_replication_slot(slot_name)::text IS NOT NULL END AS dropped
FROM pg_catalog.pg_replication_slots WHERE slot_name = $1`

const CREATE_PHYSICAL = `SELECT pg_catalog.pg_create_physical_replication_slot($1, true)
WHERE NOT EXISTS (SELECT 1 FROM pg_catalog.pg_replication_slots WHERE slot_type = 'physical' AND slot_name = $1)`

const CREATE_LOGICAL = `SELECT pg_catalog.pg_create_logical_replication_slot($1, $2)
WHERE NOT EXISTS (SELECT 1 FROM pg_catalog.pg_replication_slots WHERE slot_type = 'logical' AND slot_name = $1)`

const UPGRADE_SLOT = /^matriarch_upgrade_\d+$/
/** Of the two sides of an upgrade, the one whose subscriptions rest is followed: its slots have been in use. */
const CREATE_UNLESS_FOLLOWED = `${CREATE_LOGICAL}
AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_subscription WHERE subname = 'matriarch_upgrade' AND NOT subenabled)`

const ADVANCE_PHYSICAL = `SELECT pg_catalog.pg_replication_slot_advance(s.slot_name, m.lsn)
FROM ROWS FROM (pg_catalog.unnest($1::pg_catalog.text[]), pg_catalog.unnest($2::pg_catalog.pg_lsn[])) AS m (name, lsn)
JOIN pg_catalog.pg_replication_slots AS s ON s.slot_name OPERATOR(pg_catalog.=) m.name::pg_catalog.name AND NOT s.active`

/** Keeps the replication slots of this server as the cluster needs them. */
export class ServerSlots implements ReplicationSlots {
  readonly #parts: SlotParts
  readonly #advance: LogicalAdvance
  readonly #readiness: CopyReadiness
  #recheck = true
  #incarnation: string | null = null
  #wantedBefore: ReadonlyMap<string, WantedSlot> = new Map()
  readonly #said = new Set<string>()

  constructor(parts: SlotParts) {
    this.#parts = parts
    this.#advance = new LogicalAdvance(parts)
    this.#readiness = new CopyReadiness(parts.log)
    parts.lifecycle.onPromotion = () => this.#endStandbyWork()
  }

  /** Costs no query where the last observation shows what is wanted. */
  async sync(view: ClusterView, settings: ClusterSettings, signal: AbortSignal): Promise<readonly string[]> {
    const { config, configuration, server, sql } = this.#parts
    const version = sql.serverVersion
    if (version > 0 && version < 90400) return []
    const outcome = await sql.observe(signal)
    if (outcome.kind !== 'observed') return []
    const { observation } = outcome
    const { name, tags, citus } = config()
    const citusDatabase = citus?.database ?? null
    const situation: SlotSituation = { view, settings, name, tags, role: server.role, version, citusDatabase }
    await configuration.forceFeedback(needsFeedback(situation), signal)
    this.#startRecheck(observation, settings)
    const { slots: wanted, errors } = wantedSlots(situation)
    this.#wantedBefore = wanted
    const steps = planSlots({ situation, wanted, observation })
    const active = steps.filter((step) => step.kind === 'leave-active')
    this.#complain([
      ...errors,
      ...active.map((step) => `Unable to drop replication slot '${step.name}', slot is active`),
    ])
    let changed = false
    for (const step of steps) if (!signal.aborted) changed = (await this.#perform(step, signal)) || changed
    if (changed) sql.forgetObservation()
    await this.#advancePhysical(
      steps.filter((step) => step.kind === 'advance-physical'),
      signal,
    )
    if (!observation.inRecovery) {
      this.#readiness.clear()
      return []
    }
    this.#readiness.keepOnly((one) => wanted.get(one)?.kind === 'logical')
    await this.#judgeCopies(situation, observation, signal)
    const missing = steps.flatMap((step) => (step.kind === 'copy-logical' ? [step.name] : []))
    const broken = this.#advance.takeBroken().filter((one) => wanted.get(one)?.kind === 'logical')
    return [...new Set([...missing, ...broken])].sort()
  }

  async copyLogical(names: readonly string[], leader: Member, signal: AbortSignal): Promise<boolean> {
    const { config, lifecycle, sql } = this.#parts
    const wanted = names.flatMap((name) => {
      const slot = this.#wantedBefore.get(name)
      return slot?.kind === 'logical' ? [slot] : []
    })
    const copies = await readSlots(this.#parts, leader, wanted, sql.serverVersion, signal)
    if (copies.length === 0 || signal.aborted) return false
    this.#advance.clear()
    const stopped = await lifecycle.stop({ mode: 'fast', checkpoint: true, limitMs: null }, signal)
    if (stopped !== 'stopped') return false
    await writeSlots(config().postgresql.dataDir, copies)
    this.#readiness.add(copies.map((copy) => copy.name))
    return (await lifecycle.start({ timeoutMs: null, callback: true }, signal)) !== 'failed'
  }

  scheduleReload(): void {
    this.#recheck = true
  }

  #endStandbyWork(): void {
    const { unsafe } = this.#readiness
    this.#advance.clear()
    if (unsafe.length > 0)
      this.#parts.log.warning(
        `Logical replication slots that might be unsafe to use after promote: ${printNames(unsafe)}`,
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
        await this.#drop(step.name, step.message, signal)
        return true
      case 'leave-active':
      case 'copy-logical':
      case 'advance-physical':
        return false
      case 'create-physical': {
        const outcome = await this.#parts.sql.query(CREATE_PHYSICAL, [step.name], signal)
        if (outcome.kind !== 'rows') this.#failed(`Failed to create physical replication slot '${step.name}'`, outcome)
        return true
      }
      case 'create-logical':
        await this.#createLogical(step.slot, signal)
        return true
      case 'advance-logical':
        this.#advance.schedule(step.name, step.database, step.lsn)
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

  async #createLogical(
    { database, name, plugin }: Extract<WantedSlot, { kind: 'logical' }>,
    signal: AbortSignal,
  ): Promise<void> {
    const keywords = {
      ...this.#parts.sql.superuserKeywords,
      dbname: database,
      options: '-c statement_timeout=2000 -c search_path=pg_catalog',
      connect_timeout: '3',
    }
    const isOfUpgrade = UPGRADE_SLOT.test(name)
    const sql = isOfUpgrade ? CREATE_UNLESS_FOLLOWED : CREATE_LOGICAL
    const question = { sql, parameters: [name, plugin], limitMs: STATEMENT_LIMIT_MS }
    const outcome = await askOnce(this.#parts, keywords, question, signal)
    if (outcome.kind !== 'rows')
      this.#failed(`Failed to create logical replication slot '${name}' plugin='${plugin}'`, outcome)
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

  /** Everything that exists may be a copy that is not safe: of an earlier agent, or from before a crash. */
  #startRecheck(observation: Observation, settings: ClusterSettings): void {
    const { identity } = this.#parts.server
    if (identity !== this.#incarnation) this.#recheck = true
    this.#incarnation = identity
    if (!this.#recheck) return
    this.#recheck = false
    if (!observation.inRecovery) return
    const copies = observation.slots.filter(
      (slot) => slot.type === 'logical' && !slot.failover && !isIgnored(slot, settings.ignoreSlots),
    )
    this.#readiness.add(copies.map((slot) => slot.name))
  }

  async #judgeCopies(situation: SlotSituation, observation: Observation, signal: AbortSignal): Promise<void> {
    const readiness = this.#readiness
    const leader = leaderMember(situation.view)
    if (readiness.unsafe.length === 0 || !leader || leader.name === situation.name) return
    const physicalName = slotName(topOfChain(situation))
    const names = [physicalName, ...readiness.unasked]
    const horizons = await readHorizons(this.#parts, leader, names, situation.version, signal)
    if (!horizons) return
    const feedback = `SELECT pg_catalog.current_setting('hot_standby_feedback') AS value`
    const [row] = (await this.#parts.sql.rows(feedback, [], signal)) ?? []
    readiness.judge(physicalName, horizons, observation.slots, row?.['value'] === 'on')
  }
}
