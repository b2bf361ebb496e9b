import type { Observed } from '../../cluster/reports/member-problem.ts'
import type { Arrival, Handover, HandoverReason, HoldAnswer, RoutingState } from '../../cluster/reports/routing.ts'
import { elapsedMs, LONG_AGO, later } from '../../cluster/time.ts'
import type { Random } from '../../ports/clock.ts'
import { Notifier } from '../../ports/news.ts'
import type { HoldReport, Routers, RoutingApi } from '../../ports/routers.ts'
import { RouterRoster } from './roster.ts'
import { RouterWatch } from './router-watch.ts'
import { type SeenServer, ServerWatch, type ServerWatchParts } from './server-watch.ts'
import type { VirtualAddress } from './virtual-address.ts'

/** The parts of the answer to a router that the agent supplies. `Routing` adds the rest. */
export interface RoutingFacts extends Omit<RoutingState, 'seq' | 'server' | 'timeline' | 'handover'> {
  /** This server must get no clients even if it is writable, because the other cluster of a logical upgrade serves them now. */
  readonly isClosed: boolean
}

export interface RoutingParts extends Pick<ServerWatchParts, 'clock' | 'postgres' | 'sql'> {
  readonly random: Random
  readonly facts: () => RoutingFacts
  /** Whether another member has the leader lock. If this server is writable anyway, as after a manual promotion, writes to it will be discarded. */
  readonly isLedByAnother: () => boolean
  /** Starts an HA cycle, after which the member publishes its problems. */
  readonly wake: () => void
  /** The virtual IP, which moves with the primary. */
  readonly virtualAddress: VirtualAddress | null
}

/** Routers are shown this state for a writable server that must get no writes. */
const CLOSED: SeenServer = { server: 'standby', timeline: null }
/** A router's request waits up to this long if the agent has not yet queried its server's state. */
const FIRST_QUERY_MS = 2000
/** While the stop of a primary waits for routers to hold their clients, it checks at this interval whether one of them has disconnected. */
const DISCONNECT_CHECK_MS = 200
/** Once a stop has waited for a router in vain, later stops wait only this long for routers that are not in `#reliable`. */
const UNPROVEN_ROUTER_MS = 1000
/** A router without valid credentials polls every second. The agent keeps the server's state up to date for this long after each such poll. */
const ANONYMOUS_POLL_MS = 5000

/**
 * Tells routers, which point a PgBouncer at the primary, where clients can write, and moves the virtual IP with the primary.
 * - A router long-polls `pollRouting` for this member's state. The state's `seq` changes with its content.
 * - Before a planned stop, `hold` adds a `handover` to the state. It asks the routers to hold (pause) their clients, so that these wait instead of
 *   failing. Each router reports the result to `recordHoldAnswer`, and `release` ends the hold.
 * - After the cutover of a logical upgrade, each router calls `recordArrival` once it has moved its clients to this cluster.
 */
export class Routing implements Routers, RoutingApi {
  readonly #parts: RoutingParts
  readonly #roster: RouterRoster
  readonly #server: ServerWatch
  /** Wakes everything that waits for a change of the routing state or for a router's answer. */
  readonly #changes: Notifier
  /** Distinguishes this run of the agent from earlier ones, which used the same sequence numbers. */
  readonly #runId: string
  #seq = 0
  #lastContent = ''
  #handover: Handover | null = null
  #handovers = 0
  #announcedAt = LONG_AGO
  /** The last call of `currentRouting`, which serves routers without valid credentials. */
  #anonymousPollAt = LONG_AGO
  /** The routers that the last `hold` has asked. */
  #askedRouters: readonly string[] = []
  readonly #answers = new Map<string, HoldAnswer>()
  /** For each router, the upgrade epoch in which it last moved its clients to this cluster. The epoch grows with each cutover or rollback. */
  readonly #arrivals = new Map<string, number>()
  /** The routers that answered the last request to hold their clients, in time or not. */
  readonly #reliable = new Set<string>()
  /**
   * Set once a router has failed to answer a request to hold its clients. If the REST API needs no credentials, any client can pose as a router,
   * and such a client must not delay more than one stop by the full timeout.
   */
  #hasMissedAnswer = false
  /** The routers that cannot control one of their poolers. */
  #failing: readonly string[] = []
  readonly #routerWatch = new RouterWatch()

