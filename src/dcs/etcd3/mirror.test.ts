import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'
import { expiredLimitsMs } from '../../../test/support/clocks.ts'
import { type MadeStore, startedStore } from '../../../test/support/etcd-store.ts'
import { FakeEtcd } from '../../../test/support/fake-etcd.ts'
import { budget, systemClock } from '../../../test/support/real.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import type { DcsTiming, StoreEvent } from '../../ports/dcs.ts'

const P = '/service/batman/'
const TIMING: DcsTiming = { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 600 }
const opened: { close(): Promise<void> }[] = []
afterEach(async () => {
  for (const one of opened.splice(0).toReversed()) await one.close()
})

async function setUp(options: { servers?: number; proxies?: boolean; timing?: DcsTiming } = {}) {
  const etcd = await FakeEtcd.start(options.servers ?? 1)
  opened.push(etcd)
  const section = { hosts: etcd.hosts, use_proxies: options.proxies ?? false }
  const a = await startedStore({ section, timing: options.timing ?? TIMING })
  opened.push(a.store)
  const events: StoreEvent[] = []
  a.store.onChange((event) => events.push(event))
  await view(a)
  return { etcd, a, events }
}

async function view(made: MadeStore, ms = 5000): Promise<ClusterView> {
  const loaded = await made.store.load(budget(ms))
  return loaded.kind === 'done' ? loaded.value : assert.fail(`${loaded.kind}: ${loaded.reason}`)
}

const pause = (ms: number): Promise<void> => systemClock.sleep(ms, budget(ms + 1000).signal)

async function until(what: string, holds: () => boolean): Promise<void> {
  for (let i = 0; i < 250 && !holds(); i += 1) await pause(20)
  assert.ok(holds(), what)
}

test('3.2 in an idle cluster, loading the keys sends no request to etcd', async () => {
  const { etcd, a } = await setUp()
  etcd.state.put(`${P}leader`, 'b')
  await pause(50)
  etcd.calls.splice(0)
  for (let i = 0; i < 10; i += 1) assert.equal((await view(a)).leader?.name, 'b')
  assert.deepEqual(etcd.calls, [])
})

test('3.2 a watch stream that arrives one byte at a time is parsed correctly', async () => {
  const { etcd, a, events } = await setUp()
  etcd.pieceBytes = 1
  etcd.state.put(`${P}leader`, 'bü')
  etcd.state.put(`${P}failover`, '{"member":"c"}')
  await until('both have arrived', () => events.length === 2)
  assert.equal((await view(a)).leader?.name, 'bü')
  assert.equal((await view(a)).failover?.candidate, 'c')
})

test('1.8 when several keys expire with one lease, listeners are called only after all of them have left the cache', async () => {
  const { etcd, a } = await setUp()
  const lease = etcd.state.grant(30)
  etcd.state.put(`${P}leader`, 'b', lease)
  etcd.state.put(`${P}members/b`, '{}', lease)
  await pause(50)
  const seen: (readonly [StoreEvent, number, string | undefined])[] = []
  a.store.onChange((event) => {
    void view(a).then((now) => seen.push([event, now.members.length, now.leader?.name]))
  })
  etcd.state.expire(lease)
  await until('both events are told', () => seen.length === 2)
  for (const [, members, name] of seen) assert.deepEqual([members, name], [0, undefined])
})

test('3.2 whatever ends the watch, the tree is listed and watched anew, and nothing is missed', async () => {
  const ends: readonly (readonly [string, Parameters<FakeEtcd['endWatches']>[0]])[] = [
    ['the connection is lost', undefined],
    ['no leader', { error: { grpc_code: 14, http_code: 503, message: 'etcdserver: no leader' } }],
    ['cancelled', { result: { header: {}, canceled: true } }],
    ['compacted', { result: { header: {}, canceled: true, compact_revision: '3' } }],
    ['nonsense', { something: 'else' }],
  ]
  for (const [title, message] of ends) {
    const { etcd, a, events } = await setUp()
    etcd.fault = (call) => (call.path.endsWith('/watch') ? { kind: 'slow', ms: 0 } : null)
    etcd.state.put(`${P}leader`, 'b')
    await until('the first leader is told', () => events.length === 1)
    // The change happens after one watch has ended and before the next begins.
    etcd.deaf.add(0)
    etcd.state.put(`${P}leader`, 'c')
    etcd.deaf.delete(0)
    etcd.endWatches(message)
    await until(`${title}: the second leader is told`, () => events.filter((event) => event === 'leader').length === 2)
    assert.equal((await view(a)).leader?.name, 'c', title)
  }
})

