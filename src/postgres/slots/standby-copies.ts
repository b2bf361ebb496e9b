import { slotName } from '../../cluster/connections/slot-name.ts'
import { entryForSlot, hasSlotGap, type SlotState, type SlotStates } from '../../cluster/keys/logical-slots.ts'
import type { Member } from '../../cluster/keys/member.ts'
import { leaderMember } from '../../cluster/keys/view.ts'
import { bytesText } from '../../cluster/text/quantities.ts'
import { printNames } from '../../cluster/text/values.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { maxLsn } from '../../cluster/wal/lsn.ts'
import type { Observation, SlotFact } from '../../ports/postgres-sql.ts'
import type { Context } from '../context.ts'
import { type LogicalSlot, needsFeedback, type SlotSituation, topOfChain } from '../core/wanted-slots.ts'
import { errorText } from '../files.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import {
  copyObstacle,
  MAX_FETCHED_WAL_BYTES,
  type Readiness,
  readinessOf,
  SlotCopyBackoff,
  type WalRange,
} from './copy-limits.ts'
import { leaderSession, OlderWal, readPrimarySlots, readSlots, type SlotCopy, writeSlots } from './logical-copy.ts'
import { LogicalAdvance } from './steps.ts'

type CopiesParts = Context & { readonly sql: SqlSessions; readonly lifecycle: Lifecycle }

const DEFAULT_SEGMENT_BYTES = 16 * 1024 * 1024
const REPLAY_LIMIT_MS = 3000
const REPLAY_POLL_MS = 100
const NO_FEEDBACK =
  'hot_standby_feedback is off, so the logical slots here may be unusable after a failover. Look for an ALTER SYSTEM that overrides it'

/**
 * Keeps copies of the primary's logical slots on a standby, so that they survive a failover. A new copy is `unverified`, because the primary may
 * already have vacuumed catalog rows that it needs. It is `ready` once its `catalog_xmin` rules that out (`readinessOf`). An `original` is the
 * primary's slot of which a copy was made.
 *
 * `copyable` picks the missing slots that can be copied now, `copy` installs them with a restart of the standby, and `verify` tracks their readiness
 * in each cycle.
 */
export class StandbyCopies {
  /** Moves the copies forward, to follow their originals. */
  readonly advance: LogicalAdvance
  readonly #parts: CopiesParts
  readonly #backoffs = new SlotCopyBackoff()
  /**
   * The readiness of each copy that the last cycle has seen. A copy without an entry must be verified, since it may be from an earlier agent or from
   * before a crash.
   */
  #readiness = new Map<string, Readiness>()
  #lastLogged: string | null = null
  #loggedAsWaiting = new Set<string>()
  #segmentBytes = DEFAULT_SEGMENT_BYTES

  constructor(parts: CopiesParts) {
    this.#parts = parts
    this.advance = new LogicalAdvance(parts)
  }

  /** Every copy has to be verified again. */
  resetReadiness(): void {
    this.#readiness.clear()
  }

  get #unverified(): readonly string[] {
    return [...this.#readiness].flatMap(([name, state]) => (state === 'ready' ? [] : [name]))
  }

  /** Drops the scheduled advances, and warns about the copies that are not ready. */
  beforePromotion(): void {
    const unsafe = this.#unverified
    this.advance.clear()
    if (unsafe.length > 0)
      this.#parts.log.warning(`These logical slots are not known to be ready for this promotion: ${printNames(unsafe)}`)
  }

  /**
   * Updates the readiness of the copies, and returns it for the member key.
   * @param copies the usable logical slots that the agent has copied, not those that PostgreSQL synchronizes by itself
   */
  async verify(situation: SlotSituation, copies: readonly SlotFact[], signal: AbortSignal): Promise<SlotStates> {
    const names = copies.map(({ name }) => name)
    // A copy that is not ready has a `goal`, the `catalog_xmin` that it must reach. That of a new copy is not known yet.
    this.#readiness = new Map(names.map((name) => [name, this.#readiness.get(name) ?? { goal: null }]))
    const readiness = this.#readiness
    await this.#updateReadiness(situation, copies, signal)
    const unsafe = names.filter((name) => readiness.get(name) !== 'ready')
    const now = this.#parts.clock.now()
    for (const name of names) if (!unsafe.includes(name)) this.#backoffs.recordReady(name, now)
    const state = (name: string): SlotState => (unsafe.includes(name) ? 'unverified' : 'ready')
    return Object.fromEntries(names.map((name) => [name, state(name)]))
  }

