import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseStandbyNames, STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { walEnd } from '../../cluster/wal/wal-end.ts'
import type { WalSender } from '../../ports/postgres-sql.ts'
import { Scene } from '../testing/scene.ts'
import { freshCycle, newCycle } from '../view-loading.ts'
import { setAwaitingStandbysSince } from './memory.ts'
import { nameCaughtUpStandbys } from './reconcile.ts'
import { prepareSyncForPromotion } from './step.ts'

/**
 * The primary `a` with standbys that do what synchronous_standby_names asks of them. Each standby has an LSN, and the primary's WAL ends at LSN
 * 1000.
 */
class Synchronous extends Scene {
  live = ''
  streaming: Record<string, number> = { b: 1000, c: 1000 }
  withGap: readonly string[] = []

  constructor(settings: JsonObject) {
    super()
    this.config(settings).primary()
    const { sql, configuration } = this.ha
    const look = sql.observe.bind(sql)
    Object.assign(sql, {
      observe: async (signal: AbortSignal) => {
        const seen = await look(signal)
        if (seen.kind !== 'observed') return seen
        const walSenders = Object.entries(this.streaming).map(([name, at], i) => this.#sender(name, at, i))
        return { ...seen, observation: { ...seen.observation, synchronousStandbyNames: this.live, walSenders } }
      },
    })
    Object.assign(configuration, {
      setSynchronousStandbyNames: async (text: string | null) => {
        if ((text ?? '') !== this.live) this.calls.push(`names ${text ?? 'none'}`)
        this.live = text ?? ''
      },
    })
  }

  #sender(name: string, at: number, i: number): WalSender {
    const wanted = parseStandbyNames(this.live)
    const place = wanted?.members.indexOf(name) ?? -1
    const chosen = place < (wanted?.count ?? 0) ? 'sync' : 'potential'
    const here = lsn(at)
    return {
      pid: i + 10,
      applicationName: name,
      userName: 'replicator',
      clientAddr: null,
      state: 'streaming',
      syncState: place < 0 ? 'async' : wanted?.kind === 'quorum' ? 'quorum' : chosen,
      syncPriority: 1,
      writeLsn: here,
      flushLsn: here,
      replayLsn: here,
      ...(this.withGap.includes(name) ? { mayLackFork: true } : {}),
    }
  }

  /** What one cycle does about synchronous replication, in order. */
  async step(): Promise<readonly string[]> {
    this.calls.length = 0
    const { text } = await this.cycle()
    assert.ok(!text.includes('BUG'), this.log.join('\n'))
    return this.calls.filter((call) => /^(names|sync|delete sync)/.test(call))
  }

  key(leader: string, standbys: string | null, quorum = 0): this {
    this.keys.set('sync', printJson({ leader, sync_standby: standbys, quorum }))
    return this
  }
}

const NEVER = new AbortController().signal

test('a new standby enters synchronous_standby_names before the sync key, and a departed one leaves the sync key before synchronous_standby_names', async () => {
  const s = new Synchronous({ synchronous_mode: true })
  assert.deepEqual(await s.step(), ['sync a::0', 'names b', 'sync a:b:0'])
  assert.ok(s.said('INFO Enabled synchronous replication'))
  assert.ok(s.said("INFO Synchronous standby status assigned to ['b']"))
  assert.deepEqual(await s.step(), [], 'nothing is done twice')
  s.streaming = { c: 1000 }
  assert.deepEqual(await s.step(), ['sync a::0', 'names c', 'sync a:c:0'])
  assert.ok(s.said('INFO Synchronous standby status assigned to []'))
})

test("a standby that may lack the WAL just after the timeline's fork is left out of synchronous_standby_names until it has that WAL", async () => {
  const s = new Synchronous({ synchronous_mode: 'quorum', synchronous_mode_strict: true })
  await s.step()
  assert.equal(s.live, 'ANY 1 (b,c)')
  Object.assign(s, { withGap: ['b'], streaming: { b: 900, c: 1000 } })
  await s.step()
  assert.equal(s.live, 'ANY 1 (c)')
  Object.assign(s, { withGap: [], streaming: { b: 1000, c: 1000 } })
  await s.step()
  assert.equal(s.live, 'ANY 1 (b,c)')
})

