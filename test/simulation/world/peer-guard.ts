import { type LeaseTerms, leaseQuorums } from '../../../src/cluster/keys/peer-lease.ts'
import { type Instant, LONG_AGO } from '../../../src/cluster/time.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { PeerGuard } from '../../../src/ports/peer-lease.ts'
import type { Timer } from '../engine/scheduler.ts'
import type { PgServer } from '../pg/server.ts'
import { overriding } from './filters.ts'
import type { Host } from './host.ts'

type Machine = Pick<Host, 'clock' | 'server' | 'guard'>

/**
 * A model of the guard that suspends PostgreSQL when the peer lease expires. Like the real guard, it is bound to one postmaster and outlives agents.
 */
export class SimPeerGuard implements PeerGuard {
  readonly #host: Machine
  readonly #onResume: () => void
  #bound: PgServer['postmaster'] = null
  #until: Instant = LONG_AGO
  #killAfterMs = 0
  #timer: Timer | null = null
  #isSuspended = false
  #voterLeases: Instant[] = []
  /** Counts the calls of `bind`. */
  binding = 0
  suspensions = 0
  /** The time to suspend PostgreSQL that the agent measures for this guard, or the error of that measurement. The model itself suspends at once. */
  takesMs: number | string = 2
  terms: LeaseTerms | null = null

  constructor(host: Machine, onResume: () => void) {
    this.#host = host
    this.#onResume = onResume
  }

  async inherit(): ReturnType<PeerGuard['inherit']> {
    if (!this.isWatching()) await this.unbind()
    return this.#bound && { terms: this.terms }
  }

  saveTerms(terms: LeaseTerms): void {
    this.terms = terms
  }

  async bind(until: Instant, killAfterMs: number, terms: LeaseTerms): Promise<string | null> {
    this.terms = terms
    this.#bound = this.#host.server.postmaster
    this.binding++
    this.#voterLeases = terms.voters.map(() => LONG_AGO)
    this.#killAfterMs = killAfterMs
    this.#until = LONG_AGO
    this.extend(until)
    return this.#bound ? null : 'PostgreSQL is not running'
  }

  extend(until: Instant): void {
    if (!this.#bound || until <= this.#until) return
    this.#until = until
    if (!this.hasExpired()) this.#resume()
    this.#after(this.#host.clock.msUntil(until), () => {
      if (!this.#isSuspended) this.#bound?.process.freeze()
      this.#isSuspended = true
      this.suspensions++
      this.#after(this.#killAfterMs, () => this.#killServer())
    })
  }

  noteVoterLease(voter: number, until: Instant): void {
    this.#voterLeases[voter] = until
    const { acknowledgements } = leaseQuorums(this.#voterLeases.length)
    this.extend(this.#voterLeases.toSorted((a, b) => b - a)[acknowledgements - 1] ?? LONG_AGO)
  }

  isWatching(): boolean {
    return this.#bound !== null && this.#bound === this.#host.server.postmaster
  }

  hasExpired(): boolean {
    return this.#bound !== null && this.#until <= this.#host.clock.now()
  }

  expiredForMs(): number {
    return this.#bound ? this.#host.clock.now() - this.#until : 0
  }

  async unbind(): Promise<void> {
    this.#resume()
    this.#timer = null
    this.#bound = null
  }

  kill(): Promise<void> {
    this.#killServer()
    return this.unbind()
  }

  #killServer(): void {
    if (this.isWatching()) this.#host.server.kill()
  }

  #resume(): void {
    if (!this.#isSuspended) return
    this.#isSuspended = false
    this.#bound?.process.thaw({ timersFirst: false })
    if (this.isWatching()) this.#onResume()
  }

  #after(ms: number, run: () => void): void {
    if (this.#timer) this.#timer.cancelled = true
    const timer = this.#host.guard.process.after(ms, () => {
      if (this.#timer === timer) run()
    })
    this.#timer = timer
  }
}

const START_MS = 30

/** Wraps the guard so that it reports that it is watching only `START_MS` after `bind`, as a real process that has to start would. */
export function startingSlowly(guard: PeerGuard, clock: Clock): PeerGuard {
  let isStarting = false
  return overriding(guard, {
    async bind(until, killAfterMs, terms) {
      isStarting = true
      const failure = await guard.bind(until, killAfterMs, terms)
      await clock.sleep(START_MS, new AbortController().signal)
      isStarting = false
      return failure
    },
    isWatching: () => !isStarting && guard.isWatching(),
  })
}