test('3.2 a watch whose start revision was compacted begins again with a listing', async () => {
  const { etcd, a } = await setUp()
  etcd.state.put(`${P}leader`, 'b')
  etcd.state.compactedBelow = etcd.state.revision + 2
  etcd.endWatches()
  await pause(100)
  etcd.state.put(`${P}leader`, 'c')
  etcd.state.put(`${P}leader`, 'd')
  assert.equal((await view(a)).leader?.name, 'd')
})

test('a member that fails to get the lock while its watch is still opening sees the lock holder when it next loads the keys', async () => {
  const { etcd, a } = await setUp()
  // etcd first confirms that the watch is created, and only later sends the changes since the listing.
  etcd.deaf.add(0)
  etcd.fault = ({ path }) => (path.endsWith('/watch') ? { kind: 'slow', ms: 300 } : null)
  etcd.endWatches()
  await until('the keys are listed and the watch is requested', () => etcd.callsTo('/watch').length === 2)
  etcd.state.put(`${P}leader`, 'b')
  assert.deepEqual(await a.store.acquire(budget(3000)), { kind: 'refused', reason: 'b has the leader lock' })
  assert.equal((await view(a)).leader?.name, 'b')
})

test('while no watch is open, loading the keys waits for one, and has an unknown outcome if it times out first', async (t) => {
  const { etcd, a } = await setUp()
  etcd.fault = (call) => (call.path.endsWith('/watch') ? { kind: 'hang' } : null)
  etcd.endWatches()
  await pause(20)
  const waitedMs = expiredLimitsMs(t)
  const outcome = await a.store.load(budget(200))
  assert.equal(outcome.kind, 'unknown')
  assert.ok(waitedMs() < 1000, `${waitedMs()} ms`)
  const later = a.store.load(budget(5000))
  etcd.fault = () => null
  assert.equal((await later).kind, 'done')
})

test('after a renewal has timed out because etcd hangs, the cached keys are not used any more', async () => {
  const { etcd, a } = await setUp()
  assert.equal((await a.store.acquire(budget(2000))).kind, 'done')
  const seen = await view(a)
  etcd.fault = () => ({ kind: 'hang' })
  etcd.deaf.add(0)
  assert.equal((await a.store.renew(seen, budget(600))).kind, 'unknown')
  assert.equal((await a.store.load(budget(300))).kind, 'unknown')
})

test('when etcd is reachable again after a failed load of the keys, listeners get exactly one "connection" event', async () => {
  const { etcd, a, events } = await setUp()
  etcd.fault = () => ({ kind: 'drop' })
  etcd.endWatches()
  await pause(300)
  assert.equal((await a.store.load(budget(200))).kind, 'unknown')
  etcd.fault = () => null
  await until('connection is told', () => events.includes('connection'))
  await view(a)
  assert.deepEqual(events, ['connection'])
})

test('3.2 when the member switches to another etcd server for its requests, its watch moves to another server too', async () => {
  const { etcd, a } = await setUp({ servers: 3 })
  const first = etcd.callsTo('/watch').at(-1)?.server
  etcd.fault = (call) => (call.server === first ? { kind: 'hang' } : null)
  await a.store.touchMember({ state: 'x' }, budget(3000))
  await a.store.acquire(budget(3000))
  await view(a)
  const now = etcd.callsTo('/watch').at(-1)?.server
  assert.notEqual(now, first)
})

test('6.7 a watch that has gone silent behind a proxy is detected, because the answers to other requests show a newer revision', async () => {
  const timing = { ...TIMING, loopWaitMs: 500 }
  const { etcd, a, events } = await setUp({ proxies: true, timing })
  etcd.deaf.add(0)
  etcd.state.put(`${P}leader`, 'b')
  await a.store.touchMember({ state: 'running' }, budget(2000))
  assert.equal((await view(a)).leader, null, 'nobody can know yet')
  await pause(550)
  assert.equal((await view(a)).leader?.name, 'b')
  assert.ok(events.includes('leader'))
})

