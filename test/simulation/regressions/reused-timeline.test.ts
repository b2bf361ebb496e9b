import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UNKNOWN_TIMELINE } from '../../../src/cluster/wal/timeline.ts'
import { illness } from '../checks/health.ts'
import { orderFailover, requestSwitchover } from '../faults/operator.ts'
import { bootHost, crashHost } from '../faults/processes.ts'
import { untilWithReinit } from '../faults/reinit.ts'
import { perform, type Scenario, type Stage } from '../scenario.ts'
import { type Filters, mishearing, overriding } from '../world/filters.ts'
import type { Host } from '../world/host.ts'

const timelineOf = (host: Host): number | undefined => host.server.files?.position.branch.timeline

function withAndWithout(scenario: Scenario, broken: RegExp): void {
  test(scenario.name, async () => {
    const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 120 })
    assert.deepEqual(violations, [], trace.join('\n'))
    const unguarded = await perform(scenario, { guarded: false })
    assert.match(unguarded.violations[0]?.invariant ?? 'none', broken, `without: ${scenario.guard.name}`)
  })
}

/** Every start of a standby takes 15 s longer on a former primary of timeline 2. */
const SLOW_RESTART: Partial<Filters> = {
  postgres: (ports, host) => ({
    ...ports,
    lifecycle: overriding(ports.lifecycle, {
      async follow(request, signal) {
        const branch = host.server.files?.position.branch
        const clock = host.agent?.ha.clock
        if (branch?.timeline === 2 && branch.owner === host.name && !host.server.postmaster)
          await clock?.sleep(15_000, signal)
        return ports.lifecycle.follow(request, signal)
      },
    }),
  }),
}

withAndWithout(
  {
    name: 'a snapshot deposes a new primary, whose agent tells the others of its timeline while its server restarts',
    members: ['a', 'b'],
    config: { synchronous_mode: true },
    filters: SLOW_RESTART,
    guard: {
      name: 'a member reports a timeline that the DCS lacks',
      out: { filters: mishearing((answer) => ({ ...answer, heardTimeline: UNKNOWN_TIMELINE })) },
    },
    async play(stage) {
      const { world, leader: old } = stage
      const [successor] = stage.standbys as [Host]
      await stage.run(15_000)
      const snapshot = new Map(world.store.tree.keys)
      requestSwitchover(world, old, successor)
      await stage.until('the successor has the lock', () => stage.holder === successor.name)
      crashHost(world, old)
      await stage.until('the successor is the primary', () => stage.primary === successor)
      await stage.run(30_000)
      world.store.tree.restore(snapshot)
      await stage.until('the successor has stopped', () => successor.server.postmaster === null)
      bootHost(world, old)
      await stage.settled()
    },
  },
  /no timeline twice|no acknowledged row lost/,
)

interface Twins {
  /** The first primary of timeline 2, and its standby. */
  readonly first: Host
  readonly follower: Host
  /** This member has missed timeline 2. It has all of timeline 1, and so has `old`, the primary of that timeline. */
  readonly second: Host
  readonly old: Host
}

/** Takes a snapshot, switches over while two members are down, and restores the snapshot when the two others are down too. */
async function forgetPromotion(stage: Stage): Promise<Twins> {
  const { world, leader: old } = stage
  const [first, follower, second] = stage.standbys as [Host, Host, Host]
  await stage.run(15_000)
  const snapshot = new Map(world.store.tree.keys)
  requestSwitchover(world, old, first)
  await stage.until('the candidate has the lock', () => stage.holder === first.name)
  for (const host of [old, second]) crashHost(world, host)
  await stage.until('its standby is on the new timeline', () => timelineOf(follower) === 2)
  await stage.run(40_000)
  for (const host of [first, follower]) crashHost(world, host)
  world.handsIn(['lost rows', 'unbounded loss', 'timeline twice'])
  world.store.tree.restore(snapshot)
  bootHost(world, second)
  return { first, follower, second, old }
}

/** Lets `second` begin timeline 2 at the same LSN, and write more WAL than `first` has. */
async function promoteAgain(stage: Stage, { first, second }: Twins): Promise<void> {
  await stage.until('the member that has missed the promotion is the primary', () => stage.primary === second)
  const [one, other] = [first, second].map(({ server }) => server.files?.position.branch)
  stage.expect(one?.timeline === other?.timeline && one?.forkLsn === other?.forkLsn, 'the histories are equal')
  stage.world.writer.write(second.server, 1_000_000)
  await stage.run(1000)
}

const RETURNS: Readonly<Record<string, (stage: Stage, twins: Twins) => Promise<void>>> = {
  async 'return after the second promotion'(stage, twins) {
    await promoteAgain(stage, twins)
    await stage.run(10_000)
    for (const host of [twins.first, twins.follower]) bootHost(stage.world, host)
  },
  async 'run during the second promotion, but are cut off from that member'(stage, twins) {
    const { world } = stage
    const hosts = [twins.first, twins.follower]
    const cuts = hosts.map(({ name }) => world.network.cutBothWays(name, twins.second.name))
    twins.second.server.promotionHangs = true
    await stage.until('the second member has the lock', () => stage.holder === twins.second.name)
    for (const host of hosts) bootHost(world, host)
    await stage.run(4000)
    twins.second.server.promotionHangs = false
    await promoteAgain(stage, twins)
    await stage.run(60_000)
    for (const end of cuts) end()
  },
  async 'return after another failover'(stage, twins) {
    const { world } = stage
    await promoteAgain(stage, twins)
    bootHost(world, twins.old)
    await stage.until('the old primary follows', () => timelineOf(twins.old) === 2)
    await stage.run(20_000)
    orderFailover(world, twins.old)
    await stage.until('the old primary leads again', () => stage.primary === twins.old)
    await stage.run(10_000)
    for (const host of [twins.first, twins.follower]) bootHost(world, host)
  },
}

const SAME_WAL: Scenario['guard'] = {
  name: 'the WAL of two timelines with equal histories is compared',
  out: {
    filters: {
      postgres: (ports) => ({ ...ports, recovery: overriding(ports.recovery, { compareWal: async () => 'same' }) }),
    },
  },
}

const NO_REPAIR = { rewind: false, removal: { removeOnRewindFailure: false, removeOnDivergedTimelines: false } }

for (const [when, comeBack] of Object.entries(RETURNS))
  for (const canRepair of [true, false])
    withAndWithout(
      {
        name: `the members of a forgotten timeline ${when}, and ${canRepair ? 'get a new copy' : 'wait for reinit'}`,
        members: ['a', 'b', 'c', 'd'],
        options: canRepair ? {} : NO_REPAIR,
        guard: SAME_WAL,
        async play(stage) {
          const { world } = stage
          const twins = await forgetPromotion(stage)
          await comeBack(stage, twins)
          if (!twins.old.isUp) bootHost(world, twins.old)
          await stage.run(60_000)
          if (canRepair) return stage.settled()
          for (const { name, agent } of [twins.first, twins.follower])
            stage.expect(
              agent?.ha.problems.list.some(({ code }) => code === 'cannot_rewind') === true,
              `${name} says why`,
            )
          stage.expect(await untilWithReinit(world, () => illness(world) === null, 180_000), 'reinit heals the cluster')
        },
      },
      /no mixed histories/,
    )
