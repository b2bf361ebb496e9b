import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { systemClock } from '../../system/clock.ts'
import { prepareSource } from '../../upgrade/following/following.ts'
import { setSide } from '../../upgrade/following/side.ts'
import type { Server } from '../../upgrade/server.ts'
import { pgClient } from '../sql/pg-client.ts'
import { ORDERS, type TestWorld, testWorld } from '../testing/world.ts'

const RECORD = { peer: 'orders-17', step: 5, clients: 'old', moving: false, slots: { postgres: 'matriarch_upgrade_1' } }

let cluster: TestCluster
const server: Server = {
  rows: async (_database, sql) => [[await cluster.sql(`SET matriarch_upgrade.ddl = on; ${sql}`)]],
}
const traces = (): Promise<string> => cluster.sql('SELECT count(*) FROM pg_publication')

/** Sets up a logical upgrade with these changes to its upgrade record. One PostgreSQL server acts as both the old and the new cluster. */
async function prepared(changes: JsonObject): Promise<TestWorld> {
  await prepareSource(server, ['postgres'])
  const world = testWorld({
    orders: { ...ORDERS, config: { upgrade: { ...RECORD, ...changes } } },
    'orders-17': ORDERS,
  })
  world.connect = (keywords) =>
    pgClient({}, systemClock).connect({ ...keywords, host: '127.0.0.1', port: String(cluster.port) })
  return world
}

before(async () => {
  await leaveRoot()
  cluster = await newCluster()
  await cluster.start()
})

after(() => cluster?.remove())

for (const [action, clients] of [
  ['abort', 'old'],
  ['finish', 'new'],
] as const) {
  test(`upgrade ${action} changes nothing if a concurrent cutover updates the upgrade record first`, async () => {
    const world = await prepared({ clients })
    world.storeAnswers = 'refused'
    assert.equal((await world.run('upgrade', action)).code, 1)
    assert.deepEqual([world.written.map((one) => one.cluster), await traces()], [['orders'], '1'])
  })

  test(`upgrade ${action} succeeds twice in a row, even if one of the replicated databases was dropped`, async () => {
    const world = await prepared({ clients, slots: { gone: 'matriarch_upgrade_2', ...RECORD.slots } })
    for (const run of ['first', 'second']) assert.equal((await world.run('upgrade', action)).err, '', run)
    assert.equal(await traces(), '0')
  })

  test(`after upgrade ${action}, the configuration keeps the cluster name that routers use, and the last step number of the upgrade`, async () => {
    const world = await prepared({ clients, routed_as: 'first' })
    await world.run('upgrade', action)
    assert.match(JSON.stringify(world.written.at(-1)), /"upgrade":\{"of":"first","finished":6\}/)
  })
}

test("upgrade finish lets clients connect to the new cluster if that cluster's agent has not done so yet, because no agent would do so afterwards", async () => {
  const world = await prepared({ clients: 'new' })
  await setSide(server, { step: 5, isOpen: false })
  assert.equal((await world.run('upgrade', 'finish')).code, 0)
  assert.equal(await cluster.sql("SELECT has_database_privilege('public', 'postgres', 'CONNECT')"), 't')
})
