/*
 * Runs the agent's background tasks, such as backups and certificate checks, beside the HA cycle. The table `TASKS` has each task's schedule, and the
 * agent supplies a `Job`, the function that does the work.
 */
import { TASKS, type TaskName, type TaskSchedule } from '../cluster/background-tasks.ts'
import type { MemberProblems, Observed, ProblemCode } from '../cluster/reports/member-problem.ts'
import { errorText } from '../cluster/text/error-text.ts'
import { backoff, type Instant, later } from '../cluster/time.ts'
import { type Clock, withBudget } from './clock.ts'
import type { Log } from './log.ts'

export interface TaskOutcome {
  /** The run has failed, so the next one waits for the task's backoff. */
  readonly failed?: boolean
  /** The pause before the next run. It overrides the task's interval in `TASKS`. */
  readonly nextMs?: number
  /** Runs again after this time, without waiting for a cycle. */
  readonly repeatMs?: number
  /** The problem that the member reports under the task's problem code. `null` clears it, and `undefined` leaves it as it is. */
  readonly problem?: Observed<ProblemCode> | null
}

export interface Job {
  /**
   * Identifies what the task works on. The scheduler reads it after each cycle, also during a run. A new key restarts the schedule. With
   * `null` the task does not run, and its backoff is reset.
   */
  readonly key?: () => string | null
  readonly run: (signal: AbortSignal) => TaskOutcome | Promise<TaskOutcome> | Promise<void> | void
}

/** Runs a task now, or waits for it if it is already running. It resolves when that run has ended, and never rejects. */
export type RunTask = (name: TaskName) => Promise<void>

interface Parts {
  readonly clock: Clock
  readonly log: Pick<Log, 'warning' | 'error'>
  readonly problems: MemberProblems
  readonly signal: AbortSignal
}

interface Task {
  readonly name: TaskName
  readonly schedule: TaskSchedule
  readonly job: Job
  key: string | null
  /** `null` while the task runs, or waits for the timer of `repeatMs`. */
  dueAt: Instant | null
  running: Promise<void> | null
  failures: number
  lastException: string | null
}

/**
 * Runs the tasks of `TASKS`. Invariant: a task has at most one run at a time, and its exception or hang affects no other task (except that the loop
 * waits for a task with `blocksCycle`). The HA cycle drives the scheduler, so a task starts after the first cycle at which it is due, and an idle
 * agent needs no extra timers.
 */
export class Scheduler {
  readonly #parts: Parts
  readonly #tasks = new Map<TaskName, Task>()

  constructor(jobs: Partial<Record<TaskName, Job>>, parts: Parts) {
    this.#parts = parts
    for (const [name, schedule] of Object.entries(TASKS) as [TaskName, TaskSchedule][]) {
      const [job, dueAt] = [jobs[name], later(parts.clock.now(), schedule.delayMs ?? 0)]
      if (job)
        this.#tasks.set(name, {
          name,
          schedule,
          job,
          key: null,
          dueAt,
          running: null,
          failures: 0,
          lastException: null,
        })
    }
  }

  /** Starts the tasks that are due, in the order of `TASKS`. */
  async afterCycle(): Promise<void> {
    for (const task of this.#tasks.values()) {
      if (this.#isDue(task)) this.#start(task)
      if (task.schedule.blocksCycle) await task.running
    }
  }

  readonly run: RunTask = async (name) => {
    const task = this.#tasks.get(name)
    if (task) this.#start(task)
    await task?.running
  }

  /** Whether the task has to start now. It also takes note of the job's current key. */
  #isDue(task: Task): boolean {
    const now = this.#parts.clock.now()
    try {
      // A job without a `key` function gets the constant key '', because `null` would keep it from running.
      const key = task.job.key ? task.job.key() : ''
      if (task.job.key && key !== task.key) task.dueAt = later(now, task.schedule.delayMs ?? 0)
      if (key === null) task.failures = 0
      task.key = key
      return key !== null && task.dueAt !== null && now >= task.dueAt
    } catch (error) {
      this.#logException(task, error)
      return false
    }
  }

  /** A job that returns no promise is completed within this call, so that the loop sees its problem and publishes it at once. */
  #start(task: Task): void {
    if (task.running) return
    task.dueAt = null
    const succeed = (outcome: Awaited<ReturnType<Job['run']>>): void => {
      task.lastException = null
      this.#end(task, outcome ?? {})
    }
    const fail = (error: unknown): void => {
      this.#logException(task, error)
      this.#end(task, { failed: true })
    }
    try {
      const outcome = this.#call(task)
      if (outcome instanceof Promise) task.running = outcome.then(succeed, fail)
      else succeed(outcome)
    } catch (error) {
      fail(error)
    }
  }

  /** Calls the job. At the task's deadline its signal aborts, but the run lasts until the job returns. */
  #call({ name, job, schedule: { deadlineMs } }: Task): ReturnType<Job['run']> {
    const { clock, log, signal } = this.#parts
    if (deadlineMs === undefined) return job.run(signal)
    return withBudget(clock, deadlineMs, signal, async (budget) => {
      budget.signal.addEventListener('abort', () => {
        if (!signal.aborted) log.warning(`The background task ${name} has not ended within ${deadlineMs / 1000} s`)
      })
      return (await job.run(budget.signal)) ?? {}
    })
  }

  #end(task: Task, { failed, nextMs, repeatMs, problem }: TaskOutcome): void {
    const { clock, log, problems, signal } = this.#parts
    const { everyMs = 0, backoff: retry, problem: code, logsProblem } = task.schedule
    const pauseMs = nextMs ?? (failed && retry ? backoff(retry.firstMs, retry.maxMs, task.failures) : everyMs)
    task.running = null
    task.failures = failed ? task.failures + 1 : 0
    // If the task's key changed during the run, `dueAt` is already set and must stay.
    if (repeatMs === undefined) task.dueAt ??= later(clock.now(), pauseMs)
    else void clock.sleep(repeatMs, signal).then(() => signal.aborted || this.#start(task))
    if (code && problem !== undefined) problems.report(code, problem, (text) => logsProblem && log.error(text))
  }

  /** Logs an exception unless it repeats the task's last one. */
  #logException(task: Task, error: unknown): void {
    if (errorText(error) !== task.lastException)
      this.#parts.log.error(`Unexpected exception in the background task ${task.name}`, error)
    task.lastException = errorText(error)
  }
}
