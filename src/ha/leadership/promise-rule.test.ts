import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../cluster/keys/view.ts'
import { type Json, printJson } from '../../cluster/text/json.ts'
import { hasOldPrimaryEnded } from './promise-rule.ts'

test('a stop of the leader in the sync key proves that the old primary has stopped, unless a reserved timeline has not begun and so that leader may never have been promoted', () => {
  const hasEnded = (keys: Readonly<Record<string, Json>>): boolean => {
    const all = Object.entries({ sync: { leader: 'a', sync_standby: 'b,c,d,e', quorum: 2 }, ...keys })
    const stored = all.map(
      ([key, value]) => [key, { text: printJson(value), version: version('1'), session: null }] as const,
    )
    return hasOldPrimaryEnded(viewFromKeys(new Map(stored)), [{ kind: 'unreachable', name: 'a', stopped: true }])
  }
  const history = [[1, 100, 'no recovery target specified']]
  assert.equal(hasEnded({}), true)
  assert.equal(hasEnded({ status: { optime: 1, timeline: 2 }, history }), true)
  assert.equal(hasEnded({ status: { optime: 1, timeline: 2 } }), false)
  assert.equal(hasEnded({ status: { optime: 1, timeline: 3 }, history }), false)
})
