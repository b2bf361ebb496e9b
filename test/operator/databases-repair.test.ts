// A cluster with a pooler and a Database that the previous release has made, under today's operator and image.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { PREVIOUS_RELEASE } from '../harness/checkouts.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { kubectl } from '../harness/operator/operator-lab.ts'
import { CONFINED, loginOf, psql, restoreOwnDump, SERVICES, shopIsConfined } from './database-teams.ts'
import {
  becomes,
  behaviour,
  conditionOf,
  create,
  field,
  place,
  poolers,
  reconfigure,
  run,
  shows,
} from './installation.ts'
import { NEW_IMAGE, OLD_IMAGE, upgradeOperator, useReleasedOperator } from './released.ts'

let orders: ManagedCluster

const sql = (text: string, database?: string): Promise<string | null> => orders.ask('orders-0', text, database)
const ask = async (user: string, database: string, text: string, service?: string): Promise<string> =>
  psql(await loginOf(user, database, service), text)
const restores = async (user: string, database: string): Promise<string> =>
  restoreOwnDump(await loginOf(user, database))
const STATISTICS = 'SELECT count(*) > 0 FROM pg_stat_statements'

useReleasedOperator(PREVIOUS_RELEASE, async () => {
  await run('create namespace shop')
  orders = await create('orders', {
    dockerImage: OLD_IMAGE,
    users: { app: [], boss: ['createrole'], idle: ['superuser'], monitor: [] },
    databases: { orders: 'app', watched: 'app', shared: 'app' },
    connectionPooler: { numberOfInstances: 1 },
    databaseObjects: { namespaces: ['shop'], extensions: ['pgcrypto'] },
  })
  await orders.settled()
  await kubectl(place.lab.api, ['apply', '-f', '-'], readFileSync('examples/operator/database.yaml', 'utf8'))
  await shows('-n shop pgdatabase/shop', conditionOf('Ready'), 'True')
})

behaviour("under that release a team enters other databases, and no owner's dump can be restored", async () => {
  for (const service of SERVICES) assert.equal(await ask('shop/shop_reader_user', 'orders', 'SELECT 1', service), '1')
  assert.match(await restores('shop/shop_owner_user', 'shop'), /must be owner of extension pgcrypto/)
  assert.match(await restores('default/app', 'orders'), /must be owner of extension pg_stat_statements/)
  assert.equal(await ask('default/monitor', 'watched', STATISTICS), 't')
  assert.equal(await ask('default/app', 'shared', 'CREATE TABLE prices (); GRANT SELECT ON prices TO shop_reader'), '')
  assert.equal(await sql('GRANT SELECT ON pg_shadow TO monitor', 'watched'), 'GRANT')
})

behaviour('the new operator confines the team, replaces no pod and locks out no other client', async () => {
  const pods = (): Promise<string> => field('pods', '.items[*].metadata.uid')
  const before = await pods()
  const intruder = ask('shop/shop_writer_user', 'orders', 'SELECT pg_sleep(600)')
  await becomes('its session', () => sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"), '1')
  await upgradeOperator()
  assert.match(await intruder, /terminating connection due to administrator command/)
  await becomes('the template', () => sql('SELECT count(*) FROM pg_extension', 'template1'), '1')
  assert.match(await ask('shop/shop_reader_user', 'orders', 'SELECT'), CONFINED)
  await sql('CREATE DATABASE later')
  for (const service of SERVICES) {
    assert.equal(await ask('shop/shop_reader_user', 'shared', 'SELECT count(*) FROM public.prices', service), '0')
    assert.equal(await ask('default/monitor', 'watched', STATISTICS, service), 't')
    assert.equal(await ask('default/app', 'later', 'SELECT 1', service), '1')
  }
  assert.equal(await sql("SELECT rolconnlimit > 0 FROM pg_roles WHERE rolname = 'shop_reader_user'"), 't')
  await orders.settled()
  assert.equal(await pods(), before)
})

behaviour('the poolers wait with their new image while a privileged user may be their client', async () => {
  const before = await poolers()
  await reconfigure({ docker_image: NEW_IMAGE })
  await shows('pg/orders', '.status.reason', /set spec.connectionPooler.privilegedUsers: \[boss, idle\]/)
  assert.equal(await ask('default/boss', 'orders', 'SELECT 1', 'orders-pooler'), '1')
  await orders.change({ connectionPooler: { privilegedUsers: [] } })
  await shows('pg/orders', '.status.reason', /set spec.connectionPooler.privilegedUsers: \[boss\]/)
  assert.equal(await poolers(), before)
  await orders.change({ connectionPooler: { privilegedUsers: ['boss'] } })
  await becomes('the poolers', poolers, new RegExp(`^(?!${before})\\S+$`))
  await orders.settled()
  assert.equal(await ask('default/boss', 'orders', 'SELECT 1', 'orders-pooler'), '1')
  assert.match(await ask('default/idle', 'orders', 'SELECT 1', 'orders-pooler'), /^failed: .*FATAL/)
})

behaviour('then the pooler loses pg_shadow, and each owner can restore its dump', async () => {
  await orders.change({ logicalBackupRetention: '1 days' })
  await orders.settled()
  for (const database of ['postgres', 'template1', 'orders', 'shop', 'later'])
    assert.match(await ask('default/pooler', database, 'TABLE pg_shadow'), /permission denied/)
  assert.equal(await ask('default/monitor', 'watched', 'SELECT count(*) > 0 FROM pg_shadow'), 't')
  await shopIsConfined(['orders', 'postgres', 'template1', 'later'])
  assert.equal(await restores('shop/shop_owner_user', 'shop'), '')
  assert.equal(await restores('default/app', 'orders'), '')
})

behaviour('the lookup also works after the poolers have returned to the old image', async () => {
  const before = await poolers()
  await reconfigure({ docker_image: OLD_IMAGE })
  await becomes('the poolers', poolers, new RegExp(`^(?!${before})\\S+$`))
  await shopIsConfined(['orders'])
})
