import { splitHostPort } from '../../cluster/text/host-port.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { Link, LinkOptions } from './link.ts'
import { printPacket } from './wire.ts'

export interface CallerOptions {
  readonly address: string
  readonly clock: Clock
  readonly connect: (
    place: { readonly host: string; readonly port: number },
    events: Pick<LinkOptions, 'onReady' | 'onText' | 'onClose'>,
  ) => Link
  readonly onText: (link: Link, text: string) => void
  readonly onReady: () => void
  readonly onLost: (link: Link, reason: string) => void
}

/** The pause between attempts to connect doubles from the first of these values up to the second. */
const FIRST_PAUSE_MS = 100
const LAST_PAUSE_MS = 1000
/** A connection is closed if it takes longer than this to open, or if no ping is answered for this long. */
const SILENCE_MS = 3000
/**
 * A ping is an empty request, because every release answers a request that it does not know, on the same connection. Its request number is 0, which
 * no real call has.
 */
const PING = printPacket({ kind: 'request', number: 0, body: {} })

/** Keeps one outgoing Raft connection to one address open until `close`. It reconnects with a backoff, and detects a dead connection with pings. */
export class Caller {
  /** Why the last connection failed or ended. */
  lastError = 'not connected yet'
  /** Whether the last connection ended at the peer's gate. */
  wasRefused = false
  readonly #options: CallerOptions
  readonly #end = new AbortController()
  #link: Link | null = null
  #isUp = false
  #begunAt: Instant
  /**
   * Since when no ping has been answered. An incoming connection from the peer proves nothing, because a firewall may block only the outgoing
   * one.
   */
  #unansweredSince: Instant | null = null
  #pauseMs = FIRST_PAUSE_MS
  /**
   * Aborting this ends the running pause early. It is `null` in the first pause, which is always kept, so that two peers whose connections break at
   * once cannot make each other reconnect in a tight loop.
   */
  #longPause: AbortController | null = null
  /** The callers of `whenReady`, which are woken when an attempt succeeds or fails. */
  #waiting: (() => void)[] = []

  constructor(options: CallerOptions) {
    this.#options = options
    this.#begunAt = options.clock.now()
    this.#connect()
  }

  get isReady(): boolean {
    return this.#isUp
  }

  has(link: Link): boolean {
    return this.#link === link
  }

  /** @returns whether a connection accepted the text */
  send(text: string): boolean {
    return this.#isUp && this.#link?.send(text) === true
  }

  /** Records that the peer has answered a ping or a request on this connection. */
  recordAnswer(): void {
    this.#unansweredSince = null
  }

  /** @returns `null` when there is no connection within the budget, or an attempt has just failed */
  async whenReady(budget: Budget): Promise<Link | null> {
    if (!this.#isUp) {
      const time = this.#options.clock.deadline(budget.deadline, budget.signal)
      await new Promise<void>((resolve) => {
        this.#waiting.push(resolve)
        if (time.signal.aborted) resolve()
        else time.signal.addEventListener('abort', () => resolve(), { once: true })
      })
      time.done()
    }
    return this.#isUp ? this.#link : null
  }

  /** Sends a ping, or closes a connection that has been silent for too long. The owner calls this about every second. */
  checkLiveness(now: Instant): void {
    const tooLong = (since: Instant): boolean => elapsedMs(since, now) > SILENCE_MS
    if (!this.#isUp && this.#link && tooLong(this.#begunAt)) this.#link.close('it does not answer')
    else if (this.#isUp && this.#unansweredSince !== null && tooLong(this.#unansweredSince)) {
      this.#link?.close('it has fallen silent')
    } else if (this.#isUp) {
      this.#unansweredSince ??= now
      this.send(PING)
    }
  }

  /** Tries again at once if the last attempts have failed. The owner calls this when the peer has shown that it runs. */
  retryNow(): void {
    this.#longPause?.abort()
  }

  close(): void {
    this.#end.abort()
    this.#longPause?.abort()
    this.#link?.close('closing')
    this.#wake()
  }

  #connect(): void {
    const { address, clock, connect, onText, onReady, onLost } = this.#options
    const { host, port } = splitHostPort(address, null)
    this.#begunAt = clock.now()
    this.#unansweredSince = null
    this.#link = connect(
      { host, port: Number(port) },
      {
        onText,
        onReady: () => {
          this.#isUp = true
          this.#pauseMs = FIRST_PAUSE_MS
          onReady()
          this.#wake()
        },
        onClose: (link, reason) => {
          this.#isUp = false
          this.#link = null
          this.lastError = reason
          this.wasRefused = link.wasRefused
          if (this.#end.signal.aborted) return
          onLost(link, reason)
          this.#wake()
          void this.#reconnectLater()
        },
      },
    )
  }

  async #reconnectLater(): Promise<void> {
    const { clock } = this.#options
    const pauseMs = this.#pauseMs
    this.#pauseMs = Math.min(LAST_PAUSE_MS, pauseMs * 2)
    this.#longPause = pauseMs > FIRST_PAUSE_MS ? new AbortController() : null
    await clock.sleep(pauseMs, (this.#longPause ?? this.#end).signal)
    if (!this.#end.signal.aborted) this.#connect()
  }

  #wake(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const resolve of waiting) resolve()
  }
}