test('a synchronous standby that still streams stays synchronous while its member key shows the state starting', async () => {
  const s = new Synchronous({ synchronous_mode: true })
  s.streaming = { b: 1000 }
  await s.cycle()
  assert.equal(s.live, 'b')
  s.member('b', { state: 'starting' }).calls.length = 0
  await s.cycle()
  assert.deepEqual([s.live, s.did('sync ')], ['b', false])
})

test('a sync key that names another leader, or a standby for which commits do not wait, is first rewritten without standbys, with a warning', async () => {
  const foreign = new Synchronous({ synchronous_mode: true }).key('c', 'b')
  assert.equal((await foreign.step())[0], 'sync a::0')
  assert.ok(foreign.said('WARNING The sync key (leader c) is not what this primary last wrote'))
  const promised = new Synchronous({ synchronous_mode: true }).key('a', 'b')
  assert.deepEqual(await promised.step(), ['sync a::0', 'names b', 'sync a:b:0'])
  assert.ok(promised.said('WARNING The sync key allows a failover to (b) with quorum 0, which could lose commits'))
})

test('if the DCS refuses the write of the sync key, the cycle logs a warning and leaves synchronous_standby_names alone', async () => {
  const s = new Synchronous({ synchronous_mode: true })
  Object.assign(s.ha.dcs, { writeSync: async () => ({ kind: 'refused', reason: 'version' }) })
  assert.deepEqual(await s.step(), [])
  assert.ok(s.said('WARNING Could not write the sync key'))
})

const CHOICES: readonly (readonly [title: string, (s: Synchronous) => void, chosen: string])[] = [
  ['of equal standbys, the first by name is chosen', () => {}, 'b'],
  ['the member with the higher sync_priority is chosen', (s) => s.member('c', { tags: { sync_priority: 2 } }), 'c'],
  ['a member with the tag nosync is not chosen', (s) => s.member('b', { tags: { nosync: true } }), 'c'],
  [
    'a member with the tag nofailover comes last',
    (s) => s.member('b', { tags: { nofailover: true, sync_priority: 9 } }),
    'c',
  ],
  ['a member that is still starting is not chosen', (s) => s.member('b', { state: 'starting' }), 'c'],
  [
    'a member whose tag replicatefrom names another standby is not chosen',
    (s) => s.member('b', { tags: { replicatefrom: 'c' } }),
    'c',
  ],
  [
    'a member whose tag replicatefrom names the member itself can still be chosen',
    (s) => s.member('b', { tags: { replicatefrom: 'b' } }),
    'b',
  ],
  ['the standby with the most WAL is chosen', (s) => Object.assign(s.streaming, { b: 900 }), 'c'],
]
for (const [title, scene, chosen] of CHOICES)
  test(`the choice of the synchronous standby: ${title}`, async () => {
    const s = new Synchronous({ synchronous_mode: true })
    scene(s)
    await s.step()
    assert.equal(s.live, chosen)
  })

test('a standby that lags the most advanced one by more than maximum_lag_on_syncnode does not become synchronous', async () => {
  const s = new Synchronous({ synchronous_mode: true, maximum_lag_on_syncnode: 50, synchronous_node_count: 2 })
  Object.assign(s.streaming, { b: 900, c: 960 })
  await s.step()
  assert.equal(s.live, 'c')
})

test('a standby enters the sync key only when it has all WAL that was written before it was listed in synchronous_standby_names', async () => {
  const s = new Synchronous({ synchronous_mode: true })
  Object.assign(s.streaming, { b: 990, c: 980 })
  assert.deepEqual(await s.step(), ['sync a::0', 'names b'])
  Object.assign(s.streaming, { b: 1000 })
  assert.deepEqual(await s.step(), ['sync a:b:0'])
})

