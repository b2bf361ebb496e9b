import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'
import { type MadeStore, startedStore } from '../../../test/support/etcd-store.ts'
import { type Call, FakeEtcd, type Fault } from '../../../test/support/fake-etcd.ts'
import { budget, systemClock } from '../../../test/support/real.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import type { DcsTiming } from '../../ports/dcs.ts'

const LEADER = '/service/batman/leader'
const TIMING: DcsTiming = { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 10_000 }
/** A generous budget, for calls that must succeed. */
const PATIENT_MS = 30_000
const opened: { close(): Promise<void> }[] = []

afterEach(async () => {
  for (const one of opened.splice(0).toReversed()) await one.close()
})

async function member(etcd: FakeEtcd, name = 'a', timing = TIMING): Promise<MadeStore> {
  const made = await startedStore({ section: { hosts: etcd.hosts }, name, timing })
  opened.push(made.store)
  return made
}

/**
 * A short budget, for a call that is meant to time out. The retry time is shortened too, because no attempt begins with less than a third of it
 * left.
 */
function brief({ store }: MadeStore, ms: number) {
  store.configure({ ...TIMING, retryTimeoutMs: 600 })
  return budget(ms)
}

async function cluster(servers = 1): Promise<FakeEtcd> {
  const etcd = await FakeEtcd.start(servers)
  opened.push(etcd)
  return etcd
}

async function view(made: MadeStore): Promise<ClusterView> {
  const loaded = await made.store.load(budget(PATIENT_MS))
  return loaded.kind === 'done' ? loaded.value : assert.fail(loaded.kind)
}

/** An idle member that holds the lock. */
async function leader(servers = 1): Promise<{ etcd: FakeEtcd; a: MadeStore; seen: ClusterView }> {
  const etcd = await cluster(servers)
  const a = await member(etcd)
  assert.equal((await a.store.acquire(budget(PATIENT_MS))).kind, 'done')
  const seen = await view(a)
  etcd.calls.splice(0)
  return { etcd, a, seen }
}

const on = (path: string, fault: Fault, times = Number.POSITIVE_INFINITY) => {
  let left = times
  return (call: Call): Fault | null => (call.path.endsWith(path) && left-- > 0 ? fault : null)
}

test('3.2 a renewal in an idle cluster is one keep-alive, one linearizable read, and nothing else', async () => {
  const { etcd, a, seen } = await leader()
  for (let i = 0; i < 3; i += 1) assert.equal((await a.store.renew(seen, budget(PATIENT_MS))).kind, 'done')
  assert.deepEqual(
    etcd.calls.map(({ path }) => path),
    Array.from({ length: 3 }, () => ['/v3/lease/keepalive', '/v3/kv/range']).flat(),
  )
})

test('if a renewal needs a retry, the lease is counted from just before the successful request was sent', async () => {
  const { etcd, a, seen } = await leader()
  etcd.fault = on(
    '/lease/keepalive',
    { kind: 'status', status: 503, body: '{"error":"etcdserver: no leader","code":14}' },
    1,
  )
  let second = 0
  const plan = etcd.fault
  etcd.fault = (call) => {
    const fault = plan(call)
    if (!fault && call.path.endsWith('/keepalive')) {
      second = systemClock.now()
      return { kind: 'slow', ms: 80 }
    }
    return fault
  }
  const begun = systemClock.now()
  const outcome = await a.store.renew(seen, budget(PATIENT_MS))
  assert.ok(outcome.kind === 'done')
  const { sentAt } = outcome.value
  assert.ok(sentAt > begun + 50 && sentAt <= second && systemClock.now() >= sentAt + 80, 'the second request')
})

