import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterStateOf } from '../state.ts'
import { factsOf } from '../testing/scenes.ts'

const HOUR_MS = 3_600_000
const NOW = 1_800_000_000_000

function notes(phase: string, hoursAgo: number): readonly string[] {
  const replicas = { n3: { way: 'copied', why: 'it lacks base/5/16400', at: NOW - hoursAgo * HOUR_MS } }
  const facts = factsOf({ keys: { config: { upgrade_in_place: { phase, replicas } } } })
  const members = facts.members.map((one) => ({ ...one, report: one.report && { ...one.report, wallMs: NOW } }))
  return clusterStateOf({ ...facts, members })
    .problems.filter(({ reason }) => reason === 'replica_upgraded')
    .map(({ severity, member, text }) => `${severity} ${member}: ${text}`)
}

test('status says for a day which way a replica has taken in an upgrade, unless that was rolled back', () => {
  for (const phase of ['upgraded', 'finished'])
    assert.deepEqual(notes(phase, 23), [
      'note n3: it takes a whole copy for the new version, because it lacks base/5/16400',
    ])
  assert.deepEqual([notes('finished', 25), notes('returned', 1)], [[], []])
})