test('when the last standby disconnects in strict mode, it stays in the sync key and in synchronous_standby_names, and one warning says that commits wait', async () => {
  const s = new Synchronous({ synchronous_mode: true, synchronous_mode_strict: true })
  s.streaming = {}
  assert.deepEqual(await s.step(), ['sync a::0', 'names __patroni_strict_sync_replica_placeholder__'])
  assert.ok(
    s.said(
      'WARNING No active replication connections from Patroni members and synchronous_mode_strict is requested. Commits will be delayed.',
    ),
  )
  s.streaming = { b: 1000 }
  assert.deepEqual(await s.step(), ['names b', 'sync a:b:0'])
  s.streaming = {}
  s.log.length = 0
  assert.deepEqual(await s.step(), [])
  assert.deepEqual(await s.step(), [])
  const warnings = s.log.filter((line) => line.includes('synchronous_mode_strict'))
  assert.deepEqual(warnings, [
    'WARNING No active replication connections from Patroni members and synchronous_mode_strict is requested. ' +
      'synchronous_standby_names stays "b". Commits will be delayed.',
  ])
})

test('when synchronous mode is switched off, the sync key is deleted before synchronous_standby_names is cleared', async () => {
  const s = new Synchronous({ synchronous_mode: true })
  await s.step()
  s.config({})
  assert.deepEqual(await s.step(), ['delete sync', 'names none'])
  assert.ok(s.said('INFO Disabled synchronous replication'))
})

test('in quorum mode a disconnected standby leaves the sync key only when the remaining standby has all earlier commits', async () => {
  const s = new Synchronous({ synchronous_mode: 'quorum' })
  await s.step()
  s.streaming = { c: 900 }
  assert.deepEqual(await s.step(), ['names ANY 1 (c)'], 'b may have confirmed what c does not have')
  assert.ok(s.said('INFO The sync key waits for proof that (c) have all acknowledged commits'))
  assert.deepEqual(await s.step(), [])
  s.streaming = { c: 1000 }
  assert.deepEqual(await s.step(), ['sync a:c:0'])
})

test('in quorum mode a standby for which commits do not wait is removed at once from a sync key that a restore of the DCS has brought back', async () => {
  const s = new Synchronous({ synchronous_mode: 'quorum' }).key('a', 'b')
  s.streaming = {}
  assert.deepEqual(await s.step(), ['sync a::0'], 'commits wait for nobody, so nobody may take over')
  s.key('a', 'b')
  s.streaming = { b: 1000 }
  assert.deepEqual(await s.step(), ['sync a::0', 'names ANY 1 (b)', 'sync a:b:0'])
})

test('in quorum mode a sync key whose quorum is too low gets the higher quorum at once, even while the standbys lag', async () => {
  const s = new Synchronous({ synchronous_mode: 'quorum' })
  await s.step()
  s.key('a', 'b,c', 0)
  s.streaming = { b: 900, c: 900 }
  s.remembers('sync', { shownSinceLsn: lsn(1000) })
  assert.deepEqual(await s.step(), ['sync a:b,c:1'], 'with the key of the backup each of them could take over alone')
})

test('in quorum mode one cycle lists all standbys in synchronous_standby_names and the sync key, and a switch to quorum mode turns "2 (b,c)" into "ANY 2 (b,c)"', async () => {
  const s = new Synchronous({ synchronous_mode: 'quorum' })
  assert.deepEqual(await s.step(), ['sync a::0', 'names ANY 1 (b,c)', 'sync a:b,c:1'])
  assert.ok(s.said('INFO Setting leader to a, quorum to 1 of (b, c)'))
  assert.deepEqual(await s.step(), [])
  const before = new Synchronous({ synchronous_mode: true, synchronous_node_count: 2 })
  await before.step()
  assert.equal(before.live, '2 (b,c)')
  before.config({ synchronous_mode: 'quorum', synchronous_node_count: 2 })
  await before.step()
  assert.equal(before.live, 'ANY 2 (b,c)')
})

