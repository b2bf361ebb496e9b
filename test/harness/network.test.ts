import assert from 'node:assert/strict'
import { test } from 'node:test'
import { filterScript, Network } from './network.ts'
import { command } from './shell.ts'

test('the nftables script replaces the earlier rules, and drops all packets from one host and a given share of those from another', () => {
  const addresses: Readonly<Record<string, string>> = { n2: '10.0.0.2', n3: '10.0.0.3' }
  const script = filterScript(
    [
      { from: 'n2', to: 'n1', share: 1 },
      { from: 'n3', to: 'n1', share: 0.25 },
    ],
    (name) => addresses[name] ?? '',
  )
  assert.match(script, /^table inet chaos\ndelete table inet chaos\n/)
  assert.match(script, /^ {4}ip saddr 10\.0\.0\.2 drop$/m)
  assert.match(script, /^ {4}ip saddr 10\.0\.0\.3 numgen random mod 1000 < 250 drop$/m)
})

test('hardware addresses stay the same when hosts come and go, so that ARP caches stay valid', async (t) => {
  const network = await Network.open().catch((error: unknown) => t.skip(`no network of our own: ${String(error)}`))
  if (!network) return
  t.after(() => network.close())
  const hardware = async (address: string, ip: readonly string[]): Promise<string> => {
    const devices = (await command([...ip, 'address'])).split(/^(?=\d)/m)
    const device = devices.find((text) => text.includes(`inet ${address}/`))
    return /link\/ether (\S+)/.exec(device ?? '')?.[1] ?? assert.fail(`no device has ${address}`)
  }
  const bridge = await hardware(network.address, ['ip'])
  const visit = async (name: string): Promise<readonly string[]> => {
    const { address } = await network.addHost(name)
    assert.equal(await hardware(network.address, ['ip']), bridge)
    const own = await hardware(address, ['ip', '-n', network.namespaceOf(name)])
    await network.removeHost(name)
    return [address, own]
  }
  assert.deepEqual(await visit('n1'), await visit('n2'))
})

test('a round trip delays connections between hosts, and a fault adds to it', async (t) => {
  const network = await Network.open().catch((error: unknown) => t.skip(`no network of our own: ${String(error)}`))
  if (!network) return
  t.after(() => network.close())
  await network.addHost('n1')
  const { address } = await network.addHost('n2')
  const refusalMs = async (): Promise<number> => {
    const startedAt = performance.now()
    const connect = ['env', 'LC_ALL=C', 'bash', '-c', `: < /dev/tcp/${address}/1`]
    await assert.rejects(command(['nsenter', `--net=/run/netns/${network.namespaceOf('n1')}`, ...connect]), /refused/)
    return performance.now() - startedAt
  }
  await network.setRoundTrip(300)
  assert.ok((await refusalMs()) >= 300)
  await network.slow('n2', { kind: 'delay', ms: 400 })
  assert.ok((await refusalMs()) >= 600)
})
