import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SlotFact } from '../../ports/postgres-sql.ts'
import { isSlotOfCitus } from './plan.ts'

test('10.7 the slots that Citus creates to move or split shards are recognized by name, plugin and database, and no other slot is taken for one of them', () => {
  const isLeft = (name: string, plugin: string, database = 'shop', type = 'logical'): boolean =>
    isSlotOfCitus({ name, plugin, database, type } as SlotFact, 'shop')
  assert.ok(isLeft('citus_shard_move_slot_1_20', 'pgoutput'))
  assert.ok(isLeft('citus_shard_move_slot_1_20_0', 'pgoutput'))
  assert.ok(isLeft('citus_shard_split_slot_1_20_3', 'citus'))
  assert.ok(!isLeft('citus_shard_split_slot_1_20_3', 'pgoutput'))
  assert.ok(!isLeft('citus_shard_move_slot_1_20', 'pgoutput', 'other'))
  for (const name of ['citus_shard_move_slot_1', 'citus_shard_move_slot_01_2', 'citus_shard_move_slot_1_2_3_4', 'x'])
    assert.ok(!isLeft(name, 'pgoutput'), name)
  assert.equal(isSlotOfCitus({ name: 'citus_shard_move_slot_1_20' } as SlotFact, null), false)
})
