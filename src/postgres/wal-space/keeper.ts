import { entryForSlot } from '../../cluster/keys/logical-slots.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { bytesText, spanText } from '../../cluster/text/quantities.ts'
import { backoff, type Instant, later } from '../../cluster/time.ts'
import { type Lsn, printLsn } from '../../cluster/wal/lsn.ts'
import { scratchDirectories } from '../../files/scratch.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import { budgetOf, withBudget } from '../../ports/clock.ts'
import { type TaskOutcome } from '../../ports/scheduler.ts'
import { failureText, type SqlConnection, type SqlOutcome } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import { errorText } from '../files.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import type { GivenUpSlots } from '../slots/gaps.ts'
import { isGapAcknowledged } from '../slots/gaps.ts'
import { archiveReadySegments } from '../wal/archive.ts'
import { keepsAllWal, setKeepsAllWal } from '../wal/keep-all.ts'
import {
  firstUnarchived,
  least,
  makeReserve,
  RESERVE_FILE,
  RESERVE_SEGMENTS,
  readWalDisk,
  reserveBytes,
  shrinkReserve,
  type WalDisk,
} from '../wal/wal-disk.ts'
import {
  type Cluster,
  freeSpaceThreshold,
  holderName,
  isObsoleteSegment,
  isWalRetentionStuck,
  judgeWalSpace,
  retentionProblem,
  type SlotHolder,
  type WalFacts,
  type WalVerdict,
} from './verdict.ts'
import { readWalUsers, Standstills, WAL_USERS } from './wal-users.ts'

/** What `WalKeeper` needs of the agent. */
export interface WalKeeperHost {
  /** The cluster as the agent last read it. */
  readonly cluster: () => Cluster
  /** Whether a long action other than a start runs. It may be a repair of the data (a rewind, a copy or a restore), which changes the files. */
  readonly isRepairing: () => boolean
  /** Whether the member that had this slot was removed from the cluster, and so needs no WAL. */
  readonly isOfRemovedMember?: (slot: string) => boolean
  /** Runs an HA cycle, which records in the DCS that an expendable slot is about to be lost. */
  readonly wake: () => void
  /** Receives the result of each check; `null`: there is no WAL. */
  readonly onSample: (sample: WalSample | null) => void
  readonly signal: AbortSignal
}

/** `by` names what retains the WAL, such as a slot or the archiver, and `bytes` is how much it retains. */
interface WalRetention {
  readonly by: string
  readonly bytes: number
  /** How much WAL may still be written; `null`: the server does not run. */
  readonly roomBytes: number | null
}

export interface WalSample extends Pick<WalDisk, 'freeBytes' | 'totalBytes'> {
  /** The size of `pg_wal`, and of the reserve in it. */
  readonly walBytes: number
  readonly reserveBytes: number
  /** What is filling the disk; `null`: it is not being filled by WAL. */
  readonly retention: WalRetention | null
}

type Parts = Pick<Context, 'clock' | 'log' | 'problems' | 'config' | 'commands'> & {
  readonly server: Pick<WatchedServer, 'state' | 'role'>
  readonly sql: Pick<SqlSessions, 'connector' | 'superuserKeywords' | 'checkpoint'>
  readonly backlog: { releaseKeptWal(isObsolete: (name: string) => boolean, isDiskFull: boolean): Promise<void> }
}

/** The highest assumed rate of WAL. The next check of the disk comes before WAL at this rate could use up the free space. */
const FASTEST_BYTES_PER_MS = 500_000
const MIN_PAUSE_MS = 250
const STATEMENT_LIMIT_MS = 5000
const REMEDY_LIMIT_MS = 600_000
/** The backoff after a remedy that has freed nothing. Each such attempt is logged. */
const PAUSES_MS = { first: 1000, most: 30_000 }

const TERMINATE_CONSUMER =
  'SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1 AND active'
