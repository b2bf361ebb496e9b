import { version } from '../../../src/cluster/keys/stored.ts'
import { EMPTY_VIEW } from '../../../src/cluster/keys/view.ts'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { later } from '../../../src/cluster/time.ts'
import { budgetOf } from '../../../src/ports/clock.ts'
import { DONE, type StoreOutcome } from '../../../src/ports/dcs.ts'
import { otherSide, parseUpgradeRecord, type Side } from '../../../src/upgrade/core/record.ts'
import { UpgradeKeeper } from '../../../src/upgrade/moving/keeper.ts'
import { type MovingSide, moveClients } from '../../../src/upgrade/moving/move.ts'
import { readRecord, type Tree } from '../../../src/upgrade/moving/record-store.ts'
import type { SideServer } from '../../../src/upgrade/moving/side-server.ts'
import { ServerRefused } from '../../../src/upgrade/server.ts'
import { callWorld, type Limit } from '../engine/call.ts'
import { HostClock, ProcessClock } from '../engine/clock.ts'
import { Process } from '../engine/process.ts'
import { Rng } from '../engine/random.ts'
import { Scheduler } from '../engine/scheduler.ts'
import { Checks, LOOP_WAIT_MS, SIDES } from './checks.ts'
import { Database } from './database.ts'

/** How long one seed is simulated. A failover prevents all further cutovers, so many short runs test more than one long run. */
export const WORLD_MS = 600_000
const CALL_LIMIT_MS = 5000
const FAULT_MEAN_MS = 12_000
const QUIET = { debug: () => {}, info: () => {}, warning: () => {}, error: () => {}, critical: () => {} }
const LOST = { kind: 'unknown', reason: 'no answer' } as const
const FAULTS = [
  'tool killed',
  'tool frozen',
  'agent killed',
  'agent frozen',
  'server crashed',
  'failover',
  'store away',
  'message late',
] as const

/** Breaks one safeguard, to show that the checks notice it. */
export interface Plant {
  readonly server?: Partial<SideServer>
  readonly ignoresVersions?: boolean
  readonly agentsOnlyAnswer?: boolean
}

/**
 * Simulates a logical upgrade: two clusters, the `UpgradeKeeper` in each leader's agent, and commands ("tools") that cut the clients over and back
 * again. Faults begin when a message is sent, mostly during a cutover.
 */
export class UpgradeWorld {
  readonly #sides = { old: new Database(true), new: new Database(false) }
  readonly checks = new Checks(this.#sides)
  /** A log of the faults, each with the name of the message at which it began. */
  readonly faults: string[] = []
  readonly #scheduler = new Scheduler()
  readonly #host = new HostClock(this.#scheduler, 0, 0)
  readonly #agents = new Map<Side, { readonly process: Process; readonly keeper: UpgradeKeeper }>()
  readonly #rng: Rng
  readonly #plant: Plant
  readonly #faultChance: number
  #document: JsonObject = {
    upgrade: { peer: 'new', step: 1, clients: 'old', moving: false, slots: { shop: 'matriarch_upgrade_1' } },
  }
  #version = 1
  #storeBackAt = 0
  #tool: Process | null = null

  constructor(seed: string, plant: Plant = {}) {
    this.#rng = new Rng(seed)
    this.#plant = plant
    this.#faultChance = this.#rng.pick([0.005, 0.02, 0.06])
  }

