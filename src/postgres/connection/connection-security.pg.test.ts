import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash, createHmac, pbkdf2Sync } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { createServer as createTlsServer } from 'node:tls'
import { Authority, type Certificate } from '../../../test/support/certificates.ts'
import { leaveRoot, newCluster, postgresBinDir, type TestCluster } from '../../../test/support/postgres.ts'
import { LogBook } from '../../../test/support/real.ts'
import type { Config } from '../../config/types.ts'
import { systemClock as clock } from '../../system/clock.ts'
import { sqlConnector } from './connection.ts'
import type { ConnectionKeywords } from './conninfo.ts'
import { PasswordFile } from './password-file.ts'
import { failureText, queryOnce } from './sql.ts'

const PASSWORD = 'correct horse'
let cluster: TestCluster
let authority: Authority
let server: Certificate

before(async () => {
  await leaveRoot()
  authority = new Authority()
  server = authority.signed('server', { extensions: 'subjectAltName=DNS:localhost' })
  cluster = await newCluster()
  const methods = { plain: 'password', hashed: 'md5', trusted: 'trust', certified: 'cert', scram: 'scram-sha-256' }
  const rules = Object.entries(methods).map(
    ([user, method]) => `${method === 'cert' ? 'hostssl' : 'host'} all ${user} samehost ${method}\n`,
  )
  writeFileSync(join(cluster.dataDir, 'pg_hba.conf'), `local all all trust\n${rules.join('')}`)
  await cluster.configure(`ssl = on
ssl_cert_file = '${server.certfile}'
ssl_key_file = '${server.keyfile}'
ssl_ca_file = '${authority.own.certfile}'
ssl_max_protocol_version = 'TLSv1.2'
`)
  await cluster.start()
  for (const user of Object.keys(methods)) {
    const encryption = user === 'hashed' ? 'md5' : 'scram-sha-256'
    await cluster.sql(`SET password_encryption = '${encryption}'; CREATE ROLE ${user} LOGIN PASSWORD '${PASSWORD}'`)
  }
})

after(async () => {
  await cluster?.remove()
  authority?.remove()
})

/** Logs in with these keywords. @returns `tls` or `plain` for the encryption of the session, or else the error text */
async function login(keywords: ConnectionKeywords): Promise<string> {
  const usual = { host: '127.0.0.1', port: String(cluster.port), user: 'scram', password: PASSWORD, dbname: 'postgres' }
  const question = { sql: 'SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()', limitMs: 10_000 }
  const { signal } = new AbortController()
  const outcome = await queryOnce(
    { connector: sqlConnector(clock), clock },
    { ...usual, ...keywords },
    question,
    signal,
  )
  if (outcome.kind !== 'rows') return failureText(outcome)
  return outcome.rows[0]?.['ssl'] ? 'tls' : 'plain'
}

const CASES: readonly (readonly [ConnectionKeywords, RegExp])[] = [
  [{ channel_binding: 'require' }, /^tls$/],
  [{ channel_binding: 'require', sslmode: 'disable' }, /channel_binding=require.*without TLS/],
  [{ channel_binding: 'require', user: 'plain' }, /channel_binding=require.*cleartext/],
  [{ channel_binding: 'require', user: 'hashed' }, /channel_binding=require.*MD5/],
  [{ channel_binding: 'require', user: 'trusted' }, /channel_binding=require.*did not complete/],
  [{ channel_binding: 'required' }, /channel_binding=required: expected one of/],
  [{ require_auth: 'scram-sha-256' }, /^tls$/],
  [{ require_auth: 'md5,none', user: 'trusted' }, /^tls$/],
  [{ require_auth: '!password', user: 'hashed' }, /^tls$/],
  [{ require_auth: '!password', user: 'plain' }, /require_auth.*cleartext/],
  [{ require_auth: 'scram-sha-256', user: 'trusted' }, /require_auth.*did not complete/],
  [{ require_auth: 'md5,!none' }, /require_auth=md5,!none: expected/],
  [{ sslmode: 'require', ssl_min_protocol_version: 'TLSv1.3' }, /protocol version/],
  [{ sslmode: 'require', sslcrldir: '/none' }, /set sslrootcert/],
  [{ sslrootcert: 'system' }, /certificate/],
  [{ sslrootcert: 'system', sslmode: 'require' }, /needs sslmode verify-full/],
  [{ sslrootcert: '/none' }, /^tls$/],
  [{ sslnegotiation: 'direct' }, /needs sslmode require/],
  [{ sslcertmode: 'require' }, /not supported/],
  [{ gssencmode: 'required' }, /expected one of/],
  [{ requirepeer: 'postgres', host: '/none' }, /requirepeer=postgres: not supported/],
]
for (const [keywords, expected] of CASES)
  test(`a login with ${JSON.stringify(keywords)} gives a session or an error that matches /${expected.source}/`, async () =>
    assert.match(await login(keywords), expected))

