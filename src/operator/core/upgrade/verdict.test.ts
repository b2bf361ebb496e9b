import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { InPlacePhase, InPlaceRecord } from '../../../upgrade/core/in-place/record.ts'
import { isStepSafeInUpgrade, judgeUpgrade, type UpgradeFacts } from './verdict.ts'

const RAISED: UpgradeFacts = {
  namespace: 'shop',
  name: 'orders',
  wantedMajor: 17,
  runningMajor: 15,
  consent: '',
  record: null,
  system: '1',
  primary: 'orders-0',
  candidates: ['orders-1', 'orders-2'],
  hasWayBack: true,
  isSettled: true,
  instances: 3,
  isInWindow: true,
  statistics: null,
  hasWalG: false,
  isStrict: false,
  obstacle: null,
  reservation: null,
}

const at = (phase: InPlacePhase): InPlaceRecord => ({
  step: 7,
  phase,
  old: { major: 15, binDir: null, system: '1' },
  new: { major: 17, binDir: null, system: '2' },
  leader: 'orders-0',
  kept: 'orders-2',
  ready: [],
  reason: null,
})

/** Returns the phase that the operator would write, or else the kind of the verdict. */
function outcome(facts: Partial<UpgradeFacts>): string {
  const verdict = judgeUpgrade({ ...RAISED, ...facts })
  return (verdict.kind === 'under way' && verdict.nextRecord?.phase) || verdict.kind
}

test('an upgrade begins when the version is raised and the cluster is healthy', () => {
  assert.equal(outcome({}), 'preparing')
  assert.equal(outcome({ isSettled: false }), 'nothing')
  assert.equal(outcome({ isInWindow: false }), 'under way')
  assert.equal(outcome({ wantedMajor: 15 }), 'nothing')
  assert.equal(outcome({ wantedMajor: 14, consent: 'begin-0' }), 'refused')
  assert.equal(outcome({ obstacle: 'a standby', consent: 'begin-0' }), 'refused')
})

test("an upgrade needs the user's consent if no replica can keep the old data, if the settings demand it, or after an earlier attempt", () => {
  for (const doubt of [{ candidates: [], instances: 1 }, { reservation: 'off' }]) {
    assert.equal(outcome(doubt), 'refused')
    assert.equal(outcome({ ...doubt, consent: 'begin-0' }), 'preparing')
  }
  for (const record of [at('called off'), at('returned')]) {
    assert.equal(outcome({ record, consent: 'begin-0' }), 'refused')
    assert.equal(outcome({ record, consent: 'begin-7' }), 'preparing')
  }
})

test('while no replica streams, an upgrade waits instead of beginning without a copy of the old data', () => {
  assert.equal(outcome({ record: at('called off'), consent: 'begin-7', candidates: [] }), 'under way')
})

test("setting the old version again aborts an upgrade while that loses nothing; a later rollback needs the user's consent and the old data", () => {
  assert.equal(outcome({ record: at('converting'), wantedMajor: 15 }), 'called off')
  const late = { record: at('upgraded'), runningMajor: 17, wantedMajor: 15, consent: 'back-7' }
  assert.equal(outcome(late), 'returning')
  assert.equal(outcome({ ...late, primary: null }), 'returning')
  for (const lack of [{ consent: 'back-3' }, { consent: 'finish-7' }, { hasWayBack: false }, { wantedMajor: 17 }])
    assert.equal(outcome({ ...late, ...lack }), 'under way')
})

test("an upgrade is finished, which rules out a rollback, only with the user's consent and while the new version runs", () => {
  const done = { record: at('upgraded'), runningMajor: 17, consent: 'finish-7' }
  assert.equal(outcome(done), 'finished')
  for (const lack of [{ consent: 'finish-3' }, { primary: null }, { record: at('starting') }])
    assert.equal(outcome({ ...done, ...lack }), 'under way')
})

test('during an upgrade the cluster can be stopped or scaled up but not scaled down, and no switchover is made while the leader converts its data', () => {
  assert.deepEqual(
    [0, 2, 4].map((to) => isStepSafeInUpgrade({ kind: 'scale', to }, at('upgraded'), 3)),
    [true, false, true],
  )
  assert(!isStepSafeInUpgrade({ kind: 'switchover', from: 'a', to: 'b', reason: '' }, at('converting'), 3))
})

test('a table that cannot be analyzed does not keep the user from finishing the upgrade', () => {
  const failing = { record: at('upgraded'), runningMajor: 17, statistics: 'no statistics' }
  assert.equal(outcome(failing), 'under way')
  assert.equal(outcome({ ...failing, consent: 'finish-7' }), 'finished')
})
