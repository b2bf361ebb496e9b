import { parseJson, printJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Answer, Gateway } from '../../http/gateway.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { DcsTiming, Lease } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import { answerText, durationMs, leastTtlMs } from './errors.ts'

/** `held`: this agent has a session, which lasts as `lease` says. `forbidden`: the ACL token lacks a right. */
export type SessionOutcome =
  | { readonly kind: 'held'; readonly id: string; readonly lease: Lease }
  | { readonly kind: 'forbidden'; readonly reason: string }
  | { readonly kind: 'unknown'; readonly reason: string }

interface Deps {
  readonly gateway: Gateway
  readonly clock: Clock
  readonly log: Log
  readonly timing: () => DcsTiming
  /** The name of the session, which is only for operators who look at Consul. */
  readonly name: string
  /** The catalog node to which the sessions of this cluster belong. */
  readonly node: string
  /** The health checks whose failure is to end the session. With any, the session belongs to the node of the local Consul agent. */
  readonly checks: readonly string[]
}

/** Consul ends a session only after this many times its TTL without a renewal, although its documentation promises only the TTL. */
const TTL_MULTIPLIER = 2
/** The share of `ttl` that is used as the lock delay, for which other members must wait after a session was invalidated. */
const DELAY_SHARE = 0.1
/** Consul's default for the minimum session TTL. */
const USUAL_LEAST_TTL_MS = 10_000

const Created = s.lazy(() => s.object({ ID: s.text }))
const Renewed = s.lazy(() => s.goodItems(s.object({ TTL: s.or(s.anyText, '') })))

interface SessionTerms {
  /** The TTL that is requested for the session. */
  readonly ttlMs: number
  readonly delayMs: number
}

/**
 * Divides `ttl` so that `ttl` = 2 * session TTL + lock delay. Consul ends a session after twice its TTL, and the lock delay follows. If `ttl` leaves
 * no room for a delay, the delay is 1 ms.
 * @param leastTtlMs the server's minimum TTL; 0 if it is not known
 */
export function sessionTerms(ttlMs: number, leastTtlMs: number): SessionTerms {
  const room = ttlMs - TTL_MULTIPLIER * Math.max(USUAL_LEAST_TTL_MS, leastTtlMs)
  const delayMs = Math.min(ttlMs * DELAY_SHARE, room)
  if (delayMs <= 0) return { ttlMs: Math.max(ttlMs / TTL_MULTIPLIER, leastTtlMs), delayMs: 1 }
  return { ttlMs: (ttlMs - delayMs) / TTL_MULTIPLIER, delayMs }
}

/**
 * The one session of this process, to which the leader key and the member key are bound.
 *
 * It belongs to a separate catalog node if the token allows that. A session on the node of the local Consul agent ends with that agent,
 * so each clean restart of that agent would drop the lock at once, while the primary still runs. As a second safeguard the session has a lock
 * delay: other members get its keys only after that delay, unless the keys were released.
 */
export class OwnSession {
  readonly #deps: Deps
  /** The current session; `null`: there is none. `ttlMs` is the TTL that it was created with. */
  #held: { readonly id: string; readonly ttlMs: number; readonly lease: Lease } | null = null
  #creating: Promise<SessionOutcome> | null = null
  /** The minimum TTL that the server has reported. */
  #leastTtlMs = 0
  /** The ACL token was allowed to register the separate catalog node at the last attempt. */
  #mayUseOwnNode = true

  constructor(deps: Deps) {
    this.#deps = deps
  }

  get id(): string | null {
    return this.#held?.id ?? null
  }

