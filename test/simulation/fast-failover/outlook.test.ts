// The primary is always armed, and its voters judge at the time of a fault whether a failover would help.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KEYS } from '../../../src/cluster/keys/view.ts'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { bootHost, crashHost } from '../faults/processes.ts'
import { isolate } from '../faults/wires.ts'
import { LAYOUTS, MODES } from '../ordinary/table.ts'
import type { Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import type { Host } from '../world/host.ts'
import { cutFrom, FIVE, type Incident, playArmed, replicaNames, votersOf } from './incidents.ts'

type Layout = keyof typeof LAYOUTS

async function play(layout: Layout, config: JsonObject, story: Incident['play']): Promise<void> {
  const { size, ...options } = LAYOUTS[layout]
  const members = FIVE.slice(0, size)
  const [violation] = await playArmed({
    members,
    config,
    options,
    play: (stage) => stage.run(35_000).then(() => story(stage)),
  })
  if (violation !== undefined) assert.fail(violation)
}

function commits(stage: Stage, limitMs: number): Promise<void> {
  const { writer, scheduler } = stage.world
  const since = scheduler.now + 50
  return stage.until('commits go on', () => writer.lastAckAt > since, limitMs)
}

async function turnOneOff(stage: Stage): Promise<Host> {
  const [spare = assert.fail()] = stage.standbys
  crashHost(stage.world, spare)
  await stage.run(45_000)
  stage.expect(votersOf(stage).length === 1, 'it is armed')
  return spare
}

const ONE_OFF: readonly (readonly [Layout, keyof typeof MODES])[] = [
  ['three members, Raft', 'strict quorum'],
  ['three members, Raft', 'asynchronous'],
  ['three members, etcd on their hosts', 'quorum'],
  ['three members, etcd elsewhere', 'strict quorum'],
  ['three members, Kubernetes', 'strict synchronous'],
]

for (const [layout, mode] of ONE_OFF) {
  test(`with a member off, a primary that is cut off resumes when it returns, without a restart: ${layout}; ${mode}`, async () => {
    for (const ms of [1400, 1600, 2100, 3000, 3250, 8000])
      await play(layout, MODES[mode], async (stage) => {
        await turnOneOff(stage)
        const { leader, world } = stage
        const { postmaster } = leader.server
        const heal = isolate(world, leader.name)
        await stage.run(ms)
        stage.expect(!world.singleWriter.writers().includes(leader.server), 'it is suspended')
        heal()
        await commits(stage, 2500)
        await stage.run(15_000)
        stage.expect(stage.primary === leader && leader.server.postmaster === postmaster, `no restart after ${ms} ms`)
      })
  })

  test(`a primary that is lost while a member is off is replaced as soon as that member is back: ${layout}; ${mode}`, async () => {
    // An external DCS that has been away for longer may have been restored.
    for (const ms of layout.includes('on their hosts') ? [0] : [0, 10_000])
      await play(layout, MODES[mode], async (stage) => {
        const spare = await turnOneOff(stage)
        const { leader, world } = stage
        leader.agent?.wake()
        await stage.run(100)
        crashHost(world, leader)
        await stage.run(ms)
        bootHost(world, spare)
        await commits(stage, 9000)
      })
  })
}

for (const layout of ['three members, Kubernetes', 'three members, etcd elsewhere'] as const)
  test(`a suspended primary asks the DCS once more before it demotes, and needs no restart after a cut of 16 or 20 s: ${layout}`, async () => {
    for (const ms of [16_000, 20_000])
      await play(layout, MODES['strict quorum'], async (stage) => {
        await turnOneOff(stage)
        const { leader, world } = stage
        const { postmaster } = leader.server
        leader.agent?.wake()
        await stage.run(100)
        const heal = isolate(world, leader.name)
        await stage.run(ms)
        heal()
        await commits(stage, 2500)
        await stage.run(15_000)
        stage.expect(stage.primary === leader && leader.server.postmaster === postmaster, `no restart after ${ms} ms`)
      })
  })

for (const layout of ['three members, Raft', 'three members, etcd on their hosts'] as const)
  test(`after an outage of the whole network, the primary resumes without a restart: ${layout}`, async () => {
    for (const ms of [2000, 2400, 3000, 3700, 9000])
      await play(layout, MODES['strict quorum'], async (stage) => {
        const { leader, standbys, world } = stage
        const { postmaster } = leader.server
        const ends = [leader, ...standbys].map(({ name }) => isolate(world, name))
        await stage.run(ms)
        for (const end of ends) end()
        await commits(stage, 2500)
        await stage.run(15_000)
        stage.expect(stage.primary === leader && leader.server.postmaster === postmaster, `no restart after ${ms} ms`)
      })
  })

test('a primary that has long been unable to reach one standby is replaced at once when it is lost', () =>
  play('three members, etcd elsewhere', MODES['strict quorum'], async (stage) => {
    const { leader, world } = stage
    cutFrom(stage, leader, replicaNames(stage).slice(0, 1))
    await stage.run(15_000)
    crashHost(world, leader)
    await commits(stage, 4000)
  }))

for (const stallMs of [8000, 12_000])
  test(`a primary that loses its only standby while the DCS is out of reach for ${stallMs / 1000} s resumes when the DCS is back`, () =>
    play('two members, etcd elsewhere', MODES.quorum, async (stage) => {
      const { leader, world, standbys } = stage
      const { postmaster } = leader.server
      leader.agent?.wake()
      await stage.run(100)
      const heal = cutFrom(stage, leader, [STORE])
      for (const host of standbys) crashHost(world, host)
      await stage.run(stallMs)
      heal()
      // A cycle may still wait for a request that the cut has swallowed.
      await commits(stage, 6000)
      stage.expect(leader.server.postmaster === postmaster, 'PostgreSQL was not restarted')
    }))

test('a primary that no standby could replace still notices at once that its synchronous standby is lost', () =>
  play('two members, etcd elsewhere', MODES.quorum, async (stage) => {
    const [standby = assert.fail()] = stage.standbys
    standby.tags = { nofailover: true }
    await stage.run(25_000)
    crashHost(stage.world, standby)
    await commits(stage, 3000)
  }))

test('a voter that has waited for a standby does not revoke the leader key after the DCS was away long enough for a restore', () =>
  play('three members, etcd elsewhere', { ...MODES['strict quorum'], ttl: 60 }, async (stage) => {
    const { leader, world } = stage
    const spare = await turnOneOff(stage)
    const voter = stage.host(votersOf(stage)[0] ?? '')
    const snapshot = new Map(world.store.tree.keys)
    cutFrom(stage, leader, [voter.name, spare.name])
    await stage.run(4000)
    stage.expect(!leader.peerGuard.isWatching(), 'it has disarmed, unseen by the voter')
    const ends = [leader, voter].map((host) => cutFrom(stage, host, [STORE]))
    await stage.run(6600)
    world.store.tree.restore(snapshot)
    let isRevoked = false
    world.store.tree.onChange((key) => void (isRevoked ||= key === KEYS.leader && !world.store.tree.keys.has(key)))
    for (const end of ends) end()
    bootHost(world, spare)
    await stage.run(10_000)
    stage.expect(!isRevoked, 'the key is not revoked')
  }))
