import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { parseRaftOptions } from './options.ts'

function options(section: JsonObject) {
  const parsed = parseRaftOptions(section)
  assert.equal(parsed.kind, 'options', JSON.stringify(parsed))
  return parsed.kind === 'options' ? parsed.options : assert.fail()
}

function problem(section: JsonObject): string {
  const parsed = parseRaftOptions(section)
  return parsed.kind === 'problems' ? parsed.problems.map(({ message }) => message).join('; ') : ''
}

test('3.8 a typical section is parsed', () => {
  const section = {
    data_dir: '/var/lib/raft',
    self_addr: '10.0.0.1:2380',
    bind_addr: '0.0.0.0:2381',
    partner_addrs: ['10.0.0.2:2380', '[fd00::3]:2380', '10.0.0.1:2380', '10.0.0.2:2380'],
    password: 1234,
    scope: 'x',
    ttl: 30,
  }
  assert.deepEqual(options(section), {
    selfAddress: '10.0.0.1:2380',
    bind: { host: '0.0.0.0', port: 2381 },
    partners: ['10.0.0.2:2380', '[fd00::3]:2380'],
    dataDir: '/var/lib/raft',
    password: '1234',
    tls: null,
  })
})

test('3.8 data_dir defaults to the current directory; a node listens only on self_addr, unless a password, TLS or bind_addr is set', () => {
  assert.deepEqual(options({ self_addr: 'h:1', partner_addrs: 'a:1, b:2' }), {
    selfAddress: 'h:1',
    bind: { host: 'h', port: 1 },
    partners: ['a:1', 'b:2'],
    dataDir: '.',
    password: null,
    tls: null,
  })
  assert.equal(options({ partner_addrs: ['a:1'] }).selfAddress, null)
  const everywhere = { host: null, port: 1 }
  assert.deepEqual(options({ self_addr: 'h:1', password: 'x' }).bind, everywhere)
  assert.deepEqual(options({ self_addr: 'h:1', cacert: '/ca', cert: '/cert' }).bind, everywhere)
  assert.deepEqual(options({ self_addr: 'h:1', bind_addr: '*:1' }).bind, everywhere)
})

test('TLS needs a CA and a certificate; the key may be in the file of the certificate', () => {
  assert.deepEqual(options({ cacert: '/ca', cert: '/cert', key: '/key' }).tls, {
    cacert: '/ca',
    cert: '/cert',
    key: '/key',
  })
  assert.equal(options({ cacert: '/ca', cert: '/both' }).tls?.key, '/both')
  assert.match(problem({ cert: '/cert' }), /raft\.cert needs raft\.cacert/)
  assert.match(problem({ cacert: '/ca' }), /need raft\.cert/)
  assert.match(problem({ cacert: '/ca', key: '/key' }), /need raft\.cert/)
})

test('3.8 the error for an address without a valid port names its key and value', () => {
  assert.match(problem({ self_addr: 'host' }), /raft\.self_addr: host is not of the form host:port/)
  assert.match(problem({ partner_addrs: ['a:99999'] }), /raft\.partner_addrs: a:99999/)
})

test("3.8 the timeouts of Patroni's Raft are accepted in any combination, and change nothing", () => {
  const timeouts = {
    min_timeout: 0.2,
    max_timeout: 0.1,
    connection_timeout: 0.05,
    append_entries_period: 1,
    connection_retry_time: 0,
    leader_fallback_timeout: 0.5,
  }
  assert.deepEqual(options(timeouts), options({}))
})
