import { EMPTY_VIEW } from '../../../src/cluster/keys/view.ts'
import { later } from '../../../src/cluster/time.ts'
import { beginRestart } from '../../../src/ha/requests/restart.ts'
import { bootHost, crashHost, freezeHost, killAgent } from '../faults/processes.ts'
import { isolate } from '../faults/wires.ts'
import type { Scenario } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import { type Filters, overriding } from '../world/filters.ts'
import { MUTE_SERVERS } from './blind.ts'

/** Makes a newly acquired lease endless, so that the agent believes that it has the lock until the DCS tells it otherwise. */
const ENDLESS_LEASES: Partial<Filters> = {
  dcs: (dcs) =>
    overriding(dcs, {
      acquire: async (...asked) => {
        const outcome = await dcs.acquire(...asked)
        return outcome.kind === 'done'
          ? { kind: 'done', value: { sentAt: later(outcome.value.sentAt, 1e9), lastsMs: Infinity } }
          : outcome
      },
    }),
}

export const frozenInPromotion: Scenario = {
  name: 'a leader is frozen past its lease and thaws inside its promotion',
  filters: {
    postgres: (ports, host) => ({
      ...ports,
      configuration: overriding(ports.configuration, {
        // This delays the last step before the promotion by 2 s, so that the scenario can freeze the agent between taking the lock and promoting.
        setSynchronousStandbyNames: async (...request) => {
          await ports.configuration.setSynchronousStandbyNames(...request)
          if (ports.postgres.role === 'replica') await host.agent?.ha.clock.sleep(2000, new AbortController().signal)
        },
      }),
    }),
  },
  guard: { name: 'a lease has an end, for the agent and for the guard', out: { filters: ENDLESS_LEASES } },
  async play(stage) {
    const { world } = stage
    const old = stage.leader
    const others = stage.standbys
    killAgent(world, old, true)
    old.server.kill()
    await stage.until('somebody else has the lock', () => others.some((host) => host.name === stage.holder))
    const first = others.find((host) => host.name === stage.holder) ?? old
    await stage.run(500)
    first.agent?.process.freeze()
    await stage.until('the third one is the primary', () => others.some((h) => h !== first && h.server.isWritable))
    // The DCS is slow for the thawed agent, so that this agent does not learn of the new leader before it continues its promotion.
    const well = world.store.trouble(first.name, { kind: 'slow', delayMs: 3000 })
    first.agent?.process.thaw({ timersFirst: false })
    await stage.run(10_000)
    well()
    world.heldDown.clear()
    world.startAgent(old)
    await stage.settled()
  },
}

export const agentKilled: Scenario = {
  name: 'the agent of the primary is killed and nobody starts it again',
  guard: { name: 'the lease guard', out: { options: { fence: false } } },
  async play(stage) {
    const { leader } = stage
    killAgent(stage.world, leader, true)
    await stage.run(60_000)
    stage.expect(stage.leader !== leader, 'somebody else is the primary')
  },
}

export const agentFrozen: Scenario = {
  name: 'the agent of the primary is frozen for a minute',
  // The standbys would not promote beside a server that they reach, so it is hidden to test only the lease guard.
  filters: MUTE_SERVERS,
  guard: { name: 'the lease guard', out: { options: { fence: false } } },
  async play(stage) {
    const { leader } = stage
    leader.agent?.process.freeze()
    await stage.run(60_000)
    leader.agent?.process.thaw({ timersFirst: true })
    await stage.settled()
  },
}

export const leaderBeforeLast: Scenario = {
  name: 'a leader sleeps past its lease, its successor comes and goes, and it wakes with an old view of the store',
  members: ['a', 'b'],
  config: { synchronous_mode: 'quorum' },
  guard: {
    name: 'a lock that has vanished is created anew only while the lease runs',
    out: { filters: { dcs: (dcs) => overriding(dcs, { renew: (view, budget) => dcs.renew(view, budget) }) } },
  },
  async play(stage) {
    const { world, leader: old } = stage
    const [next] = stage.standbys
    if (!next) return
    await stage.run(20_000)
    const wake = freezeHost(stage.scene, old)
    await stage.until('the other one is the primary', () => next.server.isWritable)
    await stage.run(10_000)
    crashHost(world, next)
    await stage.until('its lock has expired', () => stage.holder === undefined)
    const well = world.store.trouble(old.name, { kind: 'stale', lagMs: 120_000 })
    wake()
    await stage.run(30_000)
    well()
    bootHost(world, next)
    await stage.settled()
  },
}

export const hostSlept: Scenario = {
  name: 'the host of the primary sleeps for five minutes',
  guard: { name: 'the lease guard, which counts suspended time', out: { options: { fence: false } } },
  async play(stage) {
    const wake = freezeHost(stage.scene, stage.leader)
    await stage.run(300_000)
    wake()
    await stage.settled()
  },
}

