import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { RemovedWal } from '../../cluster/wal/missing-wal.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { RewindSource } from '../../ports/postgres-recovery.ts'
import { Scene, SYSTEM_ID } from '../testing/scene.ts'

const REMOVED: RemovedWal = {
  kind: 'removed',
  said: 'b: requested WAL segment 000000010000000000000003 has already been removed',
  whyArchiveMayHaveIt: null,
  isDelayed: false,
  blocksStart: false,
  bound: { timeline: timeline(1), lsn: lsn(2000) },
}

/** The leader's server, at LSN `at`. If `fork` is given, it left timeline 1 at that LSN. The local data end at LSN 1000 on timeline 1. */
function leader(at: number, fork: number | null = null, systemIdentifier = SYSTEM_ID): RewindSource {
  const history = fork === null ? [] : [{ timeline: timeline(1), switchpoint: lsn(fork), reason: '' }]
  return { kind: 'primary', systemIdentifier, timeline: timeline(history.length + 1), lsn: lsn(at), history }
}

function stuck(): Scene {
  const s = new Scene().leader('b').config({ rebuild_replicas: true })
  Object.assign(s.server, { streams: false, canRewind: false, walSearch: REMOVED, rewindSource: leader(5000) })
  return s
}

async function run(s: Scene, cycles: number, stepMs = 10_000): Promise<string> {
  for (let i = 0; i < cycles; i++) {
    await s.cycle()
    while (s.ha.actions.running) await Promise.resolve()
    s.nowMs += stepMs
    s.wallMs += stepMs
  }
  return s.problems.list.find(({ code }) => code === 'cannot_reach_leader')?.text ?? ''
}

const changes = (s: Scene): string[] => s.calls.filter((call) => /^(stop|rewind|clone|remove data|set data)/.test(call))
const claim = (s: Scene): unknown => (parseJson(s.keys.get('members/a') ?? '') as JsonObject)['rebuild_claim']
const REBUILT = ['stop immediate', 'set data aside as replaced', 'clone']

test('a running or starting replica that needs WAL which the leader has removed sets its data aside and makes a new copy', async () => {
  for (const state of ['running', 'starting']) {
    const s = stuck()
    Object.assign(s.server, { state })
    await run(s, 8)
    assert.deepEqual(changes(s), REBUILT, state)
    s.server.streams = true
    assert.equal(await run(s, 1), '')
    assert.equal(claim(s), undefined)
  }
})

