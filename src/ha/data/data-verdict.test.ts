import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { RewindSource } from '../../ports/postgres-recovery.ts'
import { Scene, SYSTEM_ID } from '../testing/scene.ts'

/** The leader's server, at LSN `at`. If `fork` is given, it left timeline 1 at that LSN. The local data end at LSN 1000 on timeline 1. */
function leader(at: number, fork: number | null, systemIdentifier = SYSTEM_ID): RewindSource {
  const history = fork === null ? [] : [{ timeline: timeline(1), switchpoint: lsn(fork), reason: '' }]
  return { kind: 'primary', systemIdentifier, timeline: timeline(history.length + 1), lsn: lsn(at), history }
}

function formerPrimary(source: RewindSource, recovery: object): Scene {
  const s = new Scene().leader('b').stopped('shut down')
  Object.assign(s.server, { inRecovery: false, recoverySignal: false, streams: false, rewindSource: source })
  Object.assign(s.ha.recovery, recovery)
  return s
}

async function problemsAfter(s: Scene, cycles: number): Promise<string> {
  for (let i = 0; i < cycles; i++) {
    await s.cycle()
    s.nowMs += 10_000
  }
  return s.problems.list.map(({ text }) => text).join('\n')
}

const lostData = (s: Scene) => s.calls.filter((call) => /^(rewind|clone|remove data|set data aside)/.test(call))
const REMOVES = { removeOnRewindFailure: true, removeOnDivergedTimelines: true }
const FAILS = { rewind: async () => ({ kind: 'failed', reason: 'no', sourceHealthy: true }) }

test('data of another system identifier are neither rewound nor replaced, whatever the settings', async () => {
  for (const source of [leader(5000, 900, '7000000000000000002'), leader(500, null, '7000000000000000002')]) {
    const s = formerPrimary(source, REMOVES)
    const said = await problemsAfter(s, 12)
    assert.deepEqual(lostData(s), [])
    assert.match(said, /It may hold the real data: the leader's system identifier differs.*data-safety\.md/)
    assert.doesNotMatch(said, /reinit/)
  }
})

test('data whose WAL is unreadable are not replaced', async () => {
  for (const canRewind of [true, false]) {
    const s = formerPrimary(leader(5000, 900), { ...REMOVES, ...FAILS, shutdownCheckpointEnd: async () => 0 })
    Object.assign(s.server, { canRewind, starts: false })
    const said = await problemsAfter(s, 3)
    assert.deepEqual(lostData(s), [])
    assert.match(said, /It may hold the real data: its WAL is unreadable/)
    assert.doesNotMatch(said, /reinit/)
  }
})

test('data with a gap in their WAL are not rewound, because pg_rewind would miss the changes after it', async () => {
  const s = formerPrimary(leader(5000, 900), REMOVES)
  s.server.incomplete = { kind: 'unreadable primary', evidence: 'pg_wal cannot be read after 0/3E8' }
  const said = await problemsAfter(s, 4)
  assert.deepEqual(lostData(s), [])
  assert.match(said, /It may hold the real data: its WAL is unreadable/)
})

test('a replica that does not stream advises matriarchctl reinit outright only if the leader has all its WAL, and after a copy if it is behind on an earlier timeline', async () => {
  for (const [source, advice, reason] of [
    [leader(5000, null), /so reinitialize it: matriarchctl reinit$/, 'new_copy_helps'],
    [leader(500, null), /real data: it has more WAL than the leader/],
    [leader(5000, 2000), /Copy its data directory, then run matriarchctl reinit$/, 'earlier_timeline'],
    [leader(5000, null, '7000000000000000002'), /real data: the leader's system identifier differs/],
    [{ kind: 'unreachable', reason: 'no' }, /real data: nothing proves/],
  ] as const) {
    const s = new Scene().leader('b')
    const bound = { timeline: 1, lsn: 2000 }
    const walSearch = { kind: 'removed', said: 'b: removed', whyArchiveMayHaveIt: null, isDelayed: false, bound }
    Object.assign(s.server, { streams: false, canRewind: false, rewindSource: source, walSearch })
    const said = await problemsAfter(s, 5)
    assert.match(said, advice)
    assert.equal(said.includes('reinit'), !said.includes('real data'))
    assert.deepEqual(
      s.problems.list.flatMap(({ reasons }) => reasons ?? []),
      reason ? [reason] : [],
    )
  }
})

test('an automatic new copy sets the old data aside, and keeps them for good if they have more WAL than the leader', async () => {
  for (const [source, recovery, first] of [
    [leader(5000, 900), { ...FAILS, removeOnRewindFailure: true }, 'replaced'],
    [leader(5000, 900), { ...REMOVES, rewindObstacle: async () => 'off' }, 'replaced'],
    [leader(500, null), {}, 'kept'],
  ] as const) {
    const s = formerPrimary(source, recovery)
    await problemsAfter(s, 1)
    assert.equal(lostData(s)[0], `set data aside as ${first}`)
    assert.ok(!s.did('remove data'))
  }
})

test('if a new copy is refused for lack of room, the member keeps its data, reports the reason, and does not try again in each cycle', async () => {
  const s = formerPrimary(leader(500, null), {})
  let asked = 0
  const fateOfOldData = async () => ({ kind: 'refused', reason: `no room ${++asked}` })
  Object.assign(s.ha.copies, { fateOfOldData })
  assert.match(await problemsAfter(s, 6), /no room 1/)
  assert.deepEqual([lostData(s), asked], [[], 1])
})
