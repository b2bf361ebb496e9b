/**
 * The clients of `matriarchctl drill`, which measures what a fault does to writes. They record the outcome of every
 * commit, so that the rows which survive the fault can be compared with those that were acknowledged.
 */

import { inTime } from '../../ports/clock.ts'
import type { Link } from '../sql/ask.ts'
import type { Keywords, SqlAnswer, SqlFailure, SqlSession } from '../sql/client.ts'
import type { Attempt, Outcome } from './record.ts'
import type { DrillTable } from './table.ts'

/** If a commit has no answer after this time, its client opens a new session. The old commit is still awaited, and never cancelled. */
const ANSWER_LIMIT_MS = 2000
/** No commit is sent to a server on which this many commits already wait, because each commit that waits for a standby uses up a connection. */
const MOST_WAITING = 4
/** The pause after a server has answered that the drill's table does not exist. A delayed standby lacks it for long, and logs each such error. */
const NO_TABLE_MS = 1000

const UNDEFINED_TABLE = '42P01'
const NO_ANSWER: Outcome = { kind: 'failed', error: `no answer within ${ANSWER_LIMIT_MS / 1000} s`, isAnswer: false }

const LED_TO_STANDBY: Outcome = { kind: 'failed', error: 'the address led to a standby', isAnswer: true }

export interface WritersPlan extends Link {
  readonly table: DrillTable
  /** The clock of the recording. */
  readonly now: () => number
  readonly everyMs: number
  /** The pause before a new connection. */
  readonly retryMs: number
}

/** One client for each member, whatever its role, and one for the application's address. Each commits one numbered row after the other. */
export class Writers {
  /** In the order in which the attempts ended. */
  readonly attempts: Attempt[] = []
  /** The last attempt at each target, not counting answers that came after the client had stopped waiting. */
  readonly latest = new Map<string | null, Attempt>()
  acknowledged = 0
  readonly #plan: WritersPlan
  readonly #stopped = new AbortController()
  readonly #addresses = new Map<string | null, readonly Keywords[]>()
  readonly #sessions = new Set<SqlSession>()
  readonly #unanswered = new Map<number, Pick<Attempt, 'target' | 'sentAt'>>()
  #seq = 0

  constructor(plan: WritersPlan) {
    this.#plan = plan
  }

  /**
   * Starts the client for a member, or for the application's address if `target` is `null`. If that client runs already, it gets the new addresses,
   * as is needed after the restart of a pod. The client tries its addresses in turn.
   */
  writeTo(target: string | null, addresses: readonly Keywords[]): void {
    const isNew = !this.#addresses.has(target)
    this.#addresses.set(target, addresses)
    if (isNew) void this.#run(target)
  }

