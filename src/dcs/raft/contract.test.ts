import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { storeContract } from '../../../test/support/dcs-contract.ts'
import { groupsContract } from '../../../test/support/groups-contract.ts'
import { budget, freePorts, LogBook, systemClock, systemRandom } from '../../../test/support/real.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { RaftNode } from '../../raft/node/node.ts'
import type { Store, StoreIdentity } from '../tree/store.ts'
import { TreeDcs } from '../tree/tree-dcs.ts'
import { type Backend, localKeys } from './backend.ts'
import { createRaft } from './index.ts'
import { RaftTree } from './tree.ts'

const TTL_MS = 2500
const TIMING = { ttlMs: TTL_MS, loopWaitMs: 600, retryTimeoutMs: 5000 }
const PORTS = await freePorts(4)
const [NOBODY = '', ...ADDRESSES] = PORTS.map((port) => `127.0.0.1:${port}`)
const PASSWORD = 'only for tests'

/** Returns a backend that uses `node` without starting or closing it, so that several members of a test can share the node. */
function shared(node: RaftNode): Backend {
  return { start: async () => ({ kind: 'ready' }), access: node.access, local: localKeys(node), close: async () => {} }
}

describe('raft', () => {
  const folder = mkdtempSync(join(tmpdir(), 'raft-contract-'))
  const nodes: RaftNode[] = []
  const deps = { clock: systemClock, random: systemRandom, log: new LogBook(), userAgent: 'test' }

  before(async () => {
    for (const [i, selfAddress] of ADDRESSES.entries()) {
      const partners = ADDRESSES.filter((one) => one !== selfAddress)
      const bind = { host: '127.0.0.1', port: PORTS[i + 1] ?? 0 }
      const started = await RaftNode.start(
        { selfAddress, bind, partners, dataDir: folder, password: PASSWORD, tls: null },
        deps,
      )
      assert.equal(started.kind, 'started', JSON.stringify(started))
      if (started.kind === 'started') nodes.push(started.node)
    }
    for (let i = 0; i < 200 && !nodes.every(({ joinProgress }) => joinProgress.kind === 'arrived'); i += 1) {
      await systemClock.sleep(50, budget(1000).signal)
    }
    assert.deepEqual(
      nodes.map(({ joinProgress }) => joinProgress.kind),
      ['arrived', 'arrived', 'arrived'],
      deps.log.lines.join('\n'),
    )
  })
  after(async () => {
    await Promise.all(nodes.map((node) => node.stop()))
    rmSync(folder, { recursive: true, force: true })
  })

  const identity = (tree: string, name: string, mode: StoreIdentity['mode']): StoreIdentity => ({
    name,
    scope: tree,
    group: null,
    prefix: `/service/${tree}/`,
    mode,
    timing: TIMING,
  })

  const on = (node: RaftNode, who: StoreIdentity): Store =>
    new TreeDcs(new RaftTree(shared(node), who, deps), who, deps.log)

  const open = async (tree: string, member: string, ttlMs: number): Promise<Store> => {
    // Each member of a cluster runs on a different Raft node, so one of them leads Raft and the others forward their requests.
    const node = nodes[member.charCodeAt(0) % nodes.length] as RaftNode
    const store = on(node, { ...identity(tree, member, 'member'), timing: { ...TIMING, ttlMs } })
    assert.equal((await store.start(budget(5000).signal)).kind, 'ready')
    return store
  }

  groupsContract('raft', open)
  storeContract('raft', async () => ({
    clock: systemClock,
    ttlMs: TTL_MS,
    pass: (ms) => systemClock.sleep(ms, budget(ms + 1000).signal),
    open,
  }))

  const client = async (partners: readonly string[], password = PASSWORD, given = deps): Promise<Store> => {
    const bind = { host: null, port: 0 }
    const options = { selfAddress: null, bind, partners, dataDir: '.', password, tls: null }
    return createRaft(options, identity('ctl', 'ctl', 'client'), given)
  }

  test('raft: a client reads the latest state and writes through any Raft member, but cannot acquire the leader lock', async () => {
    const patient = { ...identity('ctl', 'a', 'member'), timing: { ...TIMING, ttlMs: 60_000 } }
    const a = on(nodes[0] as RaftNode, patient)
    await a.start(budget(5000).signal)
    assert.equal((await a.acquire(budget(5000))).kind, 'done')
    for (const address of ADDRESSES) {
      const store = await client([address])
      assert.deepEqual(await store.start(budget(5000).signal), { kind: 'ready' })
      const view = await store.load(budget(5000))
      assert.equal(view.kind === 'done' && lockOwner(view.value), 'a')
      const request = { leader: 'a', candidate: address, scheduledAt: null }
      assert.equal((await store.writeFailover(request, null, budget(5000))).kind, 'done')
      const seen = await a.load(budget(5000))
      assert.equal(seen.kind === 'done' && seen.value.failover?.candidate, address)
      assert.equal((await store.acquire(budget(1000))).kind, 'refused')
      await store.close()
    }
    await a.close()
  })

  test('raft: a client with a wrong password does not connect, and a client that reaches no member reports the connection error', async () => {
    const wrong = await client([ADDRESSES[0] ?? ''], 'wrong')
    const outcome = await wrong.start(budget(1500).signal)
    assert.equal(outcome.kind, 'stopped')
    await wrong.close()
    const nobody = await client([NOBODY])
    const started = await nobody.start(budget(2500).signal)
    assert.match(JSON.stringify(started), /ECONNREFUSED/)
    await nobody.close()
  })

  test('raft: a client that cannot connect logs the connection error, and still reports that error if it is cancelled during a retry', async (t) => {
    const [log, caller] = [new LogBook(), new AbortController()]
    const deadline: typeof systemClock.deadline = (...limit) => {
      if (log.has('The Raft group is not available yet')) caller.abort()
      return systemClock.deadline(...limit)
    }
    const store = await client([NOBODY], PASSWORD, { ...deps, log, clock: { ...systemClock, deadline } })
    t.after(() => store.close())
    assert.match(JSON.stringify(await store.start(caller.signal)), /stopped.*ECONNREFUSED/)
    assert.match(log.lines.join('\n'), /The Raft group is not available yet: .*ECONNREFUSED/)
  })
})
