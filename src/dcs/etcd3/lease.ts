import * as s from '../../cluster/text/schema.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { DcsTiming, Lease } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import { isLeaseNotFound, type ServerError } from './errors.ts'
import type { Gateway } from './gateway.ts'
import { encode, type Header, Int64, type KeyValue, Range } from './wire.ts'

/** The TTL is in seconds, and 0 for a lease that has expired. */
const LeaseAnswer = s.lazy(() => s.object({ ID: Int64, TTL: Int64 }))

/** The lease as etcd last confirmed it. */
export interface HeldLease extends Lease {
  readonly id: string
  /** The Raft term of the server that confirmed it. */
  readonly raftTerm: bigint | null
}

export type LeaseOutcome =
  /** `readBack` is the requested key as a linearizable read has shown it, or `null` if it does not exist. Only `refreshWithMajority` sets it. */
  | ({ readonly kind: 'held'; readonly readBack?: KeyValue | null } & HeldLease)
  | { readonly kind: 'error'; readonly error: ServerError }
  | { readonly kind: 'unreachable'; readonly reason: string }

/**
 * Whether a keep-alive can be trusted. An etcd leader answers keep-alives without asking the other servers, and one whose disk hangs goes on
 * answering after it was replaced. So a keep-alive counts only if a later request that needs the majority is answered in the same Raft term. That
 * proves that any new etcd leader is elected after the keep-alive, and a new etcd leader restarts the TTL of every lease.
 */
export function isKeepAliveConfirmed({ raftTerm }: HeldLease, majority: Header): boolean {
  return raftTerm === null || majority.raftTerm === null || raftTerm >= majority.raftTerm
}

/**
 * The one lease of this process, to which the leader key and the member key are bound. It is never revoked: after a restart a new lease
 * takes the keys over, and the old one expires by itself.
 */
export class OwnLease {
  readonly #gateway: Gateway
  readonly #clock: Clock
  readonly #log: Log
  #timing: DcsTiming
  #held: HeldLease | null = null
  #granting: Promise<LeaseOutcome> | null = null

  constructor(gateway: Gateway, clock: Clock, log: Log, timing: DcsTiming) {
    this.#gateway = gateway
    this.#clock = clock
    this.#log = log
    this.#timing = timing
  }

  get id(): string | null {
    return this.#held?.id ?? null
  }

  /** A lease keeps the ttl it was granted with: a new ttl needs a new lease, to which the keys are bound anew. */
  configure(timing: DcsTiming): void {
    if (timing.ttlMs !== this.#timing.ttlMs) this.#held = null
    this.#timing = timing
  }

  /** Forgets a lease of which the server has said that it does not exist. */
  forget(id: string): void {
    if (this.#held?.id === id) this.#held = null
  }

  /** Returns the lease, and refreshes it unless that was done less than half a `loop_wait` ago. It asks for a new one if there is none. */
  ensure(budget: Budget): Promise<LeaseOutcome> {
    const held = this.#held
    if (held && elapsedMs(held.sentAt, this.#clock.now()) < this.#timing.loopWaitMs / 2) {
      return Promise.resolve({ kind: 'held', ...held })
    }
    return this.refresh(budget)
  }

  /** Sends one keep-alive, and asks for a new lease if the old one has expired. */
  async refresh(budget: Budget): Promise<LeaseOutcome> {
    const held = this.#held
    if (!held) return this.#grantOnce(budget)
    const outcome = await this.#gateway.call('/lease/keepalive', { ID: held.id }, budget, 'persist')
    if (outcome.kind === 'answer') {
      const lastsMs = Number(s.readFields(LeaseAnswer, outcome.answer['result']).TTL) * 1000
      const { sentAt, header } = outcome
      if (lastsMs > 0) return this.#confirmed({ id: held.id, sentAt, lastsMs, raftTerm: header.raftTerm })
    } else if (outcome.kind === 'unreachable' || !isLeaseNotFound(outcome.error)) return outcome
    this.#log.info('The lease has expired in the DCS, asking for a new one')
    this.forget(held.id)
    return this.#grantOnce(budget)
  }

  /** Sends a keep-alive, and then proves with a linearizable read of `key` that the etcd leader which answered it still had the majority. */
  async refreshWithMajority(key: string, budget: Budget): Promise<LeaseOutcome> {
    // The loop repeats only if etcd has elected a new leader between the two requests, and it ends with the budget.
    for (;;) {
      const held = await this.refresh(budget)
      if (held.kind !== 'held') return held
      const read = await this.#gateway.call('/kv/range', { key: encode(key) }, budget, 'persist')
      if (read.kind !== 'answer') return read
      if (isKeepAliveConfirmed(held, read.header))
        return { ...held, readBack: s.readFields(Range, read.answer).kvs[0] ?? null }
    }
  }

  /** Asks etcd for a new lease. Concurrent callers share one request, so that they do not end up with two leases. */
  #grantOnce(budget: Budget): Promise<LeaseOutcome> {
    if (this.#held) return Promise.resolve({ kind: 'held', ...this.#held })
    this.#granting ??= this.#grant(budget).finally(() => {
      this.#granting = null
    })
    return this.#granting
  }

  async #grant(budget: Budget): Promise<LeaseOutcome> {
    const { ttlMs } = this.#timing
    const body = { TTL: String(Math.ceil(ttlMs / 1000)) }
    const outcome = await this.#gateway.call('/lease/grant', body, budget, 'persist')
    if (outcome.kind !== 'answer') return outcome
    const { ID: id, TTL } = s.readFields(LeaseAnswer, outcome.answer)
    const lastsMs = Number(TTL) * 1000
    if (id === '0' || lastsMs <= 0)
      return { kind: 'unreachable', reason: 'the answer to a lease request has no lease in it' }
    const held = { id, sentAt: outcome.sentAt, lastsMs, raftTerm: outcome.header.raftTerm }
    // If `ttl` was changed during the grant, this lease serves only the current request, and the next refresh asks for a new one.
    if (ttlMs === this.#timing.ttlMs) this.#held = held
    return { kind: 'held', ...held }
  }

  /** Records a successful keep-alive, unless the lease was replaced meanwhile. */
  #confirmed(held: HeldLease): LeaseOutcome {
    // Of two refreshes under way at the same time the later one counts.
    if (this.#held?.id === held.id && this.#held.sentAt < held.sentAt) this.#held = held
    return { kind: 'held', ...held }
  }
}
