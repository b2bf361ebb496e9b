import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Member } from '../../../src/cluster/keys/member.ts'
import { cutReplication, requestRestart, requestSwitchover, writePause } from '../faults/operator.ts'
import { crashHost, killAgent } from '../faults/processes.ts'
import { commitsWithin } from '../ordinary/events.ts'
import { perform, type Scenario, type Stage } from '../scenario.ts'
import { misreading } from '../world/filters.ts'

async function assertClean(
  name: string,
  members: readonly string[],
  play: (stage: Stage) => Promise<void>,
  isStrict = true,
) {
  const config = { synchronous_mode: 'quorum', synchronous_mode_strict: isStrict }
  const scenario = { name, members, config, guard: { name: 'none', out: {} }, play }
  assert.deepEqual((await perform(scenario, { guarded: true })).violations, [], name)
}

test("the candidate of a switchover wins with the old leader's vote, if the agent of the other voter has just died", async () => {
  for (const seed of [1, 2, 3, 4, 5, 6])
    await assertClean(`vote ${seed}`, ['a', 'b', 'c'], async (stage) => {
      await stage.run(12_000)
      const { leader, standbys, world } = stage
      const [candidate = assert.fail(), voter = assert.fail()] = standbys
      killAgent(world, voter, true)
      requestSwitchover(world, leader, candidate)
      await stage.until('the candidate takes writes', () => candidate.server.isWritable, 8000)
    })
})

test("a switchover is refused before the primary stops if even the old leader's vote is not enough", () =>
  assertClean('too few votes', ['a', 'b', 'c', 'd'], async (stage) => {
    await stage.run(12_000)
    const { leader, standbys, world } = stage
    const { postmaster } = leader.server
    const [candidate = assert.fail(), ...voters] = standbys
    for (const voter of voters) killAgent(world, voter, true)
    requestSwitchover(world, leader, candidate)
    await stage.run(10_000)
    stage.expect(stage.primary?.server.postmaster === postmaster, 'the primary goes on')
  }))

test('the candidate of a switchover does not wait for the vote of an old leader that was lost', () =>
  assertClean('lost leader', ['a', 'b', 'c'], async (stage) => {
    await stage.run(12_000)
    const { leader, standbys, world } = stage
    const [candidate = assert.fail(), voter = assert.fail()] = standbys
    const mend = cutReplication(world, [candidate])
    await stage.run(300)
    voter.tags = { nofailover: true }
    crashHost(world, leader)
    mend()
    requestSwitchover(world, leader, candidate)
    await stage.until('the lock is free', () => stage.holder !== leader.name)
    await stage.until('the candidate takes writes', () => candidate.server.isWritable, 10_000)
  }))

test('a replica outside the sync key, whose disk works, does not get the primary killed while the storage of the voters hangs too', () =>
  assertClean('shared storage', ['a', 'b', 'c', 'd'], async (stage) => {
    const { leader, standbys } = stage
    const [outsider = assert.fail(), ...voters] = standbys
    outsider.tags = { nosync: true }
    await stage.run(20_000)
    const { postmaster } = leader.server
    for (const { server } of [leader, ...voters]) server.disk.hang()
    await stage.run(50_000)
    stage.expect(stage.holder === leader.name && leader.server.postmaster === postmaster, 'the primary goes on')
  }))

test('in strict mode a primary with the tag nosync can switch over to its only standby, and then confirms its commits', () =>
  assertClean('nosync leader', ['a', 'b'], async (stage) => {
    const { leader, standbys, world } = stage
    const [candidate = assert.fail()] = standbys
    leader.tags = { nosync: true }
    await stage.run(12_000)
    requestSwitchover(world, leader, candidate)
    await stage.until('the candidate takes writes', () => candidate.server.isWritable, 8000)
    await stage.run(60_000)
    stage.expect(await commitsWithin(stage, 1000), 'commits go on')
  }))

test('a restart of the primary in a pause keeps its synchronous standby, so that a switchover can follow at once', () =>
  assertClean(
    'restart in a pause',
    ['a', 'b'],
    async (stage) => {
      await stage.run(12_000)
      const { leader, standbys, world } = stage
      const [candidate = assert.fail()] = standbys
      writePause(world, true)
      await stage.run(6000)
      const { postmaster } = leader.server
      const mend = cutReplication(world, [candidate])
      requestRestart(world, leader)
      await stage.until(
        'the primary is back',
        () => leader.server.postmaster !== postmaster && leader.server.isWritable,
      )
      await stage.run(1000)
      stage.expect(!(await commitsWithin(stage, 500)), 'commits wait for the standby')
      requestSwitchover(world, leader, candidate)
      await stage.run(500)
      mend()
      await stage.until('the candidate takes writes', () => candidate.server.isWritable, 15_000)
    },
    false,
  ))

