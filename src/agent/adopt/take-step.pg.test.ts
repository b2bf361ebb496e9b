import assert from 'node:assert/strict'
import { test } from 'node:test'
import { leaveRoot, newCluster } from '../../../test/support/postgres.ts'
import { type StepContext, takeStep } from './take-step.ts'

test("the step that drops a standby's old slot on the leader ends without an error", async (t) => {
  await leaveRoot()
  const leader = await newCluster()
  t.after(() => leader.remove())
  await leader.start()
  await leader.sql("SELECT pg_create_physical_replication_slot('old'), pg_create_physical_replication_slot('other')")
  const document = { postgresql: { authentication: { superuser: { username: 'postgres' } } } }
  const facts = { cluster: { leader: { host: '127.0.0.1', port: `${leader.port}` } }, file: { document } }
  await takeStep({ kind: 'drop slot', slot: 'old' }, { facts } as unknown as StepContext)
  assert.equal(await leader.sql('SELECT slot_name FROM pg_replication_slots'), 'other')
})
