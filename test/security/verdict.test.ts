import assert from 'node:assert/strict'
import { test } from 'node:test'
import { judge, type Observations } from './verdict.ts'

const HELD: Observations = {
  primaries: ['n1'],
  timelines: [1, 1],
  acknowledged: 1000,
  lost: 0,
  longestGapMs: 300,
  healthChecksMs: Array.from({ length: 200 }, () => 3),
  agentMb: 80,
  breaches: [],
}

test('the verdict of a security test has no complaint if the cluster kept its primary, its rows and quick health checks during the attack', () => {
  assert.deepEqual(judge(HELD), [])
})

test('with --untimed the verdict accepts a slow health check, but complains of an unanswered one', () => {
  const complaints = judge({ ...HELD, healthChecksMs: [3, 101, null] }, { untimed: true })
  assert.deepEqual(complaints, ['1 health checks had no answer'])
})

const CASES: readonly (readonly [string, Partial<Observations>, RegExp])[] = [
  ['a lost row', { lost: 1 }, /1 of 1000 acknowledged rows are lost/],
  ['a failover', { primaries: ['n1', 'n2'], timelines: [1, 2] }, /the primary moved: n1, n2/],
  ['two failovers that ended on the original primary', { timelines: [1, 3] }, /timeline 1, then 3/],
  ['no writes at all', { acknowledged: 0 }, /no write was acknowledged/],
  ['an agent that uses too much memory', { agentMb: 251 }, /251 MB/],
  ['an unanswered health check', { healthChecksMs: [...HELD.healthChecksMs, null] }, /1 health checks had no answer/],
  ['slow health checks', { healthChecksMs: [3, 101, 3] }, /1 of 3 health checks took longer/],
  ['a security breach that the attack has recorded', { breaches: ['a password was read'] }, /a password was read/],
]
for (const [what, difference, complaint] of CASES) {
  test(`the verdict complains of ${what}`, () => {
    assert.match(judge({ ...HELD, ...difference }).join('\n'), complaint)
  })
}