const NO_PROOF = /Not rebuilt: it may hold the real data: nothing proves/
const REFUSED: readonly (readonly [string, (s: Scene) => unknown, RegExp])[] = [
  ['the setting is off', (s) => s.config({}), /removed\)\. Not rebuilt: rebuild_replicas is off.*matriarchctl reinit$/],
  ['the cluster is paused', (s) => s.config({ rebuild_replicas: true, pause: true }), /the cluster is paused$/],
  [
    'it is in a standby cluster',
    (s) => s.config({ rebuild_replicas: true, standby_cluster: { host: 'far' } }),
    /a standby cluster/,
  ],
  ['it is a delayed replica', (s) => (s.server.walSearch = { ...REMOVED, isDelayed: true }), /delayed replica/],
  [
    'the archive does not answer',
    (s) => (s.server.walSearch = { ...REMOVED, whyArchiveMayHaveIt: 'down' }),
    /archive may have it: down/,
  ],
  [
    'the leader refuses its login',
    (s) => (s.server.walSearch = { kind: 'unknown', reason: 'b: no entry' }),
    /nothing shows.*no entry$/,
  ],
  [
    'the leader still has the WAL that it needs',
    (s) => (s.server.walSearch = { kind: 'offered', by: 'b' }),
    /although b has the WAL/,
  ],
  ['it has more WAL than the leader', (s) => (s.server.rewindSource = leader(500)), /more WAL than the leader/],
  ['it has diverged from the leader', (s) => (s.server.rewindSource = leader(5000, 900)), NO_PROOF],
  ['the leader does not answer', (s) => (s.server.rewindSource = { kind: 'unreachable', reason: 'no' }), NO_PROOF],
  [
    'the leader has another system identifier',
    (s) => (s.server.rewindSource = leader(5000, null, '7000000000000000002')),
    /identifier differs/,
  ],
  [
    'its own WAL is unreadable',
    (s) => (s.server.incomplete = { kind: 'unreadable', evidence: 'a hole' }),
    /its WAL is unreadable/,
  ],
  [
    'it is starting, and its WAL files may reach beyond the position of the leader',
    (s) => Object.assign(s.server, { state: 'starting', rewindSource: leader(1500) }),
    NO_PROOF,
  ],
  [
    'it has WAL files of a later timeline',
    (s) => (s.server.walSearch = { ...REMOVED, bound: { timeline: timeline(2), lsn: lsn(2000) } }),
    NO_PROOF,
  ],
  [
    'it has the last copy of a logical slot',
    (s) => Object.assign(s.ha.slots, { states: { orders: 'ready' } }),
    /logical slot orders/,
  ],
  [
    'the primary has checksum failures',
    (s) => s.member('b', { problems: [{ code: 'checksum_failures', text: 'pages' }] }),
    /b has checksum failures/,
  ],
  [
    'another member is being rebuilt',
    (s) => s.member('c', { rebuild_claim: 1, state: 'creating replica' }),
    /c is rebuilt first/,
  ],
  [
    'a new member is waiting for its first copy',
    (s) => s.member('c', { role: 'uninitialized', state: 'stopped' }),
    /c is rebuilt first/,
  ],
]

for (const [fault, arrange, told] of REFUSED)
  test(`a replica that gets no WAL is not rebuilt, and reports why, in this case: ${fault}`, async () => {
    const s = stuck()
    arrange(s)
    const text = await run(s, 12)
    assert.match(text, told)
    assert.deepEqual([changes(s), claim(s)], [[], undefined])
    assert.equal(text.includes('reinit'), fault === 'the setting is off')
  })

/** A rewound replica that can never become consistent, because the leader has removed the WAL that it needs from the fork point on. */
function inconsistent(source: RewindSource): Scene {
  const s = stuck()
  Object.assign(s.server, { state: 'starting', walSearch: { ...REMOVED, blocksStart: true }, rewindSource: source })
  return s
}

test('a replica that can never become consistent is rebuilt even without proof that the leader has its commits, but without that proof its old data are kept', async () => {
  for (const [what, source, fate] of [
    ['the leader is on a later timeline by now', leader(5000, 2000), 'kept'],
    ["an idle leader is still in the replica's last WAL segment", leader(1500), 'kept'],
    ['the leader has all its WAL', leader(5000), 'replaced'],
  ] as const) {
    const s = inconsistent(source)
    await run(s, 8)
    assert.deepEqual(changes(s), ['stop immediate', `set data aside as ${fate}`, 'clone'], what)
  }
})

test('a replica that can never become consistent stays as it is if the leader may lack its data, in a pause, and with rebuild_replicas off', async () => {
  for (const [s, told] of [
    [inconsistent(leader(500)), /more WAL than the leader/],
    [inconsistent(leader(5000, 900)), NO_PROOF],
    [inconsistent(leader(5000, 2000, '7000000000000000002')), /identifier differs/],
    [inconsistent({ kind: 'unreachable', reason: 'no' }), NO_PROOF],
    [inconsistent(leader(5000, 2000)).config({ rebuild_replicas: true, pause: true }), /the cluster is paused$/],
    [inconsistent(leader(5000, 2000)).config({}), /is off.*Copy its data directory, then run matriarchctl reinit$/],
  ] as const) {
    assert.match(await run(s, 12), told)
    assert.deepEqual(changes(s), [], String(told))
  }
})

