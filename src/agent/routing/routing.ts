import type { Arrival, Handover, HandoverReason, HoldAnswer, RoutingPicture } from '../../cluster/reports/routing.ts'
import { elapsedMs, LONG_AGO, later } from '../../cluster/time.ts'
import type { Random } from '../../ports/clock.ts'
import { News } from '../../ports/news.ts'
import type { HoldReport, Routers, RoutingApi } from '../../ports/routers.ts'
import { RouterRoster } from './roster.ts'
import { RouterWatch } from './router-watch.ts'
import { type SeenServer, ServerWatch, type ServerWatchParts } from './server-watch.ts'
import type { VirtualAddress } from './virtual-address.ts'

/** What the picture says besides what is found out here. */
export interface RoutingFacts extends Omit<RoutingPicture, 'seq' | 'server' | 'timeline' | 'handover'> {
  /** Clients belong to the other side of an upgrade, although this server could be written to. */
  readonly isClosed: boolean
}

export interface RoutingParts extends Pick<ServerWatchParts, 'clock' | 'postgres' | 'sql'> {
  readonly random: Random
  readonly facts: () => RoutingFacts
  /** Another member has the lock: what clients write here, say after a promotion by hand, is discarded. */
  readonly isLedByAnother: () => boolean
  /** Moves with the primary. */
  readonly virtualAddress: VirtualAddress | null
}

/** Nobody may write to it. */
const CLOSED: SeenServer = { server: 'standby', timeline: null }
/** The first who asks waits for the first look. */
const FIRST_LOOK_MS = 2000
/** A router that has gone is not waited for; one that went between two requests is found out so soon. */
const ROSTER_MS = 200
/** For routers of which nobody knows that they answer, once one has been waited for in vain. */
const STRANGER_MS = 1000
/** A router that is refused polls every second. */
const POLLED_MS = 5000

/** Tells routers where clients can write, and asks them to hold clients before this primary stops. */
export class Routing implements Routers, RoutingApi {
  readonly #parts: RoutingParts
  readonly #roster: RouterRoster
  readonly #server: ServerWatch
  readonly #news: News
  /** Tells this run of the agent from others, whose numbers were the same. */
  readonly #run: string
  #seq = 0
  #told = ''
  #handover: Handover | null = null
  #handovers = 0
  #announcedAt = LONG_AGO
  #polledAt = LONG_AGO
  #asked: readonly string[] = []
  readonly #answers = new Map<string, HoldAnswer>()
  /** The epoch in which each router last led its clients here. */
  readonly #arrivals = new Map<string, number>()
  /** Routers that answered when they were last asked, in time or not. */
  readonly #reliable = new Set<string>()
  /** Without credentials for the REST server anybody can say that he is a router: he delays one stop, not each. */
  #isWary = false
  /** Routers that cannot control a pooler of theirs. */
  #failing: readonly string[] = []
  readonly #watch = new RouterWatch()

