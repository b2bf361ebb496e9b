import { isUpgradeSlot } from '../../cluster/keys/logical-slots.ts'
import { type Lsn, maxLsn, printLsn } from '../../cluster/wal/lsn.ts'
import { isGivenUp } from '../../http/failure.ts'
import { budgetOf } from '../../ports/clock.ts'
import { failureText, queryOnce, type SqlConnection, type SqlFailure, type SqlOutcome } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import type { LogicalSlot } from '../core/wanted-slots.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import type { SlotStep } from './plan.ts'

type Parts = Pick<Context, 'clock' | 'log'> & { readonly sql: SqlSessions }
type PhysicalMove = Extract<SlotStep, { readonly kind: 'advance-physical' }>

const STATEMENT_LIMIT_MS = 2500

const DROP = `SELECT active, CASE WHEN NOT active THEN pg_catalog.pg_drop_replication_slot(slot_name)::text IS NOT NULL END AS dropped
FROM pg_catalog.pg_replication_slots WHERE slot_name = $1`

const CREATE_PHYSICAL =
  'SELECT slot_name FROM pg_catalog.pg_create_physical_replication_slot($1, immediately_reserve => true)'
const CREATE_LOGICAL = 'SELECT pg_catalog.pg_create_logical_replication_slot($1, $2)'
/** The SQLSTATE `duplicate_object`. A slot that has appeared since the plan was made is no failure: the next plan compares it with its definition. */
const EXISTS_ALREADY = '42710'

/** Creates and drops a trial slot. The slot is temporary, so it disappears with its session if the statement fails before the drop. */
const TRY_LOGICAL = `SELECT pg_catalog.pg_drop_replication_slot(slot_name)
FROM pg_catalog.pg_create_logical_replication_slot($1, $2, true)`
const TRIAL_SLOT = 'matriarch_trial'
/** The SQLSTATEs for: no such database, no such plugin, a plugin that is not allowed, `wal_level` too low. */
const CANNOT_EXIST = ['3D000', '58P01', '42501', '55000']

/**
 * Creates a slot of a logical upgrade, unless this server has a disabled `matriarch_upgrade` subscription. Of the two clusters of a logical upgrade,
 * the one with the disabled subscription is the publisher. Its slots have been in use, so a missing one is not created anew: a new slot would hide
 * that the subscriber has missed rows.
 */
const CREATE_UNLESS_PUBLISHER = `${CREATE_LOGICAL}
WHERE NOT EXISTS (SELECT 1 FROM pg_catalog.pg_subscription WHERE subname = 'matriarch_upgrade' AND NOT subenabled)`

const ADVANCE_PHYSICAL = `SELECT pg_catalog.pg_replication_slot_advance(s.slot_name, m.lsn)
FROM ROWS FROM (pg_catalog.unnest($1::pg_catalog.text[]), pg_catalog.unnest($2::pg_catalog.pg_lsn[])) AS m (name, lsn)
JOIN pg_catalog.pg_replication_slots AS s ON s.slot_name OPERATOR(pg_catalog.=) m.name::pg_catalog.name AND NOT s.active`

/** Creates, drops and advances this server's replication slots by SQL, following the steps that plan.ts has derived from the wanted slots. */
export class SlotSteps {
  readonly #parts: Parts
  readonly #advance: LogicalAdvance
  #failures: string[] = []

  constructor(parts: Parts, advance: LogicalAdvance) {
    this.#parts = parts
    this.#advance = advance
  }

  /** @returns why wanted slots could not be created */
  async performAll(steps: readonly SlotStep[], signal: AbortSignal): Promise<readonly string[]> {
    this.#failures = []
    let changed = false
    for (const step of steps) if (!signal.aborted) changed = (await this.#perform(step, signal)) || changed
    if (changed) this.#parts.sql.forgetObservation()
    await this.#advancePhysical(
      steps.filter((step) => step.kind === 'advance-physical'),
      signal,
    )
    return this.#failures
  }