test('the sync key names a standby at most 0.2 s after it has caught up, because until then it cannot be elected', async () => {
  const short = { ttl: 5, loop_wait: 1, retry_timeout: 1 }
  for (const settings of [
    { synchronous_mode: 'quorum' },
    { synchronous_mode: 'quorum', ...short },
    { synchronous_mode: true },
  ]) {
    const s = new Synchronous(settings)
    s.streaming = { b: 900 }
    const start = s.nowMs
    const { clock, dcs } = s.ha
    const [sleep, write] = [clock.sleep.bind(clock), dcs.writeSync.bind(dcs)]
    let named: number | null = null
    Object.assign(clock, {
      sleep: async (ms: number, signal: AbortSignal) => {
        await sleep(ms, signal)
        if (s.nowMs >= start + 300) s.streaming = { b: 1000 }
      },
    })
    Object.assign(dcs, {
      writeSync: async (...wanted: Parameters<typeof write>) => {
        if (wanted[0].voters.length > 0) named ??= s.nowMs - start
        return write(...wanted)
      },
    })
    await s.step()
    assert.ok(named !== null && named >= 300 && named <= 500, `after ${named} ms`)
  }
})

test('without strict mode a new primary keeps standbys that have not connected in synchronous_standby_names for retry_timeout, and then drops them', async () => {
  for (const [mode, names, quorum] of [
    [true, 'b', 0],
    ['quorum', 'ANY 1 (b)', 0],
  ] as const) {
    const s = new Synchronous({ synchronous_mode: mode }).key('a', 'b', quorum)
    Object.assign(s, { live: names, streaming: {} })
    Object.assign(s.ha.postgres, { stateSince: s.nowMs })
    setAwaitingStandbysSince(s.ha.memory, s.ha.clock.now())
    await s.step()
    assert.equal(s.live, names)
    s.nowMs += 10_000
    await s.step()
    assert.equal(s.live, '')
  }
})

for (const mode of [true, 'quorum']) {
  test(`a disconnected standby stays in synchronous_standby_names while a timed-out write that adds it to the sync key can still arrive (synchronous_mode: ${mode})`, async () => {
    const s = new Synchronous({ synchronous_mode: mode }).key('a', null)
    const writeSync = s.ha.dcs.writeSync.bind(s.ha.dcs)
    Object.assign(s.ha.dcs, { writeSync: async () => ({ kind: 'unknown', reason: 'timeout' }) })
    s.streaming = { b: 1000 }
    await s.step()
    s.streaming = {}
    assert.deepEqual(await s.step(), [])
    Object.assign(s.ha.dcs, { writeSync })
    assert.deepEqual(await s.step(), ['sync a:b:0', 'sync a::0', 'names none'])
  })

  test(`a standby that reconnects after the agent has removed it from synchronous_standby_names, but before PostgreSQL has reloaded, is written to that setting again before it re-enters the sync key (synchronous_mode: ${mode})`, async () => {
    const s = new Synchronous({ synchronous_mode: mode })
    s.streaming = { b: 1000 }
    await s.step()
    Object.assign(s.ha.configuration, {
      setSynchronousStandbyNames: async (text: string | null) => s.calls.push(`names ${text}`),
    })
    s.streaming = {}
    assert.deepEqual(await s.step(), ['sync a::0', 'names null'])
    s.streaming = { b: 1000 }
    assert.deepEqual(await s.step(), [`names ${s.live}`, 'sync a:b:0'])
  })

  test(`a standby that is still catching up is removed from a sync key that a restore of the DCS has brought back (synchronous_mode: ${mode})`, async () => {
    const s = new Synchronous({ synchronous_mode: mode })
    s.streaming = { b: 900 }
    await s.step()
    assert.deepEqual(await s.key('a', 'b').step(), ['sync a::0'])
  })

  test(`a sync key that was damaged or deleted is rewritten once, with a warning (synchronous_mode: ${mode})`, async () => {
    const withQuorum = (quorum: number | string): string => printJson({ leader: 'a', sync_standby: 'b', quorum })
    for (const text of [null, '', '{', '{}', withQuorum('many'), withQuorum(-1), withQuorum(7)]) {
      const s = new Synchronous({ synchronous_mode: mode })
      s.streaming = { b: 1000 }
      await s.step()
      assert.ok(!s.said('WARNING'), 'the first key of a cluster is no repair')
      if (text === null) s.keys.delete('sync')
      else s.keys.set('sync', text)
      assert.equal((await s.step()).at(-1), 'sync a:b:0', String(text))
      assert.ok(s.said('is not what this primary last wrote'), String(text))
      assert.deepEqual(await s.step(), [])
    }
  })

  test(`a new agent that finds a sync key with a negative quorum removes the standbys from it until they have caught up (synchronous_mode: ${mode})`, async () => {
    const s = new Synchronous({ synchronous_mode: mode }).key('a', 'b', -1)
    Object.assign(s, { live: mode === true ? 'b' : 'ANY 1 (b)', streaming: { b: 900 } })
    assert.deepEqual(await s.step(), ['sync a::0'])
    assert.ok(s.said('WARNING The sync key allows a failover to (b) with quorum -1'))
    s.streaming = { b: 1000 }
    assert.deepEqual([await s.step(), await s.step()], [['sync a:b:0'], []])
  })

  test(`if synchronous_standby_names is found changed so that commits could bypass a standby, that standby leaves the sync key until it has caught up (synchronous_mode: ${mode})`, async () => {
    for (const text of ['', '*', 'b,x', 'ANY 1 (b,x)', '((']) {
      const s = new Synchronous({ synchronous_mode: mode, synchronous_mode_strict: true })
      s.streaming = { b: 1000 }
      await s.step()
      const settled = s.live
      s.live = text
      s.server.lsn = 2000
      assert.deepEqual(await s.step(), ['sync a::0', `names ${settled}`])
      assert.ok(s.said('WARNING The sync key allows a failover to (b)'))
      s.streaming = { b: 2000 }
      assert.deepEqual(await s.step(), ['sync a:b:0'])
    }
  })
}