  forget(id: string): void {
    if (this.#held?.id === id) this.#held = null
  }

  /** Returns the session, and renews it unless that was done less than half a `loop_wait` ago. It creates one if there is none. */
  ensure(budget: Budget): Promise<SessionOutcome> {
    const held = this.#held
    const { clock, timing } = this.#deps
    if (held && elapsedMs(held.lease.sentAt, clock.now()) < timing().loopWaitMs / 2) {
      return Promise.resolve({ kind: 'held', id: held.id, lease: held.lease })
    }
    return this.renew(budget)
  }

  /** Renews the session, or creates one if there is none or Consul has ended it. */
  async renew(budget: Budget): Promise<SessionOutcome> {
    const held = this.#held
    // A session keeps the TTL it was made with: a new `ttl` needs a new one, to which the keys are bound anew.
    if (!held || held.ttlMs !== this.#terms().ttlMs) return this.#createOnce(budget)
    const answer = await this.#deps.gateway.call(
      { method: 'PUT', path: `/v1/session/renew/${held.id}` },
      budget,
      'persist',
    )
    if (answer.kind === 'answer' && answer.status === 200) {
      const ttlMs = durationMs(s.read(Renewed, parseJson(answer.body))?.[0]?.TTL ?? '')
      if (ttlMs > 0)
        return this.#recordRenewal(held.id, held.ttlMs, { sentAt: answer.sentAt, lastsMs: ttlMs * TTL_MULTIPLIER })
      return { kind: 'unknown', reason: 'the answer to the renewal of a session has no session in it' }
    }
    if (answer.kind !== 'answer' || answer.status !== 404) return failed(answer)
    this.#deps.log.info('The session has ended in Consul, asking for a new one')
    this.forget(held.id)
    return this.#createOnce(budget)
  }

  #terms(): SessionTerms {
    return sessionTerms(this.#deps.timing().ttlMs, this.#leastTtlMs)
  }

  /** Two callers at once must not end up with two sessions. */
  #createOnce(budget: Budget): Promise<SessionOutcome> {
    this.#creating ??= this.#create(budget).finally(() => {
      this.#creating = null
    })
    return this.#creating
  }

  async #create(budget: Budget): Promise<SessionOutcome> {
    const { gateway, name, node, checks, log } = this.#deps
    // The catalog node is registered for each new session, because the ACL token may have gained the right to do so since the last attempt.
    if (checks.length === 0) {
      const body = printJson({ Node: node, Address: '127.0.0.1' })
      const answer = await gateway.call({ method: 'PUT', path: '/v1/catalog/register', body }, budget, 'persist')
      if (answer.kind === 'unreachable') return failed(answer)
      const wasAllowed = this.#mayUseOwnNode
      this.#mayUseOwnNode = answer.status === 200
      if (wasAllowed && !this.#mayUseOwnNode) {
        log.warning(
          `The token may not register the node ${node} in Consul: the session belongs to the local agent, and the lock is ` +
            'lost whenever that one leaves. The policy needs: node write',
        )
      }
    }
    const { ttlMs, delayMs } = this.#terms()
    const document = {
      Name: name,
      ...(this.#mayUseOwnNode && checks.length === 0 ? { Node: node } : {}),
      // Releases of Consul differ in whether they read `Checks` or `NodeChecks`. An empty list also leaves out the node's own health check.
      Checks: checks,
      NodeChecks: checks,
      LockDelay: `${delayMs / 1000}s`,
      Behavior: 'delete',
      TTL: `${ttlMs / 1000}s`,
    }
    const answer = await gateway.call(
      { method: 'PUT', path: '/v1/session/create', body: printJson(document) },
      budget,
      'persist',
    )
    if (answer.kind === 'unreachable') return failed(answer)
    const created = answer.status === 200 ? s.read(Created, parseJson(answer.body)) : null
    if (created)
      return this.#recordRenewal(created.ID, ttlMs, { sentAt: answer.sentAt, lastsMs: ttlMs * TTL_MULTIPLIER })
    // Consul's refusal of a short TTL names its minimum, with which the session is then requested again.
    const least = leastTtlMs(answer.body)
    if (least === null || least <= ttlMs) return failed(answer)
    log.warning(
      `Consul refuses a session TTL of ${ttlMs / 1000} s, so the agent uses Consul's minimum of ${least / 1000} s. A failover can take longer`,
    )
    this.#leastTtlMs = least
    return this.#create(budget)
  }

  /** Remembers the session. A late answer does not replace the lease of a later renewal. */
  #recordRenewal(id: string, ttlMs: number, lease: Lease): SessionOutcome {
    if (!this.#held || this.#held.id !== id || this.#held.lease.sentAt < lease.sentAt) this.#held = { id, ttlMs, lease }
    return { kind: 'held', id, lease }
  }
}

function failed(answer: Answer): Exclude<SessionOutcome, { readonly kind: 'held' }> {
  if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
  const reason = answerText(answer)
  return { kind: answer.status === 403 ? 'forbidden' : 'unknown', reason }
}
