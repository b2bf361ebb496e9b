import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { isRolling, poolerRollout, waitForPoolerPodEnd } from './pooler-rollout.ts'

const deployment = (status: JsonObject): JsonObject => ({
  metadata: { name: 'shop-pooler', generation: 2 },
  status: { observedGeneration: 2, replicas: 3, updatedReplicas: 1, readyReplicas: 2, ...status },
})
const EXCEEDED = { type: 'Progressing', status: 'False', reason: 'ProgressDeadlineExceeded' }

test("a pooler is in a rolling update while it has a pod of an old template, or while Kubernetes has not yet observed the Deployment's latest generation", () => {
  assert.equal(isRolling(deployment({})), true)
  assert.equal(isRolling(deployment({ replicas: 2, updatedReplicas: 2, observedGeneration: 1 })), true)
  assert.equal(isRolling(deployment({ replicas: 2, updatedReplicas: 2 })), false)
})

test('a pooler whose pods all have the current template but are not ready, as during a long restore, is not in a rolling update, even after its progress deadline', () => {
  const status = { replicas: 2, updatedReplicas: 2, readyReplicas: 0, conditions: [EXCEEDED] }
  assert.equal(isRolling(deployment(status)), false)
})

test("a new pooler pod that does not run is reported at once, and the wait for it is overdue after the Deployment's progress deadline", () => {
  const containerStatuses = [{ state: { waiting: { reason: 'ErrImagePull', message: 'not found' } } }]
  const pods: JsonObject[] = [
    { metadata: { name: 'old' } },
    { metadata: { name: 'new' }, status: { containerStatuses } },
  ]
  const cause = 'pod new does not run: ErrImagePull: not found'
  assert.deepEqual(poolerRollout(deployment({}), pods), {
    kind: 'wait',
    reason: `the rolling update of shop-pooler is not complete: ${cause}`,
    isOverdue: false,
  })
  assert.deepEqual(poolerRollout(deployment({ conditions: [EXCEEDED] }), pods), {
    kind: 'wait',
    reason: `the rolling update of shop-pooler is stuck: ${cause}`,
    isOverdue: true,
  })
})

test("an exceeded progress deadline from the Deployment's previous generation does not make the rolling update to a new template overdue", () => {
  assert.equal(poolerRollout(deployment({ observedGeneration: 1, conditions: [EXCEEDED] }), []).isOverdue, false)
})

test('the wait for an old pooler pod to terminate is overdue a minute after its grace period has ended', () => {
  const deletionTimestamp = '2026-01-01T00:05:00Z'
  const at = (seconds: number, metadata: JsonObject) =>
    waitForPoolerPodEnd(
      { metadata: { name: 'old', ...metadata }, spec: { nodeName: 'n1', containers: [] } },
      'lacks a password',
      Date.parse(deletionTimestamp) + seconds * 1000,
    )
  assert.equal(at(3600, {}).isOverdue, false)
  assert.equal(at(60, { deletionTimestamp }).isOverdue, false)
  assert.equal(at(61, { deletionTimestamp }).isOverdue, true)
  assert.match(at(61, { deletionTimestamp }).reason, /^pod old lacks a password, .* if node n1 is lost/)
})

test('the status quotes a parameter that the PgBouncer of a new pod does not know', () => {
  const message =
    'UTC [7] ERROR unknown parameter: pgbouncer/max_db_client_connections\nUTC [7] FATAL cannot load config file\n'
  const lastState = { terminated: { exitCode: 1, message } }
  const container = { name: 'pooler', state: { waiting: { reason: 'CrashLoopBackOff' } }, lastState }
  const pod: JsonObject = { status: { containerStatuses: [container] } }
  const { reason } = poolerRollout(deployment({}), [pod])
  assert.match(
    reason,
    /container pooler has ended \(exit code 1\): ERROR unknown parameter: pgbouncer\/max_db_client_connections$/,
  )
})
