import assert from 'node:assert/strict'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Instant } from '../../cluster/time.ts'
import { systemClock } from '../../system/clock.ts'
import { type ApiOutcome, failureAt, succeeded } from '../api.ts'
import { objectOf } from '../core/kubernetes.ts'
import { Lease } from '../lease.ts'
import { serveVitals } from './server.ts'
import { Vitals } from './vitals.ts'

async function serving(t: TestContext) {
  const time = { nowMs: 0 }
  const vitals = new Vitals({ now: () => time.nowMs as Instant })
  const server = await serveVitals('127.0.0.1:0', vitals)
  t.after(() => server.close())
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const ask = async (path: string, method = 'GET'): Promise<string> => {
    const response = await fetch(`http://${address}${path}`, { method })
    return `${response.status} ${await response.text()}`
  }
  return { time, vitals, address, ask }
}

/** Makes one attempt to take the Lease, which the API server answers with `outcome`. */
async function claim(vitals: Vitals, outcome: ApiOutcome): Promise<void> {
  const end = new AbortController()
  const quiet = (): void => {}
  const log = { debug: quiet, info: quiet, warning: quiet, error: quiet, critical: quiet }
  const get = () => Promise.resolve(outcome as ApiOutcome<never>)
  const clock = { ...systemClock, sleep: () => Promise.resolve(end.abort()) }
  const api = { get, create: get, merge: get }
  const lease = new Lease({ api, clock, log, identity: 'a', vitals }, { namespace: 'n', name: 'l' })
  await lease.whileHeld(() => Promise.resolve(), end.signal)
}

test('/readyz succeeds while the operator can read its Lease, even if another operator holds it, and /healthz succeeds even if it cannot', async (t) => {
  const { vitals, ask } = await serving(t)
  assert.match(await ask('/readyz'), /^503 the operator has not read its Lease yet/)
  await claim(vitals, succeeded(objectOf('Lease', { spec: { holderIdentity: 'b' } })))
  assert.equal(await ask('/readyz'), '200 ok\n')
  await claim(vitals, failureAt({ kind: 'Lease', name: 'l' }, 'leases are forbidden', 403))
  assert.match(await ask('/readyz'), /^503 .*leases are forbidden/)
  assert.equal(await ask('/healthz'), '200 ok\n')
  await claim(vitals, succeeded({}))
  assert.equal(await ask('/readyz?verbose'), '200 ok\n')
})

test('/healthz and /readyz fail if the operator has not tried to take or renew its Lease for more than five minutes', async (t) => {
  const { time, vitals, ask } = await serving(t)
  vitals.recordLeaseAttempt(null)
  time.nowMs = 301_000
  for (const path of ['/healthz', '/readyz']) assert.match(await ask(path), /^503 .* for 301 s/)
})

test('the metrics list clusters only while the operator holds the Lease, and drop those that are gone', async (t) => {
  const { vitals, ask } = await serving(t)
  const cluster = (namespace: string, word: string, status: string): JsonObject => ({
    metadata: { namespace, name: 'shop' },
    status: { PostgresClusterStatus: word, conditions: [{ type: 'Re"ady', status }] },
  })
  const samples = async (name: string): Promise<readonly string[]> =>
    (await ask('/metrics'))
      .split('\n')
      .flatMap((line) => line.split(new RegExp(`^matriarch_operator_${name}`))[1] ?? [])
  await vitals.whileHoldingLease(async () => {
    vitals.recordCluster(cluster('a', 'Running', 'True'), false)
    vitals.recordCluster(cluster('b', 'Invalid', 'False'), false)
    vitals.recordCluster(cluster('c', '', 'Unknown'), false)
    for (const namespace of ['d', 'e']) vitals.recordCluster(cluster(namespace, 'Running', 'True'), false)
    vitals.recordCluster(cluster('d', 'Running', 'True'), true)
    vitals.forgetClusters('e')
    vitals.countReconcile(1500, true)
    vitals.countListFailure('Backup')
    assert.deepEqual(await samples('leader'), [' 1'])
    assert.deepEqual(
      (await samples('clusters')).filter((one) => !one.endsWith(' 0')),
      ['{status="Creating"} 1', '{status="Running"} 1', '{status="Invalid"} 1'],
    )
    assert.deepEqual(await samples('cluster_condition'), [
      '{namespace="a",cluster="shop",condition="Re\\"ady"} 1',
      '{namespace="b",cluster="shop",condition="Re\\"ady"} 0',
    ])
  })
  assert.deepEqual([await samples('leader'), await samples('cluster')], [[' 0'], []])
  assert.deepEqual(await samples('reconcile'), ['s_total 1', '_seconds_total 1.5', '_errors_total 1'])
  assert.deepEqual(await samples('list_failures_total'), ['{kind="Backup"} 1'])
})

test('an invalid OPERATOR_LISTEN or a port in use fails with the reason, an unknown path gets 404, and a POST gets 405', async (t) => {
  const { vitals, address, ask } = await serving(t)
  for (const wrong of ['8080', '127.0.0.1:70000', 'tcp://127.0.0.1:80'])
    await assert.rejects(serveVitals(wrong, vitals), /OPERATOR_LISTEN is ".*": expected :PORT or HOST:PORT/)
  await assert.rejects(serveVitals(address, vitals), /OPERATOR_LISTEN is ".*": .*EADDRINUSE/)
  assert.match(await ask('/'), /^404 expected \/healthz/)
  assert.match(await ask('/metrics', 'POST'), /^405/)
})
