import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { sharedStorageHangs } from '../faults/stalls.ts'
import { USUAL_TEMPO } from '../pg/surroundings.ts'
import type { Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import { cutFrom, playArmed } from './incidents.ts'

const MODES = [true, 'quorum'] as const
/** The longest outage that a hung disk may cause, in simulated time. It is shorter than the `loop_wait` of 10 s. */
const OUTAGE_MS = 8000

/**
 * Runs `play` on a cluster in which fast failover is armed. The test fails if the simulator's invariants report a lost commit or a second primary.
 */
async function assertPlays(config: JsonObject, play: (stage: Stage) => Promise<void>): Promise<void> {
  const violations = await playArmed({
    config: { primary_stall_timeout: 5, ...config },
    options: { tempo: { ...USUAL_TEMPO, promotion: [200, 200] } },
    async play(stage) {
      await stage.run(12_000)
      await play(stage)
      await stage.settled()
    },
  })
  assert.deepEqual(violations, [])
}

async function expectNoFailover(stage: Stage, during: () => Promise<void>): Promise<void> {
  const { name, server } = stage.leader
  const { postmaster } = server
  await during()
  stage.expect(stage.holder === name && server.postmaster === postmaster, `${name} stays the primary`)
}

test("a standby accepts writes within 8 s after the primary's disk hangs, at whichever point between two cycles the hang begins", async () => {
  for (const [i, delayMs] of [0, 2300, 4600, 6900, 9200].entries())
    await assertPlays({ synchronous_mode: MODES[i % 2] ?? true }, async (stage) => {
      await stage.run(delayMs)
      const { leader, standbys } = stage
      leader.server.disk.hang()
      await stage.until('a standby takes writes', () => standbys.some(({ server }) => server.isWritable), OUTAGE_MS)
      leader.server.disk.recover()
    })
})

test('a hung disk fails over within the same 8 s if the DCS at first needs 2.5 s to answer, as during an election of the built-in Raft', async () => {
  for (let delayMs = 0; delayMs < 10_000; delayMs += 900)
    await assertPlays({ synchronous_mode: 'quorum' }, async (stage) => {
      await stage.run(delayMs)
      const { leader, standbys, world } = stage
      leader.server.disk.hang()
      const mend = world.network.degrade(STORE, leader.name, { delayMs: 2500, loss: 0 })
      await stage.run(1800)
      mend()
      const isReplaced = (): boolean => standbys.some(({ server }) => server.isWritable)
      await stage.until('a standby takes writes', isReplaced, OUTAGE_MS - 1800)
      leader.server.disk.recover()
    })
})

test("if the primary's disk hangs while one standby lags and the other is cut off, the failover waits for the cut-off standby and loses no commit", async () => {
  for (const mode of MODES)
    await assertPlays({ synchronous_mode: mode }, async (stage) => {
      const { leader, standbys } = stage
      const ahead = standbys.find(({ name }) => leader.server.files?.synchronousStandbyNames?.includes(name))
      const behind = standbys.find((host) => host !== ahead)
      assert.ok(ahead && behind)
      const reconnect = cutFrom(stage, behind, [leader.name])
      await stage.run(500)
      leader.server.disk.hang()
      // The agents reach each other again, but the lagging standby still cannot get its missing WAL from the primary.
      leader.server.portBlocked = true
      reconnect()
      const mend = cutFrom(stage, ahead, [leader.name, behind.name])
      await expectNoFailover(stage, () => stage.run(15_000))
      mend()
      await stage.until('a standby takes writes', () => standbys.some(({ server }) => server.isWritable))
      leader.server.portBlocked = false
      leader.server.disk.recover()
    })
})

test('a disk that needs 4 s for each write causes no failover', () =>
  assertPlays({ synchronous_mode: true }, (stage) =>
    expectNoFailover(stage, async () => {
      const { disk } = stage.leader.server
      for (let i = 0; i < 15; i++) {
        disk.hang()
        await stage.run(4000)
        disk.recover()
        await stage.run(5)
      }
    }),
  ))

test('if the shared storage of all members hangs, and recovers 1 s later for the primary than for the standbys, there is no failover', async () => {
  for (const hangMs of [5500, 6500, 15_000])
    await assertPlays({ synchronous_mode: 'quorum' }, (stage) =>
      expectNoFailover(stage, async () => {
        const recover = stage.fault(sharedStorageHangs)
        await stage.run(hangMs)
        for (const { server } of stage.standbys) server.disk.recover()
        await stage.run(1000)
        recover()
        await stage.run(10_000)
      }),
    )
})
