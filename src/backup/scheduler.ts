/**
 * Schedules a cluster's backups and restore tests inside the agent. Each run:
 * 1. lists the backup repository, and checks that it is this cluster's;
 * 2. on the leader, checks the WAL archive to find the recovery window, the times to which a restore is possible;
 * 3. makes the backup, or else the restore test, that is requested or due.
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
import type { Budget } from '../ports/clock.ts'
import type { RequestAnswer } from '../ports/request-answer.ts'
import { type Job, type RunTask, type TaskOutcome } from '../ports/scheduler.ts'
import type { ArchiveReader } from './archive-reader.ts'
import { dueBackup, dueTest, isLeftToStandby, OTHER_HOST_GRACE_MS } from './core/due.ts'
import { backupReport, type Failure, type RequestedWork, type Work } from './core/report.ts'
import type { Backup, BackupType, Repository } from './core/repository.ts'
import { soundBackups } from './core/sound.ts'
import { withoutEarlyArrivals } from './core/wal-archive.ts'
import { type ReplayGoal, replayGoal } from './core/window.ts'
import { type OpenerFacts, type OpenerParts, RepositoryOpener } from './open-repository.ts'
import type { StorageKeeper } from './storage/keeper.ts'
import type { TestOutcome } from './test-restore.ts'
import type { BackupSource, BackupTool } from './tools/port.ts'
import { GAP_PATIENCE_MS, WindowWatch } from './window-watch.ts'

/** What the agent knows at this moment. */
export interface BackupFacts extends OpenerFacts {
  readonly scope: string
  /** Such a member also makes the backups of `from_standby`. It is a replica if the cluster has one. */
  readonly runsRestoreTests: boolean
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

export interface SchedulerParts extends OpenerParts {
  readonly problems: MemberProblems
  readonly facts: () => BackupFacts
  readonly runTask: RunTask
  /** Maintains the tool's configuration file, on every member. */
  readonly storage?: StorageKeeper
  readonly tool: (plan: BackupPlan, scope: string) => BackupTool
  readonly reader: Pick<ArchiveReader, 'read' | 'lastCommit'>
  /** @returns the reason why the WAL written so far is not in the archive, or `null` if it is */
  readonly archiveWal: (signal: AbortSignal) => Promise<string | null>
  /** Asks the server. Just after a promotion, the fact `archiving` is still that of a standby. */
  readonly isArchivingOn: (signal: AbortSignal) => Promise<boolean>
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

const CANCELLED = 'cancelled: the member has changed its role, or is stopping'
const NOT_ARCHIVING =
  'archive_mode is not in effect or archive_command does nothing, and a backup cannot be restored without its WAL. Set them, then run matriarchctl restart --pending'

/** What kept a restore test from running or from storing its result. It says nothing about the backup. */
interface TestTrouble {
  readonly reason: string
  readonly retryAt: Instant
}

/** The work that is running. */
interface Task {
  readonly work: Work
  readonly sinceMs: number
  readonly abort: AbortController
  readonly beganAsLeader: boolean
}

/** What the stages of one run share. */
interface Run {
  readonly facts: BackupFacts
  readonly plan: BackupPlan
  readonly tool: BackupTool
  /** The work that a user has asked for, or `null` for a scheduled run. */
  readonly requested: BackupWork | null
  readonly setTask: (work: BackupWork) => void
  readonly signal: AbortSignal
}

/**
 * Every member has a scheduler, but only the leader's and that of the testing replica do any work. Each run decides from the repository what is due,
 * so a new leader needs nothing from the old one.
 */
export class BackupScheduler implements BackupApi {
  readonly #parts: SchedulerParts
  readonly #meter: ProgressMeter
  readonly #windowWatch: WindowWatch
  readonly #opener: RepositoryOpener
  #task: Task | null = null
  #lastRequest: RequestedWork | null = null
  /** At the last check of its role, this member had backups to make or to test. */
  #hadDuty = false
  /** Work that a user has requested and that no run has begun yet. */
  #pendingRequest: BackupWork | null = null
  #repository: Repository | null = null
  #listedMs: number | null = null
  #lastFailure: Failure | null = null
  /** A run that has failed is followed by a backoff. */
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

