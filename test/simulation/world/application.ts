import type { Handover, HoldAnswer, RoutingState } from '../../../src/cluster/reports/routing.ts'
import type { Instant } from '../../../src/cluster/time.ts'
import type { Action, MemberSeen, Route } from '../../../src/router/core/route.ts'
import { decideRoutingStep } from '../../../src/router/core/step.ts'
import { Process } from '../engine/process.ts'
import type { Rng } from '../engine/random.ts'
import type { Timer } from '../engine/scheduler.ts'
import type { Host } from './host.ts'
import type { World } from './world.ts'

/** The name of the application's host in the simulated network. */
const NAME = 'app'
const LOOK_MS = 500
const HOLD_LIMIT_MS = 20_000
/** A small process beside the router releases the held clients this long after `HOLD_LIMIT_MS`, even if the router is dead or frozen. */
const DEAD_MAN_MS = 5000
/** The chance that a member's answer comes too late or not at all. */
const UNHEARD = 0.02
/** The chances, at each poll, that the router is killed and that it is frozen. */
const KILLED = 1 / 600
const FROZEN = 1 / 600
const RESTART_MS = 5000
/** The chance that the router cannot confirm a hold in time, because a client's transaction lasts longer than the primary waits. */
const BUSY = 0.05

const UNKNOWN: MemberSeen = { state: null, isAnswering: false, hasBeenAsked: false, isServerUnreachable: false }

/** The host of an application: a pooler with clients, and the router that directs them. */
export class Application {
  readonly #world: World
  readonly #rng: Rng
  #router: Process
  #route: Route
  readonly #seen = new Map<string, MemberSeen>()
  /** The member to which the pooler sends clients. This is state of the pooler, so it survives a restart of the router. */
  #leadsTo: string | null = null
  #waitingSince: number | null = null
  #deadMan: Timer | null = null

  constructor(world: World, rng: Rng) {
    this.#world = world
    this.#rng = rng
    this.#router = new Process(world.scheduler, { wakesCode: false })
    this.#route = this.#newRoute()
    this.#router.after(LOOK_MS, () => this.#look())
  }

  /** Whether the router has a long-polling request open at the agent of `host`. */
  isListening(host: Host): boolean {
    return this.#router.isRunning && this.#world.network.isOpenBothWays(NAME, host.name)
  }

  /** The agent of `host` answers the router's long-polling request, because its routing state has changed. */
  hear(host: Host): void {
    this.#world.network.send(host.name, NAME, () => this.#router.deliver(() => this.#decide()))
  }

  /** Describes why the clients do not reach `primary`, or returns `null` if they do. */
  illness(primary: string): string | null {
    if (this.#waitingSince !== null) return 'clients of the pooler wait'
    return this.#leadsTo === primary ? null : `clients of the pooler are led to ${this.#leadsTo ?? 'nobody'}`
  }

  #newRoute(): Route {
    const found = this.#waitingSince === null ? {} : { foundWaitingSince: this.#waitingSince as Instant }
    return {
      target: null,
      hold: null,
      isHoldExhausted: false,
      startedAt: this.#world.scheduler.now as Instant,
      ...found,
    }
  }

  #look(): void {
    this.#decide()
    if (this.#rng.chance(KILLED)) return this.#restart()
    if (this.#rng.chance(FROZEN)) {
      const router = this.#router
      router.freeze()
      this.#world.scheduler.after(this.#rng.between(1000, 60_000), () => router.thaw({ timersFirst: false }))
    }
    this.#router.after(LOOK_MS, () => this.#look())
  }

  /** Kills the router. The service manager starts another one, which remembers nothing. */
  #restart(): void {
    this.#router.kill()
    this.#seen.clear()
    this.#world.scheduler.after(RESTART_MS, () => {
      this.#router = new Process(this.#world.scheduler, { wakesCode: false })
      this.#route = this.#newRoute()
      this.#router.after(0, () => this.#look())
    })
  }

  #decide(): void {
    const { hosts, scheduler } = this.#world
    for (const host of hosts.values()) this.#seen.set(host.name, this.#ask(host))
    for (;;) {
      const facts = {
        members: [...this.#seen.values()],
        route: this.#route,
        now: scheduler.now as Instant,
        holdLimitMs: HOLD_LIMIT_MS,
      }
      const { action, route } = decideRoutingStep(facts)
      this.#route = route
      if (action.kind === 'none') return
      this.#perform(action)
    }
  }

  #ask(host: Host): MemberSeen {
    const { network } = this.#world
    const before = this.#seen.get(host.name) ?? UNKNOWN
    const isReachable = host.isUp && network.isOpenBothWays(NAME, host.name)
    if (isReachable && host.agent?.process.isRunning && !this.#rng.chance(UNHEARD))
      return {
        state: stateOf(host, host.agent.routers.handover),
        isAnswering: true,
        hasBeenAsked: true,
        isServerUnreachable: false,
      }
    return {
      ...before,
      isAnswering: false,
      hasBeenAsked: true,
      isServerUnreachable: !isReachable || host.server.postmaster === null,
    }
  }

  #perform(action: Exclude<Action, { kind: 'none' }>): void {
    const { scheduler, trace } = this.#world
    trace.add(NAME, `${action.kind}${action.kind === 'redirect' ? ` to ${action.to.member}` : ''}`)
    if (action.kind !== 'hold') {
      this.#leadsTo = this.#route.target?.member ?? null
      this.#letGo()
      return
    }
    this.#waitingSince ??= scheduler.now
    if (this.#deadMan) this.#deadMan.cancelled = true
    const since = this.#route.hold?.since ?? scheduler.now
    this.#deadMan = scheduler.at(since + HOLD_LIMIT_MS + DEAD_MAN_MS, () => this.#letGo())
    const { handover } = action
    if (handover && !this.#rng.chance(BUSY)) this.#router.after(this.#rng.between(1, 50), () => this.#answer(handover))
  }

  #answer(handover: Handover): void {
    const answer: HoldAnswer = { router: 'app1', handover: handover.id, outcome: 'held', open: 0 }
    for (const host of this.#world.hosts.values())
      this.#world.network.send(NAME, host.name, () => {
        const { agent } = host
        agent?.process.deliver(() => agent.routers.answer(answer))
      })
  }

  /** The router or the process beside it releases the waiting clients. */
  #letGo(): void {
    const { scheduler, violations } = this.#world
    if (this.#deadMan) this.#deadMan.cancelled = true
    this.#deadMan = null
    const waitedMs = this.#waitingSince === null ? 0 : scheduler.now - this.#waitingSince
    this.#waitingSince = null
    if (waitedMs > HOLD_LIMIT_MS + DEAD_MAN_MS)
      violations.report('clients are let go', `clients of the pooler have waited for ${Math.round(waitedMs)} ms`)
  }
}

function stateOf(host: Host, handover: Handover | null): RoutingState {
  const { server } = host
  const { postmaster } = server
  const { isWritable } = server
  return {
    seq: '',
    scope: 'sim',
    member: host.name,
    systemIdentifier: null,
    epoch: 0,
    server: postmaster?.phase === 'ready' ? (isWritable ? 'writable' : 'standby') : 'away',
    timeline: isWritable ? (postmaster?.files.position.branch.timeline ?? null) : null,
    reads: false,
    host: host.name,
    port: 5432,
    members: {},
    handover,
  }
}