const DROP = 'SELECT pg_drop_replication_slot($1)'
/** Frees the WAL of a physical slot. Unlike a drop, this keeps the slot's `catalog_xmin`, on which the standby's copies of logical slots rely. */
const ADVANCE = 'SELECT pg_replication_slot_advance($1, $2::pg_lsn)'
const TERMINATION_MS = 100

/**
 * Keeps WAL from filling its disk, at which PostgreSQL would crash. When space is short, it "gives up" the slots that `judgeWalSpace` names: it drops
 * a logical slot, and advances a physical one. It then forces a checkpoint. It also keeps a "reserve", a filler file in `pg_wal` that it shrinks when
 * the disk is full, so that the server can recover.
 *
 * It works beside the HA cycle and on a connection of its own, because a small disk fills within `loop_wait`, and a disk that hangs must hold up
 * nothing else.
 */
export class WalKeeper implements GivenUpSlots {
  /**
   * The slots marked `expendable` in `slots` that this primary is about to give up. Their consumers will miss changes, so the HA cycle first records
   * that gap in the DCS.
   */
  slotsToGiveUp: readonly string[] = []
  crowdingSlot: string | null = null
  /** The logical slots that this agent has dropped, each with the server's WAL position at that time. */
  readonly dropped = new Map<string, Lsn>()
  #retention: WalRetention | null = null
  readonly #parts: Parts
  readonly #connection: SqlConnection
  readonly #slotStandstills = new Standstills()
  /** Physical slots that were given up, with the position to which they were advanced. An entry stays until its consumer has passed that. */
  readonly #advanced = new Map<string, Lsn>()
  /** Remedies that run (`againAt` is `null`), or that changed nothing and back off. */
  readonly #remedies = new Map<string, { readonly againAt: Instant | null; readonly failures: number }>()
  #lastFacts: WalFacts | null = null
  /**
   * Whether `#archive` has ended without a failure since the last check. That includes archiving nothing because there is no `archive_command`, as
   * with `archive_library`.
   */
  #hasArchivedWhatItCan = false

