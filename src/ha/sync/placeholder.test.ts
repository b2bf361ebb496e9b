import assert from 'node:assert/strict'
import { test } from 'node:test'
import { STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { Scene } from '../testing/scene.ts'

const ON = { synchronous_mode: true }
const ACTIVITY = { freeConnections: 9, waitsForIo: false, startupWait: null, endedXids: '', clientMark: '' }
const BUSY = { syncDoubt: 'reload pending', activity: { ...ACTIVITY, checkpointerPid: 7 } } as const

/** Sets up the local member `a` as the synchronous standby of the leader `b`, in a cluster with the third member `c`. */
function standby(config: JsonObject = ON): Scene {
  const s = new Scene().config(config).leader('b').member('c')
  s.keys.set('sync', printJson({ leader: 'b', sync_standby: 'a' }))
  return s
}

/** Makes the agent's queries of PostgreSQL return the fields of `first`. A test can change them later through `facts` of the returned object. */
function showing(s: Scene, first: Partial<Observation>): { facts: Partial<Observation> } {
  const shown = { facts: first }
  const observe = s.ha.sql.observe.bind(s.ha.sql)
  s.ha.sql.observe = async (signal) => {
    const seen = await observe(signal)
    return seen.kind === 'observed' ? { ...seen, observation: { ...seen.observation, ...shown.facts } } : seen
  }
  return shown
}

async function expectsStandbys(s: Scene): Promise<boolean | undefined> {
  let last: boolean | undefined
  s.ha.configuration.expectStandbys = (areExpected) => {
    last = areExpected
  }
  await s.cycle()
  return last
}

test('a standby expects to have a synchronous standby after its promotion only if there is a third member without the tag nosync', async () => {
  assert.equal(await expectsStandbys(standby()), true)
  assert.equal(await expectsStandbys(standby().member('c', { tags: { nosync: true } })), false)
  const pair = standby()
  pair.keys.delete('members/c')
  assert.equal(await expectsStandbys(pair), false)
})

test('a standby keeps its placeholder while the key of the third member is missing for a moment, but not once that member stays away', async () => {
  const s = standby({ ...ON, loop_wait: 10, retry_timeout: 10 })
  assert.equal(await expectsStandbys(s), true)
  s.keys.delete('members/c')
  s.nowMs += 20_000
  assert.equal(await expectsStandbys(s), true)
  s.nowMs += 10_000
  assert.equal(await expectsStandbys(s), false)
})

test('a standby gives up its placeholder at once when the third member gets the tag nosync', async () => {
  const s = standby()
  assert.equal(await expectsStandbys(s), true)
  assert.equal(await expectsStandbys(s.member('c', { tags: { nosync: true } })), false)
})

/** The leader `b` has stopped for a switchover to `a`. The checkpointer of `a` is busy, and has not read the new `synchronous_standby_names`. */
function switchover(config: JsonObject = ON): Scene {
  const s = standby(config).leader(null).member('b', { role: 'demoted', state: 'stopped' })
  s.request({ leader: 'b', member: 'a' }).peer('c')
  showing(s, BUSY)
  return s
}

test('in a cluster of three, a promotion waits for a busy checkpointer to read synchronous_standby_names, but at most for primary_start_timeout', async () => {
  const s = switchover({ ...ON, primary_start_timeout: 15 })
  assert.match((await s.cycle()).text, /until the running restartpoint ends/)
  s.nowMs += 8000
  assert.match((await s.cycle()).text, /until the running restartpoint ends/)
  s.nowMs += 8000
  assert.equal((await s.cycle()).rule, 'promote-with-lock')
  assert.equal(JSON.parse(s.keys.get('sync') ?? '').sync_standby, '')
})

test('a standby whose placeholder was set before the agent started is promoted without waiting for the checkpointer, and the sync key then names no standby', async () => {
  const s = switchover()
  showing(s, { syncDoubt: 'unproven' })
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  assert.equal(JSON.parse(s.keys.get('sync') ?? '').sync_standby, '')
})

test('in a cluster of two, the standby is promoted without waiting for a busy checkpointer to read synchronous_standby_names', async () => {
  const s = switchover()
  s.keys.delete('members/c')
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

for (const [title, scene, names, text] of [
  ['a standby with a busy checkpointer', standby, STRICT_PLACEHOLDER, /^a promotion would wait until/],
  [
    'a standby with a busy checkpointer and an empty synchronous_standby_names',
    standby,
    '',
    /run matriarchctl restart for a$/,
  ],
  [
    'a standby with a busy checkpointer in a paused cluster',
    () => standby({ ...ON, pause: true }),
    '',
    /because the cluster is paused$/,
  ],
  ['a primary with a busy checkpointer', () => standby().primary(), 'b', /^commits may have only one copy/],
] as const)
  test(`${title} reports the problem sync_not_enforced after more than one cycle, until the checkpointer has read the setting`, async () => {
    const s = scene()
    const shown = showing(s, { ...BUSY, synchronousStandbyNames: names })
    const reported = async (afterMs: number) => {
      s.nowMs += afterMs
      await s.cycle()
      return s.ha.problems.list.find(({ code }) => code === 'sync_not_enforced')?.text ?? ''
    }
    assert.deepEqual([await reported(0), await reported(8000)], ['', ''])
    assert.match(await reported(8000), text)
    shown.facts = { activity: BUSY.activity, synchronousStandbyNames: 'b' }
    assert.equal(await reported(1000), '')
  })

test("if PostgreSQL ignores the reload that should replace the placeholder with a standby's name, a new primary empties the sync key's standbys and synchronous_standby_names after retry_timeout, except in strict mode", async () => {
  for (const isStrict of [false, true]) {
    const s = standby({ ...ON, synchronous_mode_strict: isStrict }).primary()
    s.keys.set('sync', printJson({ leader: 'a', sync_standby: 'b' }))
    const now = s.ha.clock.now()
    s.remembers('sync', { requestedNames: 'b', promotingAt: now, awaitingStandbysSince: now })
    s.caughtUp = ['b']
    showing(s, { synchronousStandbyNames: STRICT_PLACEHOLDER })
    await s.cycle()
    assert.ok(!s.did('names none'))
    s.nowMs += 10_000
    await s.cycle()
    const steps = s.calls.filter((call) => call === 'sync a::0' || call === 'names none')
    assert.deepEqual(steps, isStrict ? [] : ['sync a::0', 'names none'])
  }
})

for (const [voter, waitMs] of [
  [null, 0],
  ['b', 10_000],
] as const)
  test(`an agent that has not promoted its primary also gives up the standbys after an ignored reload, ${voter ? 'after retry_timeout if the sync key names one' : 'at once if the sync key names none'}, except in strict mode`, async () => {
    for (const isStrict of [false, true]) {
      const s = standby({ ...ON, synchronous_mode_strict: isStrict }).primary()
      s.keys.set('sync', printJson({ leader: 'a', sync_standby: voter }))
      s.caughtUp = ['b']
      showing(s, { synchronousStandbyNames: STRICT_PLACEHOLDER })
      await s.cycle()
      assert.deepEqual([s.did('names b'), s.did('names none')], [true, false])
      assert.equal(s.ha.alarm.at, isStrict ? null : s.nowMs + waitMs)
      s.nowMs += waitMs
      await s.cycle()
      assert.equal(s.did('names none'), !isStrict)
    }
  })
