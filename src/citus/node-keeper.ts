import { isLocked, leaderMember, lockOwner } from '../cluster/keys/view.ts'
import type { WorkerEvent } from '../cluster/keys/worker-event.ts'
import { adjustedTiming } from '../cluster/settings/settings.ts'
import type { CoordinatorApi, NodeTable } from '../ports/citus.ts'
import { type Budget, type Clock, withBudget } from '../ports/clock.ts'
import type { StoreOutcome } from '../ports/dcs.ts'
import type { Log } from '../ports/log.ts'
import { type Groups, withUsableAddresses } from './addresses.ts'
import { NodeWork } from './node-work.ts'
import { wantedNodes } from './nodes.ts'

export interface KeeperParts {
  readonly clock: Clock
  readonly log: Log
  /** A connection for a new leader. */
  readonly connect: () => NodeTable
  /** All groups of the formation, as the store has them now. */
  readonly groups: (budget: Budget) => Promise<StoreOutcome<Groups>>
  /** This member leads the coordinator, and its server can be written to. */
  readonly leads: () => boolean
  readonly retryTimeoutMs: () => number
  /** What a person has to mend; `null`: all is well. */
  readonly report: (trouble: string | null) => void
}

/**
 * Keeps `pg_dist_node` true while the servers of a Citus formation change their roles. Each member of the coordinator has one, and
 * that of the leader is at work. The leaders of the workers tell it what happens; what they could not tell is seen in the store.
 */
export class NodeKeeper implements CoordinatorApi {
  readonly #parts: KeeperParts
  /** Of the time for which this member leads. */
  #work: NodeWork | null = null
  #isLooking = false
  /** Counts the reads of the store. Their answers may come in another order. */
  #reads = 0
  /** By group: the read that belongs to its latest event. Earlier ones are out of date. */
  readonly #toldAt = new Map<number, number>()
  /** Those that have been logged. */
  #faults: readonly string[] = []

  constructor(parts: KeeperParts) {
    this.#parts = parts
  }

  /** To be called after each cycle. Never waits. */
  notice(): void {
    const work = this.#current()
    if (work && !this.#isLooking) void this.#look(work)
  }

  async receive(event: WorkerEvent, budget: Budget): Promise<void> {
    const { log } = this.#parts
    if (event.group === 0 || !this.#current()) return
    const { type, group, leader } = event
    const turn = ++this.#reads
    const read = await this.#groups(budget)
    if (this.#isOvertaken(group, turn)) return
    const view = read.kind === 'done' ? read.value.get(group) : undefined
    const isLeader = view !== undefined && lockOwner(view) === leader
    const nodes = isLeader ? wantedNodes(view, { leaves: type === 'before_demote' }) : null
    if (!nodes) {
      const because = read.kind === 'done' ? 'the DCS does not show it as the leader' : read.reason
      return log.info(`Discarding event ${type} of ${leader} in group ${group}: ${because}`)
    }
    this.#toldAt.set(group, turn)
    // An honest worker sends the timings of its group. No request stops the queries for longer.
    const { timing } = adjustedTiming(view?.config?.document ?? {})
    const timeoutMs = Math.min(event.timeoutMs, timing.ttl * 1000)
    const cooldownMs = Math.min(event.cooldownMs, timing.retryTimeout * 1000)
    const done = this.#current()?.take({ group, nodes, type, timeoutMs, cooldownMs, isTold: true }, budget.signal)
    if (type === 'before_demote') await done
  }

  end(): void {
    this.#work?.end()
    this.#work = null
  }

  /** `null`: this member does not lead the coordinator. */
  #current(): NodeWork | null {
    const { clock, log, connect, report, leads } = this.#parts
    if (leads()) this.#work ??= new NodeWork({ clock, log, report, table: connect() })
    else this.end()
    return this.#work
  }

  #isOvertaken(group: number, turn: number): boolean {
    return turn < (this.#toldAt.get(group) ?? 0)
  }

  async #groups(budget: Budget): Promise<StoreOutcome<Groups>> {
    const read = await this.#parts.groups(budget)
    if (read.kind !== 'done') return read
    const { groups, faults } = withUsableAddresses(read.value)
    for (const fault of faults) if (!this.#faults.includes(fault)) this.#parts.log.warning(fault)
    this.#faults = faults
    return { ...read, value: groups }
  }

  /** Also mends what could not be told, or not be done, before. */
  async #look(work: NodeWork): Promise<void> {
    const { clock, log, retryTimeoutMs } = this.#parts
    this.#isLooking = true
    try {
      const cooldownMs = retryTimeoutMs()
      const turn = ++this.#reads
      const read = await withBudget(clock, cooldownMs, work.signal, (budget) => this.#groups(budget))
      if (read.kind !== 'done') return
      work.noteLed([...read.value].flatMap(([group, view]) => (isLocked(view) ? [group] : [])))
      for (const [group, view] of read.value) {
        if (this.#isOvertaken(group, turn)) continue
        const { state, role } = leaderMember(view)?.data ?? {}
        const nodes = state === 'running' && role === 'primary' ? wantedNodes(view, { leaves: false }) : null
        if (nodes) work.suggest({ group, nodes, type: 'after_promote', timeoutMs: 0, cooldownMs, isTold: false })
      }
    } catch (error) {
      log.error('Unexpected exception while checking the groups of the formation', error)
    } finally {
      this.#isLooking = false
    }
  }
}
