import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { budget, freePorts, LogBook, systemClock, systemRandom, until } from '../../../test/support/real.ts'
import { type Observed, problemText } from '../../cluster/reports/member-problem.ts'
import { RaftClient } from '../client/client.ts'
import { addressOf } from '../replica/identity.ts'
import { Gate } from '../transport/gate.ts'
import type { Hello } from '../transport/hello.ts'
import { RaftNode } from './node.ts'

const LIMIT_MS = 30_000
const deps = { clock: systemClock, random: systemRandom, log: new LogBook() }

/** A working group of `a`, `b` and `c` without a password. No member lists the address `d`. */
async function openGroup(t: TestContext) {
  const dataDir = mkdtempSync(join(tmpdir(), 'raft-gate-'))
  const addresses = (await freePorts(4)).map((port) => `127.0.0.1:${port}`).sort()
  const [a = '', b = '', c = '', d = ''] = addresses
  // The gate admits all of loopback, so it is shown each member at a host of its own.
  const hostOf = ({ peer }: Hello) =>
    peer.kind === 'member' && `198.51.100.${addresses.indexOf(addressOf(peer.id)) + 1}`
  const admits = Reflect.get(Gate.prototype, 'admits')
  t.mock.method(Gate.prototype, 'admits', function (this: Gate, source: string, hello: Hello | null) {
    return admits.call(this, (hello && hostOf(hello)) || source, hello)
  })
  const nodes = new Map<string, RaftNode>()
  const dismissals = new Map<string, string | null>()
  const start = async (selfAddress: string, partners = [a, b, c].filter((one) => one !== selfAddress)) => {
    const bind = { host: '127.0.0.1', port: Number(selfAddress.split(':')[1]) }
    const stopIfGroupReplaced = (exclusion: Observed<'raft_replaced'> | null) =>
      void dismissals.set(selfAddress, exclusion && problemText('raft_replaced', exclusion))
    const host = { describe: async () => null, stopIfGroupReplaced }
    const options = { selfAddress, bind, partners, dataDir, password: null, tls: null }
    const started = await RaftNode.start(options, { ...deps, host })
    assert.equal(started.kind, 'started')
    nodes.set(selfAddress, started.node)
    return started.node
  }
  const stop = async (...some: readonly string[]): Promise<void> => {
    await Promise.all(some.map(async (address) => nodes.get(address)?.stop()))
    for (const address of some) nodes.delete(address)
  }
  const client = await RaftClient.create({ addresses: [], password: null }, deps)
  t.after(async () => {
    await Promise.all([stop(...addresses), client.close()])
    rmSync(dataDir, { recursive: true })
  })
  const ask = (address: string, request: Parameters<RaftClient['askAt']>[1]) =>
    client.askAt(address, request, budget(LIMIT_MS))
  const founders = [await start(a), await start(b), await start(c)]
  await until('all vote', LIMIT_MS, () =>
    founders.every(({ replica }) => replica.group !== null && replica.raft.log.membership.voters.length === 3),
  )
  return { a, b, c, d, group: founders[0]?.replica.group as string, start, stop, ask, dismissals }
}

test('old members stop at the refusal of a replacement that no longer lists them', async (t) => {
  const { a, b, c, group, start, stop, ask, dismissals } = await openGroup(t)
  await stop(a, b, c)
  const survivor = await start(c, [])
  const refounding = { group: 'new', replaces: [group], learners: [], lastIndex: 0, keys: {} }
  await ask(c, { do: 'refound', instead: group, refounding })
  await until('the survivor leads', LIMIT_MS, () => survivor.replica.raft.isLeader)

  const [returned] = [await start(a), await start(b)]
  await until('both have heard of it', LIMIT_MS, () => Boolean(dismissals.get(a) && dismissals.get(b)))
  assert.ok(dismissals.get(a)?.endsWith(`run on ${c}: matriarchctl raft add ${a}`))
  const withoutNodeIds = { group: 'new', replaces: [group], members: [c], lastIndex: 1 }
  assert.deepEqual(await ask(a, { do: 'successor' }), { kind: 'answer', body: { successor: withoutNodeIds } })
  const asked = await returned.askAt(c, { do: 'successor' }, budget(LIMIT_MS))
  assert.equal(asked.kind === 'not-sent' && asked.cause, 'refused')

  await until('one is taken back', LIMIT_MS, async () => {
    await ask(c, { do: 'add', address: a, hops: 1 })
    return returned.joinProgress.kind === 'arrived' && returned.replica.group === 'new'
  })
  assert.notEqual(dismissals.get(b), null)
})

test('a member that was down while another joined makes a majority with it', async (t) => {
  const { a, b, c, d, start, stop, ask } = await openGroup(t)
  await stop(c)
  const newcomer = await start(d)
  const voters = () => newcomer.replica.raft.log.membership.voters.map(addressOf)
  await until('the newcomer votes', LIMIT_MS, async () => {
    await ask(a, { do: 'add', address: d, hops: 1 })
    return voters().includes(d)
  })
  await until('the replaced member is removed', LIMIT_MS, async () => {
    await ask(a, { do: 'remove', address: b, hops: 1 })
    return !voters().includes(b)
  })
  await stop(a, b)
  const returned = await start(c)
  await until('it follows the newcomer', LIMIT_MS, () => returned.joinProgress.kind === 'arrived')
  assert.equal(await returned.access.whenCurrent(budget(LIMIT_MS)), null)
})
