import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KEYS } from '../../../src/cluster/keys/view.ts'
import { USUAL_TEMPO } from '../pg/surroundings.ts'
import type { Stage } from '../scenario.ts'
import { cutFrom, type Incident, playArmed, replicaNames } from './incidents.ts'

interface Crash extends Omit<Incident, 'play'> {
  readonly walMb?: number
  readonly recoveryMs?: number
  readonly before?: (stage: Stage) => void
}

/**
 * The simulated time that a failover may take. It covers the agent's initial wait for a quick crash recovery, the election, and a promotion of 200
 * ms.
 */
const FAILOVER_MS = 1000

async function assertAfterCrash(outcome: 'fails over' | 'recovers', crash: Crash): Promise<void> {
  const { walMb = 100, recoveryMs = 20_000 } = crash
  const tempo = { ...USUAL_TEMPO, start: [100, 100], promotion: [200, 200] } as const
  const violations = await playArmed({
    ...crash,
    config: { synchronous_mode: true, ...crash.config },
    options: { tempo: { ...tempo, crashRecovery: [recoveryMs, recoveryMs] }, ...crash.options },
    async play(stage) {
      const { leader: old, world } = stage
      world.writer.write(old.server, walMb * 2 ** 20)
      await stage.run(30_000)
      crash.before?.(stage)
      old.server.kill()
      const limitMs = outcome === 'fails over' ? FAILOVER_MS : recoveryMs + 3000
      await stage.until('a member takes writes', () => world.singleWriter.writers().length > 0, limitMs)
      stage.expect(old.server.isWritable === (outcome === 'recovers'), `it ${outcome}`)
      await stage.settled()
    },
  })
  assert.deepEqual(violations, [])
}

test('a crashed primary with 100 MB of WAL to replay fails over within 1 s, in synchronous and quorum mode', async () => {
  for (const mode of [true, 'quorum'])
    for (const members of [
      ['a', 'b'],
      ['a', 'b', 'c'],
    ])
      await assertAfterCrash('fails over', { members, config: { synchronous_mode: mode } })
  await assertAfterCrash('fails over', { config: { synchronous_mode_strict: true } })
})

test('a crashed primary with only 1 MB of WAL to replay fails over within 1 s if its crash recovery turns out to be slow', () =>
  assertAfterCrash('fails over', { walMb: 1 }))

test('if each new primary crashes too, a crash causes a failover at most once in 10 minutes', async () => {
  const tempo = { ...USUAL_TEMPO, crashRecovery: [5000, 5000] } as const
  const violations = await playArmed({
    config: { synchronous_mode: 'quorum' },
    options: { tempo },
    async play(stage) {
      const moved: boolean[] = []
      for (const pauseMs of [30_000, 60_000, 300_000, 300_000]) {
        await stage.run(pauseMs)
        const old = stage.leader
        old.server.kill()
        await stage.until('a member takes writes', () => stage.world.singleWriter.writers().length > 0)
        moved.push(!old.server.isWritable)
        await stage.settled()
      }
      stage.expect(moved.join() === 'true,false,false,true', `the first and the last fail over: ${moved.join()}`)
    },
  })
  assert.deepEqual(violations, [])
})

/** Returns a step that adds the member key of a third replica, with this `data`. No simulated host stands behind that key. */
const withMember =
  (data: object) =>
  ({ world, leader }: Stage): void => {
    world.store.tree.put(`${KEYS.members}rewound`, JSON.stringify({ fast_failover: {}, ...data }), null, null)
    leader.agent?.wake()
  }

const RECOVERS: Readonly<Record<string, Crash>> = {
  'with little WAL': { walMb: 1, recoveryMs: 100 },
  'in asynchronous mode': { config: { synchronous_mode: false } },
  'with an explicit primary_start_timeout': { config: { primary_start_timeout: 300 } },
  'with primary_race_backoff': { config: { primary_race_backoff: 10 } },
  'in strict mode with one standby': {
    members: ['a', 'b'],
    config: { synchronous_mode_strict: true },
  },
  'without pg_rewind': { options: { rewind: false } },
  'without a synchronous standby': {
    tags: { a: { nosync: true }, b: { nosync: true }, c: { nosync: true } },
  },
  'while a member is being rewound': { before: withMember({ state: 'stopped', role: 'demoted' }) },
  'while a member waits for its rewind': { before: withMember({ state: 'running', role: 'replica' }) },
  'whose standbys do not answer': {
    before: (stage) => stage.world.scheduler.after(25_000, cutFrom(stage, stage.leader, replicaNames(stage))),
  },
}

for (const [name, crash] of Object.entries(RECOVERS))
  test(`a crashed primary ${name} goes through crash recovery and stays the primary`, () =>
    assertAfterCrash('recovers', crash))
