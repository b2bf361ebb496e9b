import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JournalEvent } from '../cluster/reports/journal-event.ts'
import { lsn } from '../cluster/wal/lsn.ts'
import { timeline } from '../cluster/wal/timeline.ts'
import type { PostgresPorts } from '../ports/postgres.ts'
import { Scene } from './testing/scene.ts'

/** The methods of the ports that a test replaces with failing ones. */
type Failing = { readonly [Port in keyof PostgresPorts]?: Partial<PostgresPorts[Port]> }

interface Case {
  readonly action: string
  readonly scene: (s: Scene) => void
  readonly fails: Failing
}

const failedStart: Failing = { lifecycle: { follow: async () => 'failed' } }
const failedStop: Failing = { lifecycle: { stop: async () => 'failed' } }
const noCopy: Failing = { copies: { make: async () => false } }

function diverged(s: Scene): void {
  s.leader('b').stopped('shut down')
  s.server.rewindSource = { kind: 'primary', timeline: timeline(2), lsn: lsn(5000), history: [] }
}

const REPEATED: readonly Case[] = [
  {
    action: "bootstrap from leader 'b'",
    scene: (s) => Object.assign(s.leader('b').stopped('').server, { directory: { kind: 'empty' } }),
    fails: noCopy,
  },
  {
    action: 'bootstrap (without leader)',
    scene: (s) => Object.assign(s.leader(null).stopped('').server, { directory: { kind: 'empty' } }),
    fails: { copies: { ...noCopy.copies, needNoSource: () => true } },
  },
  {
    action: 'restarting after failure',
    scene: (s) => s.leader('b').stopped('shut down in recovery'),
    fails: failedStart,
  },
  {
    action: 'changing primary_conninfo and restarting',
    scene: (s) => Object.assign(s.leader('b').server, { difference: 'restart' }),
    fails: failedStart,
  },
  {
    action: 'running pg_rewind from b',
    scene: diverged,
    fails: { recovery: { rewind: async () => ({ kind: 'postponed', reason: 'not now' }) } },
  },
  {
    action: 'reinitializing due to diverged timelines',
    scene: (s) => {
      diverged(s)
      s.server.canRewind = false
    },
    fails: { ...noCopy, recovery: { removeOnDivergedTimelines: true } },
  },
  { action: 'starting after demotion', scene: (s) => s.primary().leader('b'), fails: failedStart },
  {
    action: 'switchover: demote',
    scene: (s) => s.primary().request({ leader: 'a', member: 'b' }).peer('b'),
    fails: failedStop,
  },
  {
    action: 'demoting to a standby cluster',
    scene: (s) => s.primary().config({ standby_cluster: { host: 'far' } }),
    fails: failedStop,
  },
  { action: 'promote', scene: (s) => s.leader(null), fails: { lifecycle: { promote: async () => 'failed' } } },
  {
    action: 'copy_logical_slots',
    scene: (s) => s.leader('b'),
    fails: { slots: { sync: async () => ['changes'], copyLogical: async () => false } },
  },
]

/** Runs one cycle. @returns the long actions that it began, and the backoff sleeps that followed them */
async function after(scene: Case['scene'], fails: Failing): Promise<{ begun: string[]; pauses: number[] }> {
  const s = new Scene()
  const begun: string[] = []
  const pauses: number[] = []
  const { clock, journal } = s.ha
  for (const port of Object.keys(fails) as (keyof Failing)[]) Object.assign(s.ha[port], fails[port])
  scene(s)
  Object.assign(journal, {
    record: (event: JournalEvent) => {
      if (event.kind === 'did' && event.what === 'begin action') begun.push(event.detail.text)
    },
  })
  Object.assign(clock, {
    sleep: async (ms: number) => {
      if (s.ha.actions.running === null) pauses.push(ms)
      s.nowMs += ms
    },
  })
  await s.cycle()
  return { begun, pauses }
}

for (const { action, scene, fails } of REPEATED) {
  test(`the long action "${action}" is followed by a backoff of one second if it fails at once`, async () => {
    const { begun, pauses } = await after(scene, fails)
    assert.deepEqual(begun, [action])
    assert.ok(pauses.includes(1000), `pauses: ${pauses.join(', ')}`)
  })
}

test('no backoff follows a failed start of the primary or a refusal by the pre_promote script, because it would delay a failover', async () => {
  const start = await after((s) => Object.assign(s.primary().stopped('in production').server, { state: 'crashed' }), {
    lifecycle: { startAsPrimary: async () => 'failed' },
  })
  assert.deepEqual([start.begun, start.pauses], [['starting primary after failure'], []])
  const script = await after((s) => s.leader(null), { lifecycle: { prePromote: async () => false } })
  assert.deepEqual([script.begun, script.pauses], [['promote'], []])
})