  /**
   * Stops the clients. It waits up to `ANSWER_LIMIT_MS` for unanswered commits, and records those still unanswered as unknown. Nothing is recorded
   * afterwards.
   * @returns the time at which the clients stopped sending
   */
  async stop(): Promise<number> {
    const { clock, now, everyMs } = this.#plan
    const stoppedAt = now()
    this.#stopped.abort()
    const never = new AbortController().signal
    while (this.#unanswered.size > 0 && now() < stoppedAt + ANSWER_LIMIT_MS) await clock.sleep(everyMs, never)
    const error = 'no answer by the end of the drill'
    for (const [seq, sent] of this.#unanswered)
      this.attempts.push({ kind: 'unknown', seq, error, isAnswer: false, ...sent, at: now(), isLate: true })
    this.#unanswered.clear()
    for (const session of this.#sessions) this.#close(session)
    return stoppedAt
  }

  /** The loop of one client. Sessions with an overdue commit stay open for its late answer, but only the newest `MOST_WAITING` of them. */
  async #run(target: string | null): Promise<void> {
    const { sql, clock, now, retryMs } = this.#plan
    const { signal } = this.#stopped
    const overdue: SqlSession[] = []
    for (let turn = 0; !signal.aborted; turn += 1) {
      const addresses = this.#addresses.get(target) ?? []
      const sentAt = now()
      const connected = await sql.connect(addresses[turn % addresses.length] ?? {})
      if (connected.kind === 'failed') this.#recordWithoutWrite(target, sentAt, failedOutcome(connected))
      else {
        this.#sessions.add(connected.session)
        if ((await this.#useSession(target, connected.session)) === 'overdue') overdue.push(connected.session)
        else this.#close(connected.session)
        for (const session of overdue.splice(0, overdue.length - MOST_WAITING)) this.#close(session)
      }
      await clock.sleep(retryMs, signal)
    }
  }

  /** Uses a session until it breaks, or until a commit on it is overdue. */
  async #useSession(target: string | null, session: SqlSession): Promise<'overdue' | 'ended'> {
    const { clock, now, everyMs } = this.#plan
    const { signal } = this.#stopped
    let isPrimary = false
    while (!signal.aborted) {
      const sentAt = now()
      const outcome: Outcome | 'primary' | 'overdue' = await (isPrimary
        ? this.#commit(target, session)
        : this.#probe(target, session))
      if (outcome === 'overdue') return outcome
      isPrimary = outcome === 'primary' || outcome.kind === 'acknowledged' || outcome.kind === 'warned'
      if (outcome === 'primary') continue
      if (outcome.kind === 'failed' && outcome.lacksTable) await clock.sleep(NO_TABLE_MS, signal)
      // The session ends after an error, or if the application's address has not led to a writable primary. A new connection through that address
      // may reach another server.
      else if (outcome.kind === 'failed' || outcome.kind === 'unknown' || (target === null && !isPrimary)) break
      await clock.sleep(Math.max(1, everyMs - (now() - sentAt)), signal)
    }
    return 'ended'
  }

  /**
   * Asks the server for its role before a write is sent. @returns `primary` if it can take one, or else what was
   * recorded
   */
  async #probe(target: string | null, session: SqlSession): Promise<Outcome | 'primary'> {
    const { clock, now, table } = this.#plan
    const sentAt = now()
    const answer = await inTime(clock, ANSWER_LIMIT_MS, session.run(table.probe))
    if (answer === null || answer.kind === 'failed')
      return this.#recordWithoutWrite(target, sentAt, answer ? failedOutcome(answer) : NO_ANSWER)
    // The columns are: whether the server is in recovery, `transaction_read_only`, the number of commits that wait there, and the writing server and
    // time of the newest row. A primary that is read-only, or has too many waiting commits, is recorded as `waiting`.
    const [isStandby, readOnly, waiting, server, rowSentAt] = (answer.kind === 'rows' && answer.rows[0]) || []
    if (isStandby === 'f')
      return readOnly === 'off' && Number(waiting) < MOST_WAITING
        ? 'primary'
        : this.#recordWithoutWrite(target, sentAt, { kind: 'waiting' })
    const newest = server ? { server, sentAt: Number(rowSentAt) } : null
    return this.#recordWithoutWrite(target, sentAt, target === null ? LED_TO_STANDBY : { kind: 'standby', newest })
  }

  /** Inserts the next row. If the answer is overdue, it is recorded whenever it arrives, and the session is then closed. */
  async #commit(target: string | null, session: SqlSession): Promise<Outcome | 'overdue'> {
    const { clock, now, table } = this.#plan
    this.#seq += 1
    const [seq, sentAt] = [this.#seq, now()]
    this.#unanswered.set(seq, { target, sentAt })
    const running = session.run(table.insert(seq, sentAt))
    const answer = await inTime(clock, ANSWER_LIMIT_MS, running)
    const settle = (given: SqlAnswer, lateness: Pick<Attempt, 'isLate'>): Outcome => {
      const outcome = outcomeOf(seq, given)
      if (this.#unanswered.delete(seq)) this.#record({ ...outcome, target, sentAt, at: now(), ...lateness })
      return outcome
    }
    if (answer !== null) return settle(answer, {})
    this.#recordWithoutWrite(target, sentAt, NO_ANSWER)
    void running.then((late) => {
      settle(late, { isLate: true })
      this.#close(session)
    })
    return 'overdue'
  }

  /** Records an attempt that has written nothing. */
  #recordWithoutWrite(target: string | null, sentAt: number, outcome: Outcome): Outcome {
    if (!this.#stopped.signal.aborted) this.#record({ ...outcome, target, sentAt, at: this.#plan.now() })
    return outcome
  }

  #record(attempt: Attempt): void {
    this.attempts.push(attempt)
    if (!attempt.isLate) this.latest.set(attempt.target, attempt)
    if (attempt.kind === 'acknowledged') this.acknowledged += 1
  }

  #close(session: SqlSession): void {
    if (this.#sessions.delete(session)) session.close()
  }
}

/** Matches the SQLSTATEs of errors that can come after the transaction has committed: a broken connection, a shutdown, or a failure of the server. */
const MAY_HAVE_COMMITTED = /^(08|57|58|XX|40003)/

function outcomeOf(seq: number, answer: SqlAnswer): Outcome {
  if (answer.kind === 'failed') {
    const { sqlState } = answer
    const refusal = failedOutcome(answer)
    return sqlState === null || MAY_HAVE_COMMITTED.test(sqlState) ? { ...refusal, kind: 'unknown', seq } : refusal
  }
  if (answer.kind !== 'rows') return { kind: 'unknown', seq, error: 'the server returned no row', isAnswer: true }
  if (answer.warning !== undefined) return { kind: 'warned', seq, error: `WARNING: ${answer.warning}` }
  return { kind: 'acknowledged', seq, server: answer.rows[0]?.[0] ?? '' }
}

/** `isAnswer` means that the other host has certainly been reached: it has sent an error, or has refused the connection. */
function failedOutcome({ sqlState, message }: SqlFailure): Extract<Outcome, { readonly kind: 'failed' }> {
  const error = sqlState === null ? message : `${message} (${sqlState})`
  const isAnswer = sqlState !== null || message.includes('ECONNREFUSED')
  return { kind: 'failed', error, isAnswer, ...(sqlState === UNDEFINED_TABLE && { lacksTable: true }) }
}