  async run(): Promise<this> {
    for (const side of SIDES) this.#startAgent(side)
    for (let at = 1000; at < WORLD_MS; at += this.#rng.exponential(40_000)) {
      const process = new Process(this.#scheduler, { wakesCode: true })
      process.after(at, () => void this.#runTool(process))
    }
    await this.#scheduler.run(WORLD_MS, () => {
      this.checks.look(this.#scheduler.now)
      return this.checks.violations.size > 0
    })
    return this
  }

  #startAgent(side: Side): void {
    this.#agents.get(side)?.process.kill()
    const process = new Process(this.#scheduler, { wakesCode: true })
    const keeper = new UpgradeKeeper({
      clock: new ProcessClock(this.#host, process),
      log: QUIET,
      facts: () => ({
        scope: side,
        section: side === 'old' ? this.#document['upgrade'] : { of: 'old' },
        leads: this.#sides[side].isUp,
      }),
      tree: async () => this.#tree(process),
      server: this.#server(process, side),
      routers: {
        hold: async () => ({ routers: 0, held: 0, open: 0, tookMs: 0, unheld: [] }),
        release: () => {},
      },
      onChange: () => {},
    })
    this.#agents.set(side, { process, keeper })
    const cycle = (): void => {
      if (!this.#plant.agentsOnlyAnswer) keeper.afterCycle()
      process.after(LOOP_WAIT_MS, cycle)
    }
    process.after(0, cycle)
  }

  /** Runs one cutover command. It skips the real command's preliminary check of `status`, because the cutover has to be safe without that check. */
  async #runTool(process: Process): Promise<void> {
    const clock = new ProcessClock(this.#host, process)
    const { signal } = new AbortController()
    const tree = this.#tree(process)
    const read = await readRecord(tree, budgetOf(clock, CALL_LIMIT_MS, signal))
    if (read.kind !== 'done' || !read.value || read.value.record.isMoving) return
    this.#tool = process
    const sides = { old: this.#movingSide(process, 'old'), new: this.#movingSide(process, 'new') }
    await moveClients({ clock, tree, sides, limitMs: 300, endsTransactions: false, signal }, read.value).catch(
      (error: unknown) => {
        const isFromNotification = error instanceof ServerRefused || String(error).includes('The DCS does not answer')
        if (!isFromNotification) this.checks.violations.add(String(error))
      },
    )
    if (this.#tool === process) this.#tool = null
  }

  #movingSide(tool: Process, side: Side): MovingSide {
    const follow = (): Promise<string | null> =>
      this.#send<string | null>(tool, { name: 'follow', late: 'no answer' }, (answer) => {
        const agent = this.#agents.get(side)
        agent?.process.deliver(
          () =>
            void agent.keeper
              .applyRecord(new AbortController().signal)
              .then(({ ok, text }) => answer(ok ? null : text)),
        )
      })
    return { primary: this.#server(tool, side), applyRecord: follow }
  }

  #server(from: Process, side: Side): SideServer {
    const database = this.#sides[side]
    const down = (): never => {
      throw new ServerRefused('no connection', null)
    }
    const server = database.server(async <T>(name: string, work: () => T) => {
      const result = await this.#send<() => T>(from, { name, late: down }, (answer) => {
        this.#live()
        answer(database.isUp ? outcomeOf(work) : down)
      })
      return result()
    })
    return { ...server, ...this.#plant.server }
  }

  #tree(from: Process): Tree {
    const ask = <T>(name: string, limit: Limit, work: () => StoreOutcome<T>): Promise<StoreOutcome<T>> =>
      this.#send<StoreOutcome<T>>(from, { name, limit, late: LOST }, (answer) => {
        // A request whose answer is lost may have been carried out.
        if (this.#scheduler.now >= this.#storeBackAt) answer(work())
        else if (this.#rng.chance(0.5)) work()
      })
    const config = () => ({ version: version(String(this.#version)), valid: true, document: this.#document })
    return {
      load: (budget) => ask('load', budget, () => ({ kind: 'done', value: { ...EMPTY_VIEW, config: config() } })),
      writeConfig: (document, seen, budget) =>
        ask('writeConfig', budget, () => {
          if (seen !== config().version && !this.#plant.ignoresVersions) return { kind: 'refused', reason: 'changed' }
          this.#document = document
          this.#version += 1
          if (parseUpgradeRecord(document['upgrade'])?.isMoving) this.checks.moveBegun(this.#scheduler.now)
          return DONE
        }),
    }
  }

  /** Sends a message and waits for its answer. The message arrives even if its sender has timed out or died meanwhile. */
  #send<T>(
    from: Process,
    call: { readonly name: string; readonly late: T; readonly limit?: Limit },
    arrive: (answer: (value: T) => void) => void,
  ): Promise<T> {
    const limit = call.limit ?? {
      deadline: later(this.#host.now(), CALL_LIMIT_MS),
      signal: new AbortController().signal,
    }
    return callWorld(
      from,
      this.#host,
      limit,
      () => call.late,
      (finish) => {
        const strikes = this.#rng.chance(this.#tool?.isRunning ? this.#faultChance : this.#faultChance / 20)
        const wayMs = this.#rng.exponential(3) + (strikes ? this.#strike(call.name) : 0)
        this.#scheduler.after(wayMs, () => arrive((value) => void this.#scheduler.after(1, () => finish(value))))
      },
    )
  }

  /** Simulates the activity between two statements: clients may write to any cluster that accepts them, and replication may advance. */
  #live(): void {
    const { checks } = this
    for (const side of SIDES) {
      const [own, other] = [this.#sides[side], this.#sides[otherSide(side)]]
      if (!own.isUp) continue
      if (own.now.isOpen && this.#rng.chance(0.3)) {
        own.now.sequence += 1
        if (checks.failovers === 0 && own.rows.includes(own.now.sequence))
          checks.violations.add('a number is drawn twice')
        own.rows.push(own.now.sequence)
      }
      const twice = own.now.follows && other.isUp && this.#rng.chance(0.2) ? own.apply(other) : []
      if (checks.failovers === 0 && twice.length > 0) checks.violations.add('rows come back')
      if (this.#rng.chance(0.2)) own.stream()
    }
  }

  /** Injects a random fault as `message` is sent. @returns the extra delay of that message, in milliseconds */
  #strike(message: string): number {
    const [fault, side, ms] = [this.#rng.pick(FAULTS), this.#rng.pick(SIDES), this.#rng.exponential(FAULT_MEAN_MS)]
    const isTool = fault === 'tool killed' || fault === 'tool frozen'
    const victim = isTool ? this.#tool : this.#agents.get(side)?.process
    const database = this.#sides[side]
    if (!victim?.isAlive || !database.isUp || (fault === 'failover' && this.#rng.chance(0.7))) return 0
    this.faults.push(`${fault} at ${message}`)
    if (!isTool) this.checks.faultUntil(this.#scheduler.now + ms)
    if (fault === 'message late') return ms
    if (fault === 'store away') this.#storeBackAt = Math.max(this.#storeBackAt, this.#scheduler.now + ms)
    else if (fault === 'tool frozen' || fault === 'agent frozen') {
      victim.freeze()
      this.#scheduler.after(ms, () => victim.thaw({ timersFirst: this.#rng.chance(0.5) }))
    } else if (fault === 'tool killed') victim.kill()
    else {
      victim.kill()
      database.isUp = fault === 'agent killed'
      if (fault === 'failover') database.promoteStandby()
      if (fault === 'server crashed') database.restart(this.#rng.next())
      this.#scheduler.after(ms, () => {
        database.isUp = true
        this.#startAgent(side)
      })
    }
    return 0
  }
}

/** Does the work now. @returns a function that later gives its result or throws its error */
function outcomeOf<T>(work: () => T): () => T {
  try {
    const value = work()
    return () => value
  } catch (error) {
    return () => {
      throw error
    }
  }
}
