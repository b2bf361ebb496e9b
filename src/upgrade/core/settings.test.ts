import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { parseUpgradeRecord } from './record.ts'
import { withoutUpgradeSettings, withUpgrade } from './settings.ts'

const slots = { shop: 'matriarch_upgrade_1' }
const RECORD = { peer: 'orders-17', step: 1, clients: 'old', isMoving: false, isFinished: false, slots } as const
const delay = (value: string): JsonObject => ({ postgresql: { parameters: { wal_writer_delay: value } } })

function afterUpgrade(before: JsonObject, meanwhile: JsonObject = {}): JsonObject {
  const { upgrade, ...during } = withUpgrade(before, RECORD)
  return withoutUpgradeSettings({ ...during, ...meanwhile }, parseUpgradeRecord(upgrade) ?? assert.fail())
}

test("at the end of an upgrade, the settings that the upgrade added are removed, and the user's settings are kept", () => {
  for (const before of [{ ttl: 30 }, { slots: { cdc: { type: 'physical' } } }, delay('10ms'), delay('1s')])
    assert.deepEqual(afterUpgrade(before), before)
  assert.deepEqual(afterUpgrade({}, delay('50ms')), delay('50ms'))
})
