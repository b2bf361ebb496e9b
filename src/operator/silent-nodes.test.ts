import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '../../test/support/manual-clock.ts'
import { aborted } from '../ports/clock.ts'
import { probeHost, SilentNodes } from './silent-nodes.ts'

/** @param layout such as `m1@a p1@b`: the member `m1` on node `a`, and the pooler pod `p1` on `b`. A pod's address is its name. */
async function watching(t: TestContext, layout: string, silent = new Set<string>(), failsAtOnce = false) {
  const clock = new ManualClock()
  const seen = { probes: 0, members: [] as string[], poolers: [] as string[] }
  const nodes = new SilentNodes({
    clock,
    probe: async (ip, signal) => {
      seen.probes += 1
      return !silent.has(ip) || (!failsAtOnce && (await aborted(signal)) !== null)
    },
    isManaged: () => true,
    memberIsSilent: ({ name }) => seen.members.push(name),
    poolerIsLost: ({ name }) => seen.poolers.push(name),
  })
  for (const [name = '', node = ''] of layout.split(' ').map((one) => one.split('@'))) {
    const pooler = name.startsWith('m') ? null : { name: name.charAt(0), uid: name }
    nodes.onPodEvent({ namespace: 'a', name, cluster: 'shop', node, ip: name, pooler }, false)
  }
  const end = new AbortController()
  t.after(() => end.abort())
  void nodes.run(end.signal)
  await clock.advance(1)
  const lose = async (names: string, forMs: number): Promise<typeof seen> => {
    silent.clear()
    for (const name of names.split(' ')) silent.add(name)
    await clock.advance(forMs)
    return seen
  }
  return { nodes, seen, lose }
}

test('a node that answers is probed only once in each round of probes, however many pods it has', async (t) => {
  assert.equal((await watching(t, 'm1@a m2@a m3@a p1@a m4@b')).seen.probes, 2)
})

test('the members on a node that stops answering are reported as silent within 5 s, and the reports end within two minutes although it stays silent', async (t) => {
  const { lose } = await watching(t, 'm1@a m2@a m3@b')
  assert.deepEqual((await lose('m1 m2', 5000)).members.toSorted(), ['m1', 'm2'])
  const reports = (await lose('m1 m2', 120_000)).members.length
  assert.equal((await lose('m1 m2', 30_000)).members.length, reports)
})

test('a pooler pod on a lost node is reported as lost within 8 s, and only once', async (t) => {
  const { lose } = await watching(t, 'm1@a p1@a p2@b m2@c')
  assert.deepEqual((await lose('m1 p1', 8000)).poolers, ['p1'])
  assert.deepEqual((await lose('m1 p1', 60_000)).poolers, ['p1'])
})

for (const [why, layout, silent] of [
  ['another pod on its node answers', 'm1@a p1@a p2@b', 'p1'],
  ['it is the last pod of its pooler', 'p1@a q1@b m1@c', 'p1'],
  ['the other pods of its pooler are lost with it', 'p1@a p2@a m1@b m2@c', 'p1 p2'],
  ['a NetworkPolicy keeps the operator from reaching any pooler', 'p1@a p2@b m1@b m2@c', 'p1 p2'],
  ['the operator reaches only its own node', 'p1@a p2@b m1@c', 'p2 m1'],
  ['the operator reaches no node', 'p1@a p2@b', 'p1 p2'],
] as const)
  test(`a pooler pod that does not answer is not reported as lost if ${why}`, async (t) => {
    assert.deepEqual((await (await watching(t, layout)).lose(silent, 30_000)).poolers, [])
  })

test('a pooler pod is not reported as lost after a short silence, or on a node that has never answered', async (t) => {
  const { lose } = await watching(t, 'p1@a p2@b')
  await lose('p1', 5000)
  assert.deepEqual((await lose('', 30_000)).poolers, [])
  const never = await watching(t, 'p1@a p2@b', new Set(['p1']))
  assert.deepEqual((await never.lose('p1', 30_000)).poolers, [])
})

test('a pooler pod whose probes fail at once, as without a route, is not reported as lost after 5 s of such failures, but is after 9 s', async (t) => {
  const { lose } = await watching(t, 'p1@a p2@b', new Set(), true)
  await lose('p1', 5000)
  assert.deepEqual((await lose('', 30_000)).poolers, [])
  assert.deepEqual((await lose('p1', 9000)).poolers, ['p1'])
})

test('before pods are listed again, the known pods of that kind and namespace are forgotten, and no others', async (t) => {
  const { nodes } = await watching(t, 'm1@a p1@a')
  nodes.forgetPods('other', 'members')
  nodes.forgetPods('', 'poolers')
  assert.deepEqual(
    [...nodes.pods].map(({ name }) => name),
    ['m1'],
  )
})

test('a host counts as answering if it accepts or refuses the connection before the deadline', async (t) => {
  const server = createServer((socket) => socket.destroy())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  assert.equal(await probeHost('127.0.0.1', t.signal, port), true)
  const end = new AbortController()
  const late = probeHost('127.0.0.1', end.signal, port)
  end.abort()
  assert.equal(await late, false)
  await once(server.close(), 'close')
  assert.equal(await probeHost('127.0.0.1', t.signal, port), true)
})
