import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MemberPod, RolloutStep } from '../core/steps/rollout.ts'
import { withReplacementCheck } from './successor.ts'

const REFUSAL = 'serviceaccount "gone" not found'
const scope = {
  manifest: { namespace: 'a' },
  api: { dryRunCreate: async () => ({ kind: 'refused', reason: REFUSAL }) },
} as unknown as Parameters<typeof withReplacementCheck>[0]

/** Asks to replace a pod in a namespace that would refuse its replacement. */
function replace(readiness: Pick<MemberPod, 'isReady' | 'isServerReady'>): Promise<RolloutStep> {
  const identity = { name: 'db-0', uid: 'u', ordinal: 0 }
  const pod = { ...identity, isCurrent: false, isEnding: false, isOnDrainedNode: false, trouble: null, ...readiness }
  return withReplacementCheck(
    scope,
    { kind: 'replace', pod, reason: 'it is outdated' },
    { wanted: {}, replicas: 1 },
    [],
  )
}

test('the operator keeps a pod whose PostgreSQL container is ready if Kubernetes would refuse the new pod, even while a sidecar crashes', async () => {
  for (const isReady of [true, false]) {
    const step = await replace({ isReady, isServerReady: true })
    assert.ok(step.kind === 'wait')
    assert.equal(step.reason, `pod db-0 stays. Kubernetes would not create the pods: ${REFUSAL}`)
  }
})

test('the operator replaces a pod whose PostgreSQL container is not ready, even if Kubernetes would refuse the new pod', async () => {
  assert.equal((await replace({ isReady: false, isServerReady: false })).kind, 'replace')
})