test('an environment variable of libpq applies unless the connection sets the corresponding keyword', async (t) => {
  process.env['PGCHANNELBINDING'] = 'require'
  t.after(() => delete process.env['PGCHANNELBINDING'])
  assert.match(await login({ user: 'plain' }), /channel_binding=require/)
  assert.equal(await login({ user: 'plain', channel_binding: 'prefer' }), 'tls')
})

test('sslpassword opens the key of a client certificate; a certificate without a key is refused', async () => {
  const client = authority.signed('certified')
  const keywords = { user: 'certified', sslmode: 'require', sslcert: client.certfile }
  const sslkey = authority.encryptedKey(client, 'sesame')
  assert.equal(await login({ ...keywords, sslkey, sslpassword: 'sesame' }), 'tls')
  assert.match(await login({ ...keywords, sslkey, sslpassword: 'sesame', sslcertmode: 'disable' }), /certificate/)
  assert.match(await login({ ...keywords, user: 'scram' }), /set sslkey/)
})

test("PostgreSQL's tools get sslpassword without it being on their command line", async () => {
  const client = authority.signed('certified')
  const files = `sslcert=${client.certfile} sslkey=${authority.encryptedKey(client, 'open sesame')}`
  const conninfo = `host=127.0.0.1 port=${cluster.port} user=certified dbname=postgres sslmode=require ${files}`
  const user = await new PasswordFile(
    () => ({ postgresql: { pgpass: '/nonexistent/pgpass' } }) as Config,
    new LogBook(),
  ).withTemporaryFile({ sslpassword: 'open sesame' }, async (env) =>
    execFileSync(join(await postgresBinDir(), 'psql'), ['-XAtwc', 'SELECT current_user', conninfo], {
      env: { ...process.env, ...env },
      encoding: 'utf8',
      timeout: 20_000,
    }),
  )
  assert.equal(user.trim(), 'certified')
})

test('a revoked certificate is refused by sslcrl and by sslcrldir', async () => {
  const openssl = (...args: string[]): string => execFileSync('openssl', args, { encoding: 'utf8', stdio: 'pipe' })
  const database = authority.write('index', '')
  const config = authority.write('ca.cnf', `[ca]\ndefault_ca=own\n[own]\ndatabase=${database}\ndefault_md=sha256\n`)
  const ca = (by: Certificate, ...args: string[]): string =>
    openssl('ca', '-config', config, '-cert', by.certfile, '-keyfile', by.keyfile, ...args)
  const sslcrldir = join(authority.dir, 'lists')
  mkdirSync(sslcrldir)
  const verifying = { sslmode: 'verify-ca', sslrootcert: authority.own.certfile }
  assert.match(await login({ ...verifying, sslcrldir }), /has no CRL/)
  const unrelated = ca(authority.selfSigned('other'), '-gencrl', '-crldays', '1')
  for (const expected of [/^tls$/, /revoked/]) {
    const list = ca(authority.own, '-gencrl', '-crldays', '1')
    authority.write('lists/own.crl', list)
    openssl('rehash', sslcrldir)
    assert.match(await login({ ...verifying, sslcrldir }), expected)
    assert.match(await login({ ...verifying, sslcrl: authority.write('both.crl', unrelated + list) }), expected)
    if (expected.test('tls')) ca(authority.own, '-revoke', server.certfile)
  }
})

test('sslnegotiation=direct begins with the TLS handshake, and sslsni=0 sends no host name but still checks it against the certificate', async (t) => {
  const seen: unknown[] = []
  const mock = createTlsServer({ ...server, ALPNProtocols: ['postgresql'] }, (socket) =>
    socket.once('data', () => {
      seen.push([socket.alpnProtocol, socket.servername])
      socket.destroy()
    }),
  )
  t.after(() => mock.close())
  await once(mock.listen(0, 'localhost'), 'listening')
  const port = String((mock.address() as AddressInfo).port)
  const verifying = { sslmode: 'verify-full', sslrootcert: authority.own.certfile }
  for (const sslsni of ['1', '0'])
    await login({ ...verifying, host: 'localhost', port, sslnegotiation: 'direct', sslsni })
  assert.deepEqual(seen, [
    ['postgresql', 'localhost'],
    ['postgresql', false],
  ])
  assert.match(await login({ ...verifying, sslsni: '0' }), /altnames/)
})

