import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { judgeWord, type WordFacts } from './cluster-word.ts'

const FOR_POD = { kind: 'wait', reason: 'a pod', isForPods: true } as const
const REFUSED = { ...FOR_POD, patienceMs: 60_000 }

/**
 * Simulates a series of reconciles, and returns the `PostgresClusterStatus` after each.
 * @param first the `PostgresClusterStatus` before the first reconcile
 * @param moments the time of each reconcile in seconds, and how the cluster then differs from a healthy one
 */
function words(first: string, ...moments: readonly (readonly [number, Partial<WordFacts>])[]): string {
  let previous: JsonObject = { PostgresClusterStatus: first, observedGeneration: 1 }
  const calm = { generation: 1, hasFailed: false, activity: null, isDown: false }
  const judged = moments.map(([seconds, changes]) => {
    const facts = { ...calm, isDisrupted: false, isHandingOver: false, previous, ...changes }
    const { word, stalledSince } = judgeWord(facts, new Date(seconds * 1000).toISOString())
    previous = { PostgresClusterStatus: word, observedGeneration: facts.generation, stalledSince }
    return word
  })
  return judged.join(' ')
}

test('while it serves no clients, a new cluster stays Creating and an updating one becomes UpdateFailed, and neither is Running', () => {
  assert.equal(words('', [0, { isDown: true }], [900, { isDown: true }], [901, {}]), 'Creating Creating Running')
  assert.equal(words('Updating', [0, { isDown: true }], [100, { isDown: true }]), 'Updating UpdateFailed')
})

test('an outage or a missing member that the operator did not cause makes the cluster SyncFailed, even if a reconcile fails or the manifest changes meanwhile', () => {
  for (const fault of [{ isDown: true }, { activity: FOR_POD }, { isDown: true, hasFailed: true }])
    assert.equal(
      words('Running', [0, fault], [900, { ...fault, generation: 2 }], [901, {}]),
      'SyncFailed SyncFailed Running',
    )
  assert.equal(words('Updating', [0, { activity: FOR_POD, isDisrupted: true }]), 'SyncFailed')
})

test('a replacement pod that does not run makes the cluster UpdateFailed after a minute, and a revert of the manifest ends that', () => {
  const [step, stuck] = [{ activity: 'step' }, { activity: REFUSED }] as const
  assert.equal(
    words('Running', [0, step], [5, stuck], [64, stuck], [65, stuck], [70, step], [75, stuck], [80, {}]),
    'Updating Updating Updating UpdateFailed Updating Updating Running',
  )
})

test('the only member gets longer to start than to crash', () => {
  const starting = { isDown: true, activity: REFUSED }
  const crashed = { isDown: true, activity: { ...REFUSED, hasCrashed: true } }
  assert.equal(words('Updating', [0, starting], [99, starting], [100, starting]), 'Updating Updating UpdateFailed')
  assert.equal(words('Updating', [0, starting], [59, crashed], [60, crashed]), 'Updating Updating UpdateFailed')
})

test("a cluster stays Updating during a long copy of a member's data, and that time does not count toward the deadline for a pod that is stuck later", () => {
  const [copy, stuck] = [{ activity: FOR_POD }, { activity: REFUSED }]
  assert.equal(words('Updating', [0, stuck], [9, copy], [9000, copy], [9001, stuck]), 'Updating '.repeat(4).trim())
})

test('a missing pod after a requested switchover or a change of the manifest makes the cluster Updating, not SyncFailed', () => {
  for (const cause of [{ isHandingOver: true }, { generation: 2 }])
    assert.equal(
      words('Running', [0, { activity: FOR_POD, ...cause }], [2, { activity: FOR_POD }]),
      'Updating Updating',
    )
})
