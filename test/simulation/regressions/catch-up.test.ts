// Tests a crashed leader that has commits which its synchronous standby lacks. It restarts as a standby, and waits until the other member has those
// commits before it is promoted again. The titles call it a "waiting leader", and "mode" is `synchronous_mode`. Each title is also the seed of its
// test.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { cutReplication, setPause } from '../faults/operator.ts'
import { killAgent } from '../faults/processes.ts'
import { perform, type Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'

const TIMING = { ttl: 30, loop_wait: 10, retry_timeout: 10 }
const STRICT = { synchronous_mode: true, synchronous_mode_strict: true }

function story(name: string, config: JsonObject, play: (stage: Stage) => Promise<void>): void {
  test(name, async () => {
    const scenario = { name, members: ['a', 'b'], config: { ...TIMING, ...config }, guard: { name: 'none', out: {} } }
    const settled = (stage: Stage): Promise<void> => stage.run(30_000).then(() => play(stage))
    const { violations, trace } = await perform({ ...scenario, play: settled }, { guarded: true, traceLines: 60 })
    assert.deepEqual(violations, [], trace.join('\n'))
  })
}

function commits({ world }: Stage): () => boolean {
  const { now } = world.scheduler
  return () => world.writer.lastAckAt > now
}

/**
 * Cuts replication, so that the leader gets WAL that its standby lacks, and then kills the leader's PostgreSQL.
 * @returns a function that repairs the replication
 */
async function crashAheadOfStandby(stage: Stage): Promise<() => void> {
  const repair = cutReplication(stage.world, stage.standbys)
  await stage.run(500)
  stage.leader.server.kill()
  return repair
}

// After the leader is shut down, its successor must acknowledge commits within 2 s, without waiting for the former leader to return as a standby.
for (const mode of [true, 'quorum'])
  story(
    `in mode ${mode} commits do not wait for a leader that was shut down`,
    { synchronous_mode: mode },
    async (stage) => {
      const { world, leader } = stage
      world.heldDown.add(leader.name)
      leader.agent?.terminate()
      await stage.until('the standby leads', () => stage.primary !== null && stage.primary !== leader)
      await stage.until('a commit is acknowledged', commits(stage), 2000)
    },
  )

// The cluster is paused while the crashed leader is recovering or starting.
for (const [when, hasCome] of [
  ['its crash recovery', () => true],
  ['its start as a standby', (phase?: string) => phase === 'starting'],
] as const)
  story(`a leader that is paused during ${when} becomes the primary again`, STRICT, async (stage) => {
    const { world, leader } = stage
    const repair = await crashAheadOfStandby(stage)
    await stage.run(200)
    await stage.until(`${when} runs`, () => hasCome(leader.server.postmaster?.phase))
    setPause(world, true)
    repair()
    await stage.until('a commit is acknowledged', commits(stage), 20_000)
  })

story(
  'a waiting leader whose agent is killed waits on, and is promoted when the standby is back',
  STRICT,
  async (stage) => {
    const { world, leader } = stage
    const repair = await crashAheadOfStandby(stage)
    await stage.until('it runs as a standby', () => leader.server.postmaster?.phase === 'ready')
    killAgent(world, leader, false)
    await stage.run(15_000)
    stage.expect(stage.primary === null, 'no server shows the commits that the standby lacks')
    repair()
    await stage.until('a commit is acknowledged', commits(stage), 10_000)
  },
)

story(
  'a waiting leader that is cut off from the DCS is not promoted, and follows its successor',
  STRICT,
  async (stage) => {
    const { world, leader } = stage
    const repair = await crashAheadOfStandby(stage)
    await stage.until('it runs as a standby', () => leader.server.postmaster?.phase === 'ready')
    await stage.run(2000)
    const reconnect = world.network.cutBothWays(leader.name, STORE)
    await stage.run(1500)
    repair()
    await stage.until('the standby has the lock', () => ![undefined, leader.name].includes(stage.holder))
    reconnect()
    await stage.settled()
    stage.expect(stage.primary !== leader, 'the former leader stays a standby')
  },
)

// A waiting leader is promoted once the standby has its WAL, even if that standby's agent is down. The test uses no slots, because the simulator does
// not retain the slot of a member whose key has expired.
story(
  'a synchronous standby that streams without its agent ends the wait',
  { ...STRICT, postgresql: { use_slots: false } },
  async (stage) => {
    for (const standby of stage.standbys) killAgent(stage.world, standby, true)
    await stage.run(60_000)
    await stage.until('commits go on', commits(stage), 1000)
    const repair = await crashAheadOfStandby(stage)
    repair()
    await stage.until('a commit is acknowledged', commits(stage), 30_000)
  },
)

for (const mode of [true, 'quorum'])
  story(
    `in mode ${mode} commits do not wait for a crashed leader that has to be rewound`,
    { synchronous_mode: mode, primary_start_timeout: 0 },
    async (stage) => {
      const { leader } = stage
      const repair = await crashAheadOfStandby(stage)
      await stage.until('the standby leads', () => stage.primary !== null && stage.primary !== leader)
      repair()
      await stage.until('a commit is acknowledged', commits(stage), 2000)
      stage.expect(leader.server.postmaster?.receiver.link == null, 'the old leader does not stream yet')
    },
  )
