import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KEYS, viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { Rng } from '../engine/random.ts'
import { bootHost, crashHost, killAgent } from '../faults/processes.ts'
import { isolate } from '../faults/wires.ts'
import type { Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import { REAL_STORES } from '../store/styles.ts'
import type { Host } from '../world/host.ts'
import { cutFrom, type Incident, playArmed, replicaNames, restartAgent, votersOf } from './incidents.ts'

async function assertClean(incident: Incident, seed?: string): Promise<void> {
  const [violation] = await playArmed(incident, seed)
  if (violation !== undefined) assert.fail(`${seed ?? ''} ${violation}`)
}

/** The simulated time that a failover may take. It covers `fast_failover_timeout`, the election and the promotion. */
const FAILOVER_MS = 3000

function replaced(stage: Stage, old: Host, limitMs = FAILOVER_MS): Promise<void> {
  const { singleWriter } = stage.world
  return stage.until('a replica takes writes', () => singleWriter.writers().some((one) => one !== old.server), limitMs)
}

for (const [name, style] of Object.entries(REAL_STORES)) {
  test(`${name}: a primary whose host crashes is replaced within 3 s, in every replication mode, with two and with four members`, async () => {
    for (const mode of [false, true, 'quorum'])
      for (const members of [
        ['a', 'b'],
        ['a', 'b', 'c', 'd'],
      ]) {
        const play: Incident['play'] = async (stage) => {
          await stage.run(20_000)
          const old = stage.leader
          crashHost(stage.world, old)
          await replaced(stage, old)
          bootHost(stage.world, old)
          await stage.settled()
        }
        const options = { store: { ...style, tellsAll: true, watchDelayMs: 5 } }
        await assertClean({ members, config: { synchronous_mode: mode }, options, play }, `${mode} ${members.length}`)
      }
  })
}

for (const [name, style] of Object.entries(REAL_STORES)) {
  test(`${name}: a new primary whose host crashes 0.3 s after a failover is itself replaced within 5 s`, () =>
    assertClean({
      members: ['a', 'b', 'c', 'd', 'e'],
      config: { synchronous_mode: 'quorum' },
      options: { store: { ...style, tellsAll: true, watchDelayMs: 5 } },
      async play(stage) {
        const first = stage.leader
        crashHost(stage.world, first)
        isolate(stage.world, first.name)
        await replaced(stage, first)
        await stage.run(300)
        const second = stage.leader
        crashHost(stage.world, second)
        // The second failover takes longer, because its election also waits for an answer from the first lost host.
        await replaced(stage, second, 5000)
      },
    }))
}

test('a returning former leader becomes a voter although its member key still shows a primary, and the number of voters then stays the same', () =>
  assertClean({
    async play(stage) {
      const { world, leader: old } = stage
      crashHost(world, old)
      await replaced(stage, old)
      bootHost(world, old)
      await stage.until('its agent runs', () => old.agent !== null)
      const { dcs } = old.agent?.ha ?? assert.fail()
      const touchMember = dcs.touchMember.bind(dcs)
      dcs.touchMember = async () => ({ kind: 'unknown', reason: 'timeout' })
      await stage.until('the former leader votes', () => votersOf(stage).includes(old.name), 10_000)
      for (let ms = 0; ms < 5000; ms += 100) {
        await stage.run(100)
        assert.equal(votersOf(stage).length, 2)
      }
      dcs.touchMember = touchMember
      await stage.settled()
    },
  }))

const LOSSES: Readonly<Record<string, (stage: Stage) => unknown>> = {
  'is isolated': ({ world, leader }) => isolate(world, leader.name),
  'has a killed agent': ({ world, leader }) => killAgent(world, leader, true),
  'has a frozen agent': ({ leader }) => leader.agent?.process.freeze(),
}

for (const [name, lose] of Object.entries(LOSSES)) {
  test(`a primary that ${name} is replaced within 3 s, also in failsafe mode`, async () => {
    for (const failsafe of [false, true])
      await assertClean({
        config: { failsafe_mode: failsafe },
        async play(stage) {
          await stage.run(30_000)
          const old = stage.leader
          lose(stage)
          await replaced(stage, old)
          await stage.run(40_000)
          stage.expect(!old.server.isWritable, 'the old primary is killed in the end')
        },
      })
  })
}

test('a primary whose host crashes 1 s after a DCS outage, which it survived in failsafe mode, is replaced within 3 s', async () => {
  await assertClean({
    config: { failsafe_mode: true },
    async play(stage) {
      await stage.run(30_000)
      const old = stage.leader
      const isConsented = (): boolean => old.agent?.ha.memory.failsafe.outage !== null
      const heal = stage.world.network.cutBothWays(old.name, STORE)
      await stage.until('it leads by consent', isConsented, 30_000)
      heal()
      await stage.until('it has the DCS back', () => !isConsented(), 30_000)
      await stage.run(1000)
      crashHost(stage.world, old)
      await replaced(stage, old)
    },
  })
})

test('a primary in failsafe mode that loses the DCS again and again stays the leader, and no second primary appears', async () => {
  for (const seed of ['1', '2', '3']) {
    const rng = new Rng(seed)
    const play: Incident['play'] = async (stage) => {
      await stage.run(30_000)
      const old = stage.leader
      for (let i = 0; i < 6; i++) {
        await during(stage, 15_000 + rng.next() * 40_000, stage.world.network.cutBothWays(old.name, STORE))
        await stage.run(rng.next() * 8000)
      }
      await stage.settled()
      stage.expect(stage.leader === old, 'it still leads')
    }
    await assertClean({ config: { failsafe_mode: true }, play }, seed)
  }
})

async function during(stage: Stage, ms: number, end: () => void): Promise<void> {
  await stage.run(ms)
  end()
}

const HARMLESS: Readonly<Record<string, (stage: Stage) => Promise<unknown>>> = {
  'a DCS stall of 9 s': (stage) => during(stage, 9000, stage.world.store.trouble('*', { kind: 'slow', delayMs: 9000 })),
  'the loss of one replica': (stage) => during(stage, 9000, isolate(stage.world, replicaNames(stage)[0] ?? '')),
  'the loss of all replicas': (stage) => during(stage, 9000, cutFrom(stage, stage.leader, replicaNames(stage))),
  'a restart of all voters': async (stage) => stage.standbys.forEach((host) => restartAgent(stage, host)),
  "a quick restart of the primary's agent": async (stage) => restartAgent(stage, stage.leader),
  'a deleted leader key': async ({ world }) => world.store.tree.delete(KEYS.leader, null),
  'restoring a DCS snapshot that still shows fast failover as armed, after the primary has disarmed it while cut off from its voters,':
    async (stage) => {
      const { tree } = stage.world.store
      const snapshot = new Map(tree.keys)
      const heal = cutFrom(stage, stage.leader, replicaNames(stage))
      const ends = stage.standbys.map((host) => cutFrom(stage, host, [STORE]))
      await stage.run(7000)
      tree.restore(snapshot)
      for (const end of ends) end()
      await during(stage, 15_000, heal)
    },
}

for (const [name, happen] of Object.entries(HARMLESS)) {
  test(`${name} neither suspends nor replaces the primary, and fast failover is armed afterwards`, () =>
    assertClean({
      async play(stage) {
        const { server, peerGuard } = stage.leader
        const { postmaster } = server
        await happen(stage)
        await stage.run(40_000)
        stage.expect(stage.primary?.server.postmaster === postmaster, 'the same postmaster is the primary')
        stage.expect(peerGuard.suspensions === 0, 'it was never suspended')
        stage.expect(votersOf(stage).length === 2, 'it is armed')
      },
    }))
}

/** The two ways in which an agent leaves: a package upgrade (the steps of packaging/after-upgrade), and `systemctl stop`. */
const LEAVINGS: Readonly<Record<string, (stage: Stage, host: Host) => void>> = {
  upgraded({ world }, { agent }) {
    agent?.fastFailover.expectReplacement()
    world.scheduler.after(1000, () => agent?.kill())
  },
  stopped: (_, { agent }) => agent?.terminate(),
}

for (const [name, leave] of Object.entries(LEAVINGS)) {
  test(`a primary that cannot reach the DCS is not suspended when the agents of its replicas are ${name}, together or in turn`, async () => {
    for (const timeout of [1, 1.5, 10])
      for (const apartMs of [0, 20, 400, 2500])
        await assertClean(
          {
            config: { fast_failover_timeout: timeout, ttl: 60, retry_timeout: 20 },
            async play(stage) {
              const { leader, standbys, world } = stage
              const { postmaster } = leader.server
              // With the embedded Raft, the DCS loses its quorum when the second replica leaves. The test is harsher: it cuts the primary off from
              // the DCS just before that.
              let endOutage = (): void => {}
              for (const host of standbys) {
                if (host === standbys.at(-1)) endOutage = cutFrom(stage, leader, [STORE])
                leave(stage, host)
                await stage.run(apartMs)
              }
              await during(stage, 12_000, endOutage)
              for (const host of standbys) world.startAgent(host)
              await stage.until('it arms again', () => votersOf(stage).length === 2)
              stage.expect(stage.primary?.server.postmaster === postmaster, 'the same postmaster is the primary')
              stage.expect(leader.peerGuard.suspensions === 0, 'it was never suspended')
            },
          },
          `timeout ${timeout}, ${apartMs} ms apart`,
        )
  })
}

test('a primary that cannot reach the DCS is not suspended when the agents of its replicas stop, even if it answers their notices that they are about to exit with HTTP 400', () =>
  assertClean({
    async play(stage) {
      const { leader, standbys } = stage
      if (leader.agent) leader.agent.fastFailover.receive = () => ({ kind: 'refused', reason: 'HTTP 400' })
      const endOutage = cutFrom(stage, leader, [STORE])
      for (const { agent } of standbys) agent?.terminate()
      await during(stage, 8000, endOutage)
      stage.expect(leader.peerGuard.suspensions === 0, 'it was never suspended')
    },
  }))

test('a replica that withdrew as a voter because a package upgrade was about to restart its agent becomes a voter again if that restart never comes', () =>
  assertClean({
    async play(stage) {
      stage.standbys[0]?.agent?.fastFailover.expectReplacement()
      await stage.run(25_000)
      stage.expect(votersOf(stage).length === 1, 'the primary is armed with the other one')
      await stage.until('it votes again', () => votersOf(stage).length === 2, 15_000)
    },
  }))

const EMBEDDED = { ...REAL_STORES.raft, isEmbedded: true, tellsAll: true, watchDelayMs: 5 }

test("embedded Raft: if Raft is slow to elect a leader after the primary's host crashes, a replica takes over within 3 s of that election's end", async () => {
  for (const electionMs of [7000, 14_000])
    await assertClean({
      config: { synchronous_mode: 'quorum' },
      options: { store: EMBEDDED },
      async play(stage) {
        await stage.run(20_000)
        const { leader: old, world } = stage
        crashHost(world, old)
        await during(
          stage,
          electionMs,
          world.store.trouble('*', { kind: 'error', reason: 'no leader', applies: false }),
        )
        await replaced(stage, old)
      },
    })
})

test('embedded Raft: a primary that can send to the DCS but receives nothing is replaced within 3 s, and stays fenced', () =>
  assertClean({
    config: { synchronous_mode: 'quorum' },
    options: { store: EMBEDDED },
    async play(stage) {
      await stage.run(20_000)
      const { leader: old, world } = stage
      // This imitates a fault that drops only incoming packets. The voters still get no heartbeats: unanswered ones occupy the open connections, and
      // TCP cannot open new ones. The connection to the DCS is idle, so a request can still be sent on it.
      cutFrom(stage, old, replicaNames(stage))
      world.network.cut(STORE, old.name)
      await replaced(stage, old)
      await stage.run(40_000)
      stage.expect(!old.server.isWritable, 'the old primary stays fenced')
    },
  }))

test('embedded Raft: a primary that reaches the DCS but none of its voters is not suspended', () =>
  assertClean({
    options: { store: EMBEDDED },
    async play(stage) {
      const { leader } = stage
      await during(stage, 9000, cutFrom(stage, leader, replicaNames(stage)))
      stage.expect(stage.primary === leader && leader.peerGuard.suspensions === 0, 'it kept running')
    },
  }))

test('an HA cycle that runs while the lease guard is starting does not disarm the new peer lease', () =>
  assertClean({
    async play(stage) {
      const { leader } = stage
      const bind = leader.peerGuard.bind.bind(leader.peerGuard)
      let bindings = 0
      leader.peerGuard.bind = (...given) => {
        bindings++
        leader.agent?.wake()
        return bind(...given)
      }
      restartAgent(stage, leader)
      await stage.run(20_000)
      stage.expect(bindings === 1, `it armed once, not ${bindings} times`)
      stage.expect(votersOf(stage).length === 2, 'it is armed')
    },
  }))

test('a lease guard that takes 3 s to start neither suspends the primary nor keeps fast failover from being armed', () =>
  assertClean({
    async play(stage) {
      const { leader } = stage
      const bind = leader.peerGuard.bind.bind(leader.peerGuard)
      leader.peerGuard.bind = async (...given) => {
        const failure = await bind(...given)
        await leader.agent?.ha.clock.sleep(3000, new AbortController().signal)
        return failure
      }
      restartAgent(stage, leader)
      await stage.run(20_000)
      stage.expect(votersOf(stage).length === 2, 'it is armed')
      stage.expect(leader.peerGuard.suspensions === 0, 'it was never suspended')
    },
  }))

test('a primary that loses its voters and the DCS for 3 s is suspended, and resumes without a restart if its leader key was not revoked', () =>
  assertClean({
    async play(stage) {
      const { leader, standbys, world } = stage
      const { postmaster } = leader.server
      for (const { name } of standbys) isolate(world, name)
      await during(stage, 3000, cutFrom(stage, leader, [STORE]))
      stage.expect(world.singleWriter.writers().length === 0, 'it is suspended')
      await stage.until('it resumes', () => world.singleWriter.writers()[0]?.postmaster === postmaster, 2500)
    },
  }))

test('after a fast failover, restoring a DCS snapshot that has the old leader key does not resume the old primary', () =>
  assertClean({
    config: { synchronous_mode: true },
    async play(stage) {
      await stage.run(20_000)
      const { leader: old, world } = stage
      const snapshot = new Map(world.store.tree.keys)
      const heal = isolate(world, old.name)
      await replaced(stage, old)
      await stage.run(2000)
      world.store.tree.restore(snapshot)
      heal()
      await stage.run(60_000)
      await stage.settled()
    },
  }))

test('after a fast failover, restoring an older DCS snapshot does not resume the old primary while it is still cut off from the replicas', () =>
  assertClean({
    config: { synchronous_mode: true },
    async play(stage) {
      await stage.run(20_000)
      const { leader: old, world } = stage
      const snapshot = new Map(world.store.tree.keys)
      await stage.run(21_000)
      const healReplicas = cutFrom(stage, old, replicaNames(stage))
      const healDcs = cutFrom(stage, old, [STORE])
      await replaced(stage, old)
      await stage.run(6000)
      world.store.tree.restore(snapshot)
      healDcs()
      await during(stage, 10_000, healReplicas)
      await stage.run(60_000)
      await stage.settled()
    },
  }))

test('a primary that was suspended during an 8 s outage resumes when the DCS is back, although it still reaches no replica', () =>
  assertClean({
    async play(stage) {
      await stage.run(20_000)
      const { leader, standbys, world } = stage
      const { postmaster } = leader.server
      for (const { name } of standbys) isolate(world, name)
      await during(stage, 8000, cutFrom(stage, leader, [STORE]))
      await stage.until('it resumes', () => world.singleWriter.writers()[0]?.postmaster === postmaster, 2500)
    },
  }))

test('kubernetes: a primary whose host crashes right after it has renewed the leader key is replaced within 3 s', () =>
  assertClean({
    options: { store: { ...REAL_STORES.kubernetes, tellsAll: true, watchDelayMs: 5 } },
    async play(stage) {
      await stage.run(20_000)
      const { leader: old, world } = stage
      const stopListening = world.store.tree.onChange((key) => {
        if (key === KEYS.leader) world.scheduler.after(0, () => crashHost(world, old))
      })
      await stage.until('it has renewed', () => !old.isUp)
      stopListening()
      await replaced(stage, old)
    },
  }))

test('a lost synchronous standby is replaced within 2.5 s', () =>
  assertClean({
    config: { synchronous_mode: true },
    async play(stage) {
      await stage.run(20_000)
      const isSynchronous = ({ name }: Host): boolean =>
        viewFromKeys(stage.world.store.tree.keys).sync.voters.includes(name)
      const lost = stage.standbys.find(isSynchronous) ?? assert.fail('no standby is synchronous')
      isolate(stage.world, lost.name)
      await stage.until(
        'the other is synchronous',
        () => stage.standbys.some((one) => one !== lost && isSynchronous(one)),
        2500,
      )
    },
  }))

test('an unreachable synchronous standby for which there is no replacement blocks commits for at most 2.5 s, except in strict mode', async () => {
  const clusters = [
    { members: ['a', 'b'], config: { synchronous_mode: true } },
    { members: ['a', 'b'], config: { synchronous_mode: 'quorum' } },
    { members: ['a', 'b', 'c'], config: { synchronous_mode: true, synchronous_node_count: 2 } },
    { members: ['a', 'b'], config: { synchronous_mode: true, synchronous_mode_strict: true } },
  ]
  for (const cluster of clusters) {
    const play: Incident['play'] = async (stage) => {
      await stage.run(30_000)
      const { writer, scheduler } = stage.world
      isolate(stage.world, replicaNames(stage)[0] ?? '')
      await stage.run(100)
      const since = scheduler.now
      await stage.run(2400)
      const isStrict = 'synchronous_mode_strict' in cluster.config
      stage.expect(writer.lastAckAt > since !== isStrict, isStrict ? 'commits wait' : 'commits go on')
    }
    await assertClean({ ...cluster, play }, JSON.stringify(cluster))
  }
})

test('a synchronous standby whose agent is frozen but whose PostgreSQL still streams stays in the sync key', () =>
  assertClean({
    members: ['a', 'b'],
    config: { synchronous_mode: true },
    async play(stage) {
      await stage.run(30_000)
      for (const { agent } of stage.standbys) agent?.process.freeze()
      await stage.run(12_000)
      stage.expect(viewFromKeys(stage.world.store.tree.keys).sync.voters.length === 1, 'it is in the sync key')
    },
  }))

test('the failover waits for ttl if the primary and a voter are lost together', () =>
  assertClean({
    async play(stage) {
      const old = stage.leader
      for (const host of [...stage.standbys.slice(1), old]) crashHost(stage.world, host)
      await stage.run(15_000)
      stage.expect(stage.holder === old.name, 'the leader key is not revoked')
      await replaced(stage, old, 30_000)
    },
  }))

const OBSTACLES: Readonly<Record<string, (stage: Stage) => void>> = {
  'the round trip exceeds the 250 ms that fast_failover_timeout 1.5 allows': (stage) => {
    for (const name of replicaNames(stage))
      stage.world.network.degrade(name, stage.leader.name, { delayMs: 510, loss: 0 })
  },
  'runs Patroni': ({ standbys }) => {
    for (const { agent } of standbys) if (agent) agent.fastFailover.state = () => null
  },
  'the lease guard does not start: it is of an older release': (stage) => {
    stage.leader.peerGuard.bind = async () => 'it is of an older release'
    restartAgent(stage, stage.leader)
  },
}

for (const [reason, arrange] of Object.entries(OBSTACLES)) {
  test(`a leader that cannot arm fast failover says "${reason}" in its member key, and a failover waits for ttl`, () =>
    assertClean({
      members: ['a', 'b'],
      async play(stage) {
        const { leader, world } = stage
        arrange(stage)
        const published = (): string => world.store.tree.keys.get(KEYS.members + leader.name)?.text ?? ''
        await stage.until('it says why', () => published().includes(reason))
        await stage.run(5000)
        crashHost(world, leader)
        await stage.run(15_000)
        stage.expect(stage.holder === leader.name, 'the leader key is not revoked')
        await replaced(stage, leader, 20_000)
      },
    }))
}

/**
 * Three members and the DCS have 6 links. A partition is a mask of 12 bits, each of which cuts one direction of a link; the low 6 bits are the
 * primary's links. The test runs 96 masks, and MATRIARCH_PARTITIONS=all runs all 4,096.
 */
test('partitions of three members and the DCS, including one-way cuts, leave one writer and lose no synchronous commit', async () => {
  const rng = new Rng('partitions')
  const masks =
    process.env['MATRIARCH_PARTITIONS'] === 'all'
      ? Array.from({ length: 4096 }, (_, mask) => mask)
      : Array.from({ length: 96 }, (_, mask) => (mask < 64 ? mask : Math.floor(rng.between(64, 4096))))
  for (const mask of masks) {
    const play: Incident['play'] = async (stage) => {
      const nodes = [stage.leader.name, ...replicaNames(stage), STORE]
      const links = nodes.flatMap((a, i) => nodes.slice(i + 1).flatMap((b) => [[a, b] as const, [b, a] as const]))
      const ends = links.filter((_, bit) => mask & (1 << bit)).map(([from, to]) => stage.world.network.cut(from, to))
      await during(stage, 8000, () => ends.forEach((end) => end()))
      await stage.run(3000)
      await stage.settled()
    }
    await assertClean({ config: { synchronous_mode: true, loop_wait: 2 }, play }, `partition ${mask}`)
  }
})
