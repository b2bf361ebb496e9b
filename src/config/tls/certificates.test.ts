import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { newAuthority, newServerCertificate } from '../../system/x509.ts'
import { certificateUses, judgeCertificates } from './certificates.ts'

const DAY = 86_400_000
const NOW = Date.parse('2030-01-01T00:00:00Z')
const lasting = (from: number, until: number) => ({ fromMs: NOW + from * DAY, untilMs: NOW + until * DAY })
const NAMES = ['db1', '192.0.2.11', 'localhost']
const CA = await newAuthority('orders CA', lasting(-1000, 1000))

const verified = { sslmode: 'verify-full', sslrootcert: '/ca.crt' }
const POSTGRESQL = {
  listen: '0.0.0.0:5432',
  connect_address: '192.0.2.11:5432',
  authentication: { superuser: verified, replication: verified },
  parameters: { ssl: 'on', ssl_cert_file: '/s.crt', ssl_key_file: '/s.key' },
}
const DOCUMENT: JsonObject = {
  restapi: { connect_address: '192.0.2.11:8008', certfile: '/s.crt', keyfile: '/s.key' },
  ctl: { cacert: '/ca.crt' },
  raft: { cert: '/s.crt', key: '/s.key', cacert: '/ca.crt' },
  postgresql: POSTGRESQL,
}

async function judge({ names = NAMES, validity = lasting(-1000, 500), ca = CA, files = {}, document = DOCUMENT } = {}) {
  const { certificate, key } = await newServerCertificate(ca, names, validity)
  const texts = new Map(Object.entries({ '/s.crt': certificate, '/s.key': key, '/ca.crt': ca.certificate, ...files }))
  const { findings, expiries } = judgeCertificates(certificateUses(document), texts, NOW)
  return { said: findings.map(({ kind, message }) => `${kind}: ${message}`), expiries }
}

test('good certificates give no finding, and their expiry dates are listed by file', async () => {
  const { said, expiries } = await judge()
  assert.deepEqual(said, [])
  assert.deepEqual(Object.fromEntries(expiries), { '/s.crt': NOW + 500 * DAY, '/ca.crt': NOW + 1000 * DAY })
})

test('a certificate or a CA that expires within 30 days gets one finding', async () => {
  assert.deepEqual((await judge({ validity: lasting(-1000, 31) })).said, [])
  assert.deepEqual((await judge({ validity: lasting(-1000, 30) })).said, [
    'expiry: the certificate in /s.crt expires on 2030-01-31 00:00 UTC',
  ])
  assert.deepEqual((await judge({ ca: await newAuthority('old', lasting(-1000, 1)) })).said, [
    'expiry: the certificate in /ca.crt expires on 2030-01-02 00:00 UTC',
  ])
})

test('a short-lived certificate is reported only in the last quarter of its validity', async () => {
  assert.deepEqual((await judge({ validity: lasting(-60, 30) })).said, [])
  assert.equal((await judge({ validity: lasting(-70, 20) })).said.length, 1)
})

test('an expired certificate is an error if the members verify it, and otherwise only an expiry finding', async () => {
  const validity = lasting(-1000, -1)
  assert.deepEqual((await judge({ validity })).said, [
    'error: the certificate in /s.crt expired on 2029-12-31 00:00 UTC',
  ])
  assert.match(
    (await judge({ validity, document: { restapi: { certfile: '/s.crt', keyfile: '/s.key' } } })).said.join(),
    /^expiry: .* expired on/,
  )
})

test('a certificate without the host names that verify-full checks is an error', async () => {
  assert.match(
    (await judge({ names: ['db1', '192.0.2.11'] })).said.join(),
    /^error: \/s.crt is not valid for localhost; its names are DNS:db1/,
  )
  assert.match(
    (await judge({ names: ['db1'] })).said.join('\n'),
    /^error: \/s.crt is not valid for localhost and 192.0.2.11/m,
  )
  const bySocket = { ...DOCUMENT, postgresql: { ...POSTGRESQL, use_unix_socket: true } }
  assert.deepEqual((await judge({ names: ['192.0.2.11'], document: bySocket })).said, [])
})

test('a wrong key, a wrong CA and a file without a certificate are reported', async () => {
  const other = await newAuthority('orders CA', lasting(-1000, 1000))
  assert.deepEqual((await judge({ files: { '/s.key': other.key } })).said, ['error: /s.key is not the key of /s.crt'])
  assert.deepEqual((await judge({ files: { '/ca.crt': other.certificate } })).said, [
    'possible: /s.crt is not signed by a CA in /ca.crt',
  ])
  assert.match((await judge({ files: { '/s.crt': 'nonsense' } })).said.join(), /holds no certificate in PEM format/)
})

test('an expired CA in the CA file is not reported if another CA in that file has signed the certificate', async () => {
  const expired = await newAuthority('old', lasting(-1000, -1))
  assert.deepEqual((await judge({ files: { '/ca.crt': expired.certificate + CA.certificate } })).said, [])
})
