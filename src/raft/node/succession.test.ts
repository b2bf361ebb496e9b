import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { budget, freePorts, LogBook, systemClock, systemRandom, until } from '../../../test/support/real.ts'
import { RaftClient } from '../client/client.ts'
import { Session } from '../client/session.ts'
import { parseSurvey } from './lineage.ts'
import { RaftNode } from './node.ts'
import { folderOf } from './options.ts'
import { Succession, storedSuccessor } from './succession.ts'

const LIMIT_MS = 30_000
const deps = { clock: systemClock, random: systemRandom, log: new LogBook() }

test('after one member has founded a replacement group, the others stop serving the old group when they hear of it, and join the new one only when they are added', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'raft-succession-'))
  const [a = '', b = '', c = ''] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`).sort()
  const nodes = new Map<string, RaftNode>()
  const dismissed = new Set<string>()
  const client = await RaftClient.create({ addresses: [c], password: null }, deps)
  const node = (address: string) => nodes.get(address) as RaftNode
  const start = async (...addresses: readonly string[]): Promise<void> => {
    for (const selfAddress of addresses) {
      const bind = { host: '127.0.0.1', port: Number(selfAddress.split(':')[1]) }
      const partners = [a, b, c].filter((one) => one !== selfAddress)
      const dismiss = (exclusion: object | null) =>
        void (exclusion ? dismissed.add(selfAddress) : dismissed.delete(selfAddress))
      const host = { describe: async () => null, stopIfGroupReplaced: dismiss }
      const options = { selfAddress, bind, partners, dataDir, password: null, tls: null }
      const started = await RaftNode.start(options, { ...deps, host })
      assert.equal(started.kind, 'started')
      nodes.set(selfAddress, started.node)
    }
  }
  const stop = async (...addresses: readonly string[]): Promise<void> => {
    await Promise.all(addresses.map((address) => node(address).stop()))
    for (const address of addresses) for (const known of [nodes, dismissed]) known.delete(address)
  }
  const put = async (address: string, value: string): Promise<string> => {
    const changes = [{ kind: 'put', key: '/k', value, lease: null }] as const
    return (
      await new Session(node(address).access).transact({ branches: [{ conditions: [], changes }] }, budget(LIMIT_MS))
    ).kind
  }
  const ask = async (request: Parameters<RaftClient['askAt']>[1]) => {
    const asked = await client.askAt(c, request, budget(LIMIT_MS))
    return asked.kind === 'answer' ? asked.body : {}
  }
  t.after(async () => {
    await stop(...nodes.keys())
    await client.close()
    rmSync(dataDir, { recursive: true })
  })

  await start(a, b, c)
  await until('all vote', LIMIT_MS, () => [a, b, c].every((one) => node(one).joinProgress.kind === 'arrived'))
  assert.equal(await put(c, 'old'), 'carried-out')
  const old = node(c).replica.group as string
  const refounding = { group: 'new', replaces: [old], learners: [], lastIndex: 0, keys: { '/k': 'kept' } }
  const refound = { do: 'refound', instead: old, refounding } as const
  assert.deepEqual(await ask(refound), { failed: 'its Raft group has a leader' })

  // All members stop, and only c restarts. Without a quorum it can apply nothing beyond its snapshot, yet it must report the latest keys in its log.
  await stop(a, b, c)
  await start(c)
  const survey = await until('it answers', LIMIT_MS, async () => parseSurvey(await ask({ do: 'survey' })))
  assert.deepEqual(survey.keys, [{ key: '/k', value: 'old', isLeased: false }])
  assert.deepEqual(await ask(refound), { done: 'founded' })
  assert.equal(node(c).replica.kvs.get('/k')?.value, 'kept')

  await stop(c)
  await start(a, b)
  assert.equal(await put(a, 'stray'), 'carried-out')
  await start(c)
  await until('both have heard of it', LIMIT_MS, () => dismissed.size === 2)
  assert.equal(await put(a, 'refused'), 'unknown')
  await stop(a, b, c)
  await start(a, b)
  await until('both remember it', LIMIT_MS, () => dismissed.size === 2)

  await start(c)
  await until('one is taken back', LIMIT_MS, async () => {
    await ask({ do: 'add', address: a, hops: 1 })
    return node(a).joinProgress.kind === 'arrived' && node(a).replica.group === 'new'
  })
  assert.equal(node(a).replica.kvs.get('/k')?.value, 'kept')
  assert.equal(await put(a, 'new'), 'carried-out')
  assert.deepEqual([[...dismissed], node(b).replica.group], [[b], old])
})

test('if hosts that lost their disks have founded a working group, and a surviving member founds a replacement that lists them, they join the replacement', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'raft-succession-'))
  const [a = '', b = '', c = '', absent = ''] = (await freePorts(4)).map((port) => `127.0.0.1:${port}`).sort()
  const start = async (selfAddress: string, partners: readonly string[]): Promise<RaftNode> => {
    const bind = { host: '127.0.0.1', port: Number(selfAddress.split(':')[1]) }
    const started = await RaftNode.start({ selfAddress, bind, partners, dataDir, password: null, tls: null }, deps)
    assert.equal(started.kind, 'started')
    return started.node
  }
  const rebuilt = [await start(a, [b]), await start(b, [a])]
  // The survivor's only partner address has no server, so the survivor has no group yet.
  const survivor = await start(c, [absent])
  const client = await RaftClient.create({ addresses: [c], password: null }, deps)
  t.after(async () => {
    await Promise.all([client.close(), ...[survivor, ...rebuilt].map((node) => node.stop())])
    rmSync(dataDir, { recursive: true })
  })
  await until('the rebuilt hosts vote', LIMIT_MS, () =>
    rebuilt.every(({ joinProgress }) => joinProgress.kind === 'arrived'),
  )
  const asker = { id: survivor.replica.raft.status.id, voters: [], learners: [], leader: null, group: 'old' }
  await client.askAt(a, { do: 'membership', asker }, budget(LIMIT_MS))
  assert.deepEqual(rebuilt[0]?.outsiders, [c])
  const learners = rebuilt.map(({ replica }) => replica.raft.status.id)
  const replaces = [rebuilt[0]?.replica.group as string]
  const refounding = { group: 'new', replaces, learners, lastIndex: 0, keys: { '/k': 'kept' } }
  await client.askAt(c, { do: 'refound', instead: null, refounding }, budget(LIMIT_MS))
  await until('all three vote in the new group', LIMIT_MS, () =>
    rebuilt.every(({ replica }) => replica.group === 'new' && replica.raft.log.membership.voters.length === 3),
  )
  assert.equal(rebuilt[1]?.replica.kvs.get('/k')?.value, 'kept')
  assert.deepEqual(rebuilt[0]?.outsiders, [])
})

test('a member that cannot read whether its group was replaced does not start, and says why', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'raft-succession-'))
  t.after(() => rmSync(dataDir, { recursive: true }))
  const [port = 0] = await freePorts(1)
  const bind = { host: '127.0.0.1', port }
  const options = { selfAddress: `127.0.0.1:${port}`, bind, partners: [], dataDir, password: null, tls: null }
  const startAndStop = async () => {
    const started = await RaftNode.start(options, deps)
    if (started.kind === 'impossible') return started.text
    await started.node.stop()
    return 'started'
  }
  assert.equal(await startAndStop(), 'started')
  const record = join(folderOf(options), 'successor')
  mkdirSync(record)
  assert.match(await startAndStop(), /^raft: cannot read .*\/successor, .*EISDIR/)
  rmdirSync(record)
  for (const text of ['', '{"group":"', '{"group":"new"}']) {
    writeFileSync(record, text)
    assert.match(
      await startAndStop(),
      /^raft: cannot read .*\/successor, .*it is damaged\. Do not delete only this file/,
    )
  }
  rmSync(record)
  assert.equal(await startAndStop(), 'started')
})

test('if two peers report different members of the replacement group at the same moment, the newer report is stored whole', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'raft-succession-'))
  const older = { group: 'new', replaces: ['old'], members: ['b:1#1', 'c:1#1', 'd:1#1'], lastIndex: 1 }
  const newer = { ...older, members: ['c:1#1'], lastIndex: 2 }
  const status = { id: 'a:1#1', leader: null, membership: { voters: [], learners: [] }, followers: [] }
  const [log, end] = [new LogBook(), new AbortController()]
  const parts = {
    driver: { replica: { group: 'old', raft: { leader: null, status } } },
    folder,
    partners: ['b:1', 'c:1'],
    clock: systemClock,
    log,
    call: async (address: string) => ({ kind: 'answer', body: { successor: address === 'b:1' ? older : newer } }),
    isConnected: () => false,
  } as unknown as ConstructorParameters<typeof Succession>[0]
  const running = new Succession(parts, null).run(end.signal)
  t.after(async () => {
    end.abort()
    await running
    rmSync(folder, { recursive: true })
  })
  await until('a record is stored', LIMIT_MS, async () => (await storedSuccessor(folder)) !== null)
  assert.deepEqual(await storedSuccessor(folder), newer)
  assert.equal(log.has('warning'), false, log.lines.join('\n'))
})
