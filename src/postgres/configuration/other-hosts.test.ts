import assert from 'node:assert/strict'
import { BlockList, isIPv4 } from 'node:net'
import { test } from 'node:test'
import { rejectOtherHosts } from './other-hosts.ts'

const familyOf = (address: string) => (isIPv4(address) ? 'ipv4' : 'ipv6')

function isRejected(address: string, own: readonly string[]): boolean {
  const rejected = new BlockList()
  for (const rule of rejectOtherHosts(own)) {
    const [, network = '', length] = /^host all all (\S+)\/(\d+) reject$/.exec(rule) ?? assert.fail(rule)
    if (familyOf(network) === familyOf(address)) rejected.addSubnet(network, Number(length), familyOf(network))
  }
  return rejected.check(address, familyOf(address))
}

test('the rules reject every address but those of this host', () => {
  const own = ['127.0.0.1', '192.0.2.11', '::1', '2001:db8::d']
  for (const address of own) assert.equal(isRejected(address, own), false, address)
  for (const address of ['0.0.0.0', '127.0.0.2', '192.0.2.10', '255.255.255.255', '::', '2001:db8::c', 'ffff::'])
    assert.equal(isRejected(address, own), true, address)
  assert.equal(isRejected('::1', ['127.0.0.1']), true)
})
