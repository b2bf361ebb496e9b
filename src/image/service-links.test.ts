import assert from 'node:assert/strict'
import { test } from 'node:test'
import { imageConfiguration } from './configuration.ts'
import { withoutServiceLinks } from './service-links.ts'
import type { Environment } from './variables.ts'

const FACTS = {
  hostName: 'orders-0',
  address: '192.0.2.11',
  memoryMb: 8000,
  processors: 8,
  majors: ['17'],
  libraries: { 17: [] },
  hasWalG: true,
  dataMajor: null,
  nowMs: 0,
}

const linksOf = (service: string, ip = '192.0.2.9'): Environment => ({
  [`${service}_SERVICE_HOST`]: ip,
  [`${service}_SERVICE_PORT`]: '5432',
  [`${service}_SERVICE_PORT_SQL_TLS`]: '5432',
  [`${service}_PORT`]: `tcp://${ip}:5432`,
  [`${service}_PORT_5432_TCP`]: `tcp://${ip}:5432`,
  [`${service}_PORT_5432_TCP_PROTO`]: 'tcp',
  [`${service}_PORT_5432_TCP_PORT`]: '5432',
  [`${service}_PORT_5432_TCP_ADDR`]: ip,
})
const MEMBER = { SCOPE: 'orders', PGPASSWORD_SUPERUSER: 'one', PGPASSWORD_STANDBY: 'two', ...linksOf('KUBERNETES') }
const SERVICES =
  'STANDBY CLONE PGBACKREST PGBACKREST_EXPORTER STANDBY_PGBACKREST WALG AWS SSH ETCD PATRONI_ETCD3 KUBERNETES_DASHBOARD LOG_PORT_SERVICE_X'

test("the variables that Kubernetes sets for the Services of a namespace never change a member's configuration, whatever the Services are named", () => {
  for (const own of [MEMBER, { ...MEMBER, WAL_S3_BUCKET: 'backups', AWS_REGION: 'eu-central-1' }]) {
    const alone = imageConfiguration(own, FACTS)
    assert.equal(alone.kind, 'files')
    for (const service of SERVICES.split(' '))
      for (const ip of ['192.0.2.9', '2001:db8::9'])
        assert.deepEqual(imageConfiguration(withoutServiceLinks({ ...own, ...linksOf(service, ip) }), FACTS), alone)
  }
})

test("removing the variables of Services keeps the user's variables, even those with the same name, and the variables for the API server", () => {
  const own = { ...MEMBER, STANDBY_HOST: 'source', STANDBY_PORT: '5433', SSH_PORT: '22' }
  assert.deepEqual(withoutServiceLinks({ ...linksOf('STANDBY'), ...own }), own)
})
