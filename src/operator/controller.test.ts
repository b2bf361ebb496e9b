import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '../../test/support/manual-clock.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { aborted } from '../ports/clock.ts'
import { type KubernetesApi, succeeded } from './api.ts'
import { Controller } from './controller.ts'
import { asKind } from './core/kubernetes.ts'
import { DEFAULT_SETTINGS as settings } from './core/settings.ts'
import { Vitals } from './health/vitals.ts'
import { Predecessors } from './origin/predecessors.ts'
import type { Reconciler } from './reconciler.ts'

const log = { debug: () => {}, info: () => {}, warning: () => {}, error: () => {}, critical: () => {} }

/** The pod's IP address is the name of its node, so that the fake probe knows the node. */
const pod = (name: string, node: string, labels: JsonObject): JsonObject => ({
  metadata: { namespace: 'a', name, uid: `uid of ${name}`, labels },
  spec: { nodeName: node },
  status: { podIP: node, conditions: [{ type: 'Ready', status: 'True' }] },
})
const pooler = (name: string, node: string): JsonObject =>
  pod(`${name}-${node}`, node, { application: 'db-connection-pooler', 'connection-pooler': name })

/** The node `lost` loses power, and Kubernetes reports nothing. @returns what the operator does in the next 8 s */
async function afterPowerLoss(t: TestContext) {
  const clock = new ManualClock()
  const done = { reconciled: new Set<string>(), deleted: [] as unknown[], events: [] as JsonObject[] }
  const clusters = ['shop', 'billing'].map((name) => ({ metadata: { namespace: 'a', name, uid: name } }))
  const members = [
    pod('shop-0', 'lost', { 'cluster-name': 'shop' }),
    pod('billing-0', 'up', { 'cluster-name': 'billing' }),
  ]
  const poolers = ['shop-pooler-repl', 'foreign-pooler'].flatMap((name) => [pooler(name, 'lost'), pooler(name, 'up')])
  const api: Partial<KubernetesApi> = {
    listOrFailure: async ({ kind, labels }) => {
      const pods = labels?.['application'] === 'db-connection-pooler' ? poolers : members
      const items = kind === 'Pod' ? pods : kind === 'postgresql' ? clusters : []
      return { revision: '1', items: items.map((item) => asKind(kind, item)) }
    },
    watch: (_kind, _at, _tell, signal) => aborted(signal).then(() => 'ended' as const),
    delete: async ({ name }, _, options) => {
      done.deleted.push([name, options?.uid])
      return succeeded({})
    },
    create: async (object) => {
      done.events.push(object)
      return succeeded(object)
    },
  }
  const reconciler: Partial<Reconciler> = {
    predecessors: new Predecessors(),
    reconcile: async ({ name }) => {
      done.reconciled.add(name)
      return null
    },
  }
  let hasPower = true
  const probe = async (ip: string, signal: AbortSignal): Promise<boolean> =>
    hasPower || ip !== 'lost' || (await aborted(signal)) !== null
  const parts = { api: api as KubernetesApi, reconciler: reconciler as Reconciler, vitals: new Vitals(clock), probe }
  const end = new AbortController()
  t.after(() => end.abort())
  void new Controller({ ...parts, clock, log, settings, namespaces: [''], controllerId: '' }).run(end.signal)
  await clock.advance(10_000)
  done.reconciled.clear()
  hasPower = false
  await clock.advance(8000)
  return done
}

test('a cluster is reconciled within seconds when a node of its members loses power, and no other cluster is', async (t) => {
  assert.deepEqual([...(await afterPowerLoss(t)).reconciled], ['shop'])
})

test('a pooler pod on a node that has lost power is deleted with a Warning, unless another operator manages it', async (t) => {
  const { deleted, events } = await afterPowerLoss(t)
  assert.deepEqual(deleted, [['shop-pooler-repl-lost', 'uid of shop-pooler-repl-lost']])
  assert.match(JSON.stringify(events), /"uid":"shop".*"type":"Warning","reason":"PoolerLost"/)
})
