import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { budget, freePorts, LogBook, systemClock, systemRandom } from '../../../test/support/real.ts'
import { type ClusterView, lockOwner } from '../../cluster/keys/view.ts'
import { pollUntil } from '../../ports/clock.ts'
import type { Write } from '../../raft/core/types.ts'
import { Storage } from '../../raft/storage/storage.ts'
import { TreeDcs } from '../tree/tree-dcs.ts'
import { MemberBackend } from './backend.ts'
import { RaftTree } from './tree.ts'

const LIMIT_MS = 30_000
const TIMING = { ttlMs: 600_000, loopWaitMs: 10_000, retryTimeoutMs: LIMIT_MS }
const time = () => budget(LIMIT_MS)

/** Starts three members. Each write to a member's Raft log first awaits its `disk`. */
async function group(t: TestContext) {
  const dataDir = mkdtempSync(join(tmpdir(), 'raft-hung-'))
  const deps = { clock: systemClock, random: systemRandom, log: new LogBook(), userAgent: 'test' }
  const ports = await freePorts(3)
  const members = ports.map((port) => {
    const [name, selfAddress] = [`n${port}`, `127.0.0.1:${port}`]
    const partners = ports.filter((other) => other !== port).map((other) => `127.0.0.1:${other}`)
    const bind = { host: '127.0.0.1', port }
    const backend = new MemberBackend({ selfAddress, bind, partners, dataDir, password: null, tls: null }, deps)
    const identity = { name, scope: 'c', group: null, prefix: '/c/', mode: 'member', timing: TIMING } as const
    const dcs = new TreeDcs(new RaftTree(backend, identity, deps), identity, deps.log)
    return { name, backend, dcs, disk: (): Promise<void> => Promise.resolve() }
  })
  let thaw = (): void => {}
  const thawed = new Promise<void>((resolve) => (thaw = resolve))
  t.after(async () => {
    thaw()
    await Promise.all(members.map(({ dcs }) => dcs.close()))
    rmSync(dataDir, { recursive: true, force: true })
  })
  await Promise.all(members.map(({ dcs }) => dcs.start(time().signal)))
  const save = Reflect.get(Storage.prototype, 'save')
  t.mock.method(Storage.prototype, 'save', async function (this: Storage, write: Write) {
    await members.find(({ backend }) => backend.node.replica.raft.status.id === this.id)?.disk()
    return save.call(this, write)
  })
  const leader = await pollUntil(systemClock, { everyMs: 50, signal: time().signal }, () =>
    members.find(({ backend }) => backend.node.replica.raft.isLeader),
  )
  const [follower, other] = members.filter((one) => one !== leader)
  assert.ok(leader && follower && other)
  return { leader, follower, other, hangs: () => thawed, thaw }
}

async function viewOf({ dcs }: { readonly dcs: TreeDcs }): Promise<ClusterView> {
  const read = await dcs.load(time())
  return read.kind === 'done' ? read.value : assert.fail(read.reason)
}

for (const role of ['leader', 'follower'] as const)
  test(`a Raft ${role} whose log hangs still reads, renews and releases its lock, and catches up afterwards`, async (t) => {
    const { [role]: holder, other, hangs, thaw } = await group(t)
    assert.equal((await holder.dcs.acquire(time())).kind, 'done')
    await viewOf(holder)
    holder.disk = hangs
    for (const ttl of [40, 50]) {
      assert.equal((await other.dcs.writeConfig({ ttl }, null, time())).kind, 'done')
      const view = await viewOf(holder)
      assert.deepEqual(view.config?.document, { ttl })
      assert.equal((await holder.dcs.renew(view, time())).kind, 'done')
    }
    assert.equal((await holder.dcs.release(time())).kind, 'done')
    assert.equal((await other.dcs.acquire(time())).kind, 'done')
    assert.equal(lockOwner(await viewOf(holder)), other.name)
    assert.equal(holder.dcs.ownLockVersion(), null)
    thaw()
    assert.equal(await holder.backend.local.whenCurrent(time()), null)
    assert.equal(holder.backend.local.get('/c/leader')?.value, other.name)
  })

test('a member without the lock cannot read while its log hangs, and so runs in no election', async (t) => {
  const { follower, other, hangs } = await group(t)
  follower.disk = hangs
  assert.equal((await other.dcs.writeConfig({}, null, time())).kind, 'done')
  assert.equal((await follower.dcs.load(budget(2000))).kind, 'unknown')
})

test('if every log needs 1.5 s for a write, the holder of the lock renews it and reads its own writes', async (t) => {
  const { leader, follower, other } = await group(t)
  assert.equal((await follower.dcs.acquire(time())).kind, 'done')
  for (const member of [leader, follower, other]) member.disk = () => sleep(1500)
  assert.equal((await follower.dcs.writeConfig({ ttl: 40 }, null, time())).kind, 'done')
  const view = await viewOf(follower)
  assert.deepEqual(view.config?.document, { ttl: 40 })
  assert.equal((await follower.dcs.renew(view, time())).kind, 'done')
})
