import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { memberKey, testWorld } from '../testing/world.ts'

const REJOIN = ['demote-cluster', '--rejoin']
const PARTNER = { partner_site: { host: 'west1' } }
const CLOSED = { state: 'stopped', problems: [{ code: 'site_replaced', text: 'closed' }] }
const REJOINED = { standby_cluster: { host: 'west1', port: 5432, rejoined: ['east1'] } }

/** The east site, with one member. Every server answers as a primary, and `east-vip` is another address of `east1`. */
function east(member: JsonObject, config: JsonObject = PARTNER) {
  const keys = (data: JsonObject, config: JsonObject) => ({
    initialize: '7',
    leader: 'east1',
    config,
    'members/east1': memberKey('east1', { version: '5.3.0', ...data }),
  })
  const world = testWorld({ orders: keys(member, config) })
  world.onWrite = () => void world.clusters.set('orders', keys({ role: 'standby_leader' }, REJOINED))
  world.connect = ({ host }) => {
    const rows = [['f', '7', null, host?.startsWith('east') ? '1000.5' : '2000.5']]
    return { kind: 'connected', session: { run: async () => ({ kind: 'rows', columns: [], rows }), close: () => {} } }
  }
  return world
}

test('--force alone gives up a closed site, but none that has a primary or may elect one', async () => {
  for (const member of [{ role: 'primary' }, { role: 'replica' }]) {
    const world = east(member)
    const { code, err } = await world.run(...REJOIN, '--force')
    assert.deepEqual([code, world.written], [1, []])
    assert.match(err, /may be the living one.*--host/)
  }
  const closed = east(CLOSED)
  assert.deepEqual([(await closed.run(...REJOIN, '--force')).code, closed.written.length], [0, 1])
})

test('an open site is given up after a question, or when --host names the other site', async () => {
  const [asked, named] = [east({ role: 'primary' }), east({ role: 'primary' })]
  asked.input = ['y']
  assert.deepEqual([(await asked.run(...REJOIN)).code, asked.written.length], [0, 1])
  assert.deepEqual([(await named.run(...REJOIN, '--force', '--host', 'west1')).code, named.written.length], [0, 1])
})

test('the site that --host names refuses the command, by whatever address it is named', async () => {
  for (const host of ['east1', 'east-vip']) {
    const world = east({ role: 'primary' })
    const { code, err } = await world.run(...REJOIN, '--force', '--host', host)
    assert.deepEqual([code, world.written], [1, []])
    assert.match(err, /is a member of this cluster/)
  }
})

test('a repeated command refuses another source, and says how to change it', async () => {
  const world = east({ role: 'standby_leader' }, REJOINED)
  for (const other of ['--host=west2', '--port=5433', '--primary-slot-name=east']) {
    const { code, err } = await world.run(...REJOIN, other)
    assert.equal(code, 1)
    assert.match(err, /nothing was changed[^]*edit-config/)
  }
  assert.equal((await world.run(...REJOIN, '--host=west1', '--port=5432')).code, 0)
  assert.deepEqual(world.written, [])
})

test('without --rejoin, a cluster that restores from its own archive is warned of abandoned WAL there', async () => {
  for (const recovery_conf of [{ restore_command: 'pgbackrest archive-get %f %p' }, {}]) {
    const { err } = await east({ role: 'primary' }, { postgresql: { recovery_conf } }).run('demote-cluster', '--host=w')
    assert.equal(/abandoned WAL.*--rejoin/.test(err), 'restore_command' in recovery_conf, err)
  }
})

test('without --rejoin, a source with other data is refused, but not one that cannot be asked', async () => {
  const own = '7000000000000000001'
  const demote = async (answer: readonly string[] | null) => {
    const world = east({ role: 'primary' })
    world.clusters.set('orders', { ...world.clusters.get('orders'), initialize: own })
    const run = async () => ({ kind: 'rows', columns: [], rows: [answer ?? []] }) as const
    world.connect = () =>
      answer
        ? { kind: 'connected', session: { run, close: () => {} } }
        : { kind: 'failed', sqlState: '28P01', message: 'password authentication failed' }
    const { err } = await world.run('demote-cluster', '--host=west1', '--force')
    return [/west1:5432 has other data.*identifier is 8/.test(err), world.sent.length]
  }
  for (const inRecovery of ['f', 't']) assert.deepEqual(await demote([inRecovery, '8']), [true, 0])
  for (const answer of [['f', own], ['t', own], null]) assert.deepEqual(await demote(answer), [false, 1])
})
