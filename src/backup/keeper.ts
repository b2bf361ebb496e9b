/**
 * Schedules a cluster's backups and restore tests inside the agent. Each run:
 * 1. lists the backup repository, and checks that it is this cluster's;
 * 2. on the leader, checks the WAL archive to find the recovery window, the times to which a restore is possible;
 * 3. makes the backup, or else the restore test, that is requested or due.
 *
 * A cluster that began as a copy of another one has the same system identifier, and could write into that cluster's repository. So it has a file with
 * a random ID, its "copy mark", and must first "claim" the repository, by entering that ID into the repository's list of writers.
 */
import { TASKS } from '../cluster/background-tasks.ts'
import type { MemberProblems, Observed } from '../cluster/reports/member-problem.ts'
import { ProgressMeter, type ReportProgress, type RunningWork } from '../cluster/reports/work-progress.ts'
import type { BackupPlan } from '../cluster/settings/backup-plan.ts'
import { errorText } from '../cluster/text/error-text.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { printUtcSeconds } from '../cluster/text/timestamp.ts'
import { type Instant, later } from '../cluster/time.ts'
import type { Archiving } from '../cluster/wal/archiving.ts'
import type { Lsn } from '../cluster/wal/lsn.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'
import type { BackupApi, BackupFigures, BackupWork } from '../ports/backups.ts'
import type { Budget, Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import type { RequestAnswer } from '../ports/request-answer.ts'
import { type Job, type RunTask, type TaskOutcome } from '../ports/scheduler.ts'
import type { ArchiveReader } from './archive-reader.ts'
import { RepositoryClaim } from './claim.ts'
import { dueBackup, dueTest, isLeftToStandby, OTHER_HOST_GRACE_MS, repositoryMismatch } from './core/due.ts'
import { backupReport, type RequestedWork } from './core/report.ts'
import type { Backup, BackupType, Repository } from './core/repository.ts'
import { soundBackups } from './core/sound.ts'
import { pgBackRestNeeded } from './core/tool-versions.ts'
import { withoutEarlyArrivals } from './core/wal-archive.ts'
import { type ReplayGoal, replayGoal } from './core/window.ts'
import { type Claimant, withInherited } from './core/writers.ts'
import type { StorageKeeper } from './storage/keeper.ts'
import type { TestOutcome } from './test-restore.ts'
import type { BackupSource, BackupTool } from './tools/port.ts'
import { GAP_PATIENCE_MS, WindowWatch } from './window-watch.ts'

/** What the agent knows at this moment. */
export interface BackupFacts {
  readonly scope: string
  readonly plan: BackupPlan | null
  /** This member is the leader and its server accepts writes, so it makes the backups. */
  readonly leads: boolean
  /** Whether this member is the one that runs the restore tests and makes the backups of `from_standby`. That is a replica if the cluster has one. */
  readonly tests: boolean
  readonly source: BackupSource
  readonly systemIdentifier: string | null
  /** The system identifier that the cluster had before an upgrade in place or its rollback. */
  readonly formerSystemIdentifier?: string | null
  /** For example `15`. */
  readonly major: string
  /** It is `null` if this server does not archive. */
  readonly archiving: Archiving | null
  /** The oldest segment that the leader has not archived, as it has last published. */
  readonly unarchived?: string | undefined
  /** The timeline of the cluster, or `null` if it is unknown. */
  readonly timeline: Timeline | null
  /** How far this server has replayed, or `null` on the primary. */
  readonly replayedLsn: Lsn | null
  readonly binDir: string
}

export interface KeeperParts {
  readonly clock: Clock
  readonly log: Log
  readonly problems: MemberProblems
  readonly facts: () => BackupFacts
  readonly runTask: RunTask
  /** Maintains the tool's configuration file, on every member. */
  readonly storage?: StorageKeeper
  readonly tool: (plan: BackupPlan, scope: string) => BackupTool
  /** @returns this cluster's copy mark and timelines, which a claim needs, or `null` if it did not begin as a copy of another cluster */
  readonly claimant: () => Promise<Claimant | null>
  /** Records in the data directory whether this copy of another cluster was refused as a writer of the repository. */
  readonly recordWriterRefusal: (isRefused: boolean) => Promise<void>
  readonly reader: Pick<ArchiveReader, 'read' | 'lastCommit'>
  /** @returns the reason why the WAL written so far is not in the archive, or `null` if it is */
  readonly archiveWal: (signal: AbortSignal) => Promise<string | null>
  /** Waits for the first checkpoint after a promotion: until then pg_control has the old timeline, and pgBackRest refuses a backup. */
  readonly awaitCheckpoint: (signal: AbortSignal) => Promise<unknown>
  readonly test: (
    tool: BackupTool,
    backup: Backup,
    goal: ReplayGoal,
    source: BackupSource,
    signal: AbortSignal,
    onProgress: ReportProgress,
  ) => Promise<TestOutcome>
}

/** A report lists the repository again if the cached backup list is older than `FRESH_MS`, and waits at most `REPORT_WAIT_MS` for that. */
const FRESH_MS = 10_000
const REPORT_WAIT_MS = 3000
/** The pauses after a restore test that could not read the archive, and after one that could not be run. */
const UNREADABLE_PAUSE_MS = 60_000
const NOT_RUN_PAUSE_MS = 3_600_000
/** pgBackRest before 2.41 cannot store the result of a test. Without this pause, the test would be repeated all the time. */
const UNSTORED_PAUSE_MS = 7 * 86_400_000

/** How often a copy of another cluster rewrites its entry in the repository's list of writers. */
const WRITER_ENTRY_RENEW_MS = 86_400_000

const CANCELLED = 'cancelled: the member has changed its role, or is stopping'
const NOT_ARCHIVING =
  'archive_mode is not in effect or archive_command does nothing, and a backup cannot be restored without its WAL. Set them, then run matriarchctl restart --pending'

/** What kept a restore test from running or from storing its result. It says nothing about the backup. */
interface TestTrouble {
  readonly reason: string
  readonly retryAt: Instant
}

/** The work that is running. `look` means listing the repository, and is also the name that the REST API shows for that. */
interface Task {
  readonly work: BackupWork | 'look'
  readonly sinceMs: number
  readonly abort: AbortController
  /** The task began while this member was the leader. */
  readonly leads: boolean
}

/**
 * Every member has a scheduler, but only the leader's and that of the testing replica do any work. Each run decides from the repository what is due,
 * so a new leader needs nothing from the old one.
 */
export class BackupScheduler implements BackupApi {
  readonly #parts: KeeperParts
  readonly #meter: ProgressMeter
  readonly #windowWatch: WindowWatch
  readonly #claim: RepositoryClaim
  #writerEntryRenewedMs = 0
  #task: Task | null = null
  /** The state of the last work that a user requested, for the report. */
  #requested: RequestedWork | null = null
  /** At the last check of its role, this member had backups to make or to test. */
  #hadDuty = false
  /** Work that a user has requested and that no run has begun yet. */
  #pendingRequest: BackupWork | null = null
  #repository: Repository | null = null
  /** When the repository was last listed. */
  #listedMs: number | null = null
  /** The last failure, for the report. `#hasRunFailed` says whether the current run has failed, and so is followed by a backoff. */
  #failure: { readonly work: BackupWork | 'look'; readonly atMs: number; readonly reason: string } | null = null
  #hasRunFailed = false
  /** When this cluster may take the repository over from its former writer. It is set only if the current run found that it has to wait. */
  #takeOverDueMs: number | undefined
  #testTrouble: TestTrouble | null = null
  /** Why old backups could not be deleted at the last attempt. */
  #expiryTrouble: string | null = null
  /** The host of the repository makes the backups; this member only monitors them. */
  #isMadeElsewhere = false
  /** The newest backup at the time when old backups were last expired. */
  #expiredFor: string | null = null
  /** The newest backup at the time when missing history files were last archived. */
  #historiesArchivedFor: string | undefined
  /** The number of failures since the agent started, for the metrics. */
  #failures = 0

  constructor(parts: KeeperParts) {
    this.#parts = parts
    this.#meter = new ProgressMeter(parts.clock)
    this.#claim = new RepositoryClaim(() => parts.clock.now())
    this.#windowWatch = new WindowWatch(parts.clock, parts.reader)
  }

  get storage(): StorageKeeper | undefined {
    return this.#parts.storage
  }

  get running(): RunningWork | null {
    const [work, progress] = [this.#task?.work ?? 'look', this.#meter.current]
    if (work === 'look' || !progress) return null
    return { operation: work === 'test' ? 'test restore' : `${work} backup`, ...progress }
  }

  readonly job: Job = { key: () => this.#adaptToRole(), run: () => this.#run() }

  /**
   * Cancels work that this member may no longer do.
   * @returns a key that describes the member's duty, or `null` if it has none
   */
  #adaptToRole(): string | null {
    const { plan, leads, tests, timeline, archiving } = this.#parts.facts()
    const hasDuty = plan !== null && (leads || tests)
    if (!hasDuty && this.#hadDuty) this.#clearState()
    this.#hadDuty = hasDuty
    if (!leads && this.#windowWatch.window) this.#forgetWindow(null)
    const work = this.#task?.work
    // A backup is cancelled when this member gains or loses the lead. A restore test or a listing goes on while the member has any duty.
    if (!hasDuty || (leads !== this.#task?.leads && work !== 'test' && work !== 'look')) this.#task?.abort.abort()
    // A new key starts a run at once. So a corrected `backup` section, a promotion or the restart that turns archiving on does not wait for the
    // backoff.
    return hasDuty ? JSON.stringify([plan, leads, leads && [timeline, archiving === null]]) : null
  }

  end(): void {
    this.storage?.end()
    this.#task?.abort.abort()
  }

  /** Accepts a user's request for a backup or a restore test, and starts a run for it. */
  begin(work: BackupWork): RequestAnswer {
    const { plan, leads } = this.#parts.facts()
    if (!plan) return { ok: false, text: 'the dynamic configuration has no section backup' }
    if (work !== 'test' && !leads) return { ok: false, text: 'only the leader makes backups' }
    if (this.#task && this.#task.work !== 'look')
      return { ok: false, text: `${WORK_NAMES[this.#task.work]} is under way` }
    this.#pendingRequest = work
    this.#requested = { work, state: 'running', reason: null }
    // So `#adaptToRole` clears up after the request if the member turns out to have no duty.
    this.#hadDuty = true
    void this.#parts.runTask('backups')
    return { ok: true, text: `${WORK_NAMES[work]} has begun` }
  }

  /** Waits until the WAL written so far is in the archive. */
  async archive({ signal }: Budget): Promise<RequestAnswer> {
    if (!this.#parts.facts().leads) return { ok: false, text: 'only the leader can do that' }
    const obstacle = await this.#parts.archiveWal(signal)
    return obstacle === null ? { ok: true, text: 'archived' } : { ok: false, text: obstacle }
  }

  async report({ signal }: Budget): Promise<JsonObject | null> {
    const { clock } = this.#parts
    const facts = this.#parts.facts()
    const { plan, scope, archiving, leads } = facts
    if (!plan) return null
    // The cached list of backups expires, because others change the repository too: a user, or a replica that stores the result of a restore test.
    const isOld = this.#listedMs === null || clock.wallMs() - this.#listedMs > FRESH_MS
    if (isOld && !this.#task && (leads || facts.tests))
      await Promise.race([this.#parts.runTask('backups'), clock.sleep(REPORT_WAIT_MS, signal)])
    return backupReport({
      stanza: plan.stanza ?? scope,
      plan,
      leads,
      nowMs: this.#parts.clock.wallMs(),
      repository: this.#repository,
      askedMs: this.#listedMs,
      running: this.#task && this.#task.work !== 'look' ? { work: this.#task.work, sinceMs: this.#task.sinceMs } : null,
      progress: this.#meter.current,
      requested: this.#requested,
      failure: this.#failure,
      archiving,
      window: this.#windowWatch.window,
      wal: this.#windowWatch.verdict,
    })
  }

  /** The figures for the metrics, which only the leader reports. A backup that has failed a restore test does not count (`soundBackups`). */
  figures(): BackupFigures | null {
    const { plan, leads } = this.#parts.facts()
    if (!plan || !leads || !this.#repository) return null
    const nowMs = this.#parts.clock.wallMs()
    const age = (ms: number | undefined): number | null =>
      ms === undefined ? null : Math.max(0, Math.round((nowMs - ms) / 1000))
    const backups = soundBackups(this.#repository.backups)
    const passedTestTimes = backups.flatMap(({ test }) => (test && test.problem === null ? [test.atMs] : []))
    return {
      ageSeconds: age(backups.at(-1)?.stopMs),
      fullAgeSeconds: age(backups.findLast(({ type }) => type === 'full')?.stopMs),
      testAgeSeconds: age(passedTestTimes.length === 0 ? undefined : Math.max(...passedTestTimes)),
      failures: this.#failures,
      window: this.#windowWatch.window,
    }
  }

  #clearState(): void {
    this.#repository = null
    this.#listedMs = null
    this.#failure = null
    this.#testTrouble = null
    this.#expiryTrouble = null
    this.#isMadeElsewhere = false
    if (this.#pendingRequest !== null)
      this.#requested = { work: this.#pendingRequest, state: 'failed', reason: CANCELLED }
    this.#pendingRequest = null
    this.#parts.problems.report('backup_fails', null)
    this.#forgetWindow(null)
  }

  /** @param reason why the recovery window is unknown. If it is given, a gap that was found in the archive stays reported */
  #forgetWindow(reason: string | null): void {
    this.#windowWatch.forget(reason)
    if (reason === null) this.#parts.problems.report('archive_gap', null)
  }

  async #run(): Promise<TaskOutcome> {
    const { clock } = this.#parts
    const facts = this.#parts.facts()
    const { plan } = facts
    if (!plan) return {}
    const abort = new AbortController()
    const setTask = (work: Task['work']): void => {
      this.#task = { work, sinceMs: clock.wallMs(), abort, leads: facts.leads }
    }
    const requestedWork = this.#pendingRequest
    setTask(requestedWork ?? 'look')
    this.#pendingRequest = null
    this.#hasRunFailed = false
    this.#takeOverDueMs = undefined
    const failuresBefore = this.#failures
    try {
      await this.#step(facts, plan, requestedWork, setTask, abort.signal)
    } catch (error) {
      this.#reportFailure(this.#task?.work ?? 'look', errorText(error))
    } finally {
      this.#task = null
      this.#meter.end()
    }
    // Requested work has failed if it was cancelled, if this run has counted a failure, or if the restore test has found the backup bad.
    if (requestedWork !== null) {
      const failure = this.#failures > failuresBefore ? (this.#failure?.reason ?? null) : null
      const reason = abort.signal.aborted
        ? CANCELLED
        : (failure ?? (requestedWork === 'test' ? this.#testFailure() : null))
      this.#requested = { work: requestedWork, state: reason === null ? 'done' : 'failed', reason }
    }
    return this.#outcome(plan, abort.signal.aborted)
  }

  /** The repository is listed again when a backup comes due, and at the task's interval at the latest. */
  #outcome(plan: BackupPlan, wasCancelled: boolean): TaskOutcome {
    const failed = this.#hasRunFailed
    if (this.#pendingRequest !== null || (wasCancelled && !failed)) return { failed, nextMs: 0 }
    const { everyMs } = TASKS.backups
    const nowMs = this.#parts.clock.wallMs()
    // The next run comes when the repository may be taken over. The backoff after a failure could delay that by an hour.
    if (this.#takeOverDueMs !== undefined) return { failed, nextMs: Math.min(this.#takeOverDueMs - nowMs, everyMs) }
    if (failed) return { failed }
    const due = this.#repository ? dueBackup(plan, this.#repository, nowMs, this.#windowWatch.verdict) : null
    const isMadeByOthers = this.#isExternal(plan) || plan.isFromStandby === true
    // If nothing is due, the wait lasts until the next backup. A backup that is due already begins at once, unless another host makes it.
    const waitMs = due?.kind === 'nothing' ? due.next.atMs - nowMs : isMadeByOthers ? everyMs : 0
    // While the recovery window does not reach the present (`isUnsettled`), the archive is checked again sooner.
    return { nextMs: Math.min(waitMs, this.#windowWatch.isUnsettled ? GAP_PATIENCE_MS : everyMs) }
  }

  /** Why the newest backup has not passed its restore test, or `null` if no fault is stored with it. */
  #testFailure(): string | null {
    const newest = this.#repository?.backups.at(-1)
    return newest ? (newest.test?.problem ?? null) : 'there is no backup to test'
  }

  /**
   * The stages of one run:
   * 1. List the repository.
   * 2. Make the backup that is requested or due, if that is this member's job. A backup that succeeds or fails ends the run.
   * 3. On the leader, expire the backups that a standby's backup has superseded.
   * 4. Report an overdue backup of the repository's host, which also ends the run.
   * 5. Make the restore test that is requested or due.
   * @param setTask records which work is running now
   */
  async #step(
    facts: BackupFacts,
    plan: BackupPlan,
    requestedWork: BackupWork | null,
    setTask: (work: BackupWork) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, log } = this.#parts
    const tool = this.#parts.tool(plan, facts.scope)
    const repository = await this.#list(tool, facts, signal, requestedWork === null)
    if (!repository || signal.aborted) return
    // The `verdict` of the last check of the WAL archive says which backups can be restored. A gap in the archive can make a new backup due.
    const due = dueBackup(plan, repository, clock.wallMs(), this.#windowWatch.verdict)
    const type: BackupType | null =
      requestedWork === 'full' || requestedWork === 'incremental'
        ? requestedWork
        : due.kind === 'backup'
          ? due.type
          : null
    // With `from_standby`, a scheduled backup is left to the member that runs the restore tests. That is the leader if there is no replica.
    const isForStandby = requestedWork === null && isLeftToStandby(plan, repository, clock.wallMs())
    // A replica that has replayed nothing since the newest backup is stuck. It would back up the same state again and again, and each backup would
    // look fresh.
    const isStuck = facts.replayedLsn !== null && facts.replayedLsn <= (repository.backups.at(-1)?.stopLsn ?? 0)
    const isThisMembersJob = isForStandby ? facts.tests && !isStuck : facts.leads
    if (
      isThisMembersJob &&
      type !== null &&
      requestedWork !== 'test' &&
      !(this.#isExternal(plan) && requestedWork === null)
    ) {
      // No backup is taken until `archive_mode` is in effect, because it could not be restored without its WAL.
      if (facts.leads && this.#parts.facts().archiving === null) return this.#reportFailure('look', NOT_ARCHIVING)
      setTask(type)
      log.info(`${WORK_NAMES[type]} begins`)
      const { report } = this.#meter
      report(tool.name)
      if (facts.leads) await this.#parts.awaitCheckpoint(signal)
      if (signal.aborted) return
      const outcome = await tool.backup(type, facts.source, signal, (amount) => report(tool.name, amount))
      this.#meter.end()
      if (signal.aborted) return
      if (outcome.kind === 'failed') return this.#reportFailure(type, withBrokenRepository(outcome.reason, repository))
      this.#isMadeElsewhere = outcome.kind === 'elsewhere'
      if (outcome.kind === 'done') {
        log.info(`${WORK_NAMES[type]} is done`)
        if (facts.leads) await this.#expire(tool, plan, signal)
        if (!(await this.#list(tool, facts, signal))) return
        return this.#reportSuccess()
      }
      log.info('Only the host of the repository makes backups')
      if (requestedWork !== null)
        return this.#reportFailure(type, 'only the host of the repository makes backups: begin it there')
    }
    // With `from_standby`, a backup ends before its WAL is archived, and cannot be restored until then. So the leader expires older backups only once
    // the archive has the WAL of the newest one.
    const label = repository.backups.at(-1)?.label ?? ''
    if (
      plan.isFromStandby &&
      facts.leads &&
      label !== this.#expiredFor &&
      this.#windowWatch.verdict?.restorable.has(label)
    ) {
      await this.#expire(tool, plan, signal)
      if (this.#expiryTrouble === null) this.#expiredFor = label
    }
    // If the repository's host makes the backups, this member only reports one that is late by more than a grace period.
    const overdue = this.#isExternal(plan) ? dueBackup(plan, repository, clock.wallMs() - OTHER_HOST_GRACE_MS) : null
    if (overdue?.kind === 'backup')
      return this.#reportFailure(
        overdue.type,
        `the host of the repository has not made the one that was due at ${printUtcSeconds(overdue.sinceMs)}`,
      )
    const newest = repository.backups.at(-1) ?? null
    const isTooEarly = this.#testTrouble !== null && clock.now() < this.#testTrouble.retryAt
    const planned = facts.tests && !isTooEarly ? dueTest(plan, repository, clock.wallMs()) : null
    const candidate = requestedWork === 'test' ? newest : planned
    if (candidate) {
      setTask('test')
      this.#testTrouble = await this.#test(tool, repository, candidate, requestedWork !== null, signal)
      if (signal.aborted || !(await this.#list(tool, facts, signal))) return
    }
    this.#reportSuccess()
  }

  /** Whether the repository's own host makes the backups, as configured or as the tool has answered. */
  #isExternal(plan: BackupPlan): boolean {
    return plan.isExternal ?? this.#isMadeElsewhere
  }

  async #expire(tool: BackupTool, { retention }: BackupPlan, signal: AbortSignal): Promise<void> {
    const outcome = retention && (await tool.expire?.(retention, this.#parts.clock.wallMs(), signal))
    const hasFailed = outcome?.kind === 'failed' && !signal.aborted
    this.#expiryTrouble = hasFailed ? `old backups cannot be deleted: ${outcome.reason}` : null
  }

  /** @returns what prevented the test or the storing of its result. A fault of the backup itself is stored with the backup */
  async #test(
    tool: BackupTool,
    repository: Repository,
    backup: Backup,
    isRequested: boolean,
    signal: AbortSignal,
  ): Promise<TestTrouble | null> {
    const { clock, log, reader } = this.#parts
    const trouble = (reason: string, pauseMs: number): TestTrouble | null => {
      if (signal.aborted) return null
      this.#failures += 1
      this.#failure = { work: 'test', atMs: clock.wallMs(), reason }
      return { reason, retryAt: later(clock.now(), pauseMs) }
    }
    const { source, timeline, replayedLsn, unarchived } = this.#parts.facts()
    const archive = await reader.read(tool, repository, timeline, signal)
    if (typeof archive === 'string') return trouble(`no test restore was made: ${archive}`, UNREADABLE_PAUSE_MS)
    const goal = replayGoal(withoutEarlyArrivals(archive, unarchived), backup, { timeline, replayedLsn })
    if ('obstacle' in goal) {
      // If the archive allows no restore test, only a test that a user requested reports that. A scheduled test is skipped silently, because the
      // leader reports a lasting gap in the archive and makes a new backup, which is then tested.
      return isRequested ? trouble(`no test restore was made: ${goal.obstacle}`, UNREADABLE_PAUSE_MS) : null
    }
    const outcome = await this.#parts.test(tool, backup, goal, source, signal, this.#meter.report)
    if (outcome.kind === 'not made') return trouble(`no test restore was made: ${outcome.reason}`, NOT_RUN_PAUSE_MS)
    const problem = outcome.kind === 'bad' ? outcome.reason : null
    log.info(`${backup.label} was restored: ${problem ?? 'it is good'}`)
    const stored = await tool.recordTest(backup, { atMs: clock.wallMs(), problem }, signal)
    if (stored.kind === 'done') return null
    const found = problem === null ? 'is good' : `cannot be used: ${problem}`
    return trouble(
      `the backup ${backup.label} ${found}, but that cannot be kept with it: ${stored.reason}`,
      UNSTORED_PAUSE_MS,
    )
  }

  /**
   * Lists the repository. The leader also checks the WAL archive, and reports a gap in it.
   * @param withWal false skips that check, for requested work, which should not wait for the listing of a large archive
   * @returns `null` if the repository is unreadable or another cluster's. The reason has then been reported, and the recovery window is unknown
   */
  async #list(tool: BackupTool, facts: BackupFacts, signal: AbortSignal, withWal = true): Promise<Repository | null> {
    const { clock, log, problems } = this.#parts
    const found = await this.#readRepository(tool, facts, signal)
    if (!found && !signal.aborted && facts.leads) this.#forgetWindow(this.#failure?.reason ?? null)
    if (!found) return null
    const { leads, timeline, archiving, unarchived, binDir, source } = this.#parts.facts()
    if (leads && withWal) {
      await this.#archiveMissingHistories(tool, found, signal)
      const present = { timeline, isArchiving: archiving?.state === 'working', binDir, dataDir: source.dataDir }
      await this.#windowWatch.refresh(tool, found, { ...present, unarchived }, signal)
      // `unknown` is the reason why the recovery window could not be found. Only a known window raises or clears the problem.
      if (this.#windowWatch.window?.unknown === null)
        problems.report('archive_gap', this.#windowWatch.problem, (text) => log.error(text))
    }
    if (signal.aborted) return null
    // The backup list is published only after the recovery window, or the report would show a backup that the window lacks.
    this.#repository = found
    this.#listedMs = clock.wallMs()
    return found
  }

  /** Runs once for each backup, so a failure is retried after the next backup. */
  async #archiveMissingHistories(tool: BackupTool, repository: Repository, signal: AbortSignal): Promise<void> {
    const { timeline, source } = this.#parts.facts()
    const newest = repository.backups.at(-1)?.label
    if (timeline === null || newest === this.#historiesArchivedFor) return
    const outcome = await tool.completeHistories?.(repository, { dataDir: source.dataDir, timeline }, signal)
    if (signal.aborted) return
    this.#historiesArchivedFor = newest
    if (outcome?.kind === 'failed')
      this.#parts.log.warning(`The archive may lack the history file of a backup's timeline: ${outcome.reason}`)
  }

  /**
   * Lists the backups, and makes sure that this cluster may use the repository:
   * 1. In a cluster that began as a copy, the leader checks whether it may claim the repository (claim.ts), and a replica whether that is done.
   * 2. The leader creates a missing stanza, or upgrades that of the former major version.
   * 3. A repository that is broken or holds another database is refused.
   * 4. The leader of a copy adds or renews the cluster's entry in the list of writers.
   * @returns `null` if the repository cannot be used, or if the run was cancelled
   */
  async #readRepository(tool: BackupTool, facts: BackupFacts, signal: AbortSignal): Promise<Repository | null> {
    const { clock, log } = this.#parts
    const read = async (): Promise<Repository | null> => {
      const outcome = await tool.list(signal)
      if (signal.aborted) return null
      if (outcome.kind === 'unknown') {
        this.#reportFailure('look', `the repository cannot be read: ${outcome.reason}`)
        return null
      }
      return outcome.repository
    }
    const refuse = (repository: Repository, reason: string, isCopyRefused = false): null => {
      this.#repository = repository
      this.#listedMs = clock.wallMs()
      this.#reportFailure('look', reason, isCopyRefused)
      return null
    }
    // This cluster must not report the backups of another cluster.
    const refuseForeign = (repository: Repository, reason: string): null => refuse(withoutBackups(repository), reason)
    let found = await read()
    const claimant = await this.#parts.claimant()
    // Only a cluster that began as a copy has a `mark`. `isUnlisted` says that the repository's list of writers lacks the ID in that mark.
    const mark = claimant?.mark
    let isUnlisted = false
    if (found && found.problem === null && claimant && mark) {
      const given = {
        ...claimant,
        repository: found,
        takeOverMs: facts.plan?.takeOverMs ?? null,
        nowMs: clock.wallMs(),
      }
      if (facts.leads) {
        const claim = await this.#claim.examine(tool, given, signal)
        if (signal.aborted) return null
        isUnlisted = claim.kind !== 'listed'
        if (claim.kind === 'refused') this.#takeOverDueMs = claim.untilMs
        const mismatch = isUnlisted ? repositoryMismatch(found, facts, tool) : null
        const obstacle = mismatch ?? (claim.kind === 'refused' ? claim.reason : null)
        await this.#parts.recordWriterRefusal(obstacle !== null)
        if (obstacle !== null) return refuse(withoutBackups(found), obstacle, mismatch === null && 'isForeign' in claim)
      } else {
        const writers = await tool.writers.list(signal)
        // A replica has nothing to test, and nothing to report, until its leader has listed this cluster as a writer of the repository.
        if (typeof writers === 'string' || !writers.includes(mark.id)) found = withoutBackups(found)
      }
    }
    // The stanza still describes the database from before an upgrade in place or its rollback. A repository without a `database` has no stanza yet.
    const needsStanzaUpgrade = found?.database && found.database.systemIdentifier === facts.formerSystemIdentifier
    if (
      found &&
      (!found.database || found.lacksStanza || needsStanzaUpgrade) &&
      found.problem === null &&
      facts.leads &&
      tool.createStanza
    ) {
      log.info(
        needsStanzaUpgrade
          ? `The cluster has another major version: the stanza ${tool.stanza} follows it`
          : `The repository has no stanza ${tool.stanza} yet: it is made`,
      )
      const made = await tool.createStanza(facts.source, signal, needsStanzaUpgrade ? 'upgrade' : 'create')
      const failure = needsStanzaUpgrade ? `upgraded (${pgBackRestNeeded(facts.major)})` : 'made'
      if (made.kind === 'failed') return refuse(found, `the stanza ${tool.stanza} cannot be ${failure}: ${made.reason}`)
      found = await read()
    }
    if (!found) return null
    if (found.problem !== null) return refuse(found, found.problem)
    const foreign = repositoryMismatch(found, facts, tool)
    if (foreign !== null) return refuseForeign(found, foreign)
    if (mark && isUnlisted) {
      const obstacle = await this.#claim.registerAsWriter(tool, mark.id, signal)
      if (obstacle !== null) return refuseForeign(found, obstacle)
      log.info('This cluster is a copy, and the repository now lists it as a writer')
    } else if (
      mark &&
      facts.leads &&
      (needsStanzaUpgrade || clock.wallMs() - this.#writerEntryRenewedMs > WRITER_ENTRY_RENEW_MS)
    ) {
      // This cluster's entry in the list of writers is written again, or it would expire with the WAL of an earlier major version or by a
      // lifecycle rule of the bucket.
      if ((await tool.writers.add(mark.id, signal)).kind === 'done') this.#writerEntryRenewedMs = clock.wallMs()
    }
    // The backups that the repository's former writer has made are marked as inherited. They can be restored, but do not protect this cluster.
    return mark ? withInherited(found, mark) : found
  }

  /**
   * Ends a run that has not failed. The problem `backup_fails` remains if the last tested backup is bad, a test or the expiry had trouble, another
   * repository of pgBackRest is broken, or the recovery window is unknown.
   */
  #reportSuccess(): void {
    if (this.#testTrouble === null) this.#failure = null
    const { log, problems } = this.#parts
    const tested = this.#repository?.backups.findLast(({ test }) => test !== null)
    const damage = tested?.test?.problem ?? null
    const trouble = this.#testTrouble?.reason ?? this.#expiryTrouble ?? this.#repository?.otherProblem
    const error = trouble ?? this.#windowWatch.window?.unknown ?? null
    const upkeep: Observed<'backup_fails'> | null = error === null ? null : { case: 'upkeep', error }
    const problem =
      tested && damage !== null ? { case: 'bad_backup' as const, label: tested.label, error: damage } : upkeep
    problems.report('backup_fails', problem, (text) => log.error(text))
  }

  #reportFailure(work: BackupWork | 'look', reason: string, isCopyRefused = false): void {
    const { clock, log, problems } = this.#parts
    this.#failures += 1
    this.#failure = { work, atMs: clock.wallMs(), reason }
    this.#hasRunFailed = true
    const reasons = isCopyRefused ? (['copy_refused'] as const) : []
    problems.report('backup_fails', { case: 'failed', work, error: reason, reasons }, (text) => log.error(text))
  }
}

/** The repository without its backups, including those from before a major upgrade (`earlier`). */
function withoutBackups({ earlier: _earlier, ...repository }: Repository): Repository {
  return { ...repository, backups: [] }
}

/**
 * Adds the error of another pgBackRest repository (`otherProblem`) to the reason for a failed backup, because pgBackRest only says that WAL was not
 * archived in time.
 */
function withBrokenRepository(reason: string, { otherProblem }: Repository): string {
  if (otherProblem === undefined) return reason
  return `${otherProblem}. WAL archiving stops for all repositories until you repair it or remove it from pgbackrest.conf. ${reason}`
}

const WORK_NAMES: Readonly<Record<BackupWork, string>> = {
  full: 'a full backup',
  incremental: 'an incremental backup',
  test: 'a test restore',
}
