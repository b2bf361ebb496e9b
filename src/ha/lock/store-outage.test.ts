import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scene } from '../testing/scene.ts'

test('a problem that begins during a DCS outage is recorded in the journal, although no member key can be written', async (t) => {
  const scene = new Scene()
  scene.primary().answers.load = 'unknown'
  scene.problems.report('raft_storage', 'no space left')
  const record = t.mock.method(scene.ha.journal, 'record')
  await scene.cycle()
  const noted = record.mock.calls.map((call) => call.arguments[0]).find(({ what }) => what === 'problems')
  assert.deepEqual(noted?.detail, { texts: ['no space left'], codes: ['raft_storage'] })
})
