import assert from 'node:assert/strict'
import { copyFileSync, readFileSync } from 'node:fs'
import https from 'node:https'
import type { AddressInfo } from 'node:net'
import { after, before, test } from 'node:test'
import { type Certificates, makeCertificates } from '../../test/support/certificates.ts'
import { systemClock as clock } from '../../test/support/real.ts'
import { later } from '../cluster/time.ts'
import { createHttpClient } from './client.ts'
import { loadTls, NO_TLS_FILES, type TlsClientFiles, type Verification } from './tls.ts'

let certificates: Certificates
const servers: https.Server[] = []
const urls = { good: '', misnamed: '', strict: '' }

before(async () => {
  certificates = makeCertificates()
  const ca = readFileSync(certificates.ca)
  urls.good = await serve(certificates.server, {})
  urls.misnamed = await serve(certificates.misnamed, {})
  urls.strict = await serve(certificates.server, { ca, requestCert: true, rejectUnauthorized: true })
})
after(() => {
  for (const server of servers) server.close()
  certificates.remove()
})

async function serve(pair: { cert: string; key: string }, options: https.ServerOptions): Promise<string> {
  const files = { cert: readFileSync(pair.cert), key: readFileSync(pair.key) }
  const server = https.createServer({ ...files, ...options }, (_request, response) => response.end('secure'))
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function ask(url: string, files: Partial<TlsClientFiles>, verification: Verification): Promise<string> {
  const client = createHttpClient(
    { tls: () => loadTls({ ...NO_TLS_FILES, ...files }, verification), userAgent: 't' },
    clock,
  )
  const limits = { deadline: later(clock.now(), 5000), signal: new AbortController().signal }
  const answer = await client.request({ method: 'GET', url }, limits)
  client.close()
  return answer.kind === 'response' ? answer.body : answer.reason
}

test('full verification requires a trusted CA and the right host name', async () => {
  const { ca, stranger } = certificates
  assert.equal(await ask(urls.good, { cacert: ca }, 'full'), 'secure')
  assert.match(await ask(urls.good, { cacert: stranger.cert }, 'full'), /certificate|issuer|self/)
  assert.match(await ask(urls.good, {}, 'full'), /certificate|issuer|self/)
  assert.match(await ask(urls.misnamed, { cacert: ca }, 'full'), /does not match|altnames/)
})

test('chain verification ignores the host name, but still requires a trusted CA', async () => {
  const { ca, stranger } = certificates
  assert.equal(await ask(urls.misnamed, { cacert: ca }, 'chain'), 'secure')
  assert.match(await ask(urls.misnamed, { cacert: stranger.cert }, 'chain'), /certificate|issuer|self/)
})

test('without verification any certificate is accepted', async () => {
  assert.equal(await ask(urls.misnamed, {}, 'none'), 'secure')
})

test('a client certificate works with its key in a separate file, in the same file, or encrypted with a password', async () => {
  const { ca, client, lockedKey } = certificates
  assert.equal(await ask(urls.strict, { cacert: ca, cert: client.cert, key: client.key }, 'full'), 'secure')
  assert.equal(await ask(urls.strict, { cacert: ca, cert: client.both }, 'full'), 'secure')
  const locked = { cacert: ca, cert: client.cert, key: lockedKey.key }
  assert.equal(await ask(urls.strict, { ...locked, keyPassword: lockedKey.password }, 'full'), 'secure')
  const wrong = await ask(urls.strict, { ...locked, keyPassword: 'guess' }, 'full')
  assert.notEqual(wrong, 'secure')
  assert.ok(!wrong.includes('guess'))
  assert.notEqual(await ask(urls.strict, { cacert: ca }, 'full'), 'secure')
})

test("a server is trusted if cacert is the certificate that signed the server's certificate", async () => {
  // This also covers a REST server whose self-signed certificate is configured as the CA.
  assert.equal(await ask(urls.good, { cacert: certificates.ca }, 'full'), 'secure')
})

test('the error for a TLS file that cannot be read names the file and the cause', async () => {
  assert.equal(await ask(urls.good, { cacert: '/no/such/ca' }, 'full'), 'cannot read /no/such/ca: ENOENT')
  assert.match(
    await ask(urls.good, { cacert: certificates.ca, cert: certificates.server.key }, 'full'),
    /PEM|no start line|key/i,
  )
})

test('each new connection uses the current certificate and key files, but the previous pair as long as the current two do not match', async (t) => {
  const { ca, stranger, client: renewed } = certificates
  const files = { ...NO_TLS_FILES, cacert: ca, cert: `${ca}.live-cert`, key: `${ca}.live-key` }
  const client = createHttpClient({ tls: () => loadTls(files, 'full'), userAgent: 't' }, clock)
  t.after(() => client.close())
  const connects = async (): Promise<boolean> => {
    const limits = { deadline: later(clock.now(), 5000), signal: new AbortController().signal }
    const request = { method: 'GET', url: urls.strict, headers: { connection: 'close' } } as const
    return (await client.request(request, limits)).kind === 'response'
  }
  assert.equal(await connects(), false, 'the files are missing')
  copyFileSync(stranger.cert, files.cert)
  copyFileSync(stranger.key, files.key)
  assert.equal(await connects(), false, 'the server rejects this certificate')
  copyFileSync(renewed.cert, files.cert)
  copyFileSync(renewed.key, files.key)
  assert.equal(await connects(), true, 'the renewed certificate is used')
  copyFileSync(stranger.cert, files.cert)
  assert.equal(await connects(), true, 'half a renewal changes nothing')
})
