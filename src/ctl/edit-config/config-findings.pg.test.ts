import assert from 'node:assert/strict'
import { test } from 'node:test'
import { leaveRoot, newCluster } from '../../../test/support/postgres.ts'
import { systemClock } from '../../system/clock.ts'
import { pgClient } from '../sql/pg-client.ts'
import { ORDERS, testWorld } from '../testing/world.ts'

test('edit-config asks a real server about the parameters that the built-in list lacks', async (t) => {
  await leaveRoot()
  const cluster = await newCluster()
  t.after(() => cluster.remove())
  await cluster.start()
  const world = testWorld({ orders: ORDERS })
  world.connect = (keywords) =>
    pgClient({}, systemClock).connect({ ...keywords, host: '127.0.0.1', port: String(cluster.port) })
  // The built-in list of parameters lacks is_superuser, which every version has and pg_settings hides.
  const { err } = await world.run('edit-config', '--force', '--pg', 'Is_Superuser=on', '--pg', 'wrk_mem=8MB')
  assert.match(err, /wrk_mem: PostgreSQL has no such parameter; is work_mem meant\?/)
  assert.doesNotMatch(err, /Is_Superuser|could not be asked/)
  const readOnly = await world.run('edit-config', '--force', '--pg', 'Server_Encoding=UTF8')
  assert.match(readOnly.err, /Server_Encoding: this parameter is read-only/)
})
