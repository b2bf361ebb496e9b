// Tests when a primary that fast failover has suspended may resume. The DCS may show its leader key only because the DCS was restored from a
// snapshot. A "restarted agent" is one that was started beside the suspended primary after the previous agent was killed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KEYS, memberNamed, viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { checkPossibility } from '../../../src/cluster/switchover-check.ts'
import { LONG_AGO } from '../../../src/cluster/time.ts'
import { printLsn } from '../../../src/cluster/wal/lsn.ts'
import { requestSwitchover, setPause } from '../faults/operator.ts'
import { bootHost, crashHost, killAgent, release } from '../faults/processes.ts'
import type { Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import { REAL_STORES } from '../store/styles.ts'
import type { Host } from '../world/host.ts'
import { WITNESS } from '../world/witness.ts'
import { cutFrom, FIVE, type Incident, playArmed, replicaNames, restartAgent, votersOf } from './incidents.ts'

async function assertClean(incident: Incident): Promise<void> {
  const [violation] = await playArmed({
    ...incident,
    play: (stage) => stage.run(20_000).then(() => incident.play(stage)),
  })
  if (violation !== undefined) assert.fail(violation)
}

function replaced(stage: Stage, old: Host, limitMs: number): Promise<void> {
  const { singleWriter } = stage.world
  return stage.until('a replica takes writes', () => singleWriter.writers().some((one) => one !== old.server), limitMs)
}

/** Requests a manual failover. Unlike after `orderFailover`, the simulator still counts a lost row as a violation. */
function order({ world }: Stage, { name }: Host): void {
  world.store.tree.put(KEYS.failover, JSON.stringify({ member: name }), null, null)
}

/**
 * Requests a failover to a member whose member key has just reappeared. Such a member normally waits `ttl` before it takes over. This function
 * skips that wait, because release 5.1 lacks it, and so the old primary must not rely on it.
 */
async function orderNewcomer(stage: Stage, host: Host): Promise<void> {
  const { memory, clock } = host.agent?.ha ?? assert.fail()
  const returnedAt = clock.now()
  await stage.until('it has read its new key', () => (memory.store.trust.listedSince ?? LONG_AGO) >= returnedAt)
  memory.store = { ...memory.store, trust: { ...memory.store.trust, listedSince: LONG_AGO } }
  order(stage, host)
}

/** A snapshot that is two cycles old. An agent that has run throughout cannot tell the restore of a newer one from a stall of the DCS. */
async function olderSnapshot(stage: Stage): Promise<Stage['world']['store']['tree']['keys']> {
  const snapshot = new Map(stage.world.store.tree.keys)
  await stage.run(21_000)
  return snapshot
}

async function healAfter(stage: Stage, ms: number, ends: readonly (() => void)[]): Promise<void> {
  await stage.run(ms)
  for (const end of ends) end()
  await stage.run(60_000)
  await stage.settled()
}

/**
 * Kills the primary's agent, waits for a failover, restores `snapshot` into the DCS, and starts the agent again. For `cutMs`, that agent reaches only
 * the first replica.
 */
async function returnToRestoredDcs(
  stage: Stage,
  snapshot: Stage['world']['store']['tree']['keys'],
  cutMs = 10_000,
): Promise<void> {
  const { leader: old, standbys, world } = stage
  const [neighbour = assert.fail(), ...far] = standbys
  const names = far.map(({ name }) => name)
  const ends = [cutFrom(stage, old, names), cutFrom(stage, neighbour, [...names, STORE])]
  killAgent(world, old, true)
  await replaced(stage, old, 5000)
  await stage.run(6000)
  // The successor does not learn of the restore at once.
  ends.push(...far.map((host) => cutFrom(stage, host, [STORE])))
  world.store.tree.restore(snapshot)
  release(world, old)
  await healAfter(stage, cutMs, ends)
}

test("after a failover and a restore of the DCS, the old primary's restarted agent does not resume it if it reaches only one of four replicas", () =>
  assertClean({ members: FIVE, play: (stage) => returnToRestoredDcs(stage, new Map(stage.world.store.tree.keys)) }))

test("after a failover and a restore of the DCS, the old primary's restarted agent does not resume it if the voters that the previous agent recorded cannot be read", () =>
  assertClean({
    members: FIVE,
    play(stage) {
      stage.leader.peerGuard.terms = null
      return returnToRestoredDcs(stage, new Map(stage.world.store.tree.keys))
    },
  }))

/** Takes a DCS snapshot in which only the primary and the first replica have member keys, and then brings the other members back. */
async function snapshotOfTwo(stage: Stage, absentMs = 45_000): Promise<Stage['world']['store']['tree']['keys']> {
  const { world } = stage
  const far = stage.standbys.slice(1)
  for (const host of far) crashHost(world, host)
  await stage.run(absentMs)
  const snapshot = new Map(world.store.tree.keys)
  for (const host of far) bootHost(world, host)
  await stage.until('all replicas vote', () => votersOf(stage).length === 4)
  await stage.settled()
  await stage.run(20_000)
  return snapshot
}

test("after a failover, the old primary's restarted agent does not resume it even if the restored DCS snapshot does not list the members that have taken over", () =>
  assertClean({
    members: FIVE,
    // The partition lasts only 5 s, so it ends while the old primary is still suspended. After a longer partition, nothing would reveal that the DCS
    // was restored (docs/troubleshooting.md#the-dcs-does-not-answer).
    play: async (stage) => returnToRestoredDcs(stage, await snapshotOfTwo(stage), 5000),
  }))

test('a standby that saw the lock free and was then cut off from the DCS for long, while another member took over and the DCS was restored, begins its wait of ttl anew, and so does not become a second primary', () =>
  assertClean({
    members: FIVE,
    config: { ttl: 60, retry_timeout: 25 },
    async play(stage) {
      const { leader: old, standbys, world } = stage
      const [neighbour = assert.fail(), ...far] = standbys
      const snapshot = await snapshotOfTwo(stage, 75_000)
      const names = far.map(({ name }) => name)
      const ends = [cutFrom(stage, old, names)]
      const apart = cutFrom(stage, neighbour, names)
      for (const host of standbys) host.tags = { nofailover: true }
      killAgent(world, old, true)
      await stage.until('it has seen the lock free', () => neighbour.agent?.ha.memory.freeLock.since != null)
      ends.push(cutFrom(stage, neighbour, [STORE]))
      for (const host of standbys) host.tags = {}
      // A real agent runs a cycle after it has reloaded its tags.
      for (const host of far) host.agent?.wake()
      await replaced(stage, old, 25_000)
      await stage.run(36_000)
      const withoutDcs = far.map((host) => cutFrom(stage, host, [STORE]))
      world.store.tree.restore(snapshot)
      release(world, old)
      await stage.run(5000)
      for (const end of ends) end()
      await healAfter(stage, 25_000, [apart, ...withoutDcs])
    },
  }))

const VOTER_STATES: Record<string, (stage: Stage, voter: Host) => void> = {
  runs: () => {},
  'has lost its PostgreSQL': (_, { server }) => server.kill(),
  'has a new agent': restartAgent,
}

for (const [state, meanwhile] of Object.entries(VOTER_STATES))
  test(`after a restore of the DCS, a suspended primary does not resume without an answer from a member that is not a voter, because that member may have taken over: the voter ${state}`, () =>
    assertClean({
      async play(stage) {
        const { leader: old, standbys, world } = stage
        const [voter = assert.fail(), other = assert.fail()] = standbys
        const ends = [cutFrom(stage, other, [old.name])]
        await stage.until('one voter is left', () => votersOf(stage).length === 1)
        await stage.run(3000)
        const snapshot = new Map(world.store.tree.keys)
        ends.push(cutFrom(stage, other, [voter.name]))
        const heal = cutFrom(stage, old, [voter.name, STORE])
        await stage.until('the key is revoked', () => stage.holder !== old.name)
        ends.push(cutFrom(stage, voter, [STORE]))
        await replaced(stage, old, 15_000)
        await stage.run(5500)
        meanwhile(stage, voter)
        await stage.run(500)
        ends.push(cutFrom(stage, other, [STORE]))
        world.store.tree.restore(snapshot)
        heal()
        await healAfter(stage, 8000, ends)
      },
    }))

test('a suspended primary does not resume without an answer from a member that is not a voter, even if the restored DCS lists neither that member nor the only voter', () =>
  assertClean({
    async play(stage) {
      const { leader: old, standbys, world } = stage
      const [voter = assert.fail(), other = assert.fail()] = standbys
      for (const host of standbys) crashHost(world, host)
      await stage.run(45_000)
      const snapshot = new Map(world.store.tree.keys)
      for (const host of standbys) bootHost(world, host)
      await stage.until('both replicas vote', () => votersOf(stage).length === 2)
      await stage.settled()
      await stage.run(20_000)
      const ends = [cutFrom(stage, other, [old.name])]
      await stage.until('one voter is left', () => votersOf(stage).length === 1)
      await stage.run(3000)
      ends.push(cutFrom(stage, other, [voter.name]))
      killAgent(world, old, true)
      await stage.until('the key is revoked', () => stage.holder !== old.name)
      ends.push(cutFrom(stage, voter, [STORE]))
      await replaced(stage, old, 15_000)
      await stage.run(7000)
      ends.push(cutFrom(stage, other, [STORE]))
      world.store.tree.restore(snapshot)
      release(world, old)
      await healAfter(stage, 3000, ends)
    },
  }))

test("if the leader key is deleted while the restarted agent of a suspended primary waits for a voter's permission to disarm fast failover, that permission does not resume the primary when it arrives", () =>
  assertClean({
    config: { ttl: 60 },
    async play(stage) {
      const { leader: old, standbys, world } = stage
      const [near = assert.fail(), far = assert.fail()] = standbys
      // A member whose key is younger than ttl would wait before it takes over, so the test lets that time pass first.
      await stage.run(40_000)
      const ends = [cutFrom(stage, far, [old.name, near.name]), cutFrom(stage, near, [STORE])]
      const healNear = cutFrom(stage, old, [near.name])
      killAgent(world, old, true)
      await stage.run(8000)
      release(world, old)
      await stage.run(2000)
      ends.push(cutFrom(stage, old, [STORE]))
      world.store.tree.delete(KEYS.leader, null)
      await replaced(stage, old, 15_000)
      healNear()
      await healAfter(stage, 4000, ends)
    },
  }))

/**
 * An incident in which the primary is suspended by a fault of `ms`, and must resume within 2 s of its end without a restart.
 * @param begin begins a fault that causes no failover, and returns the functions that end it
 */
const resumesAfter = (ms: number, begin: (stage: Stage) => readonly (() => void)[]): Incident => ({
  async play(stage) {
    const { leader, world } = stage
    const { postmaster } = leader.server
    const ends = begin(stage)
    await stage.run(ms)
    stage.expect(leader.peerGuard.suspensions === 1, 'it is suspended')
    for (const end of ends) end()
    await stage.until('it takes writes', () => world.singleWriter.writers().includes(leader.server), 2000)
    stage.expect(leader.server.postmaster === postmaster, 'PostgreSQL was not restarted')
    setPause(world, false)
    await stage.settled()
  },
})

const cutFromDcs = (stage: Stage): readonly (() => void)[] =>
  stage.standbys.map((host) => cutFrom(stage, host, [STORE]))

function stopAgent({ world, leader }: Stage): () => void {
  killAgent(world, leader, true)
  return () => release(world, leader)
}

for (const members of [2, 3])
  test(`with ${members} members, a primary resumes after an 8 s network outage in which its voters consented to a failover but could not reach the DCS`, () =>
    assertClean({
      ...resumesAfter(8000, (stage) => [
        cutFrom(stage, stage.leader, [STORE, ...replicaNames(stage)]),
        ...cutFromDcs(stage),
      ]),
      members: FIVE.slice(0, members),
    }))

test('a primary that was suspended because its agent was down for 7 s resumes if the voters could not reach the DCS meanwhile', () =>
  assertClean(resumesAfter(7000, (stage) => [stopAgent(stage), ...cutFromDcs(stage)])))

test('a primary that was suspended because its agent was killed resumes with the next agent if the cluster was paused just after the kill', () =>
  assertClean(
    resumesAfter(7000, (stage) => {
      const start = stopAgent(stage)
      setPause(stage.world, true)
      return [start]
    }),
  ))

test("if the replica's agent has restarted and forgotten the peer lease, its answer is enough to resume a suspended primary that cannot reach the witness", () =>
  assertClean({
    ...resumesAfter(7000, (stage) => {
      const start = stopAgent(stage)
      for (const host of stage.standbys) restartAgent(stage, host)
      cutFrom(stage, stage.leader, [WITNESS])
      return [start]
    }),
    members: ['a', 'b'],
    options: { witness: true },
  }))

for (const mode of [false, 'quorum']) {
  test(`if a network outage suspends the primary and one voter stays down afterwards, it accepts writes again within 3 s: synchronous_mode ${mode}`, () =>
    assertClean({
      config: { synchronous_mode: mode },
      async play(stage) {
        const { leader, standbys, world } = stage
        const [lost = assert.fail(), other = assert.fail()] = standbys
        const heal = cutFrom(stage, leader, [STORE, other.name])
        crashHost(world, lost)
        await stage.run(8000)
        heal()
        await stage.until('a server takes writes', () => world.singleWriter.writers().includes(leader.server), 3000)
        bootHost(world, lost)
        await stage.settled()
      },
    }))
}

for (const config of [{ synchronous_mode: true }, { synchronous_mode: 'quorum' }, { primary_start_timeout: 0 }])
  test(`a restarted agent does not mistake its suspended primary for a crashed or slowly starting one, and does not restart PostgreSQL: ${JSON.stringify(config)}`, () =>
    assertClean({
      config,
      async play(stage) {
        const { leader, standbys, world } = stage
        const { postmaster } = leader.server
        const unbind = leader.peerGuard.unbind.bind(leader.peerGuard)
        // This delays the resumption by 5 s, which is longer than the agent waits for an answer from its PostgreSQL.
        leader.peerGuard.unbind = async () => {
          await leader.agent?.ha.clock.sleep(5000, new AbortController().signal)
          return unbind()
        }
        killAgent(world, leader, true)
        // A restart makes the replicas forget the peer lease, so they cannot revoke the leader key.
        for (const host of standbys) restartAgent(stage, host)
        await stage.run(3000)
        release(world, leader)
        await healAfter(stage, 5000, [])
        stage.expect(leader.server.postmaster === postmaster, 'PostgreSQL was not restarted')
      },
    }))

/**
 * A member that is not a voter takes over. The DCS is then restored from a snapshot that does not list this successor, and the old primary's agent is
 * started again but cannot reach the successor.
 */
async function restoreWithoutSuccessor(stage: Stage) {
  const { leader: old, standbys, world } = stage
  const [voter = assert.fail(), other = assert.fail()] = standbys
  crashHost(world, other)
  await stage.run(45_000)
  const snapshot = new Map(world.store.tree.keys)
  bootHost(world, other)
  await stage.settled()
  voter.tags = { nosync: true }
  await stage.run(30_000)
  other.agent?.fastFailover.expectReplacement()
  await stage.until('one voter is left', () => votersOf(stage).join() === voter.name)
  await stage.run(2000)
  killAgent(world, old, true)
  // The network is cut only once the primary is suspended. An earlier cut would make the histories diverge, and after a restore of the DCS only
  // an administrator can resolve that.
  await world.until(() => old.peerGuard.suspensions === 1, 2000, 1)
  await stage.run(50)
  const ends = [cutFrom(stage, other, [old.name, voter.name])]
  await stage.until('the key is revoked', () => stage.holder !== old.name)
  ends.push(cutFrom(stage, voter, [STORE]))
  voter.tags = {}
  await replaced(stage, old, 15_000)
  await stage.run(7000)
  ends.push(cutFrom(stage, other, [STORE]))
  world.store.tree.restore(snapshot)
  release(world, old)
  return { old, voter, successor: other, ends }
}

for (const mode of [false, true, 'quorum'])
  test(`a suspended primary does not resume if its successor was not a voter, is unreachable, and is missing from the restored DCS: synchronous_mode ${mode}`, () =>
    assertClean({
      config: { synchronous_mode: mode },
      async play(stage) {
        const { old, successor, ends } = await restoreWithoutSuccessor(stage)
        // The partition lasts 6 s, because the restarted agent spends the first 3 s on its suspended server, before its first cycle.
        await healAfter(stage, 6000, ends)
        stage.expect(old.peerGuard.suspensions === 1 && !old.server.isWritable, 'the old primary has not resumed')
        stage.expect(successor.server.files?.position.branch.timeline !== 1, 'the history of the successor goes on')
      },
    }))

test('if a restore of the DCS lets the old primary run crash recovery and diverge from its successor, no member leads, and the members advise a manual failover to the successor', () =>
  assertClean({
    config: { synchronous_mode: true },
    async play(stage) {
      const { old, voter, successor, ends } = await restoreWithoutSuccessor(stage)
      // The suspended server is killed before the agent's first cycle. That cycle finds it crashed, and runs crash recovery on the old timeline.
      await stage.run(3000)
      for (const end of ends) end()
      await stage.run(120_000)
      const endOf = ({ server }: Host) => server.files?.position ?? assert.fail()
      assert.equal(stage.holder, undefined)
      assert.deepEqual(
        [old, voter, successor].map((host) => endOf(host).branch.timeline),
        [1, 1, 2],
      )
      assert.equal(endOf(voter).lsn, endOf(old).lsn, 'the voter has streamed the WAL of the crash recovery')
      assert.ok(endOf(old).lsn > endOf(successor).lsn, 'the highest LSN is not that of the member with all commits')
      const advice = `and c is on a newer timeline (${printLsn(endOf(successor).lsn)} on timeline 2). If this lasts, the WAL may have diverged. If no host runs a primary, give up the old branch: matriarchctl failover --candidate c`
      const view = viewFromKeys(stage.world.store.tree.keys)
      assert.deepEqual(
        [old, voter].map(({ name }) =>
          memberNamed(view, name)?.data.problems.map(({ code, text }) => `${code}: ${text}`),
        ),
        [
          [`dcs_outdated: the DCS is older than the data (it ends at timeline 1, c is on 2), ${advice}`],
          [`dcs_outdated: the DCS is older than the data (its sync key was rolled back), ${advice}`],
        ],
      )
      const { settings } = voter.agent?.ha.memory ?? assert.fail()
      const request = { action: 'failover', leader: null, candidate: successor.name, scheduledAt: null } as const
      assert.notEqual(checkPossibility(view, settings, request).kind, 'refused')
      order(stage, successor)
      await healAfter(stage, 0, [])
      assert.equal(stage.leader, successor)
    },
  }))

for (const mode of [true, 'quorum'])
  test(`after a restore of the DCS, a suspended primary does not resume beside a successor whose member key had expired, even if another member had left the cluster too: synchronous_mode ${mode}`, () =>
    assertClean({
      members: ['a', 'b', 'c', 'd'],
      // In strict mode a standby stays in the sync key, and so may take over, even after its member key has expired.
      config: { ttl: 60, synchronous_mode: mode, synchronous_mode_strict: true },
      async play(stage) {
        const { leader: old, standbys, world } = stage
        const [near = assert.fail(), unlisted = assert.fail(), leaver = assert.fail()] = standbys
        for (const host of [near, leaver]) host.tags = { nosync: true }
        await stage.run(25_000)
        const heal = cutFrom(stage, unlisted, [STORE])
        await stage.run(20_000)
        crashHost(world, leaver)
        const listed = (): number | undefined => old.agent?.ha.memory.store.lastLeaderView?.members.length
        await stage.until('both member keys have expired', () => listed() === 2, 90_000)
        await stage.run(3000)
        const snapshot = new Map(world.store.tree.keys)
        killAgent(world, old, true)
        await stage.until('the key is revoked', () => stage.holder !== old.name)
        const ends = [cutFrom(stage, near, [STORE, unlisted.name, leaver.name])]
        heal()
        // The successor needs a synchronous standby.
        leaver.tags = {}
        bootHost(world, leaver)
        await orderNewcomer(stage, unlisted)
        await replaced(stage, old, 25_000)
        await stage.run(15_000)
        ends.push(...[unlisted, leaver].map((host) => cutFrom(stage, host, [STORE])))
        world.store.tree.restore(snapshot)
        release(world, old)
        await healAfter(stage, 3000, ends)
      },
    }))

/**
 * Asserts that the old primary stays suspended until it is killed. Then ends the partition, after which the cluster must recover without losing a
 * commit.
 */
async function assertNeverResumed(stage: Stage, old: Host, ends: readonly (() => void)[]): Promise<void> {
  const { postmaster } = old.server
  const resumed = (): boolean => stage.world.singleWriter.writers().some((one) => one.postmaster === postmaster)
  stage.expect(!(await stage.world.until(resumed, 25_000, 10)), 'the old primary stays suspended')
  await healAfter(stage, 0, ends)
  stage.expect(old.server.postmaster !== postmaster, 'it was killed')
}

for (const mode of [true, 'quorum'])
  test(`after a restore of the DCS, the old primary never resumes if its successor was neither a voter nor had a member key, but was in the sync key: synchronous_mode ${mode}`, () =>
    assertClean({
      members: ['a', 'b', 'c', 'd'],
      config: { ttl: 60, synchronous_mode: mode, synchronous_mode_strict: true },
      async play(stage) {
        const { leader: old, standbys, world } = stage
        const [voter = assert.fail(), other = assert.fail(), spare = assert.fail()] = standbys
        for (const host of [voter, spare]) host.tags = { nosync: true }
        await stage.run(25_000)
        crashHost(world, spare)
        // This standby withdraws as a voter and loses the DCS. Strict mode keeps it in the sync key even after its member key has expired.
        other.agent?.fastFailover.expectReplacement()
        const heal = cutFrom(stage, other, [STORE])
        const listed = (): number | undefined => old.agent?.ha.memory.store.lastLeaderView?.members.length
        await stage.until('its member key has expired', () => listed() === 2, 90_000)
        restartAgent(stage, old)
        await stage.until('one voter is left', () => votersOf(stage).join() === voter.name)
        await stage.run(3000)
        const snapshot = new Map(world.store.tree.keys)
        killAgent(world, old, true)
        await stage.until('the key is revoked', () => stage.holder !== old.name)
        const ends = [cutFrom(stage, voter, [STORE, other.name, spare.name])]
        heal()
        // The successor needs a synchronous standby.
        spare.tags = {}
        bootHost(world, spare)
        await orderNewcomer(stage, other)
        await replaced(stage, old, 25_000)
        await stage.run(15_000)
        ends.push(...[other, spare].map((host) => cutFrom(stage, host, [STORE, old.name])))
        world.store.tree.restore(snapshot)
        release(world, old)
        await assertNeverResumed(stage, old, ends)
      },
    }))

for (const mode of [false, true, 'quorum']) {
  test(`a voter's permission to disarm does not resume a suspended primary whose leader key was deleted by hand and then restored from a snapshot: synchronous_mode ${mode}`, () =>
    assertClean({
      config: { ttl: 60, synchronous_mode: mode },
      async play(stage) {
        const { leader: old, standbys, world } = stage
        const [near = assert.fail(), far = assert.fail()] = standbys
        near.tags = { nosync: true, nofailover: true }
        await stage.run(25_000)
        const snapshot = await olderSnapshot(stage)
        const ends = [cutFrom(stage, far, [near.name]), cutFrom(stage, near, [STORE])]
        old.agent?.process.freeze()
        await stage.run(2000)
        ends.push(cutFrom(stage, far, [old.name]))
        world.store.tree.delete(KEYS.leader, null)
        await replaced(stage, old, 25_000)
        await stage.run(7000)
        ends.push(cutFrom(stage, far, [STORE]))
        world.store.tree.restore(snapshot)
        old.agent?.process.thaw({ timersFirst: true })
        await assertNeverResumed(stage, old, ends)
      },
    }))
}

test("a voter's permission to disarm does not resume a suspended primary if the DCS shows that another member has the leader key", () =>
  assertClean({
    config: { ttl: 90, retry_timeout: 40 },
    async play(stage) {
      const { leader: old, standbys, world } = stage
      const [near = assert.fail(), far = assert.fail()] = standbys
      near.tags = { nofailover: true }
      await stage.run(90_000)
      const ends = [cutFrom(stage, far, [near.name, old.name]), cutFrom(stage, near, [STORE])]
      const heal = cutFrom(stage, old, [near.name, STORE])
      // This cycle waits for a request that the cut has swallowed, and so does not see the successor.
      old.agent?.wake()
      await stage.run(2000)
      world.store.tree.delete(KEYS.leader, null)
      await replaced(stage, old, 25_000)
      await stage.run(7000)
      // The release is answered before the rewrite of the key is refused.
      world.network.degrade(old.name, STORE, { delayMs: 50, loss: 0 })
      heal()
      await assertNeverResumed(stage, old, ends)
    },
  }))

test('in failsafe mode, a suspended primary that all members answer resumes although the DCS is down', () =>
  assertClean({
    config: { failsafe_mode: true },
    async play(stage) {
      const { leader, standbys, world } = stage
      for (const host of [leader, ...standbys]) cutFrom(stage, host, [STORE])
      cutFrom(stage, standbys[0] ?? assert.fail(), replicaNames(stage))
      const heal = cutFrom(stage, leader, replicaNames(stage))
      await stage.run(7000)
      heal()
      await stage.until('it resumes', () => world.singleWriter.writers().includes(leader.server), 2500)
    },
  }))

/**
 * Kills the primary's agent. At the moment at which the leader key is revoked, cuts `voter` off from the DCS and from the `unknown` members.
 * @returns the functions that end that cut
 */
async function revokeAndCut(stage: Stage, voter: Host, unknown: readonly Host[], isSwitchoverAsked = false) {
  const { leader: old, world } = stage
  const ends: (() => void)[] = []
  world.store.tree.onChange((key) => {
    if (key === KEYS.leader && ends.length === 0 && !world.store.tree.keys.has(key))
      ends.push(cutFrom(stage, voter, [STORE, ...unknown.map(({ name }) => name)]))
  })
  killAgent(world, old, true)
  if (isSwitchoverAsked) requestSwitchover(world, old, null)
  await stage.until('the key is revoked', () => ends.length > 0)
  return ends
}

/**
 * Suspends the primary and cuts off its only voter. Then boots two members that are unknown to that primary and missing from the returned DCS
 * snapshot.
 */
async function returnUnknown(stage: Stage, isSwitchoverAsked = false) {
  const { leader: old, standbys, world } = stage
  const [voter = assert.fail(), ...unknown] = standbys
  for (const host of unknown) crashHost(world, host)
  const listed = (): number | undefined => old.agent?.ha.memory.store.lastLeaderView?.members.length
  await stage.until('their member keys have expired', () => listed() === 2, 90_000)
  restartAgent(stage, old)
  await stage.until('one voter is left', () => votersOf(stage).join() === voter.name)
  await stage.run(3000)
  const snapshot = new Map(world.store.tree.keys)
  const ends = await revokeAndCut(stage, voter, unknown, isSwitchoverAsked)
  for (const host of unknown) bootHost(world, host)
  return { old, unknown, snapshot, ends }
}

const WITH_UNKNOWN = { members: ['a', 'b', 'c', 'd'], config: { ttl: 60, maximum_lag_on_failover: 2 ** 40 } }

// Each case names the request that is pending in the DCS; "it" is the member that has booted. "no member key": the old primary's member key is
// deleted. "the setting off": `fast_failover` is turned off.
for (const request of [
  'none',
  'switchover',
  'switchover to it',
  'failover to it',
  'failover in pause',
  'none, and no member key',
  'none, no member key, and the setting off',
])
  test(`a member that boots after the primary was suspended, and so is unknown to it, waits before taking over, so that the old primary is the only one when a restore of the DCS lets it resume (pending request: ${request})`, () =>
    assertClean({
      ...WITH_UNKNOWN,
      async play(stage) {
        const { world } = stage
        const { old, unknown, snapshot, ends } = await returnUnknown(stage, request === 'switchover')
        const [first = assert.fail()] = unknown
        if (request === 'switchover to it') requestSwitchover(world, old, first)
        if (request === 'failover to it') order(stage, first)
        if (request.includes('no member key')) world.store.tree.delete(KEYS.members + old.name, null)
        const off = { ...viewFromKeys(snapshot).config?.document, fast_failover: false }
        if (request.endsWith('the setting off')) world.store.tree.put(KEYS.config, JSON.stringify(off), null, null)
        await stage.run(8000)
        if (request === 'failover in pause') setPause(world, true)
        await stage.run(3000)
        if (request === 'failover in pause') order(stage, first)
        await stage.run(19_000)
        ends.push(...unknown.map((host) => cutFrom(stage, host, [STORE, old.name])))
        world.store.tree.restore(snapshot)
        release(world, old)
        await stage.until('it resumes', () => world.singleWriter.writers().includes(old.server), 5000)
        // This is checked here, because the simulator does not check for two primaries in a pause.
        stage.expect(world.singleWriter.writers().length === 1, 'it is the only primary')
        await healAfter(stage, 10_000, ends)
      },
    }))

test('if the DCS is not restored, a returning member that the suspended primary does not know of takes over within about ttl, as it would without fast failover', () =>
  assertClean({
    ...WITH_UNKNOWN,
    async play(stage) {
      const { old, ends } = await returnUnknown(stage)
      await replaced(stage, old, 62_000)
      release(stage.world, old)
      await healAfter(stage, 0, ends)
    },
  }))

test('a manual failover to a returning member that the suspended primary does not know of is carried out within about ttl', () =>
  assertClean({
    ...WITH_UNKNOWN,
    async play(stage) {
      const { old, unknown, ends } = await returnUnknown(stage)
      const candidate = unknown.at(-1) ?? assert.fail()
      order(stage, candidate)
      await replaced(stage, old, 62_000)
      stage.expect(stage.holder === candidate.name, 'the candidate leads')
      release(stage.world, old)
      await healAfter(stage, 0, ends)
    },
  }))

test('on Kubernetes, errors of the DCS do not extend the time for which the replicas wait for a lost primary that might only be suspended', () =>
  assertClean({
    options: { store: { ...REAL_STORES.kubernetes, tellsAll: false, watchDelayMs: 5 } },
    async play(stage) {
      const { world, leader: old, standbys } = stage
      const heal = cutFrom(stage, old, [STORE, ...replicaNames(stage)])
      crashHost(world, old)
      // A restart makes the replicas forget the peer lease, so they cannot revoke the leader key.
      for (const host of standbys) restartAgent(stage, host)
      await stage.run(17_000)
      const end = world.store.trouble('*', { kind: 'error', reason: '500', applies: false })
      for (const host of standbys) host.agent?.wake()
      await stage.run(11_000)
      end()
      await replaced(stage, old, 5000)
      bootHost(world, old)
      await healAfter(stage, 0, [heal])
    },
  }))

test('a member that saw the lock free in an earlier election, was then cut off from the DCS, and finds the lock free again while the primary is suspended, begins its wait anew and does not become a second primary', () =>
  assertClean({
    ...WITH_UNKNOWN,
    async play(stage) {
      const { world, leader: voter } = stage
      const [old = assert.fail(), ...unknown] = stage.standbys
      requestSwitchover(world, voter, old)
      await stage.until('the lock is free', () => !world.store.tree.keys.has(KEYS.leader))
      const letWin = cutFrom(stage, old, [STORE])
      await stage.until('they have seen that', () => unknown.every((one) => one.agent?.ha.memory.freeLock.since))
      const cuts = unknown.map((host) => cutFrom(stage, host, [STORE]))
      letWin()
      await replaced(stage, voter, 60_000)
      await stage.run(112_000)
      const snapshot = new Map(world.store.tree.keys)
      const ends = await revokeAndCut(stage, voter, unknown)
      for (const end of cuts) end()
      await stage.run(30_000)
      ends.push(...unknown.map((host) => cutFrom(stage, host, [STORE, old.name])))
      world.store.tree.restore(snapshot)
      release(world, old)
      await healAfter(stage, 10_000, ends)
    },
  }))

for (const mode of [false, 'quorum'])
  for (const hasKey of [true, false])
    test(`after a restore of the DCS, the old primary never resumes if its successor answers only after some cycles, ${hasKey ? 'with' : 'without'} a member key of its own: synchronous_mode ${mode}`, () =>
      assertClean({
        config: { synchronous_mode: mode },
        async play(stage) {
          const { leader: old, standbys, world } = stage
          const { postmaster } = old.server
          const snapshot = new Map(world.store.tree.keys)
          if (!hasKey) snapshot.delete(`${KEYS.members}${old.name}`)
          killAgent(world, old, true)
          await replaced(stage, old, 5000)
          await stage.run(6000)
          for (const host of standbys) crashHost(world, host)
          world.store.tree.restore(snapshot)
          release(world, old)
          await stage.run(12_000)
          for (const host of standbys) bootHost(world, host)
          const resumed = (): boolean => world.singleWriter.writers().some((one) => one.postmaster === postmaster)
          stage.expect(!(await world.until(resumed, 25_000, 10)), 'the old primary stays suspended')
        },
      }))
