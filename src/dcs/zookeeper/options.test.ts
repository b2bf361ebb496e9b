import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { parseZooKeeperOptions, type ZooKeeperOptions } from './options.ts'

function options(section: JsonObject, name: 'zookeeper' | 'exhibitor' = 'zookeeper'): ZooKeeperOptions {
  const parsed = parseZooKeeperOptions(section, name)
  return parsed.kind === 'options' ? parsed.options : assert.fail(JSON.stringify(parsed.problems))
}

test('3.5 servers are a list or a text, with or without a port, and may have a chroot path', () => {
  const table: readonly [JsonObject['hosts'], readonly string[], string][] = [
    ['a', ['a 2181'], ''],
    ['a:81, b ,c:82', ['a 81', 'b 2181', 'c 82'], ''],
    [['a:81', 'b'], ['a 81', 'b 2181'], ''],
    ['a:81,b:82/pg/prod/', ['a 81', 'b 82'], '/pg/prod'],
    ['[::1]:83,::1,[::2]', ['::1 83', '::1 2181', '::2 2181'], ''],
    ['a/', ['a 2181'], ''],
  ]
  for (const [hosts = null, expected, chroot] of table) {
    const { servers, chroot: folder } = options({ hosts })
    assert.ok('length' in servers)
    const shown = servers.map(({ host, port }) => `${host} ${port}`)
    assert.deepEqual([shown, folder], [expected, chroot], JSON.stringify(hosts))
  }
})

test('3.5 an ACL principal without a scheme gets the scheme x509; without set_acls, every client has all permissions', () => {
  assert.deepEqual(options({ hosts: 'a' }).acl, [{ permissions: 31, scheme: 'world', id: 'anyone' }])
  const acls = { 'CN=pg1': ['all'], 'digest:u:hash=': ['READ', 'Write'], 'sasl:pg': 'CREATE' }
  assert.deepEqual(options({ hosts: 'a', set_acls: acls }).acl, [
    { permissions: 31, scheme: 'x509', id: 'CN=pg1' },
    { permissions: 3, scheme: 'digest', id: 'u:hash=' },
    { permissions: 4, scheme: 'sasl', id: 'pg' },
  ])
})

test('3.5 use_ssl turns TLS on or off, also when given as text, and certificates are verified unless verify is off', () => {
  assert.equal(options({ hosts: 'a', use_ssl: 'false', cacert: '/ca' }).tls, null)
  const files = { cacert: '/ca', cert: null, key: null, keyPassword: null }
  assert.deepEqual(options({ hosts: 'a', use_ssl: true, cacert: '/ca' }).tls, { files, verify: true })
  assert.equal(options({ hosts: 'a', use_ssl: true, verify: 'off' }).tls?.verify, false)
})

test('3.6 the section exhibitor gives its hosts, its port and its poll interval', () => {
  const { servers } = options({ hosts: ['a', 'b'], port: '8181', poll_interval: 60 }, 'exhibitor')
  assert.deepEqual(servers, { hosts: ['a', 'b'], port: 8181, pollMs: 60_000 })
  const usual = options({ hosts: 'a', port: 8181 }, 'exhibitor').servers
  assert.ok('pollMs' in usual && usual.pollMs === 300_000)
})

test('an invalid setting is reported with its key', () => {
  const table: readonly [JsonObject, string, string][] = [
    [{}, 'zookeeper.hosts', 'None names no server, such as db1:2181'],
    [{ hosts: 'a:x' }, 'zookeeper.hosts', "'a:x' is not of the form host[:port]"],
    [{ hosts: 'a:99999' }, 'zookeeper.hosts', "'a:99999' is not of the form host[:port]"],
    [{ hosts: ['a/x', 'b/y'] }, 'zookeeper.hosts', 'names several chroot paths: /x, /y'],
    [{ hosts: 'a', set_acls: 'x' }, 'zookeeper.set_acls', 'x is not a mapping of principals to lists of permissions'],
    [
      { hosts: 'a', set_acls: { p: ['RUN'] } },
      'zookeeper.set_acls',
      "p: 'RUN' is none of READ, WRITE, CREATE, DELETE, ADMIN, ALL",
    ],
    [{ hosts: 'a', auth_data: 'secret' }, 'zookeeper.auth_data', 'is not a mapping of schemes to credentials'],
  ]
  for (const [section, key, message] of table) {
    const parsed = parseZooKeeperOptions(section, 'zookeeper')
    const problems = parsed.kind === 'problems' ? parsed.problems : []
    assert.deepEqual(
      problems.map((problem) => [problem.key, problem.message]),
      [[key, message]],
    )
  }
})
