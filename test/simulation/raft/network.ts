import type { Body, Message, NodeId } from '../../../src/raft/core/types.ts'
import type { Rng } from '../engine/random.ts'
import type { Scheduler } from '../engine/scheduler.ts'
import { Violation } from './checks.ts'

/**
 * More messages than this in one second count as a message storm. A few hundred are usual, but a follower that was far behind has needed 20,000 on a
 * network that reorders messages.
 */
const SENT_IN_SECOND_MAX = 100_000

const SLOW_MS = 4000
/** How long after a snapshot message was lost its sender is told that the connection is broken. */
const NOTICE_MS = 3000

/** A network that loses, duplicates, delays and reorders messages. Each link can be cut in either direction. */
export class Network {
  sent = 0
  lost = 0
  doubled = 0
  delivered = 0
  lossRate = 0
  doubleRate = 0
  slowRate = 0
  /** The longest delay of a slow message. */
  slowMs = SLOW_MS
  /** Tells the sender that a connection was given up because a large message got stuck on it. */
  onBroken: (message: Message) => void = () => {}
  /** The links that are cut, as `from>to`. */
  readonly cut = new Set<string>()
  /** The links, as `from>to`, that lose snapshots and commands but deliver short messages. */
  readonly blackHoles = new Set<string>()
  /** The extra delay of all messages of a sender. */
  readonly lagMs = new Map<NodeId, number>()
  readonly #scheduler: Scheduler
  readonly #rng: Rng
  readonly #deliver: (message: Message) => void
  #second = 0
  #sentInSecond = 0

  constructor(scheduler: Scheduler, rng: Rng, deliver: (message: Message) => void) {
    this.#scheduler = scheduler
    this.#rng = rng
    this.#deliver = deliver
  }

  send(message: Message): void {
    this.sent += 1
    this.#limit()
    if (this.#isLost(message) || this.#rng.chance(this.lossRate)) {
      this.lost += 1
      if (message.body.kind === 'snapshot') this.#scheduler.after(NOTICE_MS, () => this.onBroken(message))
      return
    }
    this.#carry(message)
    if (this.#rng.chance(this.doubleRate)) {
      this.doubled += 1
      this.#carry(message)
    }
  }

  /** Detects a message storm, in which each answer causes more than one new request. */
  #limit(): void {
    const second = Math.floor(this.#scheduler.now / 1000)
    if (second !== this.#second) this.#sentInSecond = 0
    this.#second = second
    this.#sentInSecond += 1
    if (this.#sentInSecond > SENT_IN_SECOND_MAX) throw new Violation('moderation', 'members send ever more messages')
  }

  #isLost({ from, to, body }: Message): boolean {
    if (this.cut.size === 0 && this.blackHoles.size === 0) return false
    const wire = `${from}>${to}`
    if (this.cut.has(wire)) return true
    return isLong(body) && this.blackHoles.has(wire)
  }

  #carry(message: Message): void {
    // A slow message may arrive after an election or two.
    const isSlow = this.#rng.chance(this.slowRate)
    const ms = isSlow ? this.#rng.between(3, this.slowMs) : this.#rng.between(0.2, 3)
    this.#scheduler.after(ms + (this.lagMs.get(message.from) ?? 0), () => {
      this.delivered += 1
      this.#deliver(message)
    })
  }

  heal(): void {
    this.cut.clear()
    this.blackHoles.clear()
    this.lagMs.clear()
    this.lossRate = 0
    this.doubleRate = 0
    this.slowRate = 0
    this.slowMs = SLOW_MS
  }
}

function isLong(body: Body): boolean {
  return (
    body.kind === 'snapshot' || (body.kind === 'append' && body.entries.some((entry) => entry.body.kind !== 'nothing'))
  )
}
