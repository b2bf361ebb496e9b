import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { newAuthority, newServerCertificate } from './x509.ts'

const validity = { fromMs: Date.parse('2030-01-01T00:00:00.123Z'), untilMs: Date.parse('2060-01-01T00:00:00.123Z') }

test('a certificate is valid for each form of an IP address', async () => {
  const addresses = ['192.0.2.1', '::1', '2001:db8::', '2001:db8:0:1::a', '::ffff:192.0.2.1']
  const { certificate } = await newServerCertificate(await newAuthority('CA', validity), addresses, validity)
  const parsed = new X509Certificate(certificate)
  assert.deepEqual(
    addresses.map((address) => parsed.checkIP(address)),
    addresses,
  )
})

test('a name stays one common name, whatever characters it has, and the dates have whole seconds', async () => {
  const { certificate } = await newAuthority('#a, O=ü "b"', validity)
  const parsed = new X509Certificate(certificate)
  assert.deepEqual({ ...parsed.toLegacyObject().subject }, { CN: '#a, O=ü "b"' })
  assert.deepEqual([parsed.validFrom, parsed.validTo], ['Jan  1 00:00:00 2030 GMT', 'Jan  1 00:00:00 2060 GMT'])
  assert.equal(certificate, parsed.toString())
})
