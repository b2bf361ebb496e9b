import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { newAuthority, newServerCertificate } from '../../system/x509.ts'
import type { Texts } from '../core/kinds/parts.ts'
import { isCertificateUsable, nextCertificateFiles } from './renewal.ts'

const until = (day: string) => ({ fromMs: Date.parse('2030-01-01'), untilMs: Date.parse(day) })
const authority = await newAuthority('orders CA', until('2060-01-01'))
const hosts = ['orders', 'orders.shop.svc']
const { certificate } = await newServerCertificate(authority, hosts, until('2031-01-01'))

test('the CA certificate is marked as a CA and the server certificate is not, and an expiry date after 2049 is encoded correctly', () => {
  const [ca, server] = [new X509Certificate(authority.certificate), new X509Certificate(certificate)]
  assert.deepEqual([ca.ca, server.ca, server.checkIssued(ca)], [true, false, true])
  assert.equal(Date.parse(ca.validTo), Date.parse('2060-01-01'))
})

test('a certificate is renewed near its expiry, for a new host name, for a new CA, and when it cannot be parsed', async () => {
  const wanted = { authority: authority.certificate, hosts, nowMs: Date.parse('2030-08-01') }
  assert(isCertificateUsable(certificate, wanted))
  assert(!isCertificateUsable(certificate, { ...wanted, nowMs: Date.parse('2030-10-01') }))
  assert(!isCertificateUsable(certificate, { ...wanted, hosts: [...hosts, 'orders-repl'] }))
  assert(
    !isCertificateUsable(certificate, {
      ...wanted,
      authority: (await newAuthority('orders CA', until('2060-01-01'))).certificate,
    }),
  )
  assert(!isCertificateUsable('rubbish', wanted))
})

const issuedBy = (issuer: typeof authority) => async (): Promise<Texts> => ({
  'tls.crt': (await newServerCertificate(issuer, hosts, until('2032-01-01'))).certificate,
})

test('a certificate near its expiry is renewed at once, by the CA that clients trust', async () => {
  const files = { 'tls.crt': certificate, 'ca.crt': authority.certificate }
  const wanted = { authority: authority.certificate, hosts, nowMs: Date.parse('2030-10-01') }
  const renewed = { ...files, ...(await nextCertificateFiles(files, wanted, issuedBy(authority))) }
  assert(isCertificateUsable(renewed['tls.crt'], wanted))
  assert.equal(renewed['ca.crt'], authority.certificate)
  assert.equal(await nextCertificateFiles(renewed, wanted, issuedBy(authority)), null)
})

test('a new CA is trusted for 15 minutes before it signs the certificate, and the old CA for 15 minutes after that', async () => {
  const next = await newAuthority('orders CA', until('2060-01-01'))
  let files: Texts = { 'tls.crt': certificate, 'ca.crt': authority.certificate }
  const names = { old: authority.certificate, new: next.certificate }
  const states: string[] = []
  for (const minute of [0, 14, 15, 29, 30, 60]) {
    const wanted = { authority: next.certificate, hosts, nowMs: Date.parse('2030-02-01') + minute * 60_000 }
    files = { ...files, ...(await nextCertificateFiles(files, wanted, issuedBy(next))) }
    const trusted = Object.entries(names).flatMap(([name, pem]) => (files['ca.crt']?.includes(pem) ? [name] : []))
    states.push(`${isCertificateUsable(files['tls.crt'] ?? '', wanted) ? 'new' : 'old'} of ${trusted.join('+')}`)
  }
  const [before, after] = ['old of old+new', 'new of old+new']
  assert.deepEqual(states, [before, before, after, after, 'new of new', 'new of new'])
})
