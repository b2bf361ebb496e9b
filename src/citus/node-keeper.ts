import { isLocked, leaderMember, lockOwner } from '../cluster/keys/view.ts'
import type { WorkerEvent } from '../cluster/keys/worker-event.ts'
import type { Observed } from '../cluster/reports/member-problem.ts'
import { adjustedTiming } from '../cluster/settings/settings.ts'
import type { CoordinatorApi, NodeTable } from '../ports/citus.ts'
import { type Budget, type Clock, withBudget } from '../ports/clock.ts'
import type { StoreOutcome } from '../ports/dcs.ts'
import type { Log } from '../ports/log.ts'
import { NodeWork } from './node-work.ts'
import { type Groups, wantedNodes, withUsableAddresses } from './nodes.ts'

export interface KeeperParts {
  readonly clock: Clock
  readonly log: Log
  /** Opens a connection when this member becomes the leader. */
  readonly connect: () => NodeTable
  /** Reads all groups of the formation from the DCS. */
  readonly groups: (budget: Budget) => Promise<StoreOutcome<Groups>>
  /** Tells whether this member leads the coordinator, and its server takes writes. */
  readonly leads: () => boolean
  readonly retryTimeoutMs: () => number
  /** Publishes a problem that needs a person, or clears it with `null`. */
  readonly report: (problem: Observed<'citus_nodes'> | null) => void
}

/**
 * Keeps `pg_dist_node`, the coordinator's list of nodes, correct while the servers of a Citus cluster (a formation) change their roles. Each member
 * of the coordinator group runs this task, but it is active only on the leader. The workers' leaders notify it of their changes (events), and it
 * finds in the DCS what no event has reported. `NodeWork` queues the changes and runs their SQL.
 */
export class NodeKeeper implements CoordinatorApi {
  readonly #parts: KeeperParts
  /** This exists only while this member leads. */
  #work: NodeWork | null = null
  #isReconciling = false
  /** Reads of the DCS are numbered, because their answers may come out of order. */
  #reads = 0
  /** Maps each group to the number of the DCS read that was made for its latest notification. Earlier reads are out of date for that group. */
  readonly #notifiedAtRead = new Map<number, number>()
  /** The faults of unusable member addresses in the last read of the DCS, which have been logged already. */
  #faults: readonly string[] = []

  constructor(parts: KeeperParts) {
    this.#parts = parts
  }

  /** The agent calls this after each cycle. It never blocks. */
  afterCycle(): void {
    const work = this.#workIfLeading()
    if (work && !this.#isReconciling) void this.#reconcile(work)
  }

  /** Handles an event of a worker's leader. For `before_demote` it returns only once queries to that group are paused, or the attempt has ended. */
  async receive(event: WorkerEvent, budget: Budget): Promise<void> {
    const { log } = this.#parts
    // Group 0 is the coordinator itself.
    if (event.group === 0 || !this.#workIfLeading()) return
    const { type, group, leader } = event
    const readNumber = ++this.#reads
    const read = await this.#readGroups(budget)
    if (this.#isOutdated(group, readNumber)) return
    const view = read.kind === 'done' ? read.value.get(group) : undefined
    const isLeader = view !== undefined && lockOwner(view) === leader
    const nodes = isLeader ? wantedNodes(view, { isDemoting: type === 'before_demote' }) : null
    if (!nodes) {
      const because = read.kind === 'done' ? 'the DCS does not show it as the leader' : read.reason
      return log.info(`Discarding event ${type} of ${leader} in group ${group}: ${because}`)
    }
    this.#notifiedAtRead.set(group, readNumber)
    // A worker normally sends its group's `ttl` as the timeout and its `retry_timeout` as the cooldown. The timeout limits how long queries to the
    // group are paused, and after the cooldown the transactions that block the update are terminated. Larger values are reduced to those two, so that
    // no request can pause queries for longer.
    const { timing } = adjustedTiming(view?.config?.document ?? {})
    const timeoutMs = Math.min(event.timeoutMs, timing.ttl * 1000)
    const cooldownMs = Math.min(event.cooldownMs, timing.retryTimeout * 1000)
    const done = this.#workIfLeading()?.runTask(
      { group, nodes, type, timeoutMs, cooldownMs, isFromNotification: true },
      budget.signal,
    )
    if (type === 'before_demote') await done
  }

  end(): void {
    this.#work?.end()
    this.#work = null
  }

  /** Returns `null` if this member does not lead the coordinator. */
  #workIfLeading(): NodeWork | null {
    const { clock, log, connect, report, leads } = this.#parts
    if (leads()) this.#work ??= new NodeWork({ clock, log, report, table: connect() })
    else this.end()
    return this.#work
  }

  /** Whether this read of the DCS began before the one for the group's latest notification. */
  #isOutdated(group: number, readNumber: number): boolean {
    return readNumber < (this.#notifiedAtRead.get(group) ?? 0)
  }

  async #readGroups(budget: Budget): Promise<StoreOutcome<Groups>> {
    const read = await this.#parts.groups(budget)
    if (read.kind !== 'done') return read
    const { groups, faults } = withUsableAddresses(read.value)
    for (const fault of faults) if (!this.#faults.includes(fault)) this.#parts.log.warning(fault)
    this.#faults = faults
    return { ...read, value: groups }
  }

  /** Compares `pg_dist_node` with the DCS, which also makes up for lost notifications and failed changes. */
  async #reconcile(work: NodeWork): Promise<void> {
    const { clock, log, retryTimeoutMs } = this.#parts
    this.#isReconciling = true
    try {
      const cooldownMs = retryTimeoutMs()
      const readNumber = ++this.#reads
      const read = await withBudget(clock, cooldownMs, work.signal, (budget) => this.#readGroups(budget))
      if (read.kind !== 'done') return
      work.setGroupsWithLeader([...read.value].flatMap(([group, view]) => (isLocked(view) ? [group] : [])))
      for (const [group, view] of read.value) {
        if (this.#isOutdated(group, readNumber)) continue
        const { state, role } = leaderMember(view)?.data ?? {}
        const nodes = state === 'running' && role === 'primary' ? wantedNodes(view, { isDemoting: false }) : null
        if (nodes)
          work.queueIfNeeded({
            group,
            nodes,
            type: 'after_promote',
            timeoutMs: 0,
            cooldownMs,
            isFromNotification: false,
          })
      }
    } catch (error) {
      log.error('Unexpected exception while checking the groups of the formation', error)
    } finally {
      this.#isReconciling = false
    }
  }
}