for (const members of [
  ['a', 'b'],
  ['a', 'b', 'c'],
  ['a', 'b', 'c', 'd'],
])
  test(`in quorum mode a switchover reaches a named standby outside the sync key, among ${members.length} members`, () =>
    assertClean(
      `outsider of ${members.length}`,
      members,
      async (stage) => {
        const { leader, standbys, world } = stage
        const [candidate = assert.fail()] = standbys
        candidate.tags = { nosync: true }
        await stage.run(20_000)
        requestSwitchover(world, leader, candidate)
        await stage.until('the candidate takes writes', () => candidate.server.isWritable, 10_000)
        await stage.run(20_000)
        stage.expect(await commitsWithin(stage, 1000), 'commits go on')
      },
      false,
    ))

test('a candidate outside the sync key loses no commit if the old leader is lost at any moment of the switchover', async () => {
  for (const lostAfterMs of [0, 20, 50, 100, 200, 400, 800, 1600])
    await assertClean(
      `outsider, ${lostAfterMs} ms`,
      ['a', 'b', 'c'],
      async (stage) => {
        const { leader, standbys, world } = stage
        const [candidate = assert.fail()] = standbys
        candidate.tags = { nosync: true }
        await stage.run(20_000)
        requestSwitchover(world, leader, candidate)
        await stage.run(lostAfterMs / 2)
        const mend = cutReplication(world, [candidate])
        await stage.run(lostAfterMs / 2)
        crashHost(world, leader)
        mend()
        await stage.until('another member takes writes', () => standbys.some(({ server }) => server.isWritable), 60_000)
      },
      false,
    )
})

test('a leader keeps running if the candidate outside the sync key runs an older agent, which would stand back', async () => {
  const asPatroni = (member: Member): Member => ({ ...member, data: { ...member.data, agentVersion: '4.1.0' } })
  const scenario: Scenario = {
    name: 'older outsider',
    config: { synchronous_mode: 'quorum' },
    filters: misreading((view) => ({ ...view, members: view.members.map(asPatroni) })),
    guard: { name: 'none', out: {} },
    async play(stage) {
      const { leader, standbys, world } = stage
      const [candidate = assert.fail()] = standbys
      candidate.tags = { nosync: true }
      await stage.run(20_000)
      const { postmaster } = leader.server
      requestSwitchover(world, leader, candidate)
      await stage.run(20_000)
      stage.expect(leader.server.postmaster === postmaster && leader.server.isWritable, 'the primary has not stopped')
    },
  }
  assert.deepEqual((await perform(scenario, { guarded: true })).violations, [])
})

test('in a pause the candidate of a switchover does not take over without the commits of a leader that is lost', async () => {
  for (const members of [
    ['a', 'b'],
    ['a', 'b', 'c'],
  ])
    for (const nosync of [true, false])
      await assertClean(
        `lost in a pause, ${members.length} members, nosync ${nosync}`,
        members,
        async (stage) => {
          const { leader, standbys, world } = stage
          const [candidate = assert.fail()] = standbys
          candidate.tags = { nosync }
          await stage.run(12_000)
          writePause(world, true)
          await stage.run(6000)
          const mend = cutReplication(world, [candidate])
          await stage.run(500)
          requestSwitchover(world, leader, candidate)
          await stage.run(300)
          crashHost(world, leader)
          mend()
          await stage.run(45_000)
        },
        false,
      )
})

test('with the same WAL, the synchronous standby takes over from a lost primary, and not the member tagged nosync', async () => {
  for (const seed of [1, 2, 3, 4, 5, 6])
    await assertClean(`nosync ${seed}`, ['a', 'b', 'c'], async (stage) => {
      const { leader, standbys, world } = stage
      const [voter = assert.fail(), far = assert.fail()] = standbys
      far.tags = { nosync: true }
      await stage.run(20_000)
      crashHost(world, leader)
      await stage.until('a standby has the lock', () => standbys.some(({ name }) => name === stage.holder))
      stage.expect(stage.holder === voter.name, 'the synchronous standby leads')
    })
})