test('if the new copy cannot become consistent either, no further copy is made until the replica has streamed, so that old data do not fill the disk', async () => {
  const s = inconsistent(leader(5000, 2000))
  const keptOnce = ['stop immediate', 'set data aside as kept', 'clone']
  let text = ''
  for (let i = 0; i < 40; i++) {
    s.server.state = 'starting'
    text = await run(s, 1, 60_000)
  }
  assert.deepEqual(changes(s), keptOnce)
  assert.match(text, /its last copy has not streamed either/)

  Object.assign(s.server, { state: 'running', streams: true })
  await run(s, 1)
  Object.assign(s.server, { state: 'starting', streams: false })
  await run(s, 8)
  assert.deepEqual(changes(s), [...keptOnce, ...keptOnce], 'after it has streamed')
})

test("a rebuild keeps the replica's old data, which it had planned to delete, if the last checks before the copy no longer prove that the leader has their commits", async () => {
  const s = inconsistent(leader(5000))
  const fateOfOldData = s.ha.copies.fateOfOldData.bind(s.ha.copies)
  s.ha.copies.fateOfOldData = (...asked) => {
    s.server.rewindSource = leader(5000, 2000)
    return fateOfOldData(...asked)
  }
  await run(s, 16)
  assert.deepEqual(changes(s), ['stop immediate', 'set data aside as kept', 'clone'])
})

test('a replica that failed to stream even while the leader still had the WAL that it needs is not rebuilt once that WAL is gone, because it may hold the real data', async () => {
  const s = stuck()
  s.server.walSearch = { kind: 'offered', by: 'b' }
  await run(s, 6)
  s.server.walSearch = REMOVED
  assert.match(await run(s, 12), /did not stream while that WAL was still there\. It may hold the real data/)
  assert.deepEqual(changes(s), [])
})

test('a replica whose WAL position advances although it does not stream is not rebuilt', async () => {
  const s = stuck()
  for (let i = 0; i < 12; i++) {
    s.server.lsn++
    await run(s, 1)
  }
  assert.deepEqual(changes(s), [])
})

test('a rebuild is called off if its conditions change during the last checks before the copy, as by a pause, a new leader or WAL that arrives again', async () => {
  for (const meanwhile of [
    (s: Scene) => s.config({ rebuild_replicas: true, pause: true }),
    (s: Scene) => s.leader(null),
    (s: Scene) => s.leader('c'),
    (s: Scene) => s.member('c', { rebuild_claim: 1 }),
    (s: Scene) => (s.server.streams = true),
    (s: Scene) => (s.server.walSearch = { kind: 'archived' }),
    (s: Scene) => (s.server.rewindSource = leader(500)),
  ]) {
    const s = stuck()
    const fateOfOldData = async () => {
      await s.ha.mutex.run(async () => meanwhile(s))
      s.calls.push('fate')
      return { kind: 'overwritten' }
    }
    Object.assign(s.ha.copies, { fateOfOldData })
    for (let i = 0; i < 12 && !s.did('fate'); i++) await run(s, 1)
    assert.deepEqual([s.did('fate'), changes(s)], [true, []], String(meanwhile))
  }
})

test('a rebuild after which the replica still gets no WAL is reported, and each further rebuild waits twice as long', async () => {
  const s = stuck()
  assert.match(
    await run(s, 20),
    /rebuild 1 changed nothing \(the reinitialized data lack WAL too\), so the next waits 10 min$/,
  )
  assert.deepEqual([changes(s), claim(s)], [REBUILT, undefined])
  assert.match(await run(s, 20, 60_000), /rebuild 2 changed nothing .* waits 20 min$/)
  assert.deepEqual(changes(s), [...REBUILT, ...REBUILT])
})

test('if the trial base backup for a rebuild fails, the replica keeps its data and reports the reason', async () => {
  const s = stuck()
  Object.assign(s.ha.copies, { fateOfOldData: async () => ({ kind: 'refused', reason: 'a trial base backup failed' }) })
  assert.match(await run(s, 20), /rebuild 1 changed nothing \(a trial base backup failed\)/)
  assert.deepEqual([changes(s), claim(s)], [[], undefined])
})

