import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { type EtcdOptions, parseEtcdOptions } from './options.ts'

function parse(section: JsonObject): EtcdOptions {
  const parsed = parseEtcdOptions(section, 'etcd3')
  if (parsed.kind === 'problems') assert.fail(parsed.problems.map(({ key, message }) => `${key}: ${message}`).join())
  return parsed.options
}

function problems(section: JsonObject): string[] {
  const parsed = parseEtcdOptions(section, 'etcd3')
  return parsed.kind === 'problems' ? parsed.problems.map(({ key, message }) => `${key}: ${message}`) : []
}

test('3.1 the setting "hosts" may be a list or a comma-separated string, and a host without a port gets the default port', () => {
  assert.deepEqual(parse({ hosts: 'a:2379, b:2380,c' }).source.urls, [
    'http://a:2379',
    'http://b:2380',
    'http://c:2379',
  ])
  assert.deepEqual(parse({ hosts: ['a', 'b:1'], port: 99 }).source.urls, ['http://a:99', 'http://b:1'])
  assert.deepEqual(parse({ hosts: ['a'], protocol: 'https' }).source.urls, ['https://a:2379'])
  assert.deepEqual(parse({ hosts: ['a'], port: '99' }).source.urls, ['http://a:99'])
})

test('3.1 an IPv6 address is accepted in brackets, and also without brackets if a port follows', () => {
  assert.deepEqual(parse({ hosts: ['[::1]:2379', '[fe80::1]', '2001:db8::1:2380'] }).source.urls, [
    'http://[::1]:2379',
    'http://[fe80::1]:2379',
    'http://[2001:db8::1]:2380',
  ])
})

test('3.1 the setting "host" is kept as a name, because it may resolve to several addresses', () => {
  assert.deepEqual(parse({ host: 'etcd.example' }).source.host, { protocol: 'http', name: 'etcd.example', port: 2379 })
  assert.deepEqual(parse({ host: '127.0.0.1:2380', protocol: 'https' }).source.host, {
    protocol: 'https',
    name: '127.0.0.1',
    port: 2380,
  })
})

test('3.1 url overrides protocol, host and port, and credentials in it override username and password', () => {
  const options = parse({ url: 'https://u:p%40ss@e:99', host: 'x', hosts: ['y'], protocol: 'http', username: 'old' })
  assert.deepEqual(options.source.urls, ['https://e:99'])
  assert.deepEqual(options.source.host, null)
  assert.deepEqual(options.credentials, { username: 'u', password: 'p@ss' })
  assert.deepEqual(parse({ url: 'http://e' }).source.urls, ['http://e:2379'])
  assert.deepEqual(parse({ url: 'http://e:80/' }).source.urls, ['http://e:80'])
  assert.deepEqual(parse({ url: 'https://e:443' }).source.urls, ['https://e:443'])
})

test('6.22 username and password apply if the url has none', () => {
  const { credentials } = parse({ url: 'http://e:99', username: 'u', password: 'p' })
  assert.deepEqual(credentials, { username: 'u', password: 'p' })
})

test('3.1 proxy acts as a url with use_proxies, and takes precedence over all other endpoint settings', () => {
  const options = parse({ proxy: 'http://p:1', url: 'http://u:2', srv: 'example.org' })
  assert.deepEqual(options.source, { srv: null, srvSuffix: null, urls: ['http://p:1'], host: null })
  assert.ok(options.useProxies)
  assert.ok(parse({ hosts: ['a'], use_proxies: true }).useProxies)
  assert.ok(!parse({ hosts: ['a'], use_proxies: false }).useProxies)
})

test('3.1 discovery_srv and srv_domain are aliases of the setting srv, which may be set together with hosts', () => {
  for (const key of ['srv', 'discovery_srv', 'srv_domain']) {
    const { source } = parse({ [key]: 'example.org', srv_suffix: 'east', hosts: ['a'] })
    assert.deepEqual([source.srv, source.srvSuffix, source.urls], ['example.org', 'east', ['http://a:2379']])
  }
})

test('3.1 the settings for the TLS files are parsed, and ca_cert is an alias of cacert', () => {
  assert.deepEqual(parse({ host: 'a', ca_cert: '/ca', cert: '/c', key: '/k' }).tls, {
    cacert: '/ca',
    cert: '/c',
    key: '/k',
    keyPassword: null,
  })
})

test('a section without an endpoint is an error that names the settings srv, hosts, host and url', () => {
  assert.deepEqual(problems({}), ['etcd3: Neither srv, hosts, host nor url are defined in etcd3 section of config'])
  assert.deepEqual(problems({ hosts: [], host: '' }).length, 1)
})

test('the error for an invalid setting names its key and its value', () => {
  assert.deepEqual(problems({ hosts: ['a:b:c d'] }), ["etcd3.hosts: 'a:b:c d' is not of the form host[:port]"])
  assert.deepEqual(problems({ host: 'a:99999' }), ["etcd3.host: 'a:99999' is not of the form host[:port]"])
  assert.deepEqual(problems({ host: 'a', port: 'many' }), ["etcd3.port: 'many' is not a port number"])
  assert.deepEqual(problems({ host: 'a', protocol: 'ftp' }), ["etcd3.protocol: 'ftp' is neither http nor https"])
  assert.deepEqual(problems({ host: 'a', cacert: ['x'] }), ["etcd3.cacert: ['x'] is not a text"])
})

test('an invalid url is not quoted in the error, because it may hold a password', () => {
  const [text] = problems({ url: 'ftp://user:secret@host' })
  assert.equal(text, 'etcd3.url: is not a URL of the form http[s]://host[:port]')
})

test('https is used if the URL in hosts or host begins with it, or if protocol is https', () => {
  assert.deepEqual(parse({ hosts: ['https://a:1'] }).source.urls, ['https://a:1'])
  assert.equal(parse({ host: 'https://a:1' }).source.host?.protocol, 'https')
  assert.deepEqual(parse({ url: 'a:1', protocol: 'https' }).source.urls, ['https://a:1'])
})
