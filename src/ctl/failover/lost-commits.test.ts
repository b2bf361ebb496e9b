import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { answered, type Keys, memberKey, ORDERS, testWorld } from '../testing/world.ts'

const END = 100663296
const FORK = END - 50e6
const IDLE = { replication_state: '' }
const HISTORY = [1, 2, 3].map((timeline) => [timeline, FORK - 3 + timeline, 'no recovery target specified'])

/** Runs `reinit` for db2, confirms its prompt, and returns its warnings. */
async function reinit(db2: JsonObject, more: Keys = {}): Promise<string> {
  const world = testWorld({
    orders: { ...ORDERS, history: HISTORY, 'members/db2': memberKey('10.20.0.12', db2), ...more },
  })
  world.answer = () => answered(200, 'reinitialize started')
  world.input = ['y']
  const { code, out, err } = await world.run('reinit', 'orders', 'db2')
  assert.deepEqual([code, out.endsWith('Success: reinitialize for member db2\n')], [0, true])
  return err
}

test('reinit names the diverged WAL that it gives up', async () => {
  for (const state of [IDLE, {}])
    assert.match(
      await reinit({ ...state, timeline: 3, xlog_location: FORK + 13e6 }),
      /db2 has diverged: it has at least 13 MB of WAL that the leader db1 lacks\. Reinitializing it gives up the commits/,
    )
})

test("reinit gives no warning for a member that has no WAL beyond the leader's, or no data", async () => {
  for (const db2 of [
    { xlog_location: END + 1000 },
    { ...IDLE, xlog_location: END - 1000 },
    { ...IDLE, timeline: 3, xlog_location: FORK },
    { ...IDLE, role: 'uninitialized', state: 'stopped', xlog_location: null, timeline: null },
  ])
    assert.equal(await reinit(db2), '', JSON.stringify(db2))
})

test('reinit says that the loss is unknown if the DCS keys do not show whether the member has diverged', async () => {
  const cases: readonly (readonly [JsonObject, Keys, string])[] = [
    [{ state: 'stopped', xlog_location: null, timeline: null }, {}, 'it reports no WAL position'],
    [{ problems: [{ code: 'cannot_rewind', text: 'x' }] }, {}, 'it cannot follow the leader'],
    [{ timeline: 5 }, {}, 'it is on timeline 5, and the leader on timeline 4'],
    [{ timeline: 3, xlog_location: 1 }, { history: '' }, 'it is on timeline 3'],
    [{ timeline: null }, {}, 'a timeline is not reported'],
    [{ xlog_location: END + 1 }, {}, 'it reports a later WAL position'],
  ]
  for (const [db2, keys, reason] of cases)
    assert.match(await reinit({ ...IDLE, ...db2 }, keys), new RegExp(`unknown whether db2 has .*, because ${reason}`))
})

const LAST = { name: 'db1', conn_url: '', api_url: 'https://10.20.0.11:8008/', version: '5.3.0', lease_ms: 1 }
const EMPTY = memberKey('10.20.0.12', { role: 'uninitialized', state: 'stopped', xlog_location: null })

/** Runs `remove` for a cluster without a leader, confirms its two prompts, and returns its warnings. */
async function remove(keys: Keys): Promise<string> {
  const status = { optime: END, last_leader: LAST }
  const world = testWorld({ orders: { initialize: '7412345678901234567', status, ...keys } })
  world.input = ['orders', 'Yes I am aware']
  const { code, err } = await world.run('remove', 'orders')
  assert.deepEqual([code, world.written.length], [0, 1])
  return err
}

