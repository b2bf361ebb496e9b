import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { parseKubernetesOptions } from './options.ts'

const LABELS = { application: 'patroni' }

test('3.7 if the kubernetes section sets only labels, every other setting gets its default', () => {
  const parsed = parseKubernetesOptions({ labels: LABELS })
  assert.ok(parsed.kind === 'options')
  assert.deepEqual(parsed.options, {
    namespace: 'default',
    labels: LABELS,
    scopeLabel: 'cluster-name',
    role: {
      label: 'role',
      leader: 'primary',
      follower: 'replica',
      standbyLeader: 'primary',
      temporary: null,
      bootstrap: {},
    },
    useEndpoints: false,
    podIp: null,
    ports: [{ port: 5432 }],
    bypassService: false,
    cacert: null,
    context: null,
    retriable: [],
  })
})

test('3.7 booleans, numbers and lists may be given as text, and the variables that Kubernetes sets in every pod are ignored', () => {
  const parsed = parseKubernetesOptions({
    labels: { application: 'spilo', version: 15 },
    use_endpoints: 'true',
    pod_ip: '10.0.0.1',
    ports: [{ name: 'postgresql', port: '5432' }, { port: 6432 }],
    retriable_http_codes: '429, 502',
    // These settings come from variables such as KUBERNETES_SERVICE_HOST, which Kubernetes sets in every pod.
    service_host: '10.0.0.1',
    port: 'tcp://10.0.0.1:443',
  })
  assert.ok(parsed.kind === 'options')
  const { labels, useEndpoints, ports, retriable } = parsed.options
  assert.deepEqual(
    { labels, useEndpoints, ports, retriable },
    {
      labels: { application: 'spilo', version: '15' },
      useEndpoints: true,
      ports: [{ name: 'postgresql', port: 5432 }, { port: 6432 }],
      retriable: [429, 502],
    },
  )
})

test('3.7 an invalid setting is reported with its key', () => {
  const table: readonly [JsonObject, string][] = [
    [{}, 'kubernetes.labels'],
    [{ labels: 'patroni' }, 'kubernetes.labels'],
    [{ labels: LABELS, ports: 5432 }, 'kubernetes.ports'],
    [{ labels: LABELS, ports: [{ port: 0 }] }, 'kubernetes.ports'],
    [{ labels: LABELS, retriable_http_codes: [200] }, 'kubernetes.retriable_http_codes'],
    [{ labels: LABELS, bootstrap_labels: 'yes' }, 'kubernetes.bootstrap_labels'],
  ]
  for (const [section, key] of table) {
    const parsed = parseKubernetesOptions(section)
    assert.deepEqual(parsed.kind === 'problems' && parsed.problems.map((one) => one.key), [key])
  }
})