/** These answers say nothing about who has the lock, so they must never be taken for a loss of the lock. */
const NOTHING_SAID: readonly (readonly [string, Fault])[] = [
  ['the error "no leader"', { kind: 'status', status: 503, body: '{"error":"etcdserver: no leader","code":14}' }],
  ['status 403 from a proxy', { kind: 'status', status: 403, body: '<html>Forbidden</html>' }],
  ['permission denied', { kind: 'status', status: 403, body: '{"error":"etcdserver: permission denied","code":7}' }],
  ['status 429', { kind: 'status', status: 429, body: 'Too Many Requests' }],
  ['status 500', { kind: 'status', status: 500, body: '' }],
  ['an unknown error code', { kind: 'status', status: 500, body: '{"error":"what?","code":99}' }],
  ['status 404 from a program other than etcd', { kind: 'status', status: 404, body: '404 page not found' }],
  ['a redirect', { kind: 'status', status: 301, body: '' }],
  ['status 200 with an HTML page', { kind: 'status', status: 200, body: '<html>Welcome</html>' }],
  ['status 200 with an empty body', { kind: 'status', status: 200, body: '' }],
  ['status 200 with a JSON array', { kind: 'status', status: 200, body: '[]' }],
  ['half a JSON document', { kind: 'half' }],
  ['half a JSON document, after etcd has applied the request', { kind: 'half', applies: true }],
  ['a dropped connection', { kind: 'drop' }],
  ['silence', { kind: 'hang' }],
  ['an invalid token', { kind: 'status', status: 401, body: '{"error":"etcdserver: invalid auth token","code":16}' }],
]

for (const [title, fault] of NOTHING_SAID) {
  test(`1.4 a renewal of the lock has an unknown outcome, and is never reported as refused, if the answer is: ${title}`, async () => {
    const { etcd, a, seen } = await leader()
    etcd.fault = (call) => (call.path.endsWith('/watch') ? null : fault)
    const outcome = await a.store.renew(seen, brief(a, 700))
    assert.equal(outcome.kind, 'unknown', JSON.stringify(outcome))
    etcd.fault = () => null
    assert.equal((await a.store.renew(await view(a), budget(PATIENT_MS))).kind, 'done', 'and it recovers')
  })
}

for (const [title, fault] of NOTHING_SAID) {
  test(`1.4 an acquisition of the lock is not reported as successful if the answer is: ${title}`, async () => {
    const etcd = await cluster()
    const a = await member(etcd)
    etcd.fault = on('/kv/txn', fault)
    const forbidden = title === 'permission denied' || title === 'an invalid token'
    // A refusal ends the call at once; the other faults use up the budget.
    const outcome = await a.store.acquire(forbidden ? budget(PATIENT_MS) : brief(a, 700))
    assert.equal(outcome.kind, forbidden ? 'refused' : 'unknown')
  })
}

test('6.4 if the etcd lease has expired and the lock is still free, a renewal gets a new lease and creates the leader key again', async () => {
  const { etcd, a, seen } = await leader()
  for (const id of etcd.state.leases.keys()) etcd.state.expire(id)
  const outcome = await a.store.renew(seen, budget(PATIENT_MS))
  assert.equal(outcome.kind, 'done')
  assert.equal(etcd.state.valueOf(LEADER), 'a')
  assert.equal((await view(a)).leader?.session, [...etcd.state.leases.keys()][0])
})

test('3.2 a renewal is refused when the lease has expired and another member has the lock', async () => {
  const { etcd, a, seen } = await leader()
  for (const id of etcd.state.leases.keys()) etcd.state.expire(id)
  etcd.state.put(LEADER, 'b')
  const outcome = await a.store.renew(seen, budget(PATIENT_MS))
  assert.deepEqual(outcome, { kind: 'refused', reason: 'b has the leader lock' })
})

test('6.3 if the leader key was deleted by hand, the next renewal notices that and creates the key again', async () => {
  const { etcd, a, seen } = await leader()
  etcd.state.remove(LEADER)
  await systemClock.sleep(50, budget(1000).signal)
  assert.equal((await a.store.renew(seen, budget(PATIENT_MS))).kind, 'done')
  assert.equal(etcd.state.valueOf(LEADER), 'a')
})

test("a leader key that this member's agent left before a restart causes a warning, and the next renewal binds it to the new etcd lease", async () => {
  const etcd = await cluster()
  etcd.state.put(LEADER, 'a', etcd.state.grant(30))
  const a = await member(etcd)
  const seen = await view(a)
  assert.ok(
    a.log.has(
      'warning: The leader key names this member, but is bound to another DCS session, as after a restart of the agent',
    ),
  )
  assert.equal((await a.store.renew(seen, budget(PATIENT_MS))).kind, 'done')
  assert.notEqual((await view(a)).leader?.session, seen.leader?.session)
})

