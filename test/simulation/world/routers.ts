import type { Handover, HandoverReason, HoldAnswer } from '../../../src/cluster/reports/routing.ts'
import { later } from '../../../src/cluster/time.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { Routers } from '../../../src/ports/routers.ts'
import type { Host } from './host.ts'
import type { World } from './world.ts'

/** The router of the application, as the agent of one host sees it. */
export class SimRouters implements Routers {
  #handover: Handover | null = null
  #announcedAt = 0
  readonly #world: World
  readonly #host: Host
  readonly #clock: Clock
  #handovers = 0
  #answered: AbortController | null = null

  constructor(world: World, host: Host, clock: Clock) {
    this.#world = world
    this.#host = host
    this.#clock = clock
  }

  get handover(): Handover | null {
    return this.#handover && { ...this.#handover, ageMs: Math.ceil(this.#world.scheduler.now - this.#announcedAt) }
  }

  get present(): readonly string[] {
    return this.#world.application.isListening(this.#host) ? ['app1'] : []
  }

  async hold(because: HandoverReason, limitMs: number, signal: AbortSignal): ReturnType<Routers['hold']> {
    const asked = this.present
    if (asked.length === 0 || limitMs <= 0) return { routers: 0, held: 0, open: 0, tookMs: 0, unheld: [] }
    const begun = this.#clock.now()
    const { name, incarnations } = this.#host
    this.#handovers += 1
    this.#announcedAt = this.#world.scheduler.now
    this.#handover = { id: `${name}-${incarnations}-${this.#handovers}`, because, limitMs }
    const answered = new AbortController()
    this.#answered = answered
    this.#world.application.hear(this.#host)
    const { signal: limit, done } = this.#clock.deadline(later(begun, limitMs), signal)
    const end = (): void => answered.abort()
    limit.addEventListener('abort', end, { once: true })
    await this.#clock.sleep(limitMs, answered.signal)
    const isHeld = this.#answered === null
    done()
    return { routers: 1, held: isHeld ? 1 : 0, open: 0, tookMs: this.#clock.now() - begun, unheld: isHeld ? [] : asked }
  }

  answer({ handover }: HoldAnswer): void {
    if (this.#handover?.id !== handover) return
    const answered = this.#answered
    this.#answered = null
    answered?.abort()
  }

  release(): void {
    if (!this.#handover) return
    this.#handover = null
    this.#world.application.hear(this.#host)
  }
}