/** Prepares synchronous replication for a promotion of `a`, and returns the calls that this makes to PostgreSQL and the DCS. */
async function callsBeforePromotion(s: Synchronous, hasGivenUp = false): Promise<readonly string[]> {
  s.leader('c').server.inRecovery = true
  await s.cycle()
  s.calls.length = 0
  const { view } = s.ha.memory.store
  assert.ok(view)
  setAwaitingStandbysSince(s.ha.memory, hasGivenUp ? null : s.ha.clock.now())
  assert.equal(await prepareSyncForPromotion(newCycle(s.ha, view, NEVER)), 'ready')
  return s.calls
}

test('after a promotion whose WAL may end in an incomplete record, the placeholder blocks commits until a standby has the WAL after the fork', async () => {
  const s = new Synchronous({ synchronous_mode: 'quorum', synchronous_mode_strict: true }).key('c', 'a,b', 1)
  const segmentEnd = 2 ** 24
  const observe = s.ha.sql.observe.bind(s.ha.sql)
  s.ha.sql.observe = async (signal) => {
    const seen = await observe(signal)
    if (seen.kind !== 'observed') return seen
    return { ...seen, observation: { ...seen.observation, receivedLsn: lsn(segmentEnd) } }
  }
  await callsBeforePromotion(s)
  Object.assign(s.primary(), { withGap: ['b'], streaming: { b: 1000 } })
  await s.step()
  assert.equal(s.live, `ANY 1 (${STRICT_PLACEHOLDER})`)
  s.withGap = []
  assert.deepEqual(await s.step(), ['names ANY 1 (b)', 'sync a:b:0'])
})

test('a leader that gives up its promotion names in the sync key the standbys that have all of its WAL, but only if no commit could succeed without them', async () => {
  for (const [mode, live, c, calls] of [
    [true, 'b', 900, ['sync a:b:0']],
    [true, '2 (b,c)', 900, []],
    [true, '*', 1000, []],
    [true, STRICT_PLACEHOLDER, 900, ['sync a:b:0']],
    ['quorum', 'ANY 1 (b,c)', 1000, ['sync a:b,c:1']],
    ['quorum', 'ANY 1 (b,c)', 900, []],
  ] as const) {
    const s = new Synchronous({ synchronous_mode: mode })
    await s.step()
    Object.assign(s.key('a', null), { live, streaming: { b: 1000, c } })
    // Replay is behind the end of the WAL, as after a restart. The commits beyond it may have been acknowledged.
    Object.assign(s.server, { inRecovery: true, replaysAt: 500 })
    const cycle = await freshCycle(s.ha, NEVER)
    assert.ok(cycle)
    s.ha.sql.forgetObservation()
    s.calls.length = 0
    await nameCaughtUpStandbys(cycle, walEnd(1000))
    assert.deepEqual(s.calls, calls, live)
  }
})

