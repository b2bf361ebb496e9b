import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectionAttempts } from './connection-attempts.ts'
import type { ConnectionKeywords } from './conninfo.ts'

async function ways(keywords: ConnectionKeywords, refusesTls: readonly string[] = []): Promise<readonly string[]> {
  const found = await connectionAttempts(keywords, new Set(refusesTls))
  if (found.kind === 'impossible') return [found.reason]
  return found.hosts.flatMap(({ host, port, ways }) =>
    ways.map((way) => `${host}:${port} ${way === 'plain' ? 'plain' : 'tls'}`),
  )
}

test('13 sslmode=prefer connects with TLS first and then without, allow the other way round, and require only with TLS', async () => {
  const address = { host: 'db', port: '6000' }
  assert.deepEqual(await ways(address), ['db:6000 tls', 'db:6000 plain'])
  assert.deepEqual(await ways({ ...address, sslmode: 'allow' }), ['db:6000 plain', 'db:6000 tls'])
  assert.deepEqual(await ways({ ...address, sslmode: 'require' }), ['db:6000 tls'])
  assert.deepEqual(await ways({ ...address, sslmode: 'disable' }), ['db:6000 plain'])
})

test('13 by default a server that is known to have no TLS is tried without TLS first, and then with it', async () => {
  assert.deepEqual(await ways({ host: 'db', port: '1' }, ['db:1']), ['db:1 plain', 'db:1 tls'])
})

test('13 a connection through a socket directory uses no TLS, even with sslmode=require', async () => {
  assert.deepEqual(await ways({ host: '/run/postgresql', sslmode: 'require' }), ['/run/postgresql:5432 plain'])
})

test('2.7 with several hosts, a single port applies to all of them, and a list of ports gives each host its own', async () => {
  const keywords = { host: 'a,b', sslmode: 'disable' }
  assert.deepEqual(await ways({ ...keywords, port: '1' }), ['a:1 plain', 'b:1 plain'])
  assert.deepEqual(await ways({ ...keywords, port: '1,2' }), ['a:1 plain', 'b:2 plain'])
})

test('13 verify-ca without root certificates, a missing file, an unknown mode and demanded GSSAPI are refused with a message that names the keyword', async () => {
  const address = { host: 'db', port: '1' }
  assert.match((await ways({ ...address, sslmode: 'verify-ca', sslrootcert: '/none' })).join(), /sslrootcert: ENOENT/)
  assert.match((await ways({ ...address, sslmode: 'require', sslkey: '/none' })).join(), /sslkey: ENOENT/)
  assert.match((await ways({ ...address, sslmode: 'maybe' })).join(), /sslmode=maybe/)
  assert.match((await ways({ ...address, gssencmode: 'require' })).join(), /gssencmode=require/)
})