  /** Whether a logical slot of this definition can be created at all. After a failure that may be temporary the answer is `true`. */
  async couldExist(database: string, plugin: string, signal: AbortSignal): Promise<boolean> {
    const outcome = await this.#tryLogical(database, plugin, signal)
    return outcome.kind === 'rows' || !CANNOT_EXIST.includes(outcome.sqlState ?? '')
  }

  /** A statement that the agent has cancelled, as it does when it stops, is no error. */
  #logFailure(what: string, failure: SqlFailure, signal: AbortSignal): void {
    if (!isGivenUp(signal)) this.#parts.log.error(`${what}: ${failureText(failure)}`)
  }

  /** @returns whether the server's set of slots may have changed */
  async #perform(step: SlotStep, signal: AbortSignal): Promise<boolean> {
    switch (step.kind) {
      case 'drop':
        // A logical slot whose definition has changed is dropped only if its replacement can be created, so that a typo does not cost the slot.
        if (step.successor && !(await this.#canCreate(step.successor, signal))) return false
        await this.#drop(step.name, step.message, signal)
        return true
      // These steps need no statement here. `performAll` advances the physical slots together, and the caller copies the logical ones.
      case 'leave-active':
      case 'leave-last':
      case 'leave-unmanaged':
      case 'copy-logical':
      case 'advance-physical':
        return false
      case 'create-physical': {
        const outcome = await this.#parts.sql.query(CREATE_PHYSICAL, [step.name], signal)
        if (outcome.kind !== 'rows' && outcome.sqlState !== EXISTS_ALREADY)
          this.#failures.push(`Physical slot '${step.name}' could not be created: ${failureText(outcome)}`)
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
    if (outcome.kind !== 'rows') return this.#logFailure(`Slot '${name}' could not be dropped`, outcome, signal)
    const [row] = outcome.rows
    if (row?.['active'] === true)
      log.error(`Slot '${name}' should be dropped, but stays while a client is connected to it`)
    else if (row) log.info(`Dropped replication slot '${name}'`)
  }

  #inDatabase(database: string, sql: string, parameters: readonly string[], signal: AbortSignal): Promise<SqlOutcome> {
    const keywords = {
      ...this.#parts.sql.superuserKeywords,
      dbname: database,
      options: '-c statement_timeout=2000',
      connect_timeout: '3',
    }
    const context = { clock: this.#parts.clock, connector: this.#parts.sql.connector }
    return queryOnce(context, keywords, { sql, parameters, limitMs: STATEMENT_LIMIT_MS }, signal)
  }

  #tryLogical(database: string, plugin: string, signal: AbortSignal): Promise<SqlOutcome> {
    return this.#inDatabase(database, TRY_LOGICAL, [TRIAL_SLOT, plugin], signal)
  }

  async #canCreate({ database, name, plugin }: LogicalSlot, signal: AbortSignal): Promise<boolean> {
    const outcome = await this.#tryLogical(database, plugin, signal)
    if (outcome.kind !== 'rows')
      this.#failures.push(`Logical slot ${name} is kept as it is, its new definition fails: ${failureText(outcome)}`)
    return outcome.kind === 'rows'
  }

  async #createLogical({ database, name, plugin }: LogicalSlot, signal: AbortSignal): Promise<void> {
    const isOfUpgrade = isUpgradeSlot(name)
    const outcome = await this.#inDatabase(
      database,
      isOfUpgrade ? CREATE_UNLESS_PUBLISHER : CREATE_LOGICAL,
      [name, plugin],
      signal,
    )
    if (outcome.kind !== 'rows' && outcome.sqlState === EXISTS_ALREADY) return
    if (outcome.kind !== 'rows')
      this.#failures.push(
        `Logical slot '${name}' with plugin '${plugin}' could not be created: ${failureText(outcome)}`,
      )
    else if (isOfUpgrade && outcome.rows.length === 0)
      this.#parts.log.error(
        `The slot '${name}' is lost. A new one would hide that the other cluster of the upgrade lacks rows`,
      )
  }

  /**
   * Advances the slots of absent members with one statement. An error for one slot ends the statement for all later ones, so then each slot
   * gets a statement of its own.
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
      this.#logFailure(`Failed to advance physical replication slot '${move?.name}'`, outcome, signal)
    // A slot that is in use is no error: its member has come back since the observation, and advances it itself.
  }
}

type AdvanceParts = Pick<Context, 'clock' | 'log'> & { readonly sql: SqlSessions }

const ADVANCE_LIMIT_MS = 3_600_000
/** `undefined_file`: the WAL that the slot needs is gone. */
const WAL_IS_GONE = '58P01'
/** GREATEST is needed because PostgreSQL raises an error for a target that is behind the slot's position. */
const ADVANCE = `SELECT pg_catalog.pg_replication_slot_advance(slot_name, GREATEST(confirmed_flush_lsn, $2::pg_catalog.pg_lsn))
FROM pg_catalog.pg_replication_slots WHERE slot_name = $1`
/** `object_in_use`: another session holds the slot at this moment. The next cycle tries again. */
const SLOT_IN_USE = '55006'