  constructor(parts: Parts) {
    this.#parts = parts
    this.#connection = parts.sql.connector.connection(() => ({
      ...parts.sql.superuserKeywords,
      application_name: 'Patroni wal',
      options: `-c statement_timeout=${STATEMENT_LIMIT_MS}`,
      connect_timeout: '3',
    }))
  }

  /** Checks the disk once. If the disk has little room, the outcome asks for another check before the next cycle. */
  async run(host: WalKeeperHost): Promise<TaskOutcome> {
    if (host.signal.aborted) return {}
    const repeatMs = Math.max(MIN_PAUSE_MS, (await this.#check(host)) / FASTEST_BYTES_PER_MS)
    return repeatMs < host.cluster().settings.loopWaitMs ? { repeatMs } : {}
  }

  close(): void {
    this.#connection.close()
  }

  get #directory(): string {
    return walFolder(this.#parts.config().postgresql.dataDir)
  }

  /** Measures the disk, gives up slots if that is needed, and writes or releases the reserve. Returns the free bytes. */
  async #check(host: WalKeeperHost): Promise<number> {
    const { problems, log, server } = this.#parts
    const disk = await readWalDisk(this.#directory)
    if (!disk) {
      this.#reset()
      host.onSample(null)
      return Number.POSITIVE_INFINITY
    }
    const walBytes = disk.segments.length * disk.segmentBytes
    const reserved = await reserveBytes(this.#directory)
    const threshold = freeSpaceThreshold(host.cluster().settings.minFreeWalBytes, disk)
    problems.report('wal_threshold_refused', threshold.refusal, (text) => log.error(text))
    // If all WAL is small compared with the free space, it does not matter what retains it. But a slot that was given up is still followed, until its
    // consumer has caught up.
    const keepsAll = await keepsAllWal(this.#directory)
    const isWalLarge = walBytes >= disk.freeBytes / 4 || this.#advanced.size > 0 || keepsAll
    if (!isWalLarge) this.#reset()
    if (this.#retention && server.state !== 'running') this.#retention = { ...this.#retention, roomBytes: null }
    const verdict = isWalLarge && server.state === 'running' ? await this.#reclaimSpace(disk, host, keepsAll) : null
    if (keepsAll && verdict) await this.#releaseKeptWal(host)
    host.onSample({ ...disk, walBytes, reserveBytes: reserved, retention: this.#retention })
    const hasArchivedWhatItCan = this.#hasArchivedWhatItCan
    this.#hasArchivedWhatItCan = false
    if (disk.freeBytes < disk.segmentBytes) await this.#onFullDisk(disk, verdict, host, hasArchivedWhatItCan)
    else if ((isWalLarge || disk.freeBytes < 2 * threshold.bytes) && server.state === 'running')
      this.#keepReserve(disk, reserved)
    // While all WAL is kept, a restartpoint would remove nothing, and a full standby may reach no further one.
    if (verdict?.needsCheckpoint && !keepsAll) this.#checkpoint(disk, host.signal)
    return disk.freeBytes
  }

  /** A server that archives keeps its unarchived WAL by itself (keep-all.ts). */
  async #releaseKeptWal(host: WalKeeperHost): Promise<void> {
    const facts = this.#lastFacts
    if (this.#hasArchiver) await setKeepsAllWal(this.#directory, false)
    else if (facts?.users.inRecovery && !host.isRepairing())
      await this.#parts.backlog.releaseKeptWal(
        (name) => isObsoleteSegment(name, facts),
        facts.disk.freeBytes < facts.disk.segmentBytes,
      )
    // The next cycle restores the configured `wal_keep_size`.
    if (!(await keepsAllWal(this.#directory))) host.wake()
  }

  #reset(): void {
    this.#connection.close()
    this.#slotStandstills.clear()
    this.#lastFacts = null
    this.slotsToGiveUp = []
    this.crowdingSlot = null
    this.#retention = null
    for (const code of ['wal_retained', 'slot_given_up'] as const) this.#parts.problems.report(code, null)
  }

  /**
   * Asks the server what retains WAL, and gives up the slots that the verdict names. On a primary, an expendable slot goes only after its gap is
   * recorded in the DCS or acknowledged. Returns `null` if the server does not answer.
   */
  async #reclaimSpace(disk: WalDisk, host: WalKeeperHost, keepsAll: boolean): Promise<WalVerdict | null> {
    const outcome = await this.#query(WAL_USERS, [], host.signal)
    // A server that does not answer is not reported here, because the HA cycle does that.
    if (outcome.kind !== 'rows' || !outcome.rows[0]) return null
    // The agent's own `wal_keep_size` is no cause, because it only stands in for the archiver.
    const users = { ...readWalUsers(outcome.rows[0]), ...(keepsAll && { keepBytes: 0 }) }
    // These say for how long each slot has not advanced.
    const standstills = this.#slotStandstills.sample(users, this.#parts.clock.now())
    const unarchived = await firstUnarchived(this.#directory, disk)
    const facts: WalFacts = { ...host.cluster(), disk, users, unarchived, standstills }
    this.#lastFacts = facts
    const verdict = judgeWalSpace(facts)
    const expendable = verdict.giveUp.filter(({ standing }) => standing === 'expendable' && !users.inRecovery)
    this.slotsToGiveUp = expendable.map(({ slot }) => slot.name)
    this.crowdingSlot = verdict.crowdingSlot
    this.#report(facts, verdict, host)
    for (const holder of verdict.giveUp) {
      const { name, position } = holder.slot
      const isGapPublished =
        entryForSlot(facts.view.status.logicalSlots, name)?.gap || isGapAcknowledged(facts.settings, name, position)
      if (isGapPublished || !expendable.includes(holder))
        await this.#attemptRemedy(`Giving up slot ${name}`, () => this.#giveUp(holder, facts, host.signal))
      else host.wake()
    }
    return verdict
  }

  #report(
    { users, view, disk }: WalFacts,
    { holder, heldBytes, roomBytes, isFilling }: WalVerdict,
    host: WalKeeperHost,
  ): void {
    const { problems, log, config } = this.#parts
    const by = holder && holderName(holder)
    // The unused rest of the current segment counts as room, so that the figure shrinks evenly and not in steps.
    const left = roomBytes + disk.segmentBytes - (users.end % disk.segmentBytes)
    this.#retention = by && isFilling ? { by, bytes: heldBytes, roomBytes: left } : null
    problems.report('wal_retained', holder && isFilling ? retentionProblem(holder) : null, (text) => log.warning(text))
    for (const [name, at] of this.#advanced)
      if (!users.slots.some((slot) => slot.name === name && slot.position <= at)) this.#advanced.delete(name)
    // Only the leader reports slots that were given up. If a standby gives one up, its consumer may still get that WAL from the leader.
    const isLeader = lockOwner(view) === config().name
    const missed = [...this.#advanced.keys()].filter((name) => !host.isOfRemovedMember?.(name))
    problems.report('slot_given_up', isLeader && missed.length > 0 ? { slots: missed } : null)
  }

  /** Ends the slot's consumer, and drops a logical slot or advances a physical one. Returns why that has failed, or `null`. */
  async #giveUp(holder: SlotHolder, { users, disk }: WalFacts, signal: AbortSignal): Promise<string | null> {
    const { clock, log } = this.#parts
    const { name, type, isActive } = holder.slot
    if (isActive) {
      await this.#query(TERMINATE_CONSUMER, [name], signal)
      await clock.sleep(TERMINATION_MS, signal)
    }
    const outcome = await (type === 'logical'
      ? this.#query(DROP, [name], signal)
      : this.#query(ADVANCE, [name, printLsn(users.replayed)], signal))
    if (outcome.kind !== 'rows') return failureText(outcome)
    this.#slotStandstills.recordAgentAdvance(name, users.replayed)
    if (type === 'logical') this.dropped.set(name, users.replayed)
    if (type === 'physical' && !this.slotsToGiveUp.includes(name)) this.#advanced.set(name, users.replayed)
    const why = holder.standing === 'expendable' ? 'it is expendable' : 'its member makes no progress'
    log.warning(
      `Gave up replication slot '${name}' at ${printLsn(holder.slot.position)}: it retained ${bytesText(users.end - holder.position)} of WAL, ${bytesText(disk.freeBytes)} are free, and ${why}`,
    )
    return null
  }

  /** Starts a checkpoint in the background. It has helped only if the oldest segment is gone afterwards. */
  #checkpoint(before: WalDisk, signal: AbortSignal): void {
    void this.#attemptRemedy('A checkpoint to make room for WAL', async () => {
      if ((await this.#parts.sql.checkpoint(signal, REMEDY_LIMIT_MS)) === 'failed') return 'it failed'
      const after = await readWalDisk(this.#directory)
      if (after && least(after.segments) !== least(before.segments)) return null
      return `PostgreSQL removed no segment${this.#lastFacts?.users.inRecovery ? ": a standby waits for the primary's next checkpoint" : ''}`
    })
  }

  /** A roomy disk gets no reserve. It is written once `pg_wal` is a quarter of the free space, or that space is below twice the threshold. */
  #keepReserve({ freeBytes, segmentBytes }: WalDisk, reserved: number): void {
    const bytes = RESERVE_SEGMENTS * segmentBytes
    if (reserved >= bytes || freeBytes < bytes + 3 * segmentBytes) return
    void this.#attemptRemedy(`Writing the reserve ${RESERVE_FILE}`, () =>
      makeReserve(this.#directory, bytes).then(() => null),
    )
  }

  /**
   * Archives the WAL that waits for it, if no archiver runs. Then releases the reserve, but only if that can end the shortage of space. Otherwise
   * clients would use the space up, and leave nothing for a crash recovery.
   */
  async #onFullDisk(
    disk: WalDisk,
    verdict: WalVerdict | null,
    host: WalKeeperHost,
    hasArchivedWhatItCan: boolean,
  ): Promise<void> {
    const cluster = host.cluster()
    const unarchived = await firstUnarchived(this.#directory, disk)
    if (unarchived !== null && !this.#hasArchiver && !hasArchivedWhatItCan) {
      if (cluster.settings.paused || host.isRepairing()) return
      // The checks go on while archive_command takes its time.
      return void this.#attemptRemedy('Archiving the WAL of the stopped primary', () => this.#archive(host))
    }
    // Once the agent has archived what it can, the rest does not count as retained. With `archive_library` only a running server can archive it, and
    // that server needs the reserve to start.
    const facts = this.#lastFacts && {
      ...this.#lastFacts,
      ...cluster,
      disk,
      unarchived: hasArchivedWhatItCan ? null : unarchived,
    }
    // The reserve stays if the archiver or a permanent slot retains WAL, because the released space would only be filled again.
    if (facts && !verdict?.needsCheckpoint && isWalRetentionStuck(facts)) return
    // Clients may use up the first half of the reserve before a checkpoint has made room. The second is for the recovery after that.
    const half = (RESERVE_SEGMENTS / 2) * disk.segmentBytes
    const had = await reserveBytes(this.#directory)
    const kept = had > half || this.#takesWrites ? half : 0
    if (had <= kept) return
    await shrinkReserve(this.#directory, kept)
    this.#parts.log.warning(`The disk of the WAL is full: ${bytesText(had - kept)} of the reserve are released`)
  }

  get #takesWrites(): boolean {
    const { state, role } = this.#parts.server
    return state === 'running' && role === 'primary'
  }

  /**
   * Whether PostgreSQL's own archiver runs. If a primary cannot start for lack of space, the agent starts it as a standby
   * (src/ha/failures/stopped-leader.ts), and a standby archives only if `archive_mode` is `always`.
   */
  get #hasArchiver(): boolean {
    return (
      this.#takesWrites || (this.#parts.server.state === 'running' && this.#lastFacts?.users.archivesAsStandby === true)
    )
  }

  /** Runs `archive_command` in place of the archiver. Returns why it has not archived everything, or `null`. */
  async #archive({ signal, isRepairing }: WalKeeperHost): Promise<string | null> {
    const shouldContinue = (): boolean => !this.#hasArchiver && !isRepairing()
    // The temporary directory may be on the disk that is full.
    const snapshots = { places: scratchDirectories(), mayReadInPlace: () => this.#parts.server.state !== 'running' }
    const isDone = await withBudget(this.#parts.clock, REMEDY_LIMIT_MS, signal, (budget) =>
      archiveReadySegments(this.#parts, budget.signal, shouldContinue, snapshots),
    )
    this.#hasArchivedWhatItCan = isDone
    return isDone ? null : 'archive_command fails, or was interrupted'
  }

  /**
   * Runs a remedy for the lack of space, such as a checkpoint, unless it runs already or backs off.
   * @param attempt returns why the remedy changed nothing
   */
  async #attemptRemedy(what: string, attempt: () => Promise<string | null>): Promise<void> {
    const { clock, log } = this.#parts
    const before = this.#remedies.get(what)
    if (before && (before.againAt === null || clock.now() < before.againAt)) return
    const failures = before?.failures ?? 0
    const pauseMs = backoff(PAUSES_MS.first, PAUSES_MS.most, failures)
    this.#remedies.set(what, { againAt: null, failures })
    const failure = await attempt().catch(errorText)
    if (failure === null) return void this.#remedies.delete(what)
    this.#remedies.set(what, { againAt: later(clock.now(), pauseMs), failures: failures + 1 })
    log.warning(`${what} changed nothing: ${failure}. The next attempt waits for ${spanText(pauseMs)}`)
  }

  #query(sql: string, parameters: readonly string[], signal: AbortSignal): Promise<SqlOutcome> {
    return this.#connection.query(sql, parameters, budgetOf(this.#parts.clock, STATEMENT_LIMIT_MS, signal))
  }
}
