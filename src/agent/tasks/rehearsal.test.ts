import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { Scene } from '../../ha/testing/scene.ts'
import type { ConnectionKeywords } from '../../postgres/connection/conninfo.ts'
import type { SqlFailure } from '../../postgres/connection/sql.ts'
import { Rehearsal } from './rehearsal.ts'

const BAD_PASSWORD: SqlFailure = { kind: 'unreachable', reason: 'password authentication failed', sqlState: '28P01' }
const NO_RULE: SqlFailure = { kind: 'unreachable', reason: 'no pg_hba.conf entry', sqlState: '28000' }

/** The member a rehearses. The leader is b, and c is another replica. */
async function world(ofC: JsonObject = {}, own: JsonObject = {}) {
  const scene = new Scene().leader('b').member('b', { role: 'primary' }).member('c', ofC)
  await scene.cycle()
  await scene.member(scene.ha.name, own).cycle()
  const start = scene.nowMs
  const servers = { failure: null as SqlFailure | null, roleVersion: '1', open: 0, logins: [] as [string, number][] }
  const connection = ({ host = '' }: ConnectionKeywords) => ({
    open: async () => {
      servers.open++
      servers.logins.push([host, (scene.nowMs - start) / 1000])
      return host === 'c' ? servers.failure : null
    },
    close: () => servers.open--,
  })
  const observed = { walReceiver: null as object | null }
  const rehearsal = new Rehearsal({
    ha: scene.ha,
    config: () => ({
      name: scene.ha.name,
      postgresql: { section: {}, replication: { username: 'r', password: 'p', options: {} } },
    }),
    sql: {
      lastObserved: observed,
      connector: { connection },
      query: async () => ({ kind: 'rows', rows: [{ version: servers.roleVersion }] }),
    },
    roundTripMs: () => 0,
    signal: new AbortController().signal,
  } as unknown as ConstructorParameters<typeof Rehearsal>[0])
  /** Runs the task once a second, and returns the seconds at which it logged in to `host`. */
  const run = async (seconds: number, host = 'c'): Promise<readonly number[]> => {
    const from = servers.logins.length
    for (let left = seconds; left > 0; left--, scene.nowMs += 1000) await rehearsal.runDue()
    assert.equal(servers.open, 0, 'no connection stays open')
    return servers.logins.slice(from).flatMap(([to, at]) => (to === host ? [at] : []))
  }
  const outcomes = (): string => rehearsal.logins.map(({ member, outcome }) => `${member} ${outcome}`).join(', ')
  return { scene, observed, servers, rehearsal, run, outcomes }
}

test('a healthy member logs in to each possible leader once a minute', async () => {
  const { run, outcomes } = await world()
  await run(1)
  assert.equal(outcomes(), 'b untried, c untried')
  assert.deepEqual(await run(200), [3, 63, 123, 183])
  assert.equal(outcomes(), 'b passed, c passed')
})

test('a refused password backs off to ten minutes, and another refusal to one', async () => {
  const [password, rule] = [await world(), await world()]
  password.servers.failure = BAD_PASSWORD
  rule.servers.failure = NO_RULE
  assert.deepEqual(await password.run(2200), [3, 63, 183, 423, 903, 1503, 2103])
  assert.deepEqual(await rule.run(200), [3, 8, 18, 38, 78, 138, 198])
})

test('a reload, a change of the role and a request each end the backoff', async () => {
  const { servers, rehearsal, run, outcomes } = await world()
  servers.failure = BAD_PASSWORD
  await run(500)
  rehearsal.reloaded()
  assert.equal((await run(3)).length, 1)
  servers.roleVersion = '2'
  assert.equal((await run(3)).length, 1)
  assert.equal(outcomes(), 'b passed, c refused')
  servers.failure = null
  assert.deepEqual(
    (await rehearsal.tryNow('c')).map(({ outcome }) => outcome),
    ['passed'],
  )
})

test('no login is tried while no member leads', async () => {
  const { scene, run } = await world()
  await scene.member('b', { role: 'replica' }).cycle()
  assert.deepEqual(await run(100), [])
})

test('logins that no failover needs, or that would prove nothing, are not tried', async () => {
  assert.deepEqual(await (await world({ tags: { nofailover: true } })).run(100), [])
  assert.deepEqual(await (await world({ state: 'stopped' })).run(100), [])
  const byRole = await world({ access_rules: 'by role' })
  assert.deepEqual([await byRole.run(100), byRole.outcomes()], [[], 'b passed, c untried'])
})

test('a refused login is tried again within seconds of a change of the configuration, or once the stream is back', async () => {
  for (const repair of ['configuration', 'stream']) {
    const { scene, observed, servers, run, outcomes } = await world()
    servers.failure = NO_RULE
    await run(140)
    servers.failure = null
    if (repair === 'stream') observed.walReceiver = { status: 'streaming', sender: { host: 'c', port: 5432 } }
    else scene.keys.set('config', JSON.stringify({ postgresql: { pg_hba: ['host replication r all md5'] } }))
    await scene.cycle()
    await run(4)
    assert.equal(outcomes(), 'b passed, c passed', repair)
  }
})
