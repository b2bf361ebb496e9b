import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../../cluster/keys/view.ts'
import { type Json, printJson } from '../../../cluster/text/json.ts'
import { hasOldPrimaryEnded } from './promise-rule.ts'

test('if the leader in the sync key says that it has stopped, the old primary counts as stopped, unless the timeline reserved for the last promotion never began, so that another member may be the old primary', () => {
  const isOldPrimaryStopped = (keys: Readonly<Record<string, Json>>): boolean => {
    const all = Object.entries({ sync: { leader: 'a', sync_standby: 'b,c,d,e', quorum: 2 }, ...keys })
    const stored = all.map(
      ([key, value]) => [key, { text: printJson(value), version: version('1'), session: null }] as const,
    )
    return hasOldPrimaryEnded(viewFromKeys(new Map(stored)), [{ kind: 'unreachable', name: 'a', stopped: true }])
  }
  const history = [[1, 100, 'no recovery target specified']]
  assert.equal(isOldPrimaryStopped({}), true)
  assert.equal(isOldPrimaryStopped({ status: { optime: 1, timeline: 2 }, history }), true)
  assert.equal(isOldPrimaryStopped({ status: { optime: 1, timeline: 2 } }), false)
  assert.equal(isOldPrimaryStopped({ status: { optime: 1, timeline: 3 }, history }), false)
})