test('remove says which commits the cluster may lose once its DCS keys are deleted', async () => {
  const behind = { 'members/db2': memberKey('10.20.0.12', { ...IDLE, xlog_location: END - 13e6 }) }
  assert.match(await remove(behind), /db1 led last, and has at least 13 MB .* db2 may take over.* start db1 instead/)
  assert.match(await remove({}), /db1 led last\. Without the keys any member may take over.* start db1 first/)
  assert.match(await remove({ ...behind, status: { optime: END } }), /It is unknown which member has the newest/)
  assert.match(await remove({ ...behind, 'members/db1': EMPTY }), /It is unknown which member has the newest/)
  assert.match(await remove({ 'members/db2': EMPTY }), /EMPTY cluster, which gives up every commit.* start db1 instead/)
  assert.match(await remove({ 'members/db1': EMPTY, 'members/db2': EMPTY }), /check the mounts or restore a backup/)
})

test('remove gives no warning about lost commits if a running member has every commit, or if there never was a database', async () => {
  const db2 = { 'members/db2': memberKey('10.20.0.12', IDLE) }
  assert.equal(await remove({ ...db2, sync: { leader: 'db1', sync_standby: 'db2' } }), '')
  assert.equal(await remove({ ...db2, status: { optime: END, shutdown_lsn: END, last_leader: LAST } }), '')
  assert.equal(await remove({ 'members/db1': memberKey('10.20.0.11', IDLE), 'members/db2': EMPTY }), '')
  assert.equal(await remove({ initialize: '', 'members/db2': EMPTY }), '')
})

/** Forces a failover to db2 in failsafe mode, without a leader, and returns the refusal. */
async function failover(failsafe: JsonObject, keys: Keys = {}, ...flags: string[]): Promise<string> {
  const { 'members/db2': db2 = '', 'members/db3': db3 = '' } = ORDERS
  const config = { failsafe_mode: true }
  const world = testWorld({ orders: { config, failsafe, 'members/db2': db2, 'members/db3': db3, ...keys } })
  world.answer = () => answered(200, 'Successfully failed over to "db2"')
  const { code, err } = await world.run('failover', 'orders', '--candidate', 'db2', '--force', ...flags)
  const refusal = err.replace(/^.*If the agent of db2 has just started.*\n/, '')
  assert.deepEqual([code, world.sent.length], refusal === '' ? [0, 1] : [1, 0])
  assert.equal(world.sent[0]?.body?.['old_primary_is_down'], flags.length > 0 || undefined)
  return refusal
}

test('failover names the flag that ends the wait for a silent old primary, and writes the statement into the DCS if no member answers', async () => {
  const { 'members/db2': db2 = '' } = ORDERS
  const run = async (keys: Keys, ...flags: string[]): Promise<string> => {
    const world = testWorld({ orders: { 'members/db2': db2, ...keys } })
    world.answer = () => ({ kind: 'not sent', reason: 'refused' })
    const { err } = await world.run('failover', 'orders', '--candidate', 'db2', '--force', ...flags)
    return JSON.stringify([err, world.written])
  }
  const failsafe = { config: { failsafe_mode: true }, failsafe: { db1: 'http://db1', db2: 'http://db2' } }
  const hint = /waits up to 30 s, because db1 may still be a primary.*--old-primary-is-down/
  assert.match(await run(failsafe), hint)
  assert.doesNotMatch(await run(failsafe), /oldPrimaryIsDown/)
  assert.doesNotMatch(await run({ ...failsafe, config: {} }), hint)
  const stated = await run(failsafe, '--old-primary-is-down')
  assert.doesNotMatch(stated, hint)
  assert.match(stated, /"oldPrimaryIsDown":true/)
})

test('failover to a member that the failsafe key leaves out is refused until the user states that the old primary is down', async () => {
  assert.match(await failover({ db1: 'http://db1' }), /db1 may still be a primary in failsafe mode.*split-brain/)
  assert.equal(await failover({ db1: 'http://db1', db2: 'http://db2' }), '')
  assert.equal(await failover({ db1: 'http://db1' }, {}, '--old-primary-is-down'), '')
  assert.equal(await failover({ db3: 'http://db3' }), '')
  assert.equal(await failover({ db1: 'http://db1' }, { config: {} }), '')
})
