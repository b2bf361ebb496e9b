import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type StoredValue, version } from '../../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../../cluster/keys/view.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { groupOf } from '../../dcs/snapshot.ts'
import { keepsStrictMode } from './strict-mode.ts'

/** db1 leads, db2 keeps the old data, and `third` is what differs in db3. */
function keeps(third: JsonObject | null, suspends = false): boolean {
  const member = { version: '5.4.0', state: 'running' }
  const keys = Object.entries({
    config: { synchronous_mode: true, synchronous_mode_strict: true },
    'members/db1': member,
    'members/db2': member,
    ...(third && { 'members/db3': { ...member, ...third } }),
  }).map(([key, value]): [string, StoredValue] => [
    key,
    { text: JSON.stringify(value), version: version('1'), session: null },
  ])
  return keepsStrictMode(groupOf(null, viewFromKeys(new Map(keys))), { leader: 'db1', kept: 'db2' }, suspends)
}

test('an upgrade keeps strict mode if it copies a replica, unless its flag says otherwise', () => {
  assert.deepEqual([keeps({}), keeps({}, true)], [true, false])
})

test('it does not where no standby could come, or an agent would suspend it anyway', () => {
  assert.deepEqual([keeps(null), keeps({ tags: { nosync: true } }), keeps({ version: '5.3.0' })], [false, false, false])
})
