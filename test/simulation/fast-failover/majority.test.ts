import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Rng } from '../engine/random.ts'
import { crashHost } from '../faults/processes.ts'
import { isolate } from '../faults/wires.ts'
import type { Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import { REAL_STORES } from '../store/styles.ts'
import type { Host } from '../world/host.ts'
import { WITNESS } from '../world/witness.ts'
import { doesWitnessVote, FIVE, type Incident, playArmed, replicaNames, restartAgent, votersOf } from './incidents.ts'

const QUORUM = { synchronous_mode: 'quorum', synchronous_mode_strict: true, synchronous_node_count: 2 }
const SITES: Readonly<Record<string, string>> = { a: 'east', b: 'east', c: 'west', d: 'west', e: 'north' }
const store = { ...REAL_STORES.raft, tellsAll: true, watchDelayMs: 5 }

async function assertClean(incident: Incident, seed?: string): Promise<void> {
  const [violation] = await playArmed({ members: FIVE, ...incident }, seed)
  if (violation !== undefined) assert.fail(`${seed ?? ''} ${violation}`)
}

function replaced(stage: Stage, old: Host, limitMs: number): Promise<void> {
  const { singleWriter } = stage.world
  return stage.until('a replica takes writes', () => singleWriter.writers().some((one) => one !== old.server), limitMs)
}

for (const crossSite of ['remote_only', 'any'])
  test(`synchronous_cross_site ${crossSite}: a primary whose whole site is cut off is replaced within 3 s`, () =>
    assertClean({
      config: { ...QUORUM, synchronous_cross_site: crossSite },
      options: { sites: SITES, store },
      tags: { e: { nofailover: true } },
      async play(stage) {
        await stage.run(30_000)
        const old = stage.leader
        for (const name of FIVE) if (SITES[name] === SITES[old.name]) isolate(stage.world, name)
        await replaced(stage, old, 3000)
        await stage.run(20_000)
      },
    }))

test('the loss of two voters of four neither suspends nor replaces the primary', () =>
  assertClean({
    config: QUORUM,
    async play(stage) {
      const { leader, standbys, world } = stage
      for (const host of standbys.slice(2)) crashHost(world, host)
      // The DCS fails as the embedded Raft does while it elects a leader.
      const endOutage = world.store.trouble('*', { kind: 'error', reason: 'no leader', applies: false })
      await stage.run(5000)
      endOutage()
      await stage.until('it is armed with the other two', () => votersOf(stage).length === 2)
      stage.expect(stage.primary === leader && leader.peerGuard.suspensions === 0, 'it was never suspended')
    },
  }))

/**
 * Five members and the DCS have 2^30 possible partitions, so the test draws samples. MATRIARCH_PARTITIONS=all draws 2,000 pairs of partitions for
 * each cluster.
 */
for (const [title, members, witness, samples] of [
  ['five members', FIVE, false, 16],
  ['four members, a witness', FIVE.slice(0, 4), true, 8],
  ['two members, a witness', FIVE.slice(0, 2), true, 8],
] as const)
  test(`${title} and the DCS: two random partitions in a row, with random restarts of voters, cause no second primary and lose no commit`, async () => {
    for (let seed = 0; seed < (process.env['MATRIARCH_PARTITIONS'] === 'all' ? 2000 : samples); seed++) {
      const rng = new Rng(`${witness ? title : 'five'} ${seed}`)
      const chance = (share: number): boolean => rng.between(0, 1) < share
      const partition = async (stage: Stage, nodes: readonly string[]): Promise<void> => {
        // Random cuts alone would seldom split the members in two.
        const side = new Set(nodes.filter(() => chance(0.4)))
        const noise = rng.between(0, 0.25)
        const links = nodes.flatMap((from) => nodes.filter((to) => to !== from).map((to) => [from, to] as const))
        const cut = links.filter(([from, to]) => (side.has(from) !== side.has(to)) !== chance(noise))
        const ends = cut.map(([from, to]) => stage.world.network.cut(from, to))
        await stage.run(rng.between(500, 3000))
        // This does not use `stage.standbys`, which throws while a failover has left no primary.
        for (const host of stage.world.hosts.values())
          if (host !== stage.primary && chance(0.1)) restartAgent(stage, host)
        if (witness && chance(0.2)) stage.world.witness.restart()
        await stage.run(rng.between(0, 5000))
        for (const end of ends) end()
      }
      const play: Incident['play'] = async (stage) => {
        const nodes = [stage.leader.name, ...replicaNames(stage), STORE, ...(witness ? [WITNESS] : [])]
        await partition(stage, nodes)
        await partition(stage, nodes)
        await stage.run(3000)
        await stage.settled()
      }
      // With two members in strict mode, fast failover is not armed.
      const counts = {
        synchronous_node_count: Math.min(2, members.length - 1),
        synchronous_mode_strict: members.length > 2,
      }
      const config = { ...QUORUM, loop_wait: 2, ...counts }
      await assertClean({ members, config, options: { witness }, play }, `partition ${seed}`)
    }
  })

test("a standby takes the lock within 0.5 s, without waiting for the old primary, even if the other voters revoked the leader key without that standby's consent", async () => {
  for (const mode of [false, 'quorum'])
    await assertClean(
      {
        config: { synchronous_mode: mode },
        options: { store },
        async play(stage) {
          const { leader: old, standbys, world } = stage
          const [far = assert.fail(), ...near] = standbys
          // With this delay, the standby `far` learns from the DCS that the leader key is deleted before it hears from another voter.
          for (const { name } of near) world.network.degrade(name, far.name, { delayMs: 80, loss: 0 })
          await stage.run(30_000)
          // Only `far` still hears the primary, so it gets one more heartbeat and the most WAL.
          for (const { name } of near) world.network.cut(old.name, name)
          await stage.run(300)
          crashHost(world, old)
          await stage.until('the leader key is revoked', () => stage.holder === undefined, 2000)
          await stage.until('it has the leader key', () => stage.holder === far.name, 500)
        },
      },
      `${mode}`,
    )
})

test('embedded Raft, four members, no witness among the voters: if two replicas crash and Raft has no leader for 7 s, the same primary accepts writes afterwards', () =>
  assertClean({
    members: FIVE.slice(0, 4),
    options: { store: { ...store, isEmbedded: true } },
    async play(stage) {
      const { leader, standbys, world } = stage
      const { postmaster } = leader.server
      for (const host of standbys.slice(1)) crashHost(world, host)
      const endOutage = world.store.trouble('*', { kind: 'error', reason: 'no leader', applies: false })
      await stage.run(7000)
      endOutage()
      await stage.until('it takes writes', () => world.singleWriter.writers()[0]?.postmaster === postmaster, 3000)
      await stage.run(40_000)
      stage.expect(stage.primary?.server.postmaster === postmaster, 'the same postmaster is the primary')
    },
  }))

const WITH_WITNESS = { members: FIVE.slice(0, 4), options: { store: { ...store, isEmbedded: true }, witness: true } }

test('four members and a voting witness: if two replicas crash and Raft has no leader for 7 s, the primary is never suspended', () =>
  assertClean({
    ...WITH_WITNESS,
    async play(stage) {
      const { leader, standbys, world } = stage
      for (const host of standbys.slice(1)) crashHost(world, host)
      const endOutage = world.store.trouble('*', { kind: 'error', reason: 'no leader', applies: false })
      await stage.run(7000)
      endOutage()
      await stage.until('it is armed with one replica', () => votersOf(stage).length === 1 && doesWitnessVote(stage))
      stage.expect(stage.primary === leader && leader.peerGuard.suspensions === 0, 'it was never suspended')
    },
  }))

test("four members in two sites and a voting witness: if the primary's site is cut off, the other site takes over within 3 s", () =>
  assertClean({
    ...WITH_WITNESS,
    config: { ...QUORUM, synchronous_cross_site: 'remote_only' },
    options: { ...WITH_WITNESS.options, sites: SITES },
    async play(stage) {
      await stage.run(30_000)
      const old = stage.leader
      for (const name of FIVE) if (SITES[name] === SITES[old.name]) isolate(stage.world, name)
      await replaced(stage, old, 3000)
      await stage.run(20_000)
    },
  }))

test('a restarted witness becomes a voter again, and stops being one when the number of voting replicas becomes even', () =>
  assertClean({
    ...WITH_WITNESS,
    async play(stage) {
      const { leader, world } = stage
      world.witness.restart()
      await stage.run(8000)
      stage.expect(doesWitnessVote(stage), 'it votes again')
      const [lost = assert.fail()] = stage.standbys
      crashHost(world, lost)
      await stage.until('it is armed with two replicas', () => votersOf(stage).length === 2)
      await stage.run(10_000)
      stage.expect(votersOf(stage).length === 2 && !doesWitnessVote(stage), 'it does not vote')
      stage.expect(leader.peerGuard.suspensions === 0, 'the primary was never suspended')
    },
  }))