test("3.2 if the member's etcd lease has expired, an acquisition of the lock is retried once with a new lease, and succeeds", async () => {
  const etcd = await cluster()
  const a = await member(etcd)
  for (const id of etcd.state.leases.keys()) etcd.state.expire(id)
  assert.equal((await a.store.acquire(budget(PATIENT_MS))).kind, 'done')
  assert.equal(etcd.callsTo('/lease/grant').length, 2)
})

test('an acquisition of the lock that etcd applied is reported as successful, even if its answer was lost', async () => {
  const etcd = await cluster()
  const a = await member(etcd)
  etcd.fault = on('/kv/txn', { kind: 'drop', applies: true }, 1)
  assert.equal((await a.store.acquire(budget(PATIENT_MS))).kind, 'done')
  assert.equal(etcd.state.valueOf(LEADER), 'a')
})

test('if an etcd server applies an acquisition of the lock and then hangs, the member finds at its next read that it has the lock', async () => {
  const etcd = await cluster()
  const a = await member(etcd)
  etcd.fault = on('/kv/txn', { kind: 'hang', applies: true })
  assert.equal((await a.store.acquire(brief(a, 600))).kind, 'unknown')
  etcd.fault = () => null
  const seen = await view(a)
  assert.equal(seen.leader?.name, 'a')
  assert.equal((await a.store.renew(seen, budget(PATIENT_MS))).kind, 'done')
})

test('a release is conditional on the value and the revision of the leader key', async () => {
  const { etcd, a } = await leader()
  assert.equal((await a.store.release(budget(PATIENT_MS))).kind, 'done')
  const [call] = etcd.callsTo('/kv/txn')
  assert.deepEqual(
    ((call?.body['compare'] ?? []) as { target: string }[]).map(({ target }) => target),
    ['VALUE', 'MOD'],
  )
  assert.equal(etcd.state.valueOf(LEADER), null)
})

test('a release of the lock whose answer was lost is reported as successful if the leader key is gone', async () => {
  const { etcd, a } = await leader()
  etcd.fault = on('/kv/txn', { kind: 'drop', applies: true }, 1)
  const outcome = await a.store.release(budget(PATIENT_MS))
  assert.notEqual(outcome.kind, 'refused')
  assert.equal(etcd.state.valueOf(LEADER), null)
})

test('3.2 the leader key and the member key share one lease', async () => {
  const { etcd, a } = await leader()
  assert.equal((await a.store.touchMember({ state: 'running' }, budget(PATIENT_MS))).kind, 'done')
  const seen = await view(a)
  assert.equal(seen.members[0]?.session, seen.leader?.session)
  assert.equal(etcd.state.leases.size, 1)
})

test('1.7 after a change of ttl, the leader key and the member key move to a new etcd lease with that ttl', async () => {
  const { etcd, a, seen } = await leader()
  await a.store.touchMember({ state: 'running' }, budget(PATIENT_MS))
  a.store.configure({ ...TIMING, ttlMs: 60_000 })
  assert.equal((await a.store.renew(seen, budget(PATIENT_MS))).kind, 'done')
  assert.equal((await a.store.touchMember({ state: 'running' }, budget(PATIENT_MS))).kind, 'done')
  const now = await view(a)
  assert.equal(etcd.state.leases.get(now.leader?.session ?? ''), 60)
  assert.equal(now.members[0]?.session, now.leader?.session)
})

test('two concurrent operations that both need a new etcd lease create only one', async () => {
  const etcd = await cluster()
  const a = await member(etcd)
  for (const id of etcd.state.leases.keys()) etcd.state.expire(id)
  await a.store.touchMember({ state: 'running' }, budget(PATIENT_MS))
  a.store.configure({ ...TIMING, ttlMs: 60_000 })
  await Promise.all([a.store.acquire(budget(PATIENT_MS)), a.store.touchMember({ state: 'x' }, budget(PATIENT_MS))])
  assert.equal([...etcd.state.leases.values()].filter((ttl) => ttl === 60).length, 1)
})