export const oldLeaderBack: Scenario = {
  name: 'an old leader comes back from a network failure with old data',
  guard: {
    name: 'the comparison of timelines before following',
    out: {
      filters: {
        postgres: (ports) => {
          const rewindSource = async () => ({ kind: 'unreachable', reason: 'not asked' }) as const
          return { ...ports, recovery: overriding(ports.recovery, { rewindSource }) }
        },
      },
    },
  },
  async play(stage) {
    const old = stage.leader
    const back = isolate(stage.world, old.name)
    await stage.until('another one is the primary', () => stage.primary !== null && stage.primary !== old)
    await stage.run(60_000)
    back()
    await stage.settled()
  },
}

export const clockSetBack: Scenario = {
  name: 'the clock of the primary is set back by five minutes',
  guard: {
    name: 'monotonic time in every wait',
    out: {
      filters: {
        clock: (clock) => {
          const wall = (): ReturnType<typeof clock.now> => (clock.wallMs() - 1.7e12) as ReturnType<typeof clock.now>
          return overriding(clock, {
            now: wall,
            sleep: (ms, signal) => sleepByWall(wall, clock, ms, signal),
          })
        },
      },
    },
  },
  async play(stage) {
    const { leader } = stage
    await stage.run(7000)
    const { postmaster } = leader.server
    leader.clock.wallOffsetMs -= 300_000
    await stage.run(60_000)
    stage.expect(leader.server.postmaster === postmaster, 'the primary was never stopped')
  },
}

/** Sleeps by the wall clock, which can be set, as a program without a monotonic clock does. */
async function sleepByWall(
  wall: () => number,
  clock: { sleep(ms: number, signal: AbortSignal): Promise<void> },
  ms: number,
  signal: AbortSignal,
): Promise<void> {
  const end = wall() + ms
  while (wall() < end && !signal.aborted) await clock.sleep(Math.min(end - wall(), 1000), signal)
}

export const staleView: Scenario = {
  name: 'a member with a stale view believes that there is no leader',
  options: { store: { sessions: 'shared', tellsAll: false, watchDelayMs: 2000 } },
  guard: {
    name: 'the lock is only ever created, never overwritten',
    out: { filters: { dcs: (dcs) => overriding(dcs, { acquire: (budget) => dcs.take(budget) }) } },
  },
  async play(stage) {
    const { world } = stage
    const old = stage.leader
    const [first, second] = stage.standbys
    if (!first || !second) return
    killAgent(world, old, true)
    old.server.kill()
    const undo = [world.network.cutBothWays(first.name, second.name), world.network.cutBothWays(old.name, first.name)]
    undo.push(world.store.trouble(first.name, { kind: 'slow', delayMs: 200 }))
    // While one candidate waits for members that do not answer, the other takes the lock. The waiting candidate's view of the DCS is then stale.
    await stage.until('a new primary', () => second.server.isWritable || first.server.isWritable)
    // The DCS is slow for `second`. Otherwise it would notice that its lock was overwritten, and step down before the other candidate is promoted.
    undo.push(world.store.trouble(second.name, { kind: 'slow', delayMs: 1000 }))
    await stage.run(15_000)
    undo.forEach((one) => one())
    world.heldDown.clear()
    world.startAgent(old)
    await stage.settled()
  },
}

export const oneWayToTheStore: Scenario = {
  name: 'requests of the primary reach the store but no answer comes back',
  guard: {
    name: 'an unanswered renewal is neither won nor lost, and the lease counts from the last answer',
    out: {
      options: { fence: false },
      filters: {
        dcs: (dcs, host) => {
          let last = EMPTY_VIEW
          return overriding(dcs, {
            load: async (budget) => {
              const outcome = await dcs.load(budget)
              if (outcome.kind === 'done') last = outcome.value
              return { kind: 'done', value: last }
            },
            renew: async (view, budget, mayCreate) => {
              const outcome = await dcs.renew(view, budget, mayCreate)
              return outcome.kind === 'unknown'
                ? { kind: 'done', value: { sentAt: host.clock.now(), lastsMs: Infinity } }
                : outcome
            },
          })
        },
      },
    },
  },
  async play(stage) {
    const { leader, world } = stage
    // For 8 s only the answers of the DCS are lost, so the lock is renewed without the agent knowing it. Then the requests are lost too.
    const deaf = world.network.cut(STORE, leader.name)
    await stage.run(8000)
    const back = isolate(world, leader.name)
    await stage.run(60_000)
    deaf()
    back()
    await stage.settled()
  },
}

export const restartedWithoutLock: Scenario = {
  name: 'a restart is asked of a former primary that cannot know that somebody else is the primary',
  guard: {
    name: 'what may take writes is launched only while its lease runs',
    out: {
      filters: {
        postgres: (ports) => {
          const hasRecoverySignal = async () => true
          return { ...ports, dataDirectory: overriding(ports.dataDirectory, { hasRecoverySignal }) }
        },
      },
    },
  },
  async play(stage) {
    const { world } = stage
    const old = stage.leader
    const back = isolate(world, old.name)
    crashHost(world, old)
    await stage.until('another one is the primary', () => stage.primary !== null && stage.primary !== old)
    bootHost(world, old)
    await stage.run(3000)
    const { agent } = old
    if (!agent) return stage.expect(false, 'the agent runs')
    agent.process.deliver(() => void agent.ha.mutex.run(() => Promise.resolve(beginRestart(agent.ha, null))))
    await stage.run(30_000)
    back()
    await stage.settled()
  },
}