const PROMOTIONS: readonly (readonly [
  title: string,
  settings: JsonObject,
  key: readonly [leader: string, standbys: string, quorum: number],
  calls: readonly string[],
])[] = [
  [
    'without strict mode, the former leader becomes the synchronous standby',
    { synchronous_mode: true },
    ['b', 'a', 0],
    ['sync a:b:0', 'names b'],
  ],
  [
    'in strict mode, the former leader and its other synchronous standby become synchronous',
    { synchronous_mode: true, synchronous_mode_strict: true },
    ['b', 'a,c', 0],
    ['sync a:b,c:0', 'names 2 (b,c)'],
  ],
  [
    'after a change from quorum mode to synchronous mode, the former voters, which may lack commits, leave the sync key',
    { synchronous_mode: true },
    ['b', 'a,c', 1],
    ['sync a::0'],
  ],
  [
    'in quorum mode, if a voter has won, the former leader and the other voters become the voters, with the same quorum',
    { synchronous_mode: 'quorum' },
    ['b', 'a,c,d', 2],
    ['sync a:b,c,d:2', 'names ANY 1 (b,c,d)'],
  ],
  [
    'in quorum mode, if the winner was no voter, commits wait for one more standby',
    { synchronous_mode: 'quorum' },
    ['b', 'c,d', 1],
    ['sync a:b,c,d:1', 'names ANY 2 (b,c,d)'],
  ],
]
for (const [title, settings, [leader, standbys, quorum], calls] of PROMOTIONS)
  test(`before the first commit of a new primary: ${title}`, async () => {
    const s = new Synchronous(settings).key(leader, standbys, quorum)
    assert.deepEqual(await callsBeforePromotion(s), calls)
  })

test('if there is no sync key yet, a promotion first writes one that names the new primary as the leader', async () => {
  for (const mode of [true, 'quorum']) {
    const s = new Synchronous({ synchronous_mode: mode })
    assert.deepEqual(await callsBeforePromotion(s), ['sync a::0'])
  }
})

test('a promotion waits if another writer has just changed the sync key', async () => {
  for (const mode of [true, 'quorum']) {
    const s = new Scene().config({ synchronous_mode: mode }).leader('a')
    s.remembers('lease', { isSelfAcquired: true })
    s.keys.set('sync', printJson({ leader: 'b', sync_standby: 'a', quorum: 0 }))
    Object.assign(s.ha.dcs, { writeSync: async () => ({ kind: 'refused', reason: 'version' }) })
    assert.equal((await s.cycle()).rule, 'promotion-postponed-sync')
    assert.ok(!s.did('promote'))
  }
})

test('the winner of an election reserves its timeline in the status key before it names itself in the sync key', async () => {
  const s = new Synchronous({ synchronous_mode: 'quorum' }).key('b', 'a,c', 1).leader(null)
  Object.assign(s.server, { role: 'replica', inRecovery: true })
  s.peer('c', { lsn: lsn(1000), timeline: timeline(1) })
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  const writes = s.calls.filter((call) => /^(status|sync a)/.test(call))
  assert.match(writes.join(' '), /^status \d+ sync a:b,c:1/)
})

test('a standby whose name PostgreSQL cuts to 63 characters becomes synchronous, and the sync key has its whole name', async () => {
  const long = 'postgresql-production-eu-central-1a-member-0.internal.example.org'
  for (const mode of [true, 'quorum']) {
    const s = new Synchronous({ synchronous_mode: mode }).member(long)
    s.streaming = { [long.slice(0, 63)]: 1000 }
    await s.step()
    await s.step()
    assert.ok(s.live.includes(`"${long.slice(0, 63)}"`), s.live)
    assert.match(s.keys.get('sync') ?? '', new RegExp(`"sync_standby":"${long}"`))
    assert.deepEqual(await s.step(), [], 'nothing is done twice')
  }
})

