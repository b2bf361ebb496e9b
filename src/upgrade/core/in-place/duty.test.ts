import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Duty, type DutyFacts, dutyOf, isListSpent } from './duty.ts'
import { type InPlacePhase, type InPlaceRecord, inPlaceRecordOf, withInPlaceRecord } from './record.ts'

const RECORD: InPlaceRecord = {
  step: 3,
  phase: 'converting',
  old: { major: 15, binDir: null, system: 'old' },
  new: { major: 17, binDir: '/opt/17', system: 'new' },
  leader: 'db1',
  kept: 'db3',
  ready: ['db3'],
  reason: null,
}
const FACTS = {
  lockOwner: 'db1',
  leaderRuns: true,
  isPaused: false,
  clusterSystem: 'new',
  ownSystem: 'old',
  isPrepared: true,
  hasWorkFolder: false,
  isRejoining: false,
}
const BACK = { lockOwner: 'db3', clusterSystem: 'old', ownSystem: 'new' }

/**
 * The actions whose names do not explain them:
 * - `serve`: run the usual HA cycle. `prepare`: the same, on the leader while the upgrade is being prepared.
 * - `promise`: a replica records that it has the new programs and will not take over during the conversion.
 * - `settle files`: make either the old or the upgraded cluster the data directory, and remove the upgrade's work folder.
 * - `keep the way back`: stay stopped with the old data, so that a rollback remains possible.
 */
const CASES: readonly (readonly [InPlacePhase, string, Partial<DutyFacts>, Duty['kind']])[] = [
  ['preparing', 'db1', {}, 'prepare'],
  ['preparing', 'db2', {}, 'serve'],
  ['converting', 'db1', {}, 'convert'],
  ['converting', 'db1', { isPrepared: false, hasWorkFolder: true }, 'abort'],
  ['converting', 'db1', { isPaused: true }, 'abort'],
  ['converting', 'db2', {}, 'promise'],
  ['converting', 'db3', {}, 'wait'],
  ['converting', 'db3', { lockOwner: null }, 'abort'],
  ['called off', 'db1', { hasWorkFolder: true }, 'settle files'],
  ['starting', 'db1', { ownSystem: 'new', lockOwner: null }, 'lead'],
  ['starting', 'db1', { ownSystem: null }, 'stay down'],
  ['starting', 'db2', { lockOwner: null }, 'stay down'],
  ['upgraded', 'db2', {}, 'link or copy'],
  ['upgraded', 'db2', { leaderRuns: false }, 'stay down'],
  ['upgraded', 'db2', { clusterSystem: 'old' }, 'stay down'],
  ['upgraded', 'db2', { isPaused: true }, 'stay down'],
  ['upgraded', 'db2', { ownSystem: 'foreign' }, 'serve'],
  ['upgraded', 'db3', { lockOwner: null }, 'keep the way back'],
  ['finished', 'db3', {}, 'link or copy'],
  ['finished', 'db3', { isRejoining: true }, 'serve'],
  ['returning', 'db1', { ownSystem: 'new' }, 'stay down'],
  ['returning', 'db3', {}, 'lead'],
  ['returning', 'db3', { ownSystem: null }, 'stay down'],
  ['returned', 'db1', BACK, 'put data aside'],
  ['returned', 'db2', BACK, 'delete data'],
]

for (const [phase, name, facts, expected] of CASES)
  test(`in the phase "${phase}" of an upgrade in place that db1 leads and in which db3 keeps the old data for a rollback, the next action of ${name} is "${expected}" (facts that differ from the default: ${JSON.stringify(facts)})`, () => {
    assert.equal(dutyOf({ ...FACTS, name, record: { ...RECORD, phase }, ...facts }).kind, expected)
  })

test('an upgrade record is read as it was written, and is ignored if the new system identifier is missing or equals the old one', () => {
  assert.deepEqual(inPlaceRecordOf(withInPlaceRecord({}, RECORD)), RECORD)
  for (const system of [null, 'old'])
    assert.equal(inPlaceRecordOf(withInPlaceRecord({}, { ...RECORD, new: { ...RECORD.new, system } })), null)
})

test('the list of links is kept until the upgrade is finished and each replica has noted its way', () => {
  const replicas = { db3: { way: 'linked', why: '', at: 1 } } as const
  assert.equal(isListSpent({ ...RECORD, phase: 'finished', replicas }), true)
  assert.equal(isListSpent({ ...RECORD, phase: 'upgraded', replicas }), false)
  assert.equal(isListSpent({ ...RECORD, phase: 'finished', replicas, ready: ['db2', 'db3'] }), false)
  assert.equal(isListSpent({ ...RECORD, phase: 'finished' }), false)
})
