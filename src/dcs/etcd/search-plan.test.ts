import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EndpointSource } from './options.ts'
import { planSearch } from './search-plan.ts'

function candidates(source: Partial<EndpointSource>): readonly string[] {
  return planSearch({ srv: null, srvSuffix: null, urls: [], host: null, ...source })
    .flatMap((step) => step.candidates)
    .map((one) => (one.kind === 'urls' ? one.urls.join() : `${one.kind} ${one.protocol} ${one.name}`))
}

test('the SRV records of the setting "srv" are tried before "hosts", and "host" is ignored if "hosts" is set', () => {
  const host = { protocol: 'http', name: 'h', port: 1 } as const
  assert.deepEqual(candidates({ srv: 'x.org', srvSuffix: 'east', urls: ['http://a:1'], host }), [
    'client record https _etcd-client-ssl-east._tcp.x.org',
    'client record http _etcd-client-east._tcp.x.org',
    'client record https _etcd-ssl-east._tcp.x.org',
    'client record http _etcd-east._tcp.x.org',
    'peer record https _etcd-server-ssl-east._tcp.x.org',
    'peer record http _etcd-server-east._tcp.x.org',
    'http://a:1',
  ])
})

test('a host that is an IP address is not resolved', () => {
  for (const name of ['192.0.2.1', '[::1]'])
    assert.deepEqual(candidates({ host: { protocol: 'http', name, port: 1 } }), [`http://${name}:1`])
})