  constructor(parts: RoutingParts) {
    const { clock, random, postgres, sql } = parts
    this.#parts = parts
    this.#roster = new RouterRoster(clock)
    this.#changes = new Notifier(clock)
    this.#runId = Math.floor(random.next() * 2 ** 32).toString(36)
    this.#server = new ServerWatch({
      clock,
      postgres,
      sql,
      isWanted: () =>
        parts.virtualAddress !== null ||
        this.present.length > 0 ||
        elapsedMs(this.#anonymousPollAt, clock.now()) < ANONYMOUS_POLL_MS,
      onChange: () => {
        this.#updateVirtualIp()
        this.#changes.notifyAll()
      },
      onRefreshed: () => this.#changes.notifyAll(),
    })
  }

  /** Answers a router's long poll as soon as the state's `seq` differs from `since`, the last one that the router has seen, or after `waitMs`. */
  async pollRouting(
    { router, scope, since, waitMs, isPoolerFailing, isLeaving = false }: Parameters<RoutingApi['pollRouting']>[0],
    signal: AbortSignal,
  ): Promise<RoutingState> {
    const { clock, facts } = this.#parts
    // A router of another cluster holds no clients of this one, so it is not recorded and no stop waits for it.
    if (scope !== null && scope !== facts().scope) return this.#currentState()
    // The roster lists the connected routers. `leave` ends this request, and says whether the router was still there for the answer.
    const leave = this.#roster.enter(router)
    const wasFailing = this.#failing.includes(router)
    // This router's entry is updated from its request, and routers that have left are dropped.
    this.#failing = this.present.filter((one) => (one === router ? isPoolerFailing : this.#failing.includes(one)))
    if (this.#failing.includes(router) !== wasFailing && this.#parts.postgres.role === 'primary') this.#parts.wake()
    if (this.present.includes(router)) this.#routerWatch.setLeaving(router, isLeaving)
    const deadline = later(clock.now(), waitMs)
    try {
      await this.#refreshServerState(signal)
      while (this.#currentState().seq === since && clock.now() < deadline && !signal.aborted)
        await this.#changes.next(elapsedMs(clock.now(), deadline), signal)
      return this.#currentState()
    } finally {
      leave(!signal.aborted)
      if (signal.aborted) this.#changes.notifyAll()
    }
  }

  /** Answers at once, and does not count the caller as a router that a stop waits for. */
  async currentRouting(signal: AbortSignal): Promise<RoutingState> {
    this.#anonymousPollAt = this.#parts.clock.now()
    await this.#refreshServerState(signal)
    return this.#currentState()
  }

  /** If the server's state is outdated, has it queried and waits for the result. */
  async #refreshServerState(signal: AbortSignal): Promise<void> {
    if (this.#server.refreshIfOutdated()) await this.#changes.next(FIRST_QUERY_MS, signal)
  }

  /** Records a router's answer to a hold. Returns false if that hold is not in force. */
  recordHoldAnswer(answer: HoldAnswer): boolean {
    const isAsked = this.#askedRouters.includes(answer.router)
    // An answer to the last hold proves the router reliable, even if that hold has already ended.
    if (isAsked && answer.handover === this.#handoverId()) this.#reliable.add(answer.router)
    if (this.#handover?.id !== answer.handover) return false
    if (isAsked) this.#answers.set(answer.router, answer)
    this.#changes.notifyAll()
    return true
  }

  recordArrival({ router, epoch }: Arrival): void {
    // Only the routers in the roster are kept, which bounds the size of the map.
    const { present } = this
    for (const known of this.#arrivals.keys()) if (!present.includes(known)) this.#arrivals.delete(known)
    this.#arrivals.set(router, epoch)
    this.#changes.notifyAll()
  }

  /** Waits until `routers` have moved their clients to this cluster, and returns those that have not. */
  async awaitArrivals(routers: readonly string[], limitMs: number, signal: AbortSignal): Promise<readonly string[]> {
    const { clock, facts } = this.#parts
    const deadline = later(clock.now(), limitMs)
    const missing = (): readonly string[] => routers.filter((router) => this.#arrivals.get(router) !== facts().epoch)
    while (missing().length > 0 && clock.now() < deadline && !signal.aborted)
      await this.#changes.next(elapsedMs(clock.now(), deadline), signal)
    return missing()
  }

  /** The names of the routers that are connected to this member. */
  get present(): readonly string[] {
    return this.#roster.present()
  }

  /**
   * Returns the problem with the routers, if any. Replicas call it in each cycle too, because the next leader has to know of a router that
   * left earlier.
   */
  watchRouters(): Observed<'router_fails'> | null {
    const { present } = this
    const absenceProblem = this.#routerWatch.checkPresence(present, this.#parts.clock.now())
    const isOpen = this.#parts.postgres.role === 'primary' && !this.#parts.facts().isClosed
    const failing = this.#failing.filter((router) => present.includes(router))
    if (!isOpen) return null
    if (failing.length === 0) return absenceProblem
    return { case: 'failing', routers: failing.toSorted() }
  }

  /** Asks the connected routers to hold their clients, and waits up to `limitMs` for their answers. `release` ends the hold. */
  async hold(because: HandoverReason, limitMs: number, signal: AbortSignal): Promise<HoldReport> {
    const { clock } = this.#parts
    const begun = clock.now()
    const asked = this.#roster.present()
    if (asked.length === 0 || limitMs <= 0) return { routers: 0, held: 0, open: 0, tookMs: 0, unheld: [] }
    this.#handovers += 1
    this.#announcedAt = begun
    this.#answers.clear()
    this.#askedRouters = asked
    this.#handover = { id: this.#handoverId(), because, limitMs: Math.ceil(limitMs) }
    this.#changes.notifyAll()
    const deadline = later(begun, limitMs)
    while (this.#stillAwaited(elapsedMs(begun, clock.now())).length > 0 && clock.now() < deadline && !signal.aborted)
      await this.#changes.next(Math.min(DISCONNECT_CHECK_MS, elapsedMs(clock.now(), deadline)), signal)
    if (!signal.aborted) this.#markUnreliable(this.#stillAwaited(0))
    const answers = asked.flatMap((router) => this.#answers.get(router) ?? [])
    return {
      routers: asked.length,
      held: answers.filter(({ outcome }) => outcome === 'held').length,
      open: answers.reduce((sum, { open }) => sum + open, 0),
      tookMs: elapsedMs(begun, clock.now()),
      unheld: asked.filter((router) => (this.#answers.get(router)?.outcome ?? 'failed') === 'failed'),
    }
  }

  release(): void {
    if (this.#handover === null) return
    this.#handover = null
    // The server counts as away until it is queried again. Otherwise routers would release their clients to the server that has just ended.
    this.#server.assumeAway()
    this.#changes.notifyAll()
  }

  /** Called when the server's role or state has changed. */
  readonly onServerChange = (): void => {
    this.#server.onServerChange()
    this.#updateVirtualIp()
  }

  /** The virtual IP is removed as soon as the server begins to stop, because another member may be the primary before the stop has ended. */
  #updateVirtualIp(): void {
    const { virtualAddress, postgres } = this.#parts
    const takesNoWrites =
      postgres.state === 'stopping' || this.#server.seen.server !== 'writable' || this.#parts.isLedByAnother()
    void virtualAddress?.setWanted(!takesNoWrites)
  }

  /** Called when the cluster's state may have changed. */
  readonly onClusterChange = (): void => {
    if (this.#server.seen.server === 'writable') this.#updateVirtualIp()
    void this.#parts.virtualAddress?.retry()
    this.#changes.notifyAll()
  }

  #handoverId(): string {
    return `${this.#parts.facts().member}-${this.#runId}-${this.#handovers}`
  }

  /** Returns the connected routers that have not answered, and that are still worth waiting for after `waitedMs`. */
  #stillAwaited(waitedMs: number): readonly string[] {
    const present = this.#roster.present()
    const isWorthWaitingFor = (router: string): boolean =>
      !this.#hasMissedAnswer || this.#reliable.has(router) || waitedMs < UNPROVEN_ROUTER_MS
    return this.#askedRouters.filter(
      (router) => !this.#answers.has(router) && present.includes(router) && isWorthWaitingFor(router),
    )
  }

  #markUnreliable(silent: readonly string[]): void {
    for (const router of silent) this.#reliable.delete(router)
    this.#hasMissedAnswer ||= silent.length > 0
  }

  /** Builds the answer to a router, and advances `seq` if its content has changed. The age of a handover (`ageMs`) does not count as a change. */
  #currentState(): RoutingState {
    const { isClosed, ...facts } = this.#parts.facts()
    const { seen } = this.#server
    const isHidden = (isClosed || this.#parts.isLedByAnother()) && seen.server === 'writable'
    const content = { ...facts, ...(isHidden ? CLOSED : seen), handover: this.#handover }
    const text = JSON.stringify(content)
    if (text !== this.#lastContent) {
      this.#lastContent = text
      this.#seq += 1
    }
    const ageMs = Math.ceil(elapsedMs(this.#announcedAt, this.#parts.clock.now()))
    return { seq: `${this.#runId}-${this.#seq}`, ...content, handover: this.#handover && { ...this.#handover, ageMs } }
  }
}
