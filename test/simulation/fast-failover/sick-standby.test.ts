import assert from 'node:assert/strict'
import { test } from 'node:test'
import { viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { crashHost } from '../faults/processes.ts'
import { isolate } from '../faults/wires.ts'
import type { Stage } from '../scenario.ts'
import { type Incident, playArmed, votersOf } from './incidents.ts'

const syncKey = ({ world }: Stage): readonly string[] => viewFromKeys(world.store.tree.keys).sync.voters

/** Plays the story at several moments of the cycle and of the samples. */
async function always(cluster: Omit<Incident, 'play'>, story: Incident['play']): Promise<void> {
  for (const afterMs of [30_000, 32_300, 34_700, 37_000, 39_400]) {
    const [violation] = await playArmed({ ...cluster, play: (stage) => stage.run(afterMs).then(() => story(stage)) })
    if (violation !== undefined) assert.fail(violation)
  }
}

async function commits(stage: Stage, limitMs: number): Promise<void> {
  const { writer, scheduler } = stage.world
  const since = scheduler.now + 200
  await stage.until('commits go on', () => writer.lastAckAt > since, limitMs)
}

const TWO = { members: ['a', 'b'], config: { synchronous_mode: 'quorum' } }

for (const cluster of [TWO, { config: { synchronous_mode: true, synchronous_mode_strict: true } }])
  test(`a synchronous standby whose disk hangs holds commits for at most 5 s: ${JSON.stringify(cluster)}`, () =>
    always(cluster, async (stage) => {
      stage.host(syncKey(stage)[0] ?? '').server.disk.hang()
      await commits(stage, 5000)
    }))

test('in strict mode, the only standby stays in the sync key while it hangs', () =>
  always({ ...TWO, config: { ...TWO.config, synchronous_mode_strict: true } }, async (stage) => {
    for (const { server } of stage.standbys) server.disk.hang()
    await stage.run(200)
    const { lastAckAt } = stage.world.writer
    await stage.run(15_000)
    stage.expect(stage.world.writer.lastAckAt === lastAckAt && syncKey(stage).length === 1, 'commits wait for it')
  }))

for (const isStrict of [true, false])
  test(`a synchronous standby is not given up for one that hangs too, so it can still take over: strict ${isStrict}`, () =>
    always({ config: { synchronous_mode: true, synchronous_mode_strict: isStrict } }, async (stage) => {
      const { world, leader, standbys } = stage
      for (const { server } of standbys) server.disk.hang()
      await stage.run(8000)
      crashHost(world, leader)
      for (const { server } of standbys) server.disk.recover()
      await stage.until('it takes over', () => stage.primary !== null && stage.primary !== leader, 5000)
    }))

test('a standby that stalls for 3 s stays synchronous', () =>
  always(TWO, async (stage) => {
    const [{ server } = assert.fail()] = stage.standbys
    server.disk.hang()
    stage.world.scheduler.after(3000, () => server.disk.recover())
    stage.expect(!(await stage.world.until(() => syncKey(stage).length === 0, 10_000, 10)), 'it stays in the sync key')
  }))

test('a primary whose own port is blocked does not take its standbys for hung, which would leave no member to replace it', () =>
  always({ config: { synchronous_mode: 'quorum' } }, async (stage) => {
    const { leader } = stage
    Object.assign(leader.server, { portBlocked: true, hasLocalClients: true })
    await stage.run(15_000)
    stage.expect(syncKey(stage).length === 2, 'both stay in the sync key')
  }))

for (const cutMs of [4000, 20_000])
  test(`the only standby can take over again within 1.5 s of streaming again after a cut of ${cutMs / 1000} s`, () =>
    always(TWO, async (stage) => {
      const { world, leader } = stage
      const [{ name, server } = assert.fail()] = stage.standbys
      const heal = isolate(world, name)
      await stage.run(cutMs)
      stage.expect(syncKey(stage).length === 0, 'it was dropped')
      const lsn = server.files?.position.lsn
      heal()
      stage.expect(await world.until(() => server.files?.position.lsn !== lsn, 15_000, 10), 'it streams')
      await stage.until('it is back', () => syncKey(stage).length === 1 && votersOf(stage).length === 1, 1500)
      await stage.run(100)
      crashHost(world, leader)
      await stage.until('it takes over', () => stage.primary !== null && stage.primary !== leader, 15_000)
    }))

test('two synchronous standbys that are lost shortly after each other are both dropped within seconds', async () => {
  for (const apartMs of [0, 150, 400, 900, 1400, 1700, 2200])
    await always(
      { members: ['a', 'b', 'c', 'd'], config: { synchronous_mode: 'quorum', synchronous_node_count: 2 } },
      async (stage) => {
        const [first = assert.fail(), second = assert.fail()] = stage.standbys
        isolate(stage.world, first.name)
        await stage.run(apartMs)
        isolate(stage.world, second.name)
        await commits(stage, 5000)
      },
    )
})
