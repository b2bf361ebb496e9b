import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import type { Lease } from '../../ports/dcs.ts'

/**
 * Works out how long the servers will keep a session for certain.
 *
 * The ZooKeeper leader decides when a session expires, but the client may be connected to another server. That server reports the client's activity
 * to the leader only twice per tick (a tick is 2 s by default). So a request is known to have prolonged the session only `reportDelayMs` after its
 * answer. The handshake that created the session or moved it to this server counts at once, because the ZooKeeper leader takes part in it.
 * While pings are answered promptly, the primary's lease is therefore about 1 to 3 s shorter than the granted timeout.
 */
export class SessionLifetime {
  /** The timeout that the server has granted, which may be less than was requested. */
  readonly timeoutMs: number
  readonly #handshakeSentAt: Instant
  /** The answered requests of the last `timeoutMs`, oldest first. From `knownAt` on, the ZooKeeper leader is sure to know of the request. */
  #requests: { readonly sentAt: Instant; readonly knownAt: Instant }[] = []

  constructor(timeoutMs: number, handshakeSentAt: Instant) {
    this.timeoutMs = timeoutMs
    this.#handshakeSentAt = handshakeSentAt
  }

  /**
   * How long a client's activity takes to be reported to the ZooKeeper leader: half a tick, and as much again for transit. The tick is taken to be
   * the default of 2 s, or a quarter of the session timeout if that is less.
   */
  get reportDelayMs(): number {
    return Math.min(2000, this.timeoutMs / 4)
  }

  answered(sentAt: Instant, now: Instant): void {
    const last = this.#requests.at(-1)
    // A request that closely follows the last recorded one is not recorded, because it would hardly lengthen the lease.
    if (last && elapsedMs(last.sentAt, sentAt) < this.timeoutMs / 50) return
    this.#requests = this.#requests.filter((request) => elapsedMs(request.sentAt, now) < this.timeoutMs)
    this.#requests.push({ sentAt, knownAt: later(now, this.reportDelayMs) })
  }

  /** The lease after a request that was sent at `sentAt`, and that a quorum has carried out in this session. */
  lease(sentAt: Instant): Lease {
    const known = this.#requests.findLast(({ knownAt }) => knownAt <= sentAt)?.sentAt ?? this.#handshakeSentAt
    return { sentAt, lastsMs: Math.max(0, this.timeoutMs - elapsedMs(known, sentAt)), termMs: this.timeoutMs }
  }
}
