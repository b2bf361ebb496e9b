import { type Instant, later } from '../../cluster/time.ts'
import { aborted, type Budget, type Clock, pollUntil } from '../../ports/clock.ts'
import { memberIds } from '../core/membership.ts'
import type { Command } from '../kv/command.ts'
import type { KeyValue } from '../kv/history.ts'
import { addressOf } from '../replica/identity.ts'
import type { Submitted } from '../replica/replica.ts'
import type { CallOutcome } from '../transport/mesh.ts'
import type { KeyAccess, ReadOutcome, SubmitOutcome } from './access.ts'
import { firstSuccess, type Pacing } from './attempts.ts'
import type { Driver } from './driver.ts'
import { parseReadAnswer, parseSubmitAnswer, type Request, type SubmitAnswer } from './requests.ts'

interface Deps {
  readonly driver: Driver
  readonly clock: Clock
  readonly call: (address: string, request: Request, budget: Budget) => Promise<CallOutcome>
  readonly isConnected: (address: string) => boolean
  /** Returns a signal that aborts at the next change of the leader, and when this member stops. */
  readonly leaderChange: () => AbortSignal
  readonly stopping: AbortSignal
  /** Why `matriarchctl recover` has left this member out of the new group, or `null`. */
  readonly whyExcluded: () => string | null
}

/** After this time without an answer, another attempt starts beside the first. */
const ATTEMPT_MS = 2000
const RETRY_PAUSE_MS = 50

/** Carries out a member's own reads and writes, wherever the Raft leader is, and repeats them until their budget ends. */
export class MemberAccess implements KeyAccess {
  readonly #deps: Deps
  readonly #driver: Driver
  #forwardedCount = 0

  constructor(deps: Deps) {
    this.#deps = deps
    this.#driver = deps.driver
  }

