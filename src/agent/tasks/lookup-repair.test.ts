import assert from 'node:assert/strict'
import { test } from 'node:test'
import { later } from '../../cluster/time.ts'
import { Scene } from '../../ha/testing/scene.ts'
import type { SqlSessions } from '../../postgres/sessions/sql-sessions.ts'
import { lookupRepair } from './lookup-repair.ts'

test('a promoted standby replaces the lookup only when its clients have had ten minutes to connect', async () => {
  const s = new Scene().leader('a').primary()
  await s.cycle()
  const start = s.ha.clock.now()
  let now = start
  const lastObserved = { inRecovery: false }
  const ha = { ...s.ha, clock: { ...s.ha.clock, now: () => now } }
  const job = lookupRepair(ha, { lastObserved } as SqlSessions, () => assert.fail())
  const keyAt = (minutes: number, inRecovery: boolean): string | null | undefined => {
    now = later(start, (minutes - 20) * 60_000)
    lastObserved.inRecovery = inRecovery
    return job.key?.()
  }
  assert.equal(keyAt(0, false), 'primary', 'it has kept its sessions')
  assert.deepEqual([keyAt(1, true), keyAt(2, false), keyAt(10, false), keyAt(11, false)], [null, null, null, 'primary'])
})
