import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stateText } from '../../../src/cluster/keys/peer-lease.ts'
import { Rng } from '../engine/random.ts'
import { bootHost, crashHost, killAgent, release } from '../faults/processes.ts'
import { isolate } from '../faults/wires.ts'
import type { Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import { echoSessionsOn } from '../world/echoes.ts'
import type { Host } from '../world/host.ts'
import { cutFrom, FIVE, hasConfiguredTimeout, type Incident, playArmed, votersOf } from './incidents.ts'

async function assertClean(play: Incident['play'], more: Partial<Incident> = {}, seed?: string): Promise<void> {
  const config = { synchronous_mode: 'quorum', fast_failover_agent_grace: 10, ...more.config }
  // The primary learns in its next cycle that a new standby runs.
  const [violation] = await playArmed(
    { ...more, config, play: (stage) => stage.run(11_000).then(() => play(stage)) },
    seed,
  )
  if (violation !== undefined) assert.fail(`${seed ?? ''} ${violation}`)
}

function replaced(stage: Stage, old: Host, limitMs: number): Promise<void> {
  const { singleWriter } = stage.world
  return stage.until('a replica takes writes', () => singleWriter.writers().some((one) => one !== old.server), limitMs)
}

const sessionsOn = ({ server }: Host) => echoSessionsOn(server.postmaster ?? assert.fail('no server'))
const stateOf = ({ agent }: Host) => stateText(agent?.fastFailover.state() ?? assert.fail('no state'))

function stall(_: Stage, { agent }: Host) {
  agent?.process.freeze()
  return () => agent?.process.thaw({ timersFirst: true })
}

function crash({ world }: Stage, host: Host) {
  killAgent(world, host, true)
  return () => release(world, host)
}

/** The DCS is away with the agents, as the built-in Raft is. */
async function assertHarmless(stage: Stage, hosts: readonly Host[], trouble = stall): Promise<void> {
  const { leader } = stage
  const { postmaster } = leader.server
  const ends = [cutFrom(stage, leader, [STORE]), ...hosts.map((host) => trouble(stage, host))]
  await stage.run(9500)
  for (const end of ends) end()
  await stage.run(15_000)
  stage.expect(stage.leader === leader && leader.server.postmaster === postmaster, 'the primary has kept running')
  stage.expect(leader.peerGuard.suspensions === 0, 'it was never suspended')
  stage.expect(votersOf(stage).length === stage.standbys.length, 'it is armed again')
}

const AGENTS = {
  "the primary's agent": ({ leader }: Stage) => [leader],
  "the standbys' agents": ({ standbys }: Stage) => standbys,
  'all agents': ({ leader, standbys }: Stage) => [leader, ...standbys],
}

for (const [whose, hostsOf] of Object.entries(AGENTS))
  for (const trouble of [stall, crash])
    test(`a ${trouble.name} of ${whose} within the grace causes no failover and no suspension`, async () => {
      for (const more of [{ members: ['a', 'b'] }, {}, { members: FIVE }, { config: { fast_failover_timeout: 0.5 } }])
        await assertClean((stage) => assertHarmless(stage, hostsOf(stage), trouble), more, JSON.stringify(more))
    })

test('the guard sends nothing at rest, and hosts that are lost one after another are each replaced within 2.2 s', () =>
  assertClean(async (stage) => {
    for (const restMs of [20_000, 0, 300, 700, 5000]) {
      await stage.run(restMs)
      const { leader, world, standbys } = stage
      stage.expect(
        standbys.every((host) => [...sessionsOn(host).values()].every((count) => count === 0)),
        'no echo was sent',
      )
      crashHost(world, leader)
      await replaced(stage, leader, 2200)
      bootHost(world, leader)
      await stage.settled()
      await stage.until('it is armed', () => hasConfiguredTimeout(stage))
    }
  }))

test('a primary whose agent stays away is replaced after the grace', async () => {
  for (const trouble of [stall, crash])
    await assertClean(async (stage) => {
      const { leader } = stage
      trouble(stage, leader)
      await replaced(stage, leader, 13_500)
    })
})

test('one voter that sees its session gives the grace, and the other still consents afterwards', () =>
  assertClean(async (stage) => {
    const { leader, standbys } = stage
    for (const { server } of standbys.slice(1)) server.hidesActivity = true
    await stage.run(20_000)
    stall(stage, leader)
    await stage.run(10_000)
    stage.expect(leader.peerGuard.suspensions === 0, 'it was not suspended')
    await replaced(stage, leader, 7000)
  }))

test('a voter that is outvoted does not take the answers of a primary in its grace for a failed fence', async () => {
  for (const members of [FIVE.slice(0, 4), FIVE])
    for (const lostAfterMs of [3100, 7000, null])
      await assertClean(
        async (stage) => {
          const { world, leader, standbys } = stage
          for (const { server } of standbys.slice(-1)) server.hidesActivity = true
          for (const host of standbys.slice(0, -1)) host.tags = { nofailover: true }
          // A member whose key is younger than `ttl` would wait for another reason.
          await stage.run(60_000)
          stall(stage, leader)
          await stage.run(lostAfterMs ?? 11_000)
          if (lostAfterMs !== null) isolate(world, leader.name)
          await replaced(stage, leader, 5000)
        },
        { members, config: { ttl: 60, synchronous_mode: true } },
        `${members.length} members, lost after ${lostAfterMs}`,
      )
})

test('a host or a server that is lost during the grace is replaced within 3 s', async () => {
  for (const afterMs of [200, 700, 4000, 9000])
    for (const lose of [
      ({ world, leader }: Stage) => crashHost(world, leader),
      ({ world, leader }: Stage) => isolate(world, leader.name),
      ({ leader }: Stage) => leader.server.kill(),
    ])
      await assertClean(
        async (stage) => {
          const { leader } = stage
          crash(stage, leader)
          await stage.run(afterMs)
          lose(stage)
          await replaced(stage, leader, 3000)
        },
        {},
        `${afterMs} ${String(lose)}`,
      )
})

test('a starved agent that has missed its voters arms again only when it can run', () =>
  assertClean(async (stage) => {
    const { leader } = stage
    const { clock } = leader.agent?.ha ?? assert.fail('no agent')
    clock.starvedMs = (since) => (clock.now() - since) / 2
    await stage.run(10_000)
    stage.expect(votersOf(stage).length === 2, 'starvation alone does not disarm')
    const mend = cutFrom(
      stage,
      leader,
      stage.standbys.map(({ name }) => name),
    )
    await stage.run(2000)
    mend()
    await stage.run(20_000)
    assert.match(stateOf(leader), /^not active: .*starved of CPU or memory/)
    clock.starvedMs = () => 0
    await stage.until('it is armed again', () => votersOf(stage).length === 2, 10_000)
    stage.expect(stage.leader === leader, 'the primary has stayed')
  }))

test('a starved agent that still hears one voter stays armed when the other is lost and when it returns', () =>
  assertClean(async (stage) => {
    const { clock } = stage.leader.agent?.ha ?? assert.fail('no agent')
    const [lost = assert.fail()] = stage.standbys
    clock.starvedMs = (since) => (clock.now() - since) / 2
    crashHost(stage.world, lost)
    await stage.run(20_000)
    assert.equal(votersOf(stage).length, 1)
    bootHost(stage.world, lost)
    await stage.until('both vote again', () => votersOf(stage).length === 2, 60_000)
  }))

test('lost sessions are opened again', () =>
  assertClean(async (stage) => {
    for (const host of stage.standbys) sessionsOn(host).clear()
    await stage.run(11_000)
    await assertHarmless(stage, [stage.leader])
  }))

test('voters that do not see the session keep the timeout, and the primary says why', () =>
  assertClean(async (stage) => {
    const { leader } = stage
    for (const { server } of stage.standbys) server.hidesActivity = true
    await stage.run(20_000)
    assert.match(stateOf(leader), /fast_failover_agent_grace has no effect with .: its agent does not see/)
    stall(stage, leader)
    await replaced(stage, leader, 3000)
  }))

test('without the setting there is no session, and a stalled agent is replaced after the timeout', () =>
  assertClean(
    async (stage) => {
      const { leader } = stage
      stage.expect(
        stage.standbys.every((host) => sessionsOn(host).size === 0),
        'there is no session',
      )
      stall(stage, leader)
      await replaced(stage, leader, 3000)
    },
    { config: { fast_failover_agent_grace: null } },
  ))

test('stalls, crashes, cuts and lost sessions in any order give neither two primaries nor a lost commit', async () => {
  for (let seed = 0; seed < 40; seed++)
    await assertClean(
      async (stage) => {
        const rng = new Rng(`grace/${seed}`)
        const { world, leader, standbys } = stage
        const faults = [
          () => stall(stage, rng.pick([leader, leader, ...standbys])),
          () => crash(stage, rng.pick([leader, leader, ...standbys])),
          () => isolate(world, leader.name),
          () => world.network.cut(rng.pick(standbys).name, leader.name),
          () =>
            world.network.degrade(leader.name, rng.pick(standbys).name, { delayMs: rng.between(100, 2000), loss: 0.2 }),
          () => cutFrom(stage, leader, [STORE]),
          () => {
            const { postmaster } = rng.pick(standbys).server
            return () => postmaster && echoSessionsOn(postmaster).clear()
          },
        ]
        for (let step = 0; step < 8; step++) {
          world.scheduler.after(rng.between(300, 7000), rng.pick(faults)())
          await stage.run(rng.between(50, 2500))
        }
        await stage.run(7000)
        await stage.settled()
      },
      { members: seed % 4 === 0 ? FIVE : FIVE.slice(0, 3) },
      `seed ${seed}`,
    )
})

/** The agent of the primary is away for longer than the grace, and no voter can revoke its key meanwhile. */
async function suspendWithoutFailover(stage: Stage): Promise<void> {
  const { leader, standbys } = stage
  const ends = [leader, ...standbys].map((host) => crash(stage, host))
  await stage.run(17_500)
  stage.expect(leader.peerGuard.suspensions > 0 && leader.server.postmaster !== null, 'the primary is suspended')
  for (const end of ends) end()
}

test('a restarted agent renews its lease while it waits for a slow member, and then resumes the suspended primary', () =>
  assertClean(async (stage) => {
    const { leader, standbys } = stage
    const { postmaster } = leader.server
    const mend = cutFrom(stage, leader, [standbys[0]?.name ?? ''])
    await suspendWithoutFailover(stage)
    await stage.run(17_000)
    mend()
    await stage.run(20_000)
    stage.expect(
      leader.server.postmaster === postmaster && postmaster?.process.isRunning === true,
      'the primary runs on',
    )
  }))

test('a restarted agent resumes the suspended primary if a member reports that its stopped server is on the same timeline', () =>
  assertClean(async (stage) => {
    const { leader, standbys } = stage
    const { postmaster } = leader.server
    const [{ server } = assert.fail()] = standbys
    await suspendWithoutFailover(stage)
    server.kill()
    server.disk.factor = 300
    await stage.until('the primary resumes', () => postmaster?.process.isRunning === true, 20_000)
  }))
