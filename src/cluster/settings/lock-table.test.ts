import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../text/json.ts'
import { needsMoreLocks, withDoubledLocks } from './lock-table.ts'

const dynamic = (parameters: JsonObject): JsonObject => ({ ttl: 30, postgresql: { use_slots: true, parameters } })

test('only a cluster that is created on PostgreSQL 19 or later, or is upgraded from before 19 to such a version, needs a higher max_locks_per_transaction', () => {
  assert.deepEqual([needsMoreLocks(null, 19), needsMoreLocks(12, 20)], [true, true])
  assert.deepEqual([needsMoreLocks(null, 18), needsMoreLocks(17, 18), needsMoreLocks(19, 20)], [false, false, false])
})

test('withDoubledLocks doubles the default max_locks_per_transaction, doubles a configured value only in the mode "any value", and keeps the letter case of the configured name', () => {
  assert.deepEqual(withDoubledLocks({}, 'default only'), {
    postgresql: { parameters: { max_locks_per_transaction: 128 } },
  })
  const chosen = dynamic({ Max_Locks_Per_Transaction: '100', work_mem: '4MB' })
  assert.equal(withDoubledLocks(chosen, 'default only'), chosen)
  assert.deepEqual(withDoubledLocks(chosen, 'any value'), dynamic({ Max_Locks_Per_Transaction: 200, work_mem: '4MB' }))
})