  constructor(parts: SchedulerParts) {
    this.#parts = parts
    this.#meter = new ProgressMeter(parts.clock)
    this.#opener = new RepositoryOpener(parts)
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
    const { plan, leads, runsRestoreTests, timeline, archiving } = this.#parts.facts()
    const hasDuty = plan !== null && (leads || runsRestoreTests)
    if (!hasDuty && this.#hadDuty) this.#clearState()
    this.#hadDuty = hasDuty
    if (!leads && this.#windowWatch.window) this.#forgetWindow(null)
    const work = this.#task?.work
    // A backup is cancelled when this member gains or loses the lead. A restore test or a listing goes on while the member has any duty.
    if (!hasDuty || (leads !== this.#task?.beganAsLeader && work !== 'test' && work !== 'look'))
      this.#task?.abort.abort()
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
    this.#lastRequest = { work, state: 'running', reason: null }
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
    if (isOld && !this.#task && (leads || facts.runsRestoreTests))
      await Promise.race([this.#parts.runTask('backups'), clock.sleep(REPORT_WAIT_MS, signal)])
    return backupReport({
      stanza: plan.stanza ?? scope,
      plan,
      leads,
      nowMs: clock.wallMs(),
      repository: this.#repository,
      listedMs: this.#listedMs,
      running: this.#task && this.#task.work !== 'look' ? { work: this.#task.work, sinceMs: this.#task.sinceMs } : null,
      progress: this.#meter.current,
      requested: this.#lastRequest,
      failure: this.#lastFailure,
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
    this.#lastFailure = null
    this.#testTrouble = null
    this.#expiryTrouble = null
    this.#isMadeElsewhere = false
    if (this.#pendingRequest !== null)
      this.#lastRequest = { work: this.#pendingRequest, state: 'failed', reason: CANCELLED }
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
    const setTask = (work: Work): void => {
      this.#task = { work, sinceMs: clock.wallMs(), abort, beganAsLeader: facts.leads }
    }
    const requestedWork = this.#pendingRequest
    setTask(requestedWork ?? 'look')
    this.#pendingRequest = null
    this.#hasRunFailed = false
    this.#takeOverDueMs = undefined
    const failuresBefore = this.#failures
    try {
      const tool = this.#parts.tool(plan, facts.scope)
      await this.#runStages({ facts, plan, tool, requested: requestedWork, setTask, signal: abort.signal })
    } catch (error) {
      this.#reportFailure(this.#task?.work ?? 'look', errorText(error))
    } finally {
      this.#task = null
      this.#meter.end()
    }
    // Requested work has failed if it was cancelled, if this run has counted a failure, or if the restore test has found the backup bad.
    if (requestedWork !== null) {
      const failure = this.#failures > failuresBefore ? (this.#lastFailure?.reason ?? null) : null
      const reason = abort.signal.aborted
        ? CANCELLED
        : (failure ?? (requestedWork === 'test' ? this.#testFailure() : null))
      this.#lastRequest = { work: requestedWork, state: reason === null ? 'done' : 'failed', reason }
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
    // While the recovery window does not reach the present, the archive is checked again sooner.
    return { nextMs: Math.min(waitMs, this.#windowWatch.isUnsettled ? GAP_PATIENCE_MS : everyMs) }
  }

  /** Why the newest backup has not passed its restore test, or `null` if no fault is stored with it. */
  #testFailure(): string | null {
    const newest = this.#repository?.backups.at(-1)
    return newest ? (newest.test?.problem ?? null) : 'there is no backup to test'
  }

  async #runStages(run: Run): Promise<void> {
    const { facts, plan, requested, signal } = run
    const { clock, log } = this.#parts
    // Requested work should not wait for the listing of a large archive.
    const repository = await this.#list(run, { checksArchive: requested === null })
    if (!repository || signal.aborted) return
    const type = this.#backupToMake(run, repository)
    if (type !== null) {
      if ((await this.#backUp(run, repository, type)) === 'ended') return
      log.info('Only the host of the repository makes backups')
      if (requested !== null)
        return this.#reportFailure(type, 'only the host of the repository makes backups: begin it there')
    }
    if (plan.isFromStandby && facts.leads) await this.#expireAfterStandbyBackup(run, repository)
    // If the repository's host makes the backups, this member only reports one that is late by more than a grace period.
    const overdue = this.#isExternal(plan) ? dueBackup(plan, repository, clock.wallMs() - OTHER_HOST_GRACE_MS) : null
    if (overdue?.kind === 'backup')
      return this.#reportFailure(
        overdue.type,
        `the host of the repository has not made the one that was due at ${printUtcSeconds(overdue.sinceMs)}`,
      )
    const backup = this.#backupToTest(run, repository)
    if (backup) {
      run.setTask('test')
      this.#testTrouble = await this.#test(run, repository, backup)
      if (signal.aborted || !(await this.#list(run))) return
    }
    this.#reportSuccess()
  }

  /** The backup that is requested or due, if it is this member's job. */
  #backupToMake({ facts, plan, requested }: Run, repository: Repository): BackupType | null {
    if (requested !== null) return requested !== 'test' && facts.leads ? requested : null
    const nowMs = this.#parts.clock.wallMs()
    const due = dueBackup(plan, repository, nowMs, this.#windowWatch.verdict)
    if (due.kind !== 'backup' || this.#isExternal(plan)) return null
    if (!isLeftToStandby(plan, repository, nowMs)) return facts.leads ? due.type : null
    // A replica that has replayed nothing since the newest backup would back up the same state again and again, and each backup would look fresh.
    const isStuck = facts.replayedLsn !== null && facts.replayedLsn <= (repository.backups.at(-1)?.stopLsn ?? 0)
    return facts.runsRestoreTests && !isStuck ? due.type : null
  }

  #backupToTest({ facts, plan, requested }: Run, repository: Repository): Backup | null {
    if (requested === 'test') return repository.backups.at(-1) ?? null
    const { clock } = this.#parts
    const isTooEarly = this.#testTrouble !== null && clock.now() < this.#testTrouble.retryAt
    return facts.runsRestoreTests && !isTooEarly ? dueTest(plan, repository, clock.wallMs()) : null
  }

  /** Makes the backup and reports its result, which ends the run, unless the tool answers that backups are made `elsewhere`. */
  async #backUp(run: Run, repository: Repository, type: BackupType): Promise<'ended' | 'elsewhere'> {
    const { facts, tool, signal } = run
    const { log } = this.#parts
    if (facts.leads && this.#parts.facts().archiving === null && !(await this.#parts.isArchivingOn(signal))) {
      this.#reportFailure('look', NOT_ARCHIVING)
      return 'ended'
    }
    run.setTask(type)
    log.info(`${WORK_NAMES[type]} begins`)
    const { report } = this.#meter
    report(tool.name)
    if (facts.leads) await this.#parts.awaitCheckpoint(signal)
    if (signal.aborted) return 'ended'
    const outcome = await tool.backup(type, facts.source, signal, (amount) => report(tool.name, amount))
    this.#meter.end()
    if (signal.aborted) return 'ended'
    if (outcome.kind === 'failed') {
      this.#reportFailure(type, withBrokenRepository(outcome.reason, repository))
      return 'ended'
    }
    this.#isMadeElsewhere = outcome.kind === 'elsewhere'
    if (this.#isMadeElsewhere) return 'elsewhere'
    log.info(`${WORK_NAMES[type]} is done`)
    if (facts.leads) await this.#expire(run)
    if (await this.#list(run)) this.#reportSuccess()
    return 'ended'
  }

  /** A standby's backup ends before its WAL is archived, and cannot be restored until then. So older backups are kept until the archive has that WAL. */
  async #expireAfterStandbyBackup(run: Run, { backups }: Repository): Promise<void> {
    const label = backups.at(-1)?.label ?? ''
    if (label === this.#expiredFor || !this.#windowWatch.verdict?.restorable.has(label)) return
    await this.#expire(run)
    if (this.#expiryTrouble === null) this.#expiredFor = label
  }

  /** Whether the repository's own host makes the backups, as configured or as the tool has answered. */
  #isExternal(plan: BackupPlan): boolean {
    return plan.isExternal ?? this.#isMadeElsewhere
  }

  async #expire({ tool, plan: { retention }, signal }: Run): Promise<void> {
    const outcome = retention && (await tool.expire?.(retention, this.#parts.clock.wallMs(), signal))
    const hasFailed = outcome?.kind === 'failed' && !signal.aborted
    this.#expiryTrouble = hasFailed ? `old backups cannot be deleted: ${outcome.reason}` : null
  }

  /** @returns what prevented the test or the storing of its result. A fault of the backup itself is stored with the backup */
  async #test({ tool, requested, signal }: Run, repository: Repository, backup: Backup): Promise<TestTrouble | null> {
    const { clock, log, reader } = this.#parts
    const trouble = (reason: string, pauseMs: number): TestTrouble | null => {
      if (signal.aborted) return null
      this.#failures += 1
      this.#lastFailure = { work: 'test', atMs: clock.wallMs(), reason }
      return { reason, retryAt: later(clock.now(), pauseMs) }
    }
    const { source, timeline, replayedLsn, unarchived } = this.#parts.facts()
    const archive = await reader.read(tool, repository, timeline, signal)
    if (typeof archive === 'string') return trouble(`no test restore was made: ${archive}`, UNREADABLE_PAUSE_MS)
    const goal = replayGoal(withoutEarlyArrivals(archive, unarchived), backup, { timeline, replayedLsn })
    if ('obstacle' in goal) {
      // If the archive allows no restore test, only a test that a user requested reports that. A scheduled test is skipped silently, because the
      // leader reports a lasting gap in the archive and makes a new backup, which is then tested.
      return requested && trouble(`no test restore was made: ${goal.obstacle}`, UNREADABLE_PAUSE_MS)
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
   * @returns `null` if the repository is unreadable or another cluster's. The reason has then been reported, and the recovery window is unknown
   */
  async #list({ tool, facts, signal }: Run, { checksArchive = true } = {}): Promise<Repository | null> {
    const { log, problems } = this.#parts
    const opened = await this.#opener.open(tool, facts, signal)
    if (opened.kind === 'refused') {
      if (opened.repository) this.#publish(opened.repository)
      this.#takeOverDueMs = opened.untilMs
      this.#reportFailure('look', opened.reason, opened.isCopyRefused)
      if (facts.leads && !signal.aborted) this.#forgetWindow(opened.reason)
    }
    if (opened.kind !== 'usable') return null
    const found = opened.repository
    const { leads, timeline, archiving, unarchived, binDir, source } = this.#parts.facts()
    if (leads && checksArchive) {
      await this.#archiveMissingHistories(tool, found, signal)
      const present = { timeline, isArchiving: archiving?.state === 'working', binDir, dataDir: source.dataDir }
      await this.#windowWatch.refresh(tool, found, { ...present, unarchived }, signal)
      // Only a known window raises or clears the problem.
      if (this.#windowWatch.window?.unknown === null)
        problems.report('archive_gap', this.#windowWatch.problem, (text) => log.error(text))
    }
    if (signal.aborted) return null
    // The backup list is published only after the recovery window, or the report would show a backup that the window lacks.
    this.#publish(found)
    return found
  }

  #publish(repository: Repository): void {
    this.#repository = repository
    this.#listedMs = this.#parts.clock.wallMs()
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
   * Ends a run that has not failed. The problem `backup_fails` remains if the last tested backup is bad, a test or the expiry had trouble, another
   * repository of pgBackRest is broken, or the recovery window is unknown.
   */
  #reportSuccess(): void {
    if (this.#testTrouble === null) this.#lastFailure = null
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

  #reportFailure(work: Work, reason: string, isCopyRefused = false): void {
    const { clock, log, problems } = this.#parts
    this.#failures += 1
    this.#lastFailure = { work, atMs: clock.wallMs(), reason }
    this.#hasRunFailed = true
    const reasons = isCopyRefused ? (['copy_refused'] as const) : []
    problems.report('backup_fails', { case: 'failed', work, error: reason, reasons }, (text) => log.error(text))
  }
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
