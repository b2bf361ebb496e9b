import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { ORDERS, type TestWorld, testWorld } from '../testing/world.ts'

const NONE = { count: 0, names: [] }
const CLUSTER: JsonObject = {
  version: 150_020,
  wal_level: 'logical',
  max_slots: 10,
  max_senders: 10,
  max_workers: 4,
  max_processes: 8,
  consumers: NONE,
  prepared: NONE,
  superusers: NONE,
  databases: [{ name: 'shop', bytes: 23_000_000_000 }],
}
const SHOP: JsonObject = { extensions: ['plpgsql'], tables_without_key: [{ name: 'public.log', bytes: 1, changes: 1 }] }

/** Makes the primary answer every query with the JSON document that `answers` has for the database. Returns a list of the connections made. */
function answering(world: TestWorld, answers: Readonly<Record<string, Json>>): string[] {
  const asked: string[] = []
  world.connect = ({ host = '', user = '', dbname = '' }) => {
    asked.push(`${user}@${host}/${dbname}`)
    const answer = JSON.stringify(answers[dbname] ?? null)
    const run = async () => ({ kind: 'rows', columns: [], rows: [[answer]] }) as const
    return { kind: 'connected', session: { run, close: () => {} } }
  }
  return asked
}

test('upgrade check asks the primary, lists the blocking issues, and exits with code 3', async () => {
  const world = testWorld({ orders: ORDERS })
  const asked = answering(world, { postgres: CLUSTER, shop: SHOP })
  const { code, out } = await world.run('upgrade', 'check', '--to', '99')
  assert.equal(code, 3)
  assert.deepEqual(asked, ['postgres@10.20.0.11/postgres', 'postgres@10.20.0.11/shop'])
  assert.match(out, /^orders: PostgreSQL 15.20 to 99, 23 GB in shop\n\nBlocking issues:\n/)
  assert.match(out, / {2}- PostgreSQL 99 is not installed on this host: /)
  assert.match(out, / {2}- shop: 1 table has .*\n {6}ALTER TABLE public.log REPLICA IDENTITY FULL;\n/)
  assert.match(out, /\n2 issues block the upgrade.\n$/)
})

test('upgrade check --in-place lists as a blocking issue the error with which upgrade in-place would refuse to start', async () => {
  const world = testWorld({ orders: ORDERS })
  answering(world, { postgres: CLUSTER, shop: SHOP })
  const options = ['--to', '99', '--keep', 'db9']
  const refusal = /^Error: (.+)$/m.exec((await world.run('upgrade', 'in-place', ...options)).err)?.[1]
  const { code, out } = await world.run('upgrade', 'check', '--in-place', ...options)
  assert.equal(code, 3)
  assert.ok(out.includes(`Blocking issues:\n  - ${refusal}\n`), out)
})

test('if partner_site is set, upgrade check --in-place warns that the standby cluster there cannot follow the upgrade', async () => {
  for (const config of [{ partner_site: { host: 'west1' } }, {}]) {
    const world = testWorld({ orders: { ...ORDERS, config } })
    answering(world, { postgres: CLUSTER, shop: SHOP })
    const { out } = await world.run('upgrade', 'check', '--in-place', '--to', '99')
    assert.equal(/Warnings:[^]*standby cluster at west1 cannot follow/.test(out), 'partner_site' in config, out)
  }
})

test('upgrade check fails with an explanation if --to is missing, the cluster has no leader, or the primary gives no usable answer', async () => {
  const world = testWorld({ orders: ORDERS, idle: {} })
  const error = async (...argv: string[]) => (await world.run('upgrade', 'check', ...argv)).err
  assert.match(await error(), /Missing option '--to'/)
  assert.match(await error('idle', '--to', '17'), /idle has no leader: see matriarchctl list idle/)
  assert.match(
    await error('--to', '17'),
    /The primary cannot be asked: 10.20.0.11:5432, database postgres: connect ECONN/,
  )
  answering(world, { postgres: 'nonsense' })
  assert.match(await error('--to', '17'), /an answer that cannot be read/)
})

test('an upgrade command that is given the name of the new cluster tells the user the name of the old cluster to give instead', async () => {
  const world = testWorld({ next: { ...ORDERS, config: { upgrade: { of: 'orders' } } } })
  for (const action of ['status', 'back', 'finish'])
    assert.match((await world.run('upgrade', action, 'next')).err, /Name the old one in this command: orders\n/)
})

test('while the new cluster has no leader, upgrade status says how far its creation has got', async () => {
  const upgrade = { peer: 'next', step: 1, clients: 'old', moving: false, slots: {} }
  for (const [next, says] of [
    [{}, /next is not made yet/],
    [{ initialize: '' }, /The first member of next copies/],
    [{ initialize: '7' }, /next has no leader/],
  ] as const) {
    const { out } = await testWorld({ orders: { ...ORDERS, config: { upgrade } }, next }).run('upgrade', 'status')
    assert.match(out, /^Clients are on orders\n/)
    assert.match(out, says)
  }
})

test('on Raft and Kubernetes an upgrade with a second cluster is refused at once, and the error suggests upgrade in-place', async () => {
  const world = testWorld({ orders: ORDERS })
  for (const section of ['raft', 'kubernetes'] as const) {
    world.storeSection = section
    for (const action of ['check', 'rehearse', 'prepare'])
      assert.match(
        (await world.run('upgrade', action, '--to', '17')).err,
        /\n +matriarchctl upgrade in-place orders --to 17\n/,
      )
    assert.match((await world.run('upgrade', 'check', '--to', '17', '--in-place')).err, /The primary cannot be asked/)
  }
})
