import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { newAuthority, newServerCertificate } from '../../system/x509.ts'
import { isFit } from './certificates.ts'

const until = (day: string) => ({ fromMs: Date.parse('2030-01-01'), untilMs: Date.parse(day) })
const authority = newAuthority('orders CA', until('2060-01-01'))
const hosts = ['orders', 'orders.shop.svc']
const { certificate } = newServerCertificate(authority, hosts, until('2031-01-01'))

test('only the authority may sign, and its end after 2049 is read as it was meant', () => {
  const [ca, server] = [new X509Certificate(authority.certificate), new X509Certificate(certificate)]
  assert.deepEqual([ca.ca, server.ca, server.checkIssued(ca)], [true, false, true])
  assert.equal(Date.parse(ca.validTo), Date.parse('2060-01-01'))
})

test('a certificate is renewed near its end, for a new name, for a new authority, and when it is none', () => {
  const wanted = { authority: authority.certificate, hosts, nowMs: Date.parse('2030-08-01') }
  assert(isFit(certificate, wanted))
  assert(!isFit(certificate, { ...wanted, nowMs: Date.parse('2030-10-01') }))
  assert(!isFit(certificate, { ...wanted, hosts: [...hosts, 'orders-repl'] }))
  assert(!isFit(certificate, { ...wanted, authority: newAuthority('orders CA', until('2060-01-01')).certificate }))
  assert(!isFit('rubbish', wanted))
})
