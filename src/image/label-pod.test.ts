import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { FakeKubernetes } from '../../test/support/fake-kubernetes.ts'
import { ROLES } from '../cluster/instance.ts'
import { later } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'
import { systemClock } from '../system/clock.ts'
import { labellingFor, labelPod } from './label-pod.ts'
import type { Environment } from './variables.ts'

const POD = '/api/v1/namespaces/databases/pods/orders-0'
const ENDPOINTS = '/api/v1/namespaces/databases/endpoints/orders'

/** Each sleep of this clock returns at once and advances it by a minute, so that a test reaches the deadline in a few requests. */
function skippingClock(): Clock {
  let skippedMs = 0
  return {
    now: () => later(systemClock.now(), skippedMs),
    wallMs: () => systemClock.wallMs(),
    sleep: async () => {
      skippedMs += 60_000
    },
    deadline: (at, parent) => systemClock.deadline(later(at, 60_000 - skippedMs), parent),
  }
}

interface Pod {
  readonly api: FakeKubernetes
  readonly call: (action: string, role: string, more?: Environment) => Promise<string | null>
}

async function startPod(t: TestContext): Promise<Pod> {
  const folder = await mkdtemp(join(tmpdir(), 'mt-label-'))
  const api = new FakeKubernetes()
  await api.start()
  t.after(async () => {
    api.close()
    await rm(folder, { recursive: true })
  })
  api.patch(POD, {})
  const env = {
    KUBECONFIG: api.kubeconfig(folder),
    POD_NAMESPACE: 'databases',
    POD_IP: '192.0.2.11',
    HOSTNAME: 'orders-0',
  }
  return {
    api,
    call: (action, role, more) => labelPod({ action, role, scope: 'orders' }, { ...env, ...more }, skippingClock()),
  }
}

test("a pod gets the label that Spilo's Services select, and the cluster's Endpoints get the primary's address", async (t) => {
  const { api, call } = await startPod(t)
  let failures = 1
  api.fault = () => (failures-- > 0 ? { status: 503 } : undefined)
  const tell = async (action: string, role: string): Promise<unknown> => {
    assert.equal(await call(action, role), null)
    return api.object(POD)?.metadata.labels
  }
  assert.deepEqual(await tell('on_start', 'replica'), { 'spilo-role': 'replica' })
  // The Endpoints object does not exist yet, and that must not fail the callback.
  assert.deepEqual(await tell('on_role_change', 'primary'), { 'spilo-role': 'master' })
  api.patch(ENDPOINTS, {})
  assert.deepEqual(await tell('on_role_change', 'primary'), { 'spilo-role': 'master' })
  const subset = { addresses: [{ ip: '192.0.2.11' }], ports: [{ name: 'postgresql', port: 5432 }] }
  assert.deepEqual(api.object(ENDPOINTS)?.['subsets'], [subset])
  assert.deepEqual(await tell('on_stop', 'primary'), {})
  assert.equal(await call('on_start', 'replica', { HOSTNAME: 'unknown' }), 'status 404')
})

test("the callback of a demoted member does not overwrite the new primary's address in the Endpoints", async (t) => {
  const { api, call } = await startPod(t)
  const subsets = [{ addresses: [{ ip: '192.0.2.12' }] }]
  api.patch(ENDPOINTS, { subsets })
  assert.equal(await call('on_role_change', 'demoted'), null)
  assert.deepEqual(api.object(ENDPOINTS)?.['subsets'], subsets)
  assert.deepEqual(api.object(POD)?.metadata.labels, { 'spilo-role': 'demoted' })
})

test('only a primary or a standby leader writes its address into the Endpoints, and not when it stops', () => {
  const takers = (action: string): readonly string[] =>
    ROLES.filter((role) => labellingFor({ action, role }, {}).takesEndpoints)
  // `promoted` is not in the result, because the agent passes that role to a callback as `primary`.
  assert.deepEqual(takers('on_start'), ['primary', 'standby_leader'])
  assert.deepEqual(takers('on_role_change'), ['primary', 'standby_leader'])
  assert.deepEqual(takers('on_stop'), [])
})

test('KUBERNETES_LEADER_LABEL_VALUE and KUBERNETES_STANDBY_LEADER_LABEL_VALUE set the role label, and an empty value means the default', () => {
  const label = (role: string, env: Environment): unknown => labellingFor({ action: 'on_start', role }, env).label
  const env = { KUBERNETES_LEADER_LABEL_VALUE: 'writer', KUBERNETES_STANDBY_LEADER_LABEL_VALUE: 'relay' }
  assert.equal(label('primary', env), 'writer')
  assert.equal(label('standby_leader', env), 'relay')
  assert.equal(label('standby_leader', { ...env, KUBERNETES_STANDBY_LEADER_LABEL_VALUE: '' }), 'master')
})

test('labelling the pod is not retried after status 403, is retried until the deadline after 429, and in both cases the Endpoints are not touched', async (t) => {
  const { api, call } = await startPod(t)
  api.fault = () => ({ status: 403 })
  assert.equal(await call('on_start', 'primary'), 'status 403')
  assert.deepEqual(api.requests, [`PATCH ${POD}`])
  api.fault = () => ({ status: 429 })
  assert.equal(await call('on_start', 'primary'), 'status 429')
  assert.ok(api.requests.length > 2)
  assert.ok(api.requests.every((request) => request === `PATCH ${POD}`))
})

test("if a leader cannot update the Endpoints, the callback reports the cause: the API's status or a missing POD_IP", async (t) => {
  const { api, call } = await startPod(t)
  api.fault = ({ path }) => (path === ENDPOINTS ? { status: 403 } : undefined)
  assert.equal(await call('on_start', 'primary'), 'status 403 (Endpoints orders)')
  assert.match((await call('on_start', 'primary', { POD_IP: '' })) ?? '', /^POD_IP is not set/)
})
