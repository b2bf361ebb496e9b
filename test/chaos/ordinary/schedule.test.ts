import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Rng } from '../../simulation/engine/random.ts'
import { type FaultName, type PlannedFault, planRound, QUICK_START_FAULTS } from '../plan.ts'
import { JOB_NAMES, ordinaryRounds, SPREAD_MS, STATE_NAMES } from './schedule.ts'

const WITHOUT_OPERATOR = QUICK_START_FAULTS.filter((kind) => kind !== 'rebuild-majority')

function schedule(seed: string, length: number, kinds: readonly FaultName[] = WITHOUT_OPERATOR) {
  const rng = new Rng(seed)
  const next = ordinaryRounds(rng.fork('ordinary'))
  return Array.from({ length }, () => next(planRound(rng, 1, kinds)))
}

test('the same seed makes the same rounds, and another seed makes different ones', () => {
  assert.deepEqual(schedule('17', 40), schedule('17', 40))
  assert.notDeepEqual(schedule('17', 40), schedule('18', 40))
})

test('every state comes once before any comes twice, and eight rounds have every kind of maintenance', () => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const rounds = schedule(String(seed), STATE_NAMES.length)
    assert.deepEqual(new Set(rounds.map(({ state }) => state)), new Set(STATE_NAMES))
    assert.deepEqual(new Set(rounds.slice(0, 8).map(({ job }) => job?.kind)), new Set([...JOB_NAMES, undefined]))
  }
})

test('a seed has the same faults with ordinary states as without them, and the same times between them', () => {
  const fromFirst = (faults: readonly PlannedFault[]) =>
    faults.map((fault) => (fault.isAfterPrevious ? fault : { ...fault, atMs: fault.atMs - (faults[0]?.atMs ?? 0) }))
  const rng = new Rng('1')
  for (const { faults } of schedule('1', 200, QUICK_START_FAULTS))
    assert.deepEqual(fromFirst(faults), fromFirst(planRound(rng, 1, QUICK_START_FAULTS)))
})

test('maintenance begins shortly before or after the first fault, and never before the state', () => {
  const leads = schedule('1', 200).flatMap(({ job, faults: [first] }) => {
    assert.ok((job?.atMs ?? 0) >= 0)
    return job && first ? [first.atMs - job.atMs] : []
  })
  assert.ok(leads.every((ms) => Math.abs(ms) <= SPREAD_MS))
  assert.ok(leads.some((ms) => ms > SPREAD_MS / 2) && leads.some((ms) => ms < -SPREAD_MS / 2))
})

test('a round that destroys a majority of the disks starts from a whole cluster, and has no maintenance', () => {
  for (const { state, job } of schedule('1', 20, ['rebuild-majority'])) assert.deepEqual([state, job], ['whole', null])
})