/**
 * Advances a standby's copies of logical slots to the positions of their consumers, so that they retain no more WAL than needed. It runs outside the
 * HA cycle, because decoding can take long. Of several targets for a slot, the farthest counts.
 */
export class LogicalAdvance {
  readonly #parts: AdvanceParts
  readonly #queue = new Map<string, { readonly database: string; readonly lsn: Lsn }>()
  #broken = new Set<string>()
  #cancellation = new AbortController()
  #isWorking = false

  constructor(parts: AdvanceParts) {
    this.#parts = parts
  }

  schedule(name: string, database: string, lsn: Lsn): void {
    this.#queue.set(name, { database, lsn: maxLsn(lsn, this.#queue.get(name)?.lsn) })
    this.#begin()
  }

  /** Drops the queue and ends the running statement. It is called before a promotion, and before slots are copied. */
  clear(): void {
    this.#queue.clear()
    this.#cancellation.abort()
    this.#cancellation = new AbortController()
  }

  /** The slots found since the last call whose WAL is gone. They must be copied again. */
  takeBroken(): readonly string[] {
    const names = [...this.#broken]
    this.#broken = new Set()
    return names
  }

  #begin(): void {
    if (this.#isWorking) return
    this.#isWorking = true
    void this.#work(this.#cancellation.signal)
      .catch((error: unknown) =>
        this.#parts.log.error('The logical slots here could not be advanced, and may retain WAL', error),
      )
      .finally(() => {
        this.#isWorking = false
        if (this.#queue.size > 0) this.#begin()
      })
  }

  async #work(signal: AbortSignal): Promise<void> {
    const { sql } = this.#parts
    for (;;) {
      const [first] = this.#queue.values()
      if (!first || signal.aborted) return
      const connection = sql.connector.connection({ ...sql.superuserKeywords, dbname: first.database })
      try {
        for (const [name, target] of this.#queue) {
          if (target.database !== first.database || signal.aborted) continue
          this.#queue.delete(name)
          await this.#advance(connection, name, target.lsn, signal)
        }
      } finally {
        connection.close()
      }
    }
  }

  async #advance(connection: SqlConnection, name: string, lsn: Lsn, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#parts
    const outcome = await connection.query(ADVANCE, [name, printLsn(lsn)], budgetOf(clock, ADVANCE_LIMIT_MS, signal))
    if (outcome.kind === 'rows' || signal.aborted || outcome.sqlState === SLOT_IN_USE) return
    log.error(`Logical slot '${name}' could not be advanced: ${failureText(outcome)}`)
    if (outcome.kind === 'error' && outcome.sqlState === WAL_IS_GONE) this.#broken.add(name)
  }
}
