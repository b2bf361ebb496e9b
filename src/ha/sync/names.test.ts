import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scene } from '../testing/scene.ts'

test('an assignment is told once, by whoever writes it, and only if it is one', async () => {
  const s = new Scene().config({ synchronous_mode: true, synchronous_mode_strict: true }).primary()
  await s.cycle()
  assert.ok(s.did('names __patroni_strict_sync_replica_placeholder__'))
  assert.ok(!s.said('Assigning synchronous_standby_names'), s.log.join('\n'))
})