for (const mode of [true, 'quorum']) {
  test(`after ALTER SYSTEM has overridden synchronous_standby_names, the standby leaves the sync key until it has caught up (synchronous_mode: ${mode})`, async () => {
    const s = new Synchronous({ synchronous_mode: mode, synchronous_mode_strict: true })
    s.streaming = { b: 1000 }
    assert.equal((await s.step()).at(-1), 'sync a:b:0')
    const { configuration } = s.ha
    const forgetSyncOverride = (): unknown => Object.assign(configuration, { syncOverride: null })
    Object.assign(configuration, { syncOverride: '', forgetSyncOverride })
    s.server.lsn = 2000
    const writes = async (): Promise<readonly string[]> => (await s.step()).filter((call) => call.startsWith('sync'))
    assert.deepEqual([await writes(), await writes()], [['sync a::0'], []])
    s.streaming = { b: 2000 }
    assert.deepEqual(await writes(), ['sync a:b:0'])
  })
}

test('a stalled synchronous standby is replaced despite its higher sync_priority, and becomes synchronous again a minute after it has caught up', async () => {
  const s = new Synchronous({ synchronous_mode: true }).member('b', { tags: { sync_priority: 9 } })
  await s.step()
  const after = (seconds: number, ...confirming: readonly string[]): Promise<readonly string[]> => {
    s.nowMs += seconds * 1000
    s.server.lsn += 100
    for (const name of confirming) s.streaming[name] = s.server.lsn
    return s.step()
  }
  for (let i = 0; i < 2; i++) assert.deepEqual(await after(5, 'c'), [])
  assert.deepEqual(await after(5, 'c'), ['sync a::0', 'names c', 'sync a:c:0'])
  for (let i = 0; i < 6; i++) assert.deepEqual(await after(10, 'b', 'c'), [])
  assert.deepEqual(await after(10, 'b', 'c'), ['sync a::0', 'names b', 'sync a:b:0'])
})

test('the standby that has copies of the logical slots becomes synchronous and stays so when another gets them too, but a higher sync_priority wins', async () => {
  const s = new Synchronous({ synchronous_mode: true })
  const after = async (b: JsonObject, c: JsonObject, tags: JsonObject = {}): Promise<string> => {
    const cdc = { lsn: 900, timeline: 1, database: 'd', plugin: 'p' }
    s.keys.set('status', printJson({ optime: 1000, logical_slots: { cdc } }))
    await s.member('b', { logical_slots: b, tags }).member('c', { logical_slots: c }).step()
    return s.live
  }
  const ready = { cdc: 'ready' }
  assert.equal(await after({}, {}), 'b')
  assert.equal(await after({}, ready), 'c')
  assert.equal(await after(ready, ready), 'c')
  assert.equal(await after(ready, { cdc: 'unverified' }), 'c')
  assert.equal(await after({}, ready, { sync_priority: 2 }), 'b')
})

test('without strict mode a lock holder that has given up waiting for standbys before its promotion removes them from the sync key, and lists none in synchronous_standby_names', async () => {
  for (const mode of [true, 'quorum']) {
    const s = new Synchronous({ synchronous_mode: mode }).key('b', 'a,c')
    assert.deepEqual(await callsBeforePromotion(s, true), ['sync a::0'])
  }
})

test('without strict mode a promotion goes ahead although a busy checkpointer has not yet read synchronous_standby_names, and the sync key then names no standby', async () => {
  for (const mode of [true, 'quorum']) {
    const s = new Synchronous({ synchronous_mode: mode }).key('b', 'a,c')
    const observe = s.ha.sql.observe.bind(s.ha.sql)
    s.ha.sql.observe = async (signal) => {
      const seen = await observe(signal)
      if (seen.kind !== 'observed') return seen
      return { ...seen, observation: { ...seen.observation, syncDoubt: 'reload pending' } }
    }
    assert.equal((await callsBeforePromotion(s)).at(-1), 'sync a::0')
  }
})