test('verify-full accepts and refuses the names that libpq does', async (t) => {
  const own = await newCluster()
  t.after(() => own.remove())
  const sslrootcert = authority.own.certfile
  const cases: readonly (readonly [host: string, commonName: string, alternatives: string, isAccepted: boolean])[] = [
    ['127.0.0.1', 'other', 'DNS:127.0.0.1', true],
    ['127.0.0.1', 'other', 'IP:127.0.0.2,DNS:127.0.0.1', true],
    ['127.0.0.1', '127.0.0.1', '', true],
    ['127.0.0.1', '127.0.0.1', 'DNS:other', true],
    ['127.0.0.1', 'other', 'DNS:*.0.0.1', true],
    ['127.0.0.1', 'other', 'DNS:*.0.1', false],
    ['127.0.0.1', '127.0.0.2', 'DNS:127.0.0.10', false],
    ['127.0.0.1', 'other', '@names\n[names]\nDNS.1=a, DNS:127.0.0.1, b', false],
    ['localhost', 'LOCALHOST', 'IP:127.0.0.2', true],
    ['localhost', 'localhost', 'DNS:other', false],
    // libpq before 15 does not look at IP addresses.
    ...((await hasVersion(15)) ? [['127.0.0.1', '127.0.0.1', 'IP:127.0.0.2', false] as const] : []),
  ]
  const psql = join(await postgresBinDir(), 'psql')
  for (const [host, commonName, alternatives, isAccepted] of cases) {
    const made = authority.signed(commonName, { extensions: alternatives && `subjectAltName=${alternatives}` })
    await own.configure(`ssl = on\nssl_cert_file = '${made.certfile}'\nssl_key_file = '${made.keyfile}'\n`)
    await own.start()
    const keywords = { host, port: String(own.port), user: 'postgres', sslmode: 'verify-full', sslrootcert }
    const conninfo = Object.entries(keywords).map((pair) => pair.join('='))
    const { status, stderr } = spawnSync(psql, ['-Xwc', '', conninfo.join(' ')], { encoding: 'utf8', timeout: 30_000 })
    const title = `${host} for CN=${commonName} ${alternatives}`
    assert.equal(status === 0, isAccepted, `libpq: ${title}: ${stderr}`)
    assert.match(await login(keywords), isAccepted ? /^tls$/ : /altnames/, title)
    execFileSync(join(own.binDir, 'pg_ctl'), ['-D', own.dataDir, '-w', '-m', 'immediate', 'stop'])
  }
})

async function hasVersion(major: number): Promise<boolean> {
  const version = execFileSync(join(await postgresBinDir(), 'psql'), ['--version'], { encoding: 'utf8' })
  return Number(/\d+/.exec(version)?.[0]) >= major
}

test('a login succeeds with a password that was stored with 200,000 SCRAM iterations, and is refused with more than 10 million', async () => {
  const salted = pbkdf2Sync(PASSWORD, 'salt', 200_000, 32, 'sha256')
  const hmac = (text: string): Buffer => createHmac('sha256', salted).update(text).digest()
  const keys = `${createHash('sha256').update(hmac('Client Key')).digest('base64')}:${hmac('Server Key').toString('base64')}`
  // The secret is stored directly, because ALTER ROLE would compute a hash with that many iterations.
  const store = (count: number): Promise<unknown> =>
    cluster.sql(
      `UPDATE pg_authid SET rolpassword = 'SCRAM-SHA-256$${count}:${btoa('salt')}$${keys}' WHERE rolname = 'hashed'`,
    )
  try {
    await store(200_000)
    assert.equal(await login({ user: 'hashed', require_auth: 'scram-sha-256' }), 'tls')
    await store(10_000_001)
    assert.match(await login({ user: 'hashed' }), /iteration count 10000001 exceeds .* 10000000/)
  } finally {
    await cluster.sql(`SET password_encryption = 'md5'; ALTER ROLE hashed PASSWORD '${PASSWORD}'`)
  }
})

function request(code: number, text = ''): Buffer {
  return Buffer.concat([Buffer.from([0x52, 0, 0, 0, 8 + text.length, 0, 0, 0, code]), Buffer.from(text)])
}
const READY = Buffer.from('Z\0\0\0\x05I')
const SCRAM_ONLY = { require_auth: 'scram-sha-256' }

const MOCKS: readonly (readonly [string, ConnectionKeywords, readonly Buffer[], RegExp])[] = [
  [
    'asks for a cleartext password despite channel_binding=require',
    { channel_binding: 'require' },
    [request(3), request(0), READY],
    /cleartext/,
  ],
  [
    'breaks off the required SCRAM exchange',
    SCRAM_ONLY,
    [request(10, 'SCRAM-SHA-256\0\0'), request(0), READY],
    /did not complete/,
  ],
  ['skips the required authentication', SCRAM_ONLY, [READY], /did not complete/],
  ['asks for GSSAPI', {}, [request(7)], /cannot be read/],
]
for (const [title, keywords, messages, expected] of MOCKS) {
  test(`a server that ${title} gets neither the password nor a query`, async (t) => {
    let received = ''
    let closed: Promise<unknown> = Promise.resolve()
    const mock = createServer((socket) => {
      closed = new Promise((resolve) => socket.on('close', resolve).on('error', resolve))
      socket.once('data', () => socket.end(Buffer.concat(messages)))
      socket.on('data', (chunk) => (received += chunk.toString()))
    })
    t.after(() => mock.close())
    await once(mock.listen(0, '127.0.0.1'), 'listening')
    const port = String((mock.address() as AddressInfo).port)
    assert.match(await login({ ...keywords, port, sslmode: 'disable' }), expected)
    await closed
    assert.doesNotMatch(received, /horse|SELECT/)
  })
}