test('writes of other PostgreSQL clusters to the same etcd do not make a member list its keys again', async () => {
  const { etcd, a } = await setUp()
  for (let i = 0; i < 5; i += 1) {
    etcd.state.put('/service/other/leader', `x${i}`)
    await a.store.touchMember({ state: String(i) }, budget(2000))
    await view(a)
  }
  assert.equal(etcd.callsTo('/kv/txn').length, 1)
})

test('a member gets no event for its own write, even if the watch reports it before the answer arrives', async () => {
  const { etcd, a, events } = await setUp()
  etcd.fault = (call) => (call.path.endsWith('/kv/txn') ? { kind: 'slow', ms: 100 } : null)
  const acquiring = a.store.acquire(budget(2000))
  await acquiring
  await pause(50)
  assert.deepEqual(events, [])
})

test('after etcd was restored from a backup, a member accepts its older revisions, lost leases and lower Raft term', async () => {
  const { etcd, a } = await setUp()
  assert.equal((await a.store.acquire(budget(2000))).kind, 'done')
  await a.store.touchMember({ state: 'running' }, budget(2000))
  for (let i = 0; i < 20; i += 1) etcd.state.put(`${P}config`, `{"ttl":${i}}`)
  const seen = await view(a)
  // The backup has a lower revision and term than the member has seen.
  etcd.wipe({ revision: 3, term: 1 })
  etcd.state.put(`${P}config`, '{"ttl":7}')
  etcd.endWatches()
  let renewed = await a.store.renew(seen, budget(600))
  for (let i = 0; i < 5 && renewed.kind === 'unknown'; i += 1) renewed = await a.store.renew(seen, budget(600))
  assert.equal(renewed.kind, 'done')
  assert.ok(a.log.has('lower term'))
  assert.equal((await view(a)).config?.document['ttl'], 7)
  assert.equal((await view(a)).leader?.name, 'a')
})

test('if an etcd cluster with another cluster ID appears at the same addresses, the member logs that and uses the keys of the new cluster', async () => {
  const { etcd, a } = await setUp()
  etcd.state.put(`${P}leader`, 'b')
  await pause(50)
  etcd.wipe({ clusterId: '2002', revision: 500, term: 1 })
  etcd.state.put(`${P}leader`, 'c')
  etcd.endWatches()
  await until('the new cluster is seen', () => a.log.has('The etcd cluster has changed'))
  assert.equal((await view(a)).leader?.name, 'c')
})

test('closing the adapter ends the watch and the calls that are waiting', async () => {
  const { etcd, a } = await setUp()
  etcd.fault = () => ({ kind: 'hang' })
  etcd.endWatches()
  // The test waits until the member has noticed the end of the watch. Before that, a load would return the cached keys at once.
  await pause(500)
  const loading = a.store.load(budget(60_000))
  await pause(20)
  await a.store.close()
  assert.equal((await loading).kind, 'unknown')
  etcd.fault = () => null
  await pause(1100)
  assert.equal(etcd.watchers, 0)
})

test('a listener that throws does not end the watch', async () => {
  const { etcd, a, events } = await setUp()
  const end = a.store.onChange(() => {
    throw new Error('a bug')
  })
  etcd.state.put(`${P}leader`, 'b')
  await until('it is logged', () => a.log.has('Unexpected exception'))
  end()
  etcd.state.put(`${P}leader`, 'c')
  await until('it goes on', () => events.length >= 2)
  assert.equal((await view(a)).leader?.name, 'c')
})

test("if another program has put more data below the cluster's prefix than can be read at once, members and clients still read the cluster's own keys", async () => {
  const { etcd, a, events } = await setUp()
  const client = await startedStore({ section: { hosts: etcd.hosts }, timing: TIMING, mode: 'client' })
  opened.push(client.store)
  etcd.state.put(`${P}leader`, 'b')
  for (let i = 0; i < 8; i += 1) etcd.state.put(`${P}backup/${i}`, 'x'.repeat(1_100_000))
  etcd.endWatches()
  await until('the new leader is reported', () => events.length > 0)
  await pause(50)
  for (const made of [a, client]) assert.equal((await view(made)).leader?.name, 'b')
  const groups = await client.store.loadGroups(budget(5000))
  assert.equal(groups.kind, 'done', JSON.stringify(groups))
  assert.deepEqual(new Set(events), new Set(['leader']))
})
