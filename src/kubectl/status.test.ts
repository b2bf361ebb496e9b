import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../cluster/text/json.ts'
import { statusText } from './status.ts'

function pod(name: string, role: string, timeline: number, ready = 'True'): JsonObject {
  const annotations = { status: JSON.stringify({ role, state: 'running', timeline }) }
  return { metadata: { name, annotations }, status: { conditions: [{ type: 'Ready', status: ready }] } }
}

function shown(...pods: readonly JsonObject[]): string {
  const status = { PostgresClusterStatus: 'Running', reason: '2 of 2 members run', currentPrimary: 'db-0' }
  return statusText({ cluster: { metadata: { name: 'db' }, status }, pods, backups: [], nowMs: 0 })
}

test('after a failover that the operator has missed, one primary is listed and the status is called stale', () => {
  const text = shown(pod('db-0', 'primary', 1), pod('db-1', 'primary', 2))
  assert.match(text, /stale: it names db-0 as the primary, but db-1 is/)
  assert.match(text, /db-0 +\| former primary +\| unknown/)
  assert.match(text, /db-1 +\| primary +\| running/)
})

test("a cluster's status is called stale if it says Running while a pod is not ready, and not if all pods are ready", () => {
  assert.match(shown(pod('db-0', 'primary', 1), pod('db-1', 'replica', 1, 'False')), /stale: pod db-1 is not ready/)
  assert.doesNotMatch(shown(pod('db-0', 'primary', 1), pod('db-1', 'replica', 1)), /stale/)
})

test('two primaries on one timeline are both shown', () => {
  assert.doesNotMatch(shown(pod('db-0', 'primary', 2), pod('db-1', 'primary', 2)), /former/)
})

test('the output shows the conditions Writable and NodesHealthy with their messages when they are Unknown', () => {
  const conditions = ['Writable', 'NodesHealthy'].map((type) => ({ type, status: 'Unknown', message: 'why' }))
  const status = { PostgresClusterStatus: 'Running', observedGeneration: 1, phase: 'Healthy', conditions }
  const cluster: JsonObject = { metadata: { name: 'db', generation: 1 }, status }
  assert.match(
    statusText({ cluster, pods: [], backups: [], nowMs: 0 }),
    /^Writable is unknown: why\nNodesHealthy is unknown: why$/m,
  )
})
