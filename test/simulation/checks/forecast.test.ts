/**
 * Compares the forecast of `status` with what a loss then does. `FORECAST_STATES=1000` samples more states. The simulated DCS has no
 * voters, so the test stops it when it has taken away their majority.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { later } from '../../../src/cluster/time.ts'
import { forecast, type Layout } from '../../../src/diagnostics/status/forecast.ts'
import { layoutOf } from '../../../src/diagnostics/status/leader-loss.ts'
import { readReport } from '../../../src/diagnostics/status/report.ts'
import { addressesOf } from '../../../src/ha/leadership/known-members.ts'
import { previewStandbys, previewSuccession } from '../../../src/ha/leadership/preview.ts'
import type { PeerStatus } from '../../../src/ports/peers.ts'
import { Rng } from '../engine/random.ts'
import { crashHost } from '../faults/processes.ts'
import { perform, type Stage } from '../scenario.ts'
import { WITNESS } from '../world/witness.ts'

const STATES = Number(process.env['FORECAST_STATES'] ?? 60)
const TAGS = [{}, {}, {}, {}, { nofailover: true }, { nosync: true }, { failover_priority: 2 }, { replicatefrom: 'b' }]

async function layoutSeenByLeader(stage: Stage, voters: readonly string[], down: readonly string[]): Promise<Layout> {
  const { agent, name: leader } = stage.leader
  assert.ok(agent)
  const { memory, peers, clock } = agent.ha
  const { view } = memory.store
  assert.ok(view)
  const heard: PeerStatus[] = []
  const budget = { deadline: later(clock.now(), 1500), signal: new AbortController().signal }
  void peers.statuses(addressesOf(view.members), budget).then((answers) => heard.push(...answers))
  await stage.run(2000)
  const cluster = { view, settings: memory.settings }
  const layout = layoutOf({
    ...cluster,
    at: 0,
    teller: leader,
    scope: 'forecast',
    storeHeardMsAgo: 0,
    silentOwner: null,
    members: view.members.map(({ name, data }) => ({
      name,
      raftAddress: name,
      report: readReport(data.raw),
      apiUrl: null,
      silentBecause: null,
      silentForMs: null,
    })),
    raftGroup: {
      self: leader,
      members: voters.map((address) => ({ address, isVoter: true, isConnected: !down.includes(address) })),
    },
    candidates: previewSuccession(cluster, leader, heard),
    standbysOf: (primary, lost) => previewStandbys(cluster, primary, lost),
  })
  assert.ok(layout)
  return layout
}

/** @returns the kind of the forecast, or how it was wrong */
async function loseOneHost(seed: string): Promise<string> {
  const rng = new Rng(seed)
  const members = ['a', 'b', 'c', 'd', 'e'].slice(0, rng.int(2, 5))
  const voters = rng.pick([[], members, [...members, WITNESS]])
  const witnesses = voters.slice(members.length)
  const tags = Object.fromEntries(members.slice(1).map((name) => [name, rng.pick(TAGS)]))
  const config = {
    synchronous_mode: rng.pick([false, true, 'quorum']),
    // Without any standby, a strict cluster would never take its first write.
    synchronous_mode_strict: rng.chance(0.6) && !tags['b']?.nosync,
    synchronous_node_count: rng.int(1, 2),
    failsafe_mode: rng.chance(0.3),
  }
  let result = 'wrong: not played'
  const play = async (stage: Stage): Promise<void> => {
    const { world } = stage
    const down: string[] = []
    const lose = (name: string): void => {
      down.push(name)
      if (name !== WITNESS) crashHost(world, stage.host(name))
      if (voters.length > 0 && down.length * 2 >= voters.length)
        world.store.trouble('*', { kind: 'hung', applies: false })
    }
    const others = [...stage.standbys.map(({ name }) => name), ...witnesses]
    if (others.length > 1 && rng.chance(0.4)) lose(rng.pick(others))
    await stage.run(45_000)
    const layout = await layoutSeenByLeader(stage, voters, down)
    const lost = rng.chance(0.5) ? layout.leader : rng.pick(others.filter((name) => !down.includes(name)))
    const told = forecast(layout, lost)
    lose(lost)
    await stage.run(70_000)
    const { lastAckAt } = world.writer
    await stage.run(3000)
    const writer = world.writer.lastAckAt > lastAckAt ? stage.leader.name : null
    // In failsafe mode a primary writes without the leader key.
    const leader = writer ?? stage.holder
    const isLeaderRight =
      told.obstacle === 'no quorum' ||
      (leader === undefined ? told.leaders.length === 0 : told.leaders.includes(leader))
    const isRight = isLeaderRight && writer === (told.writers.find((name) => name === leader) ?? null)
    const kind = told.obstacle !== null && told.writers.length > 0 ? 'unknown' : (told.obstacle ?? 'writes go on')
    result = isRight ? kind : `wrong: ${JSON.stringify({ seed, config, tags, voters, down, told, leader, writer })}`
  }
  const options = { writeEveryMs: 1000, witness: witnesses.length > 0 }
  const scenario = { name: seed, members, tags, config, options, guard: { name: 'none', out: {} }, play }
  assert.deepEqual((await perform(scenario, { guarded: true })).violations, [], seed)
  return result
}

test('the forecast for the loss of a member or a witness says who leads, and whether writes go on', async (t) => {
  const counts: Record<string, number> = {}
  for (let state = 0; state < STATES; state += 1) {
    const result = await loseOneHost(`forecast/${state}`)
    counts[result] = (counts[result] ?? 0) + 1
  }
  t.diagnostic(JSON.stringify(counts))
  const { unknown = 0, ...known } = counts
  assert.deepEqual(Object.keys(known).sort(), ['no quorum', 'no standby', 'no successor', 'writes go on'])
  assert.ok(unknown < STATES * 0.05)
})
