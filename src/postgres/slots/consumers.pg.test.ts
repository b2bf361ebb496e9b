import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { TestMember } from '../../../test/support/member.ts'
import { Herd } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import type { SlotRecords } from '../../cluster/keys/logical-slots.ts'
import { NO_STATUS, withSlotRecords } from '../../cluster/keys/status.ts'
import { version } from '../../cluster/keys/stored.ts'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { printLsn } from '../../cluster/wal/lsn.ts'

const never = new AbortController().signal
const herd = new Herd()
let primary: TestMember
let stored: SlotRecords = {}

before(async () => {
  await leaveRoot()
  primary = await herd.primary('node-1', { parameters: { wal_level: 'logical' } })
})
after(() => herd.removeAll())

/**
 * Runs the slot management of `count` leader cycles, with `document` as the dynamic configuration. `ttlMs` is also how long an unmanaged slot may
 * be unused.
 */
async function cycles(count: number, document: JsonObject, { ttlMs = 600_000, isDcsWritable = true } = {}) {
  const settings = { ...clusterSettings({ member_slots_ttl: 0, ...document }, DEFAULT_TIMING), ttlMs }
  for (let i = 0; i < count; i++) {
    const config = { document, valid: true, version: version('1') }
    const view = { ...EMPTY_VIEW, config, status: { ...NO_STATUS, ...withSlotRecords(stored) } }
    primary.sql.forgetObservation()
    const seen = await primary.sql.observe(never)
    assert.ok(seen.kind === 'observed')
    if (isDcsWritable) stored = primary.slots.recordsToPublish(stored, { view, settings }, seen.observation)
    await primary.slots.sync(view, settings, never)
  }
}

const create = (name: string) => primary.ask(`SELECT pg_create_logical_replication_slot('${name}', 'pgoutput')`)
const drop = (name: string) => primary.ask(`SELECT pg_drop_replication_slot('${name}')`)
const has = (name: string) => primary.ask(`SELECT count(*) = 1 FROM pg_replication_slots WHERE slot_name = '${name}'`)
const problem = (code: string) => primary.problems.list.find((one) => one.code === code)?.text ?? ''
const configuring = (name: string) => ({ slots: { [name]: { database: 'postgres', plugin: 'pgoutput' } } })

function acknowledging(name: string): JsonObject {
  const record = stored[name]
  assert.ok(record)
  return { acknowledged_slot_gaps: { [name]: printLsn(record.lsn) } }
}

test('an unconfigured logical slot is kept with a warning, and is dropped if it is unused and crowds the disk, but only once its slot gap is recorded in the DCS', async () => {
  await create('debezium')
  await cycles(3, {})
  assert.equal(await has('debezium'), true)
  assert.match(problem('slot_unmanaged'), /A failover loses .*: debezium$/)
  await cycles(3, {}, { ttlMs: 0 })
  assert.deepEqual([await has('debezium'), problem('slot_gap')], [true, ''], 'the disk has room')
  primary.walKeeper.crowdingSlot = 'debezium'
  await cycles(3, {})
  assert.equal(await has('debezium'), true, 'it was used a moment ago')
  await cycles(3, {}, { ttlMs: 0, isDcsWritable: false })
  assert.equal(await has('debezium'), true)
  await cycles(3, {}, { ttlMs: 0 })
  assert.equal(await has('debezium'), false)
  assert.equal(problem('slot_unmanaged'), '')
  assert.match(problem('slot_gap'), /debezium has a gap .* the agent dropped it/)

  primary.walKeeper.crowdingSlot = null
  await create('debezium')
  await cycles(3, {}, { ttlMs: 0 })
  assert.equal(await has('debezium'), true, 'the gap of its predecessor does not end a new one')
  assert.match(problem('slot_gap'), /debezium/)
  await cycles(1, acknowledging('debezium'))
  assert.deepEqual([problem('slot_gap'), stored], ['', {}])
  await drop('debezium')
})

test('a configured slot that is dropped by hand gets a slot gap, and is created again once that gap is acknowledged', async () => {
  const document = configuring('orders')
  await cycles(3, document)
  await drop('orders')
  await cycles(2, document)
  assert.match(problem('slot_gap'), /orders has a gap .* somebody dropped it/)
  assert.equal(await has('orders'), false)
  await cycles(4, { ...document, ...acknowledging('orders') })
  assert.deepEqual([problem('slot_gap'), await has('orders')], ['', true])
  await cycles(2, {})
  assert.deepEqual([problem('slot_gap'), await has('orders')], ['', false], 'removing the entry drops it')
})

test('a configured slot that is dropped and created again between two cycles gets a slot gap', async () => {
  const document = configuring('items')
  await cycles(3, document)
  await drop('items')
  await create('items')
  await cycles(4, document)
  assert.match(problem('slot_gap'), /items has a gap .* somebody dropped it/)
  await cycles(4, { ...document, ...acknowledging('items') })
  assert.deepEqual([problem('slot_gap'), await has('items')], ['', true])
})
