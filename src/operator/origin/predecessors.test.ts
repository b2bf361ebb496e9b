import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { Predecessors } from './predecessors.ts'

const SHOP = 'a/shop'
const DELETED = { status: { backup: { last: 'F' } } }

/** Builds a pod. With a `timeline`, the pod is a primary on that timeline. */
function pod(uid: string, phase: string, timeline?: number, nodeName = 'node'): JsonObject {
  const status = JSON.stringify({ role: timeline ? 'primary' : 'replica', timeline: timeline ?? 9 })
  return {
    metadata: { uid, annotations: { status } },
    spec: { nodeName, containers: [{ name: uid }] },
    status: { phase },
  }
}

const RUNNING = [pod('p', 'Running', 3), pod('r', 'Running')]
const ENDED = [pod('p', 'Succeeded', 3), pod('r', 'Succeeded')]

function after(...events: readonly JsonObject[]): Predecessors {
  const seen = new Predecessors()
  for (const event of events)
    if ('spec' in event) seen.onPodEvent(SHOP, event)
    else seen.onClusterDeleted(SHOP, event, 0)
  return seen
}

test('a deleted cluster is recorded as stopped for good when the kubelets report that all its pods have ended, before or after its manifest has gone', () => {
  const expected = { backup: 'F', timeline: 3, pod: { spec: { containers: [{ name: 'p' }] } } }
  assert.deepEqual(after(...RUNNING, ...ENDED, DELETED).ended(SHOP), expected)
  assert.deepEqual(after(...RUNNING, DELETED, ...ENDED, ...ENDED).ended(SHOP), expected)
  assert.deepEqual(after(...RUNNING, pod('x', 'Pending', 0, ''), ...ENDED, DELETED).ended(SHOP), expected)
  assert.equal(after(...RUNNING, ...ENDED, DELETED).ended('b/shop'), null)
})

test("after a switchover during a cluster's deletion, the new primary's timeline is recorded", () => {
  const switched = [pod('r', 'Running', 4), pod('p', 'Running', 3)]
  assert.equal(after(...RUNNING, DELETED, ...switched, ...ENDED).ended(SHOP)?.timeline, 4)
})

const UNPROVEN: Readonly<Record<string, readonly JsonObject[]>> = {
  'is only scaled to zero': [...RUNNING, ...ENDED],
  'had a force-deleted replica': [...RUNNING, pod('p', 'Succeeded', 3), pod('r', 'Running'), DELETED],
  'had its primary on a lost node': [...RUNNING, pod('p', 'Failed', 3), pod('r', 'Succeeded'), DELETED],
  'had a pod force-deleted and replaced long ago': [pod('old', 'Running', 2), ...RUNNING, ...ENDED, DELETED],
  'lost its primary before the operator started': [pod('r', 'Running'), pod('r', 'Succeeded'), DELETED],
  'ended before the operator started': [...ENDED, DELETED],
  'has had a new pod since its deletion': [
    ...RUNNING,
    ...ENDED,
    DELETED,
    pod('new', 'Running'),
    pod('new', 'Succeeded'),
  ],
  'was refused by its backup repository': [...RUNNING, ...ENDED, { status: { backup: {} } }],
}
for (const [what, events] of Object.entries(UNPROVEN))
  test(`a cluster that ${what} is not recorded as stopped for good`, () =>
    assert.equal(after(...events).ended(SHOP), null))

test('the record of a cluster that was deleted two days ago is dropped when another cluster is deleted', () => {
  const seen = after(...RUNNING, ...ENDED, DELETED)
  seen.onClusterDeleted('a/other', DELETED, 2 * 86_400_000)
  assert.equal(seen.ended(SHOP), null)
})
