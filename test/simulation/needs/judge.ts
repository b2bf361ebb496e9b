import { KEYS } from '../../../src/cluster/keys/view.ts'
import type { Stage } from '../scenario.ts'
import type { Host } from '../world/host.ts'
import type { Need } from './indispensable.ts'
import { TTL_MS } from './setups.ts'

/** This allows for the old primary's stall timeout and lease, for a winner that gives up, and for that winner's lease. */
export const BOUND_MS = 5 * TTL_MS
/** A failover has ended when one server has acknowledged commits for longer than a lease. */
const STEADY_MS = TTL_MS + 5000
const LONGEST_GAP_MS = 3000

export function endsWithOneWriter(stage: Stage): Promise<boolean> {
  const { scheduler, writer } = stage.world
  let steady = { host: stage.primary, since: scheduler.now }
  const isSteady = (): boolean => {
    const [host, { now }] = [stage.primary, scheduler]
    if (!host || host !== steady.host || now - writer.lastAckAt > LONGEST_GAP_MS) steady = { host, since: now }
    return now - steady.since >= STEADY_MS
  }
  return stage.world.until(isSteady, BOUND_MS + STEADY_MS, 500)
}

interface Taking {
  readonly name: string
  /** The time by that member's own clock. */
  readonly at: number
}

/** @returns a list that grows whenever the lock goes to another member */
export function watchLock(stage: Stage): readonly Taking[] {
  const takings: Taking[] = []
  let last = stage.holder
  stage.world.store.tree.onChange((key) => {
    const name = stage.holder
    if (key !== KEYS.leader || !name || name === last) return
    last = name
    takings.push({ name, at: stage.host(name).clock.now() })
  })
  return takings
}

/** Each member gets one turn, unless the need allows more. */
export function isPassedBackAndForth(takings: readonly Taking[], need: Need | null): boolean {
  const pauseMs = need?.retakesAfterMs ?? Number.POSITIVE_INFINITY
  return takings.some(({ name, at }, i) =>
    takings.slice(0, i).some((one) => one.name === name && at - one.at < pauseMs),
  )
}

/** Whether any agent has something for `status` to show. This does not judge whether that names the true cause. */
export function showsObstacle({ world }: Stage): Promise<boolean> {
  const shows = ({ agent }: Host): boolean =>
    agent !== null &&
    (Boolean(agent.ha.memory.wait) || agent.ha.problems.list.length + agent.ha.memory.progress.stalls.length > 0)
  return world.until(() => [...world.hosts.values()].some(shows), TTL_MS, 500)
}
