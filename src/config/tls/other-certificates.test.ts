import assert from 'node:assert/strict'
import { test } from 'node:test'
import { newAuthority } from '../../system/x509.ts'
import { judgeTrustFiles, trustFiles } from './other-certificates.ts'

const NOW = Date.UTC(2030, 0, 1)
const DAY = 86_400_000
const lasting = async (days: number): Promise<string> =>
  (await newAuthority(`for ${days}`, { fromMs: NOW - 400 * DAY, untilMs: NOW + days * DAY })).certificate

test('client certificates and CA files are reported before they expire, but not an expired CA in a bundle that has a valid one', async () => {
  const files = trustFiles({
    etcd3: { cert: '/etcd.crt', cacert: '/bundle.crt' },
    ctl: { cacert: '/ca.crt', certfile: '/unreadable.crt' },
    postgresql: { authentication: { replication: { sslcert: '/replicator.crt', sslrootcert: 'system' } } },
  })
  const texts = new Map([
    ['/etcd.crt', (await lasting(10)) + (await lasting(900))],
    ['/bundle.crt', (await lasting(-5)) + (await lasting(900))],
    ['/ca.crt', await lasting(20)],
    ['/replicator.crt', await lasting(-1)],
  ])
  const { findings, expiries } = judgeTrustFiles(files, texts, NOW)
  assert.deepEqual(
    findings.map(({ key, message }) => `${key}: ${message}`),
    [
      'ctl.cacert: the certificate in /ca.crt expires on 2030-01-21 00:00 UTC',
      'etcd3.cert: the certificate in /etcd.crt expires on 2030-01-11 00:00 UTC',
      'postgresql.authentication.replication.sslcert: the certificate in /replicator.crt expired on 2029-12-31 00:00 UTC',
    ],
  )
  assert.equal(expiries.get('/bundle.crt'), NOW + 900 * DAY)
})