  constructor(parts: RoutingParts) {
    const { clock, random, postgres, sql } = parts
    this.#parts = parts
    this.#roster = new RouterRoster(clock)
    this.#news = new News(clock)
    this.#run = Math.floor(random.next() * 2 ** 32).toString(36)
    this.#server = new ServerWatch({
      clock,
      postgres,
      sql,
      isWanted: () =>
        parts.virtualAddress !== null || this.present.length > 0 || elapsedMs(this.#polledAt, clock.now()) < POLLED_MS,
      onChange: () => {
        this.#moveAddress()
        this.#news.tell()
      },
      onLooked: () => this.#news.tell(),
    })
  }

  async picture(
    { router, scope, since, waitMs, isPoolerFailing, isLeaving = false }: Parameters<RoutingApi['picture']>[0],
    signal: AbortSignal,
  ): Promise<RoutingPicture> {
    const { clock, facts } = this.#parts
    // A router of another cluster holds no clients of this one: nobody waits for it.
    if (scope !== null && scope !== facts().scope) return this.#picture()
    const leave = this.#roster.enter(router)
    this.#failing = this.present.filter((one) => (one === router ? isPoolerFailing : this.#failing.includes(one)))
    if (this.present.includes(router)) this.#watch.noteLeaving(router, isLeaving)
    const deadline = later(clock.now(), waitMs)
    try {
      await this.#lookFirst(signal)
      while (this.#picture().seq === since && clock.now() < deadline && !signal.aborted)
        await this.#news.next(elapsedMs(clock.now(), deadline), signal)
      return this.#picture()
    } finally {
      leave(!signal.aborted)
      if (signal.aborted) this.#news.tell()
    }
  }

  async currentPicture(signal: AbortSignal): Promise<RoutingPicture> {
    this.#polledAt = this.#parts.clock.now()
    await this.#lookFirst(signal)
    return this.#picture()
  }

  async #lookFirst(signal: AbortSignal): Promise<void> {
    if (this.#server.look()) await this.#news.next(FIRST_LOOK_MS, signal)
  }

  answer(answer: HoldAnswer): boolean {
    const isAsked = this.#asked.includes(answer.router)
    if (isAsked && answer.handover === this.#handoverId()) this.#reliable.add(answer.router)
    if (this.#handover?.id !== answer.handover) return false
    if (isAsked) this.#answers.set(answer.router, answer)
    this.#news.tell()
    return true
  }

  arrive({ router, epoch }: Arrival): void {
    // The roster bounds the names that are kept.
    const { present } = this
    for (const known of this.#arrivals.keys()) if (!present.includes(known)) this.#arrivals.delete(known)
    this.#arrivals.set(router, epoch)
    this.#news.tell()
  }

  async awaitArrivals(routers: readonly string[], limitMs: number, signal: AbortSignal): Promise<readonly string[]> {
    const { clock, facts } = this.#parts
    const deadline = later(clock.now(), limitMs)
    const missing = (): readonly string[] => routers.filter((router) => this.#arrivals.get(router) !== facts().epoch)
    while (missing().length > 0 && clock.now() < deadline && !signal.aborted)
      await this.#news.next(elapsedMs(clock.now(), deadline), signal)
    return missing()
  }

  get present(): readonly string[] {
    return this.#roster.present()
  }

  /** To be called in each cycle, also on replicas: the next leader has to know of a router that left before. @returns what is wrong with them */
  watchRouters(): string | null {
    const { present } = this
    const gone = this.#watch.see(present, this.#parts.clock.now())
    const failing = this.#watch.lasting(
      this.#failing.filter((router) => present.includes(router)),
      this.#parts.clock.now(),
    )
    if (this.#parts.postgres.role !== 'primary' || this.#parts.facts().isClosed) return null
    if (failing.length === 0) return gone
    return `a router cannot control its PgBouncer. Run matriarch router check on ${failing.toSorted().join(', ')}`
  }

  async hold(because: HandoverReason, limitMs: number, signal: AbortSignal): Promise<HoldReport> {
    const { clock } = this.#parts
    const begun = clock.now()
    const asked = this.#roster.present()
    if (asked.length === 0 || limitMs <= 0) return { routers: 0, held: 0, open: 0, tookMs: 0, unheld: [] }
    this.#handovers += 1
    this.#announcedAt = begun
    this.#answers.clear()
    this.#asked = asked
    this.#handover = { id: this.#handoverId(), because, limitMs: Math.ceil(limitMs) }
    this.#news.tell()
    const deadline = later(begun, limitMs)
    while (this.#awaited(elapsedMs(begun, clock.now())).length > 0 && clock.now() < deadline && !signal.aborted)
      await this.#news.next(Math.min(ROSTER_MS, elapsedMs(clock.now(), deadline)), signal)
    if (!signal.aborted) this.#distrust(this.#awaited(0))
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
    // Else clients would be let go to the server that has just ended.
    this.#server.doubt()
    this.#news.tell()
  }

  /** Something about the server has changed. */
  readonly noticeServer = (): void => {
    this.#server.notice()
    this.#moveAddress()
  }

  /** It leaves before the server has ended: somebody else may be primary by then. */
  #moveAddress(): void {
    const { virtualAddress, postgres } = this.#parts
    const isLeaving =
      postgres.state === 'stopping' || this.#server.seen.server !== 'writable' || this.#parts.isLedByAnother()
    void virtualAddress?.follow(!isLeaving)
  }

  /** Something about the cluster may have changed. */
  readonly noticeCluster = (): void => {
    if (this.#server.seen.server === 'writable') this.#moveAddress()
    this.#news.tell()
  }

  #handoverId(): string {
    return `${this.#parts.facts().member}-${this.#run}-${this.#handovers}`
  }

  /** Who is there, has not answered, and is worth waiting for after that time. */
  #awaited(waitedMs: number): readonly string[] {
    const present = this.#roster.present()
    const isPatient = (router: string): boolean => !this.#isWary || this.#reliable.has(router) || waitedMs < STRANGER_MS
    return this.#asked.filter((router) => !this.#answers.has(router) && present.includes(router) && isPatient(router))
  }

  #distrust(silent: readonly string[]): void {
    for (const router of silent) this.#reliable.delete(router)
    this.#isWary ||= silent.length > 0
  }

  #picture(): RoutingPicture {
    const { isClosed, ...facts } = this.#parts.facts()
    const { seen } = this.#server
    const isHidden = (isClosed || this.#parts.isLedByAnother()) && seen.server === 'writable'
    const content = { ...facts, ...(isHidden ? CLOSED : seen), handover: this.#handover }
    const text = JSON.stringify(content)
    if (text !== this.#told) {
      this.#told = text
      this.#seq += 1
    }
    const ageMs = Math.ceil(elapsedMs(this.#announcedAt, this.#parts.clock.now()))
    return { seq: `${this.#run}-${this.#seq}`, ...content, handover: this.#handover && { ...this.#handover, ageMs } }
  }
}
