import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scene } from './testing/scene.ts'

test('a server that does not answer keeps its last role, so a slow primary is not demoted and a silent replica is not promoted', async () => {
  const primary = new Scene().primary()
  primary.server.reachable = false
  assert.equal((await primary.cycle()).rule, 'leader-with-lock')
  assert.ok(
    primary.said(
      'WARNING PostgreSQL did not answer whether it is in recovery, so the agent assumes its last known role',
    ),
  )
  assert.ok(!primary.did('stop'))
  const replica = new Scene().leader(null)
  replica.server.reachable = false
  assert.equal((await replica.cycle()).rule, 'follow-not-healthiest')
  assert.ok(!replica.did('acquire'))
})

test('a server that is not running does not count as a primary, whatever its last role was', async () => {
  const s = new Scene().primary().stopped('in production')
  s.answers.load = 'unknown'
  assert.equal((await s.cycle()).rule, 'store-inaccessible')
})
