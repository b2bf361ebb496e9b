import type { Observed } from '../cluster/reports/member-problem.ts'
import { later } from '../cluster/time.ts'
import type { NodeRow, NodeTable } from '../ports/citus.ts'
import type { Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { rowsAfterMoves } from './nodes.ts'
import { enqueue, type GroupHold, nextStep, stepsOf, type Task } from './tasks.ts'

export interface WorkParts {
  readonly clock: Clock
  readonly log: Log
  readonly table: NodeTable
  /** Sets the member's problem about `pg_dist_node`; `null` clears it. */
  readonly report: (problem: Observed<'citus_nodes'> | null) => void
}

/**
 * Keeps Citus's node list, `pg_dist_node`, up to date, one task after the other, for as long as this member leads the coordinator. While a worker
 * group changes its primary, the transaction that updates its row stays open. Its lock makes the queries to that group wait instead of fail, until
 * the new primary takes writes. A task of the type `before_demote` or `before_promote` opens that transaction, and one of the type `after_promote`
 * commits it. The transaction is rolled back if no new primary comes in time.
 */
export class NodeWork {
  readonly #parts: WorkParts
  readonly #end = new AbortController()
  /** Maps each task of `runTask` to the function that releases its caller. */
  readonly #waiting = new Map<Task, () => void>()
  /** Maps each group to the reason why its last task failed. */
  readonly #failures = new Map<number, string>()
  #queue: readonly Task[] = []
  /** The open transaction: the group whose queries wait for it, and its deadline. `null`: no transaction is open. */
  #openTransaction: GroupHold | null = null
  /** The cached rows of `pg_dist_node`. With `null` they have to be read again. */
  #rows: readonly NodeRow[] | null = null
  #isRunning = false
  /** Wakes the loop when there is a new task, or news about which groups have a leader. */
  #wakeUp = new AbortController()

  constructor(parts: WorkParts) {
    this.#parts = parts
  }

  get signal(): AbortSignal {
    return this.#end.signal
  }

  /** Ends all work and releases the callers. Closing the connection rolls back an open transaction. */
  end(): void {
    this.#end.abort()
    this.#queue = []
    this.#releaseCallers()
    this.#wakeUp.abort()
    this.#parts.table.close()
    this.#parts.report(null)
  }

  /** Resolves when the task is done, or has been replaced by a later one, or `signal` aborts. */
  runTask(task: Task, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.set(task, resolve)
      signal.addEventListener('abort', () => resolve(), { once: true })
      this.#add(task)
    })
  }

  /** Queues a task that follows from the DCS, unless `pg_dist_node` is right already, as it usually is. */
  queueIfNeeded(task: Task): void {
    const isNeeded =
      !this.#rows || this.#openTransaction?.group === task.group || stepsOf(task, this.#rows, null).length > 0
    if (isNeeded || this.#failures.has(task.group)) this.#add(task)
  }

  /**
   * Notes which groups have a leader. The failures of the other groups are no longer reported. If the group of the open transaction has no leader,
   * that transaction is rolled back at its deadline even though no task is queued.
   */
  setGroupsWithLeader(groups: readonly number[]): void {
    for (const group of this.#failures.keys()) if (!groups.includes(group)) this.#reportOutcome(group, null)
    if (!this.#openTransaction) return
    this.#openTransaction = { ...this.#openTransaction, isLeaderless: !groups.includes(this.#openTransaction.group) }
    this.#wake()
  }

  #add(task: Task): void {
    this.#queue = enqueue(this.#queue, task, this.#openTransaction, this.#parts.clock.now())
    this.#releaseCallers()
    this.#wake()
  }

  /** Releases the callers whose tasks have left the queue. */
  #releaseCallers(): void {
    for (const [task, resolve] of this.#waiting) {
      if (this.#queue.includes(task)) continue
      this.#waiting.delete(task)
      resolve()
    }
  }

  #wake(): void {
    this.#wakeUp.abort()
    this.#wakeUp = new AbortController()
    if (!this.#isRunning) void this.#run()
  }

  /** Works through the queue. It returns when nothing is left to wait for, and `#wake` starts it again. */
  async #run(): Promise<void> {
    const { clock, log } = this.#parts
    this.#isRunning = true
    try {
      while (!this.signal.aborted) {
        const step = nextStep(this.#queue, this.#openTransaction, clock.now())
        if (step.kind === 'wait') {
          if (step.until === null) return
          await clock.sleep(step.until - clock.now(), this.#wakeUp.signal)
        } else if (step.kind === 'give up') {
          await this.#giveUp()
        } else {
          this.#reportOutcome(step.task.group, await this.#apply(step.task))
          this.#queue = this.#queue.filter((task) => task !== step.task)
          this.#releaseCallers()
        }
      }
    } catch (error) {
      log.error('Unexpected exception in the care of pg_dist_node', error)
    } finally {
      this.#isRunning = false
    }
  }

  /** Runs the SQL of one task, and records whether it has left a transaction open. Returns what went wrong, or `null`. */
  async #apply(task: Task): Promise<string | null> {
    const { clock, log, table } = this.#parts
    const rows = this.#rows ?? (await table.read(this.signal))
    if (typeof rows === 'string') return rows
    const steps = stepsOf(task, rows, this.#openTransaction)
    const failure = steps.length === 0 ? null : await table.run(steps, task.cooldownMs, this.signal)
    if (failure !== null) {
      this.#forgetRowsAndTransaction()
      return failure
    }
    // The cached rows can be updated after a move of a node. After any other change they are read again.
    // A step that is a string only begins or ends the transaction.
    const areRowsPredictable = steps.every((step) => typeof step === 'string' || step.kind === 'move')
    this.#rows = areRowsPredictable ? rowsAfterMoves(rows, steps) : null
    // `after_promote` has committed. Any other task has begun the transaction if it had steps, or prolongs the one that is open.
    if (task.type === 'after_promote') this.#openTransaction = null
    else if (this.#openTransaction || steps.length > 0)
      this.#openTransaction = { group: task.group, until: later(clock.now(), task.timeoutMs), isLeaderless: false }
    if (steps.length > 0) log.info(`pg_dist_node: ${describe(task)}`)
    return null
  }

  async #giveUp(): Promise<void> {
    const { log, table } = this.#parts
    log.warning(`Queries to group ${this.#openTransaction?.group} do not wait any longer: it has no new primary yet`)
    await table.run(['rollback'], 0, this.signal)
    this.#forgetRowsAndTransaction()
  }

  #forgetRowsAndTransaction(): void {
    this.#rows = null
    this.#openTransaction = null
  }

  #reportOutcome(group: number, failure: string | null): void {
    if (this.signal.aborted) return
    if (failure === null) this.#failures.delete(group)
    else this.#failures.set(group, failure)
    const failures = [...this.#failures].map(([one, error]) => ({ group: one, error }))
    this.#parts.report(failures.length === 0 ? null : { failures })
  }
}

function describe({ group, type, nodes }: Task): string {
  const shown = nodes.map(({ host, port, role }) => `${role} ${host}:${port}`)
  if (type === 'after_promote') return `group ${group} has ${shown.join(', ')}`
  return `queries to group ${group} wait: its primary ${type === 'before_demote' ? 'stops' : 'is promoted'}`
}