  async #updateReadiness(situation: SlotSituation, copies: readonly SlotFact[], signal: AbortSignal): Promise<void> {
    const { view, name: self, version } = situation
    const leader = leaderMember(view)
    const needsVerifying = ({ name }: SlotFact): boolean =>
      this.#unverified.includes(name) && !hasSlotGap(entryForSlot(view.status.logicalSlots, name))
    if (!copies.some(needsVerifying) || !leader || leader.name === self) return
    // On the primary, this physical slot retains catalog rows for this standby. With cascading it is the slot of the upstream standby that streams
    // from the primary.
    const physicalName = slotName(topOfChain(situation))
    const originals = await readPrimarySlots(this.#parts, leader, [physicalName, ...this.#unverified], version, signal)
    if (!originals) return
    const feedback = `SELECT pg_catalog.current_setting('hot_standby_feedback') AS value`
    const [row] = (await this.#parts.sql.rows(feedback, [], signal)) ?? []
    // The agent itself turns hot_standby_feedback off when the last logical slot leaves the configuration, a cycle before it drops the copy.
    const lacksFeedback = row?.['value'] === 'off' && needsFeedback(situation)
    const physical = originals.get(physicalName)
    if (!physical) this.#logOnce(`The primary has no slot ${physicalName}, which the logical slots here depend on`)
    else if (physical.catalogXmin !== null) this.#lastLogged = null
    else if (lacksFeedback) this.#logOnce(NO_FEEDBACK)
    for (const { name, catalogXmin } of copies) {
      const [before, slot] = [this.#readiness.get(name), originals.get(name)]
      if (before === undefined || before === 'ready') continue
      const original = slot?.type === 'logical' ? slot.catalogXmin : null
      const after = readinessOf({ copy: catalogXmin, original, physical: physical?.catalogXmin ?? null }, before.goal)
      this.#readiness.set(name, after)
      if (after === 'ready')
        this.#parts.log.info(`Logical slot ${name} is ready on this standby, and would survive a failover to it`)
    }
    // An unverified copy is advanced again, because `catalog_xmin` lags by one advance and an idle consumer causes no further one. The target is
    // read from the primary's server, because a leader that waits for this copy in a switchover publishes no slot positions in the DCS. PostgreSQL
    // stops the advance at this standby's replay position.
    for (const { name, database, confirmedFlushLsn } of copies.filter(needsVerifying))
      if (database !== null && confirmedFlushLsn !== null)
        this.advance.schedule(name, database, maxLsn(confirmedFlushLsn, originals.get(name)?.confirmedFlushLsn))
  }

  #logOnce(text: string): void {
    if (text !== this.#lastLogged) this.#parts.log.error(text)
    this.#lastLogged = text
  }

  /** Those of the missing slots whose copy would work now. The log says once why each of the others waits. */
  async copyable(
    missing: readonly string[],
    { view, name: self, version }: SlotSituation,
    seen: Observation,
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const { clock, log } = this.#parts
    this.#segmentBytes = seen.archiver?.segmentBytes ?? DEFAULT_SEGMENT_BYTES
    this.#loggedAsWaiting = new Set(missing.filter((name) => this.#loggedAsWaiting.has(name)))
    const due = missing.filter((name) => !this.#backoffs.isPaused(name, clock.now())).sort()
    const leader = leaderMember(view)
    if (due.length === 0 || !leader || leader.name === self) return []
    const originals = await readPrimarySlots(this.#parts, leader, due, version, signal)
    if (!originals) return []
    const oldest = await this.#olderWal().oldest()
    return due.filter((name) => {
      const obstacle = copyObstacle(originals.get(name), oldest, MAX_FETCHED_WAL_BYTES)
      if (obstacle === null) return true
      if (!this.#loggedAsWaiting.has(name)) log.info(`Logical slot ${name} is not copied yet: ${obstacle}`)
      this.#loggedAsWaiting.add(name)
      return false
    })
  }

  /**
   * Fetches the WAL that the slots need, stops the server, writes the slots, and starts the server again. Returns whether it got through all these
   * steps.
   */
  async copy(wanted: readonly LogicalSlot[], leader: Member, signal: AbortSignal): Promise<boolean> {
    const { clock, log, sql } = this.#parts
    const wal = this.#olderWal()
    // An attempt that gets as far as the restartpoint is costly, and lengthens the backoff before the next one.
    let wasCostly = false
    try {
      let copies = await this.#readCopies(wanted, leader, signal)
      // The copies need the WAL from `from` on, and this standby has it from `to` on. The WAL between the two is fetched from the leader.
      const from = Math.min(...copies.map(({ original }) => original.restartLsn ?? Number.POSITIVE_INFINITY))
      wasCostly = copies.length > 0
      // A restartpoint is forced, so that old WAL is removed now and not during the stop, after the missing range has been determined.
      if (wasCostly) await sql.checkpoint(signal)
      const to = (await wal.oldest()) ?? from
      if (from < to) {
        await this.#fetch(wal, { from, to }, leader, signal)
        // The slots are read again, because they may have moved during the fetch, and the primary keeps catalog rows only for their present
        // position.
        copies = await this.#readCopies(wanted, leader, signal)
      }
      return copies.length > 0 && (await this.#install(copies, wal, signal))
    } catch (error) {
      if (!signal.aborted)
        log.error(`The logical slots of ${leader.name} could not be copied to this standby: ${errorText(error)}`)
      return false
    } finally {
      for (const { name } of wanted) this.#backoffs.recordAttempt(name, clock.now(), wasCostly)
      await wal.discard()
    }
  }

  /** Reads the slots from the leader. Returns none if this standby does not reach their positions in time. */
  async #readCopies(wanted: readonly LogicalSlot[], leader: Member, signal: AbortSignal): Promise<readonly SlotCopy[]> {
    const copies = await readSlots(this.#parts, leader, wanted, this.#parts.sql.serverVersion, signal)
    return copies.length > 0 && (await this.#hasReplayed(copies, signal)) ? copies : []
  }

  async #fetch(wal: OlderWal, range: WalRange, leader: Member, signal: AbortSignal): Promise<void> {
    const { clock, connector, log } = this.#parts
    const session = leaderSession(this.#parts, leader)
    if (!session) return
    log.info(`Fetching ${bytesText(range.to - range.from)} of older WAL for logical slots from ${leader.name}`)
    const connection = connector.connection(session)
    await wal.fetch(connection, range, clock, signal).finally(() => connection.close())
  }

  async #install(copies: readonly SlotCopy[], wal: OlderWal, signal: AbortSignal): Promise<boolean> {
    const { config, lifecycle, log } = this.#parts
    this.advance.clear()
    const stopped = await lifecycle.stop({ mode: 'fast', checkpoint: true, limitMs: null }, signal)
    if (stopped !== 'stopped') return false
    await wal.putInPlace()
    const oldest = await wal.oldest()
    const usable = copies.filter(({ name, original }) => {
      // The 0 allows no missing WAL, because nothing can be fetched any more.
      const obstacle = copyObstacle(original, oldest, 0)
      if (obstacle !== null) log.warning(`Logical slot ${name} is not copied: ${obstacle}`)
      return obstacle === null
    })
    await writeSlots(config().postgresql.dataDir, usable)
    this.resetReadiness()
    return (await lifecycle.start({ timeoutMs: null, callback: true }, signal)) !== 'failed'
  }

  /** Whether this standby has replayed up to the position of each copy. A copy that is ahead of it would, after a promotion, skip the first commits. */
  async #hasReplayed(copies: readonly SlotCopy[], signal: AbortSignal): Promise<boolean> {
    const position = maxLsn(...copies.map(({ original }) => original.confirmedFlushLsn))
    const { clock, log, sql } = this.#parts
    const since = clock.now()
    while (!signal.aborted && elapsedMs(since, clock.now()) < REPLAY_LIMIT_MS) {
      const seen = await sql.observeNow(signal)
      if (seen.kind === 'observed' && seen.observation.replayedLsn >= position) return !signal.aborted
      await clock.sleep(REPLAY_POLL_MS, signal)
    }
    if (!signal.aborted) log.info('Logical slots are not copied yet: their consumers are ahead of replay here')
    return false
  }

  #olderWal(): OlderWal {
    return new OlderWal(this.#parts.config().postgresql.dataDir, this.#segmentBytes)
  }
}