  async submit(command: Command, budget: Budget): Promise<SubmitOutcome> {
    const attempt = (limited: Budget): Promise<SubmitAnswer> => this.#attempt(command, limited)
    const outcome = await firstSuccess(budget, this.#retryPacing(budget), attempt, ({ kind }) => kind === 'result')
    if (outcome?.kind !== 'result')
      return { kind: 'unknown', reason: this.#whyUnusable ?? outcome?.reason ?? 'no time left' }
    // Waiting until the entry is applied here lets the writer read its own write. The wait is skipped while this member's disk is slow, because a
    // majority has the entry already.
    if (!budget.signal.aborted && !this.isLogWriteSlow) await this.#untilApplied(outcome.index, budget)
    return { kind: 'result', result: outcome.result }
  }

  async #attempt(command: Command, budget: Budget): Promise<SubmitAnswer> {
    const { raft } = this.#driver.replica
    const { leader } = raft
    if (leader === null) return { kind: 'unknown', reason: 'raft: no leader elected' }
    if (raft.isLeader) {
      const submitted = await this.#submitAsLeader(command, budget)
      if (submitted.kind === 'applied') return { ...submitted, kind: 'result' }
      return {
        kind: 'unknown',
        reason: `raft: ${submitted.kind === 'waiting' ? submitted.reason : 'the leader changes'}`,
      }
    }
    const address = this.#routeToLeader(addressOf(leader))
    const hops = address === addressOf(leader) ? 0 : 1
    const called = await this.#deps.call(address, { do: 'submit', command, hops }, budget)
    if (called.kind !== 'answer') return { kind: 'unknown', reason: `raft: ${called.reason}` }
    const answer = parseSubmitAnswer(called.body)
    return answer.kind === 'unknown' ? { kind: 'unknown', reason: `raft: ${answer.reason}` } : answer
  }

  /** Returns the leader's address. Without a connection to it, returns each connected member in turn, which forwards the request. */
  #routeToLeader(leader: string): string {
    const { isConnected } = this.#deps
    if (isConnected(leader)) return leader
    const { id, membership } = this.#driver.replica.raft.status
    const others = memberIds(membership)
      .map(addressOf)
      .filter((address) => address !== addressOf(id) && isConnected(address))
    this.#forwardedCount += 1
    return others[this.#forwardedCount % others.length] ?? leader
  }

  #submitAsLeader(command: Command, budget: Budget): Promise<Submitted> {
    return new Promise((resolve) => {
      const expire = (): void => resolve({ kind: 'lost' })
      budget.signal.addEventListener('abort', expire, { once: true })
      this.#driver.replica.submit(command, (outcome) => {
        budget.signal.removeEventListener('abort', expire)
        resolve(outcome)
      })
      this.#driver.startWork()
    })
  }

  /** Waits until this member has applied the entry at `index`. The wait also ends with the budget, or when a write to the local log is slow. */
  async #untilApplied(index: number, budget: Budget): Promise<void> {
    await new Promise<void>((resolve) => {
      const ends = [budget.signal, this.#driver.slowWrite]
      const done = (): void => {
        for (const signal of ends) signal.removeEventListener('abort', done)
        resolve()
      }
      for (const signal of ends) signal.addEventListener('abort', done)
      this.#driver.replica.whenApplied(index, done)
    })
  }

  /** Whether this member's copy of the keys waits for a slow or hung write to its log. */
  get isLogWriteSlow(): boolean {
    return this.#driver.slowWrite.aborted
  }

  /**
   * Like `whenCurrent`, but while a slow write to this member's log holds back its copy of the keys, it also asks the leader for them, as a client
   * would. The first answer counts. `current` means that the local copy is up to date.
   */
  async readDespiteSlowDisk(prefix: string, budget: Budget): Promise<ReadOutcome | { readonly kind: 'current' }> {
    const { clock } = this.#deps
    const over = new AbortController()
    const end = (): void => over.abort()
    if (budget.signal.aborted) end()
    budget.signal.addEventListener('abort', end)
    const sharedBudget = { ...budget, signal: over.signal }
    const mustAskLeader = (): boolean => this.isLogWriteSlow && !this.#driver.replica.raft.isLeader
    const fromLeader = async (): Promise<readonly KeyValue[] | null> => {
      if (!(await pollUntil(clock, { everyMs: RETRY_PAUSE_MS, signal: sharedBudget.signal }, mustAskLeader)))
        return null
      const keys = await firstSuccess(
        sharedBudget,
        this.#retryPacing(sharedBudget),
        (one) => this.#readAtLeader(prefix, one),
        Boolean,
      )
      if (keys) end()
      return keys ?? null
    }
    const [whyNotCurrent, keys] = await Promise.all([this.whenCurrent(sharedBudget).finally(end), fromLeader()])
    budget.signal.removeEventListener('abort', end)
    if (keys) return { kind: 'keys', keys }
    return whyNotCurrent === null ? { kind: 'current' } : { kind: 'unknown', reason: whyNotCurrent }
  }

  async #readAtLeader(prefix: string, budget: Budget): Promise<readonly KeyValue[] | null> {
    const { leader, isLeader } = this.#driver.replica.raft
    if (leader === null || isLeader) return null
    const called = await this.#deps.call(this.#routeToLeader(addressOf(leader)), { do: 'read', prefix }, budget)
    const read = called.kind === 'answer' ? parseReadAnswer(called.body) : null
    return read?.kind === 'keys' ? read.keys : null
  }

  async read(prefix: string, budget: Budget): Promise<ReadOutcome> {
    const whyNotCurrent = await this.whenCurrent(budget)
    return whyNotCurrent === null
      ? { kind: 'keys', keys: this.#driver.replica.kvs.withPrefix(prefix) }
      : { kind: 'unknown', reason: whyNotCurrent }
  }

  /**
   * Waits until this member has applied every commit from before this call.
   * @returns `null` on success, or why that could not be confirmed
   */
  async whenCurrent(budget: Budget): Promise<string | null> {
    if (await firstSuccess(budget, this.#retryPacing(budget), (limited) => this.#confirmCurrent(limited), Boolean))
      return null
    return (
      this.#whyUnusable ??
      (this.#driver.replica.raft.leader === null ? 'raft: no leader elected' : 'raft: the leader does not answer')
    )
  }

  /** One attempt of `whenCurrent`. Resolves to `false` if the leader does not confirm the read within the budget. */
  #confirmCurrent(budget: Budget): Promise<boolean> {
    return new Promise((resolve) => {
      let forget = (): void => {}
      const expire = (): void => {
        forget()
        resolve(false)
      }
      forget = this.#driver.replica.read((confirmed) => {
        budget.signal.removeEventListener('abort', expire)
        resolve(confirmed)
      })
      if (budget.signal.aborted) expire()
      else budget.signal.addEventListener('abort', expire, { once: true })
      this.#driver.startWork()
    })
  }

  mayTry(budget: Budget): boolean {
    const { clock, stopping } = this.#deps
    const isOver = budget.signal.aborted || clock.now() >= budget.deadline
    return !isOver && !stopping.aborted && this.#whyUnusable === null
  }

  get #whyUnusable(): string | null {
    return this.#driver.failure ?? this.#deps.whyExcluded()
  }

  #retryPacing(budget: Budget): Pacing {
    return {
      mayTry: () => this.mayTry(budget),
      headStart: () => this.#timer(ATTEMPT_MS, budget),
      pause: async () => {
        if (!this.mayTry(budget)) return
        const timer = this.#timer(RETRY_PAUSE_MS, budget)
        await aborted(timer.signal)
        timer.done()
      },
    }
  }

  /** A timer that fires early when the budget ends or the leader changes. */
  #timer(ms: number, budget: Budget): ReturnType<Clock['deadline']> {
    const { clock, leaderChange } = this.#deps
    const early = new AbortController()
    const abort = (): void => early.abort()
    const ends = [leaderChange(), budget.signal]
    if (ends.some((signal) => signal.aborted)) abort()
    for (const signal of ends) signal.addEventListener('abort', abort, { once: true })
    const time = clock.deadline(Math.min(budget.deadline, later(clock.now(), ms)) as Instant, early.signal)
    return {
      signal: time.signal,
      done: () => {
        time.done()
        for (const signal of ends) signal.removeEventListener('abort', abort)
      },
    }
  }
}