test('a replica that once had more WAL than the leader is not rebuilt when the leader has written past it', async () => {
  const s = stuck()
  Object.assign(s.server, { rewindSource: leader(500), walSearch: { kind: 'unknown', reason: 'b: ahead of the WAL' } })
  const said = await run(s, 6)
  Object.assign(s.server, { rewindSource: leader(5000), walSearch: REMOVED })
  assert.match(await run(s, 20), /It may hold the real data/)
  assert.deepEqual(changes(s), [])
  assert.match(said, /ahead of the WAL\. It may hold the real data: it has more WAL than the leader/)
})

test('the new copy is not made from a clonefrom replica that gets no WAL either', async () => {
  for (const [state, source] of [
    [{}, "from leader 'b'"],
    [{ replication_state: 'streaming' }, "from replica 'c'"],
  ] as const) {
    const s = stuck().member('c', { tags: { clonefrom: true }, ...state })
    await run(s, 8)
    assert.ok(s.said(`bootstrapped ${source}`), source)
  }
})

const KEPT = ['stop immediate', 'set data aside as kept', 'clone']

/** A replica on timeline 1 whose leader is on timeline 3, and left timeline 1 at `fork`. */
function twoPromotionsBehind(fork = 2000): Scene {
  const s = stuck()
  const history = [fork, 3000].map((at, i) => ({ timeline: timeline(i + 1), switchpoint: lsn(at), reason: '' }))
  s.server.rewindSource = {
    kind: 'primary',
    systemIdentifier: SYSTEM_ID,
    timeline: timeline(3),
    lsn: lsn(5000),
    history,
  }
  return s
}

test('a replica that missed two promotions and lacks WAL gets one new copy, and its old data are kept', async () => {
  const s = twoPromotionsBehind()
  assert.match(await run(s, 40, 60_000), /its last copy has not streamed either/)
  assert.deepEqual(changes(s), KEPT)
})

test('a replica that missed two promotions stays as it is if it has diverged, in a pause, and with rebuild_replicas off', async () => {
  for (const [s, told] of [
    [twoPromotionsBehind(900), NO_PROOF],
    [twoPromotionsBehind().config({ rebuild_replicas: true, pause: true }), /the cluster is paused$/],
    [twoPromotionsBehind().config({}), /is off\. It is behind, on an earlier timeline\. Copy.*matriarchctl reinit$/],
  ] as const) {
    assert.match(await run(s, 12), told)
    assert.deepEqual(changes(s), [], String(told))
  }
})

test('a replica that missed one promotion and lacks WAL is rebuilt too, and its old data are kept', async () => {
  const s = stuck()
  s.server.rewindSource = leader(5000, 2000)
  await run(s, 8)
  assert.deepEqual(changes(s), KEPT)
})

test('data without proof get no new copy unless they can be kept for good', async () => {
  for (const fate of [{ kind: 'refused', reason: 'no room' }, { kind: 'overwritten' }, { kind: 'replaced' }])
    for (const s of [inconsistent(leader(5000, 2000)), twoPromotionsBehind()]) {
      Object.assign(s.ha.copies, { fateOfOldData: async () => fate })
      assert.match(await run(s, 20), /rebuild 1 changed nothing/)
      assert.deepEqual(changes(s), [], fate.kind)
    }
})

test('a replica whose starts fail is rebuilt, keeping its old data, only if it can never become consistent', async () => {
  for (const blocksStart of [true, false]) {
    const s = stuck()
    Object.assign(s.server, { alive: false, state: 'stopped', starts: false, walSearch: { ...REMOVED, blocksStart } })
    const text = await run(s, 40, 4000)
    assert.deepEqual(changes(s), blocksStart ? KEPT : [])
    if (!blocksStart) assert.equal(text, '')
  }
})
