import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { ManualClock } from '../../../test/support/clocks.ts'
import { type MadeStore, makeStore, startedStore } from '../../../test/support/etcd-store.ts'
import { FakeEtcd } from '../../../test/support/fake-etcd.ts'
import { budget, startUntilLogged, systemClock } from '../../../test/support/real.ts'
import { budgetOf } from '../../ports/clock.ts'
import type { DcsTiming } from '../../ports/dcs.ts'

const TIMING: DcsTiming = { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 10_000 }
/** A short retry time, for tests with a manual clock and for calls that are meant to time out. */
const BRIEF: DcsTiming = { ...TIMING, retryTimeoutMs: 900 }
/** A generous budget, for calls that must succeed. */
const PATIENT_MS = 30_000
const opened: { close(): Promise<void> }[] = []
afterEach(async () => {
  for (const one of opened.splice(0).toReversed()) await one.close()
})

function brief(store: MadeStore['store'], ms: number) {
  store.configure(BRIEF)
  return budget(ms)
}

async function cluster(servers: number): Promise<FakeEtcd> {
  const etcd = await FakeEtcd.start(servers)
  opened.push(etcd)
  return etcd
}

/** Starts the DCS adapter in client mode, in which it has no lease and no watch. So every call that etcd gets is one that the test has made. */
async function client(etcd: FakeEtcd, more: Readonly<Record<string, string | boolean>> = {}): Promise<MadeStore> {
  const made = await startedStore({ section: { hosts: etcd.hosts, ...more }, mode: 'client', timing: TIMING })
  opened.push(made.store)
  etcd.calls.splice(0)
  return made
}

test('1.6 if the etcd server in use fails, a call is retried on another server, and later calls no longer go to the failed one first', async () => {
  const etcd = await cluster(3)
  const { store, log } = await client(etcd)
  await store.load(budget(PATIENT_MS))
  const current = etcd.calls[0]?.server
  etcd.calls.splice(0)
  etcd.fault = (call) => (call.server === current ? { kind: 'drop' } : null)
  assert.equal((await store.load(budget(PATIENT_MS))).kind, 'done')
  assert.ok(log.has('info: Retrying on http://'))
  assert.ok(log.has('info: Selected new etcd server http://'))
  etcd.calls.splice(0)
  assert.equal((await store.load(budget(PATIENT_MS))).kind, 'done')
  const [first] = etcd.callsTo('/kv/txn')
  assert.notEqual(first?.server, current, 'the one that answered stays in use')
})

async function clientOn(clock: ManualClock, etcd: FakeEtcd): Promise<MadeStore['store']> {
  const { store } = await startedStore({ section: { hosts: etcd.hosts }, mode: 'client', timing: BRIEF, clock })
  opened.push(store)
  etcd.calls.splice(0)
  return store
}

const NEVER = new AbortController().signal
const HANG_LIMIT = { timeout: 60_000 }

async function untilCalls(etcd: FakeEtcd, count: number): Promise<void> {
  while (etcd.callsTo('/kv/txn').length < count) await sleep(2, null, { ref: false })
}

test(
  "1.6 a hung etcd server uses up only its share of a call's timeout, and the call goes on to the next server",
  HANG_LIMIT,
  async (t) => {
    const [etcd, clock] = [await cluster(3), new ManualClock()]
    const store = await clientOn(clock, etcd)
    await store.load(budgetOf(clock, 2000, NEVER))
    const current = etcd.calls.splice(0)[0]?.server
    etcd.fault = (call) => (call.server === current ? { kind: 'hang' } : null)
    const limits = t.mock.method(clock, 'deadline')
    const loading = store.load(budgetOf(clock, 900, NEVER))
    await untilCalls(etcd, 1)
    assert.equal(Math.min(...limits.mock.calls.map(({ arguments: [at] }) => at)), 300)
    await clock.advance(300)
    assert.equal((await loading).kind, 'done')
  },
)

test('1.6 when all etcd servers hang, a call ends at its timeout', HANG_LIMIT, async () => {
  const [etcd, clock] = [await cluster(3), new ManualClock()]
  const store = await clientOn(clock, etcd)
  etcd.fault = () => ({ kind: 'hang' })
  const loading = store.load(budgetOf(clock, 900, NEVER))
  for (const count of [1, 2, 3]) {
    await untilCalls(etcd, count)
    await clock.advance(300)
  }
  assert.equal((await loading).kind, 'unknown')
})

test(
  'if the caller cancels a call during a retry, the outcome still gives the error of the previous attempt',
  HANG_LIMIT,
  async () => {
    const [etcd, clock, caller] = [await cluster(2), new ManualClock(), new AbortController()]
    const store = await clientOn(clock, etcd)
    const body = JSON.stringify({ error: 'etcdserver: no leader', code: 14 })
    etcd.fault = () => (etcd.callsTo('/kv/txn').length === 1 ? { kind: 'status', status: 503, body } : { kind: 'hang' })
    const loading = store.load(budgetOf(clock, 900, caller.signal))
    await untilCalls(etcd, 2)
    caller.abort()
    assert.match(JSON.stringify(await loading), /unknown.*etcdserver: no leader/)
  },
)

test('1.6 when all etcd servers hang, a renewal of the lock ends at its timeout', HANG_LIMIT, async () => {
  const [etcd, clock] = [await cluster(3), new ManualClock()]
  const { store } = await startedStore({ section: { hosts: etcd.hosts }, timing: BRIEF, clock })
  opened.push(store)
  assert.equal((await store.acquire(budgetOf(clock, 900, NEVER))).kind, 'done')
  const seen = await store.load(budgetOf(clock, 900, NEVER))
  assert.ok(seen.kind === 'done')
  etcd.fault = () => ({ kind: 'hang' })
  const renewing = store.renew(seen.value, budgetOf(clock, 900, NEVER))
  await clock.advance(900)
  assert.equal((await renewing).kind, 'unknown')
})

test('1.6 when all etcd servers fail, a call is retried after a pause, until its timeout', async (t) => {
  const [etcd, clock] = [await cluster(2), new ManualClock()]
  const store = await clientOn(clock, etcd)
  etcd.fault = (call) => (call.path.endsWith('/kv/txn') ? { kind: 'status', status: 503, body: '' } : null)
  t.mock.method(clock, 'sleep', (ms: number) => clock.advance(ms))
  const outcome = await store.load(budgetOf(clock, 2000, NEVER))
  assert.equal(outcome.kind, 'unknown')
  assert.ok(clock.now() <= 2000)
  const calls = etcd.callsTo('/kv/txn').length
  assert.ok(calls >= 4 && calls <= 12, `${calls} attempts`)
})

test('a server that is down for a moment does not fail the call', async () => {
  const etcd = await cluster(1)
  const { store } = await client(etcd)
  const end = systemClock.now() + 300
  etcd.fault = () => (systemClock.now() < end ? { kind: 'drop' } : null)
  assert.equal((await store.load(budget(PATIENT_MS))).kind, 'done')
})

test('3.1 a server that reports an older Raft term than the others is skipped', async () => {
  const etcd = await cluster(3)
  const { store, log } = await client(etcd)
  etcd.state.term = 7
  await store.load(budget(PATIENT_MS))
  const current = etcd.calls[0]?.server ?? 0
  etcd.terms.set(current, 6)
  assert.equal((await store.load(budget(PATIENT_MS))).kind, 'done')
  assert.ok(log.has('Ignoring an etcd server that is still in Raft term 6, while another has reached 7'))
  etcd.calls.splice(0)
  await store.load(budget(PATIENT_MS))
  assert.notEqual(etcd.callsTo('/kv/txn')[0]?.server, current)
})

test('a Raft term lower than the highest one seen is accepted only after every etcd server has answered with a lower term', async () => {
  const etcd = await cluster(3)
  const { store, log } = await client(etcd)
  etcd.state.term = 7
  await store.load(budget(PATIENT_MS))
  etcd.state.term = 2
  etcd.fault = (call) => (call.server === 2 && call.path.endsWith('/kv/txn') ? { kind: 'drop' } : null)
  assert.equal((await store.load(brief(store, 700))).kind, 'unknown', 'one of them may know better')
  etcd.fault = () => null
  assert.equal((await store.load(budget(PATIENT_MS))).kind, 'done')
  assert.ok(log.has('All etcd servers have a lower term'))
})

test('6.5 an expired token is renewed and the call repeated, without the caller noticing', async () => {
  const etcd = await cluster(1)
  etcd.users = { admin: 'secret' }
  const { store } = await client(etcd, { username: 'admin', password: 'secret' })
  assert.equal((await store.load(budget(PATIENT_MS))).kind, 'done')
  etcd.tokens.clear()
  assert.equal((await store.load(budget(PATIENT_MS))).kind, 'done')
  assert.equal(etcd.callsTo('/auth/authenticate').length, 1)
  assert.ok(etcd.callsTo('/kv/txn').every(({ token }) => token === undefined || token.startsWith('token-')))
})

test('6.5 if etcd keeps answering "permission denied", a write is refused after one new login and one retry', async () => {
  const etcd = await cluster(1)
  etcd.users = { admin: 'secret' }
  const { store } = await client(etcd, { username: 'admin', password: 'secret' })
  const denied = '{"error":"etcdserver: permission denied","code":7}'
  etcd.fault = (call) => (call.path.endsWith('/kv/put') ? { kind: 'status', status: 403, body: denied } : null)
  const outcome = await store.writeInitialize('x', { createOnly: false }, budget(PATIENT_MS))
  assert.deepEqual(outcome, { kind: 'refused', reason: 'etcdserver: permission denied' })
  assert.equal(etcd.callsTo('/auth/authenticate').length, 1)
  assert.equal(etcd.callsTo('/kv/put').length, 2)
})

test('a password that was changed and reloaded is used for the next login', async () => {
  const etcd = await cluster(1)
  etcd.users = { admin: 'old' }
  const section = { hosts: etcd.hosts, username: 'admin', password: 'old' }
  const made = await startedStore({ section, mode: 'client', timing: TIMING })
  opened.push(made.store)
  etcd.users = { admin: 'new' }
  etcd.tokens.clear()
  assert.equal((await made.store.load(brief(made.store, 500))).kind, 'unknown')
  made.store.reload({ ...section, password: 'new' })
  assert.equal((await made.store.load(budget(PATIENT_MS))).kind, 'done')
})

test('neither the log nor the error of a failed call contains the password or the token', async () => {
  const etcd = await cluster(1)
  etcd.users = { admin: 'hunter2' }
  const { store, log } = await client(etcd, { username: 'admin', password: 'hunter2' })
  etcd.fault = () => ({ kind: 'drop' })
  const outcome = await store.load(brief(store, 500))
  assert.equal(outcome.kind, 'unknown')
  const said = [...log.lines, JSON.stringify(outcome)].join('\n')
  assert.ok(!said.includes('hunter2') && !said.includes('token-'), said)
})

test("3.1 at startup etcd's member list replaces the configured hosts, so a call succeeds even if the only configured host fails", async () => {
  const etcd = await cluster(3)
  const made = await startedStore({ section: { host: etcd.hosts[0] ?? '' }, mode: 'client', timing: TIMING })
  opened.push(made.store)
  etcd.fault = (call) => (call.server === 0 ? { kind: 'drop' } : null)
  assert.equal((await made.store.load(budget(PATIENT_MS))).kind, 'done')
})

test('3.1 with the setting "proxy", the list of etcd members is not requested and no other server is tried', async () => {
  const etcd = await cluster(2)
  const made = await startedStore({ section: { proxy: etcd.urls[0] ?? '' }, mode: 'client', timing: TIMING })
  opened.push(made.store)
  await made.store.load(budget(PATIENT_MS))
  assert.equal(etcd.callsTo('/cluster/member/list').length, 0)
  etcd.fault = (call) => (call.server === 0 ? { kind: 'drop' } : null)
  assert.equal((await made.store.load(brief(made.store, 500))).kind, 'unknown')
})

test("3.1 once all servers of etcd's member list are unreachable, the configured hosts are tried again", async () => {
  const old = await cluster(1)
  const next = await cluster(1)
  const section = { hosts: [...old.hosts, ...next.hosts] }
  next.fault = () => ({ kind: 'drop' })
  const made = await startedStore({ section, mode: 'client', timing: TIMING })
  opened.push(made.store)
  await made.store.load(budget(PATIENT_MS))
  assert.ok(old.callsTo('/kv/txn').length > 0)
  next.fault = () => null
  next.state.clusterId = old.state.clusterId
  old.fault = () => ({ kind: 'drop' })
  assert.equal((await made.store.load(budget(PATIENT_MS))).kind, 'done')
  assert.ok(next.callsTo('/kv/txn').length > 0)
})

test('3.2 an older server is called at the API path of its version', async () => {
  const etcd = await cluster(1)
  etcd.version = { etcdserver: '3.3.27', etcdcluster: '3.3.0' }
  const { store } = await client(etcd)
  assert.equal((await store.load(budget(PATIENT_MS))).kind, 'done')
  assert.deepEqual([...new Set(etcd.calls.map(({ path }) => path))], ['/v3beta/kv/txn'])
})

test('startup waits while etcd is unreachable, logs that, and succeeds once etcd answers', async () => {
  const etcd = await cluster(1)
  etcd.fault = () => ({ kind: 'status', status: 503, body: '' })
  const made = makeStore({ section: { hosts: etcd.hosts }, timing: TIMING })
  opened.push(made.store)
  const outcome = await startUntilLogged(made, /waiting on etcd/)
  assert.equal(outcome.kind, 'stopped')
  assert.ok(made.log.has('info: waiting on etcd'))
})

test('3.2 wrong credentials at startup are fatal, and the message says that authentication failed', async () => {
  const etcd = await cluster(1)
  etcd.users = { admin: 'secret' }
  const made = makeStore({ section: { hosts: etcd.hosts, username: 'admin', password: 'guess' }, timing: TIMING })
  opened.push(made.store)
  assert.deepEqual(await made.store.start(budget(PATIENT_MS).signal), {
    kind: 'fatal',
    text: 'Etcd3 authentication failed: etcdserver: authentication failed, invalid user ID or password',
  })
})

test('3.2 credentials do no harm if etcd has authentication off; if it is on and they are missing, startup keeps waiting and logs which settings are needed', async () => {
  const off = await cluster(1)
  const fine = await startedStore({ section: { hosts: off.hosts, username: 'u', password: 'p' }, timing: TIMING })
  opened.push(fine.store)
  const on = await cluster(1)
  on.users = { admin: 'secret' }
  const made = makeStore({ section: { hosts: on.hosts }, timing: TIMING })
  opened.push(made.store)
  const outcome = await startUntilLogged(made, /waiting on etcd/)
  assert.equal(outcome.kind, 'stopped')
  assert.ok(made.log.has('etcd requires a login: set etcd3.username and etcd3.password'))
})

test('3.2 startup keeps waiting if the etcd version is unsupported, but fails if that version is found through the setting "proxy"', async () => {
  const etcd = await cluster(1)
  etcd.version = { etcdserver: '2.3.8', etcdcluster: '2.3.0' }
  const made = makeStore({ section: { hosts: etcd.hosts }, timing: TIMING })
  opened.push(made.store)
  assert.equal((await startUntilLogged(made, /waiting on etcd/)).kind, 'stopped')
  assert.ok(made.log.has('etcd3 needs etcd 3.0.4 or later, but this server has 2.3.8'))
  const proxied = makeStore({ section: { proxy: etcd.urls[0] ?? '' }, timing: TIMING })
  opened.push(proxied.store)
  assert.equal((await proxied.store.start(budget(PATIENT_MS).signal)).kind, 'fatal')
})

test('an etcd server that keeps failing causes one warning for several attempts, not one for each', async () => {
  const etcd = await cluster(1)
  const { store, log } = await client(etcd)
  etcd.fault = () => ({ kind: 'status', status: 503, body: '' })
  await store.load(brief(store, 1500))
  await store.load(brief(store, 1500))
  const warnings = log.lines.filter((line) => line.startsWith('warning: Request to server'))
  assert.ok(etcd.callsTo('/kv/txn').length >= 4)
  assert.equal(warnings.length, 1, warnings.join('\n'))
})

test('a caller that cancels its request neither invalidates the cached keys nor causes a warning', async () => {
  const etcd = await cluster(1)
  const made = await startedStore({ section: { hosts: etcd.hosts }, timing: TIMING })
  opened.push(made.store)
  await made.store.load(budget(10_000))
  const stop = new AbortController()
  etcd.fault = (call) => {
    if (!call.path.endsWith('/kv/put')) return null
    stop.abort()
    return { kind: 'hang' }
  }
  const outcome = await made.store.writeConfig({}, null, { deadline: budget(PATIENT_MS).deadline, signal: stop.signal })
  assert.equal(outcome.kind, 'unknown')
  assert.equal(made.log.lines.filter((line) => line.startsWith('warning')).length, 0)
  etcd.calls.splice(0)
  assert.equal((await made.store.load(budget(PATIENT_MS))).kind, 'done')
  assert.deepEqual(etcd.callsTo('/kv/txn'), [])
})

test('if etcd rejects a request with a body that is not JSON, the caller gets that body in the error', async () => {
  const etcd = await cluster(1)
  const { store } = await client(etcd)
  const body = 'CommonName of client sending a request against gateway will be ignored and not used as expected\n'
  etcd.fault = () => ({ kind: 'status', status: 400, body })
  assert.match(
    JSON.stringify(await store.writeConfig({}, null, budget(PATIENT_MS))),
    /HTTP status 400: CommonName of client/,
  )
})

test('if the etcd user has no permission to list the etcd members, the configured hosts are used', async () => {
  const etcd = await cluster(1)
  etcd.fault = ({ path }) => {
    if (path === '/v3/auth/authenticate') return { kind: 'status', status: 200, body: '{"token":"t"}' }
    const body = '{"code":7,"message":"etcdserver: permission denied"}'
    return path === '/v3/cluster/member/list' ? { kind: 'status', status: 403, body } : null
  }
  const { store, log } = await client(etcd, { username: 'app', password: 'secret' })
  assert.equal((await store.load(budget(PATIENT_MS))).kind, 'done')
  assert.ok(log.has('permission denied'))
})

test('a renewal has an unknown outcome if the Raft term changes between its keep-alive and its read, even though the leader key is still there', async () => {
  const etcd = await cluster(1)
  const { store } = await startedStore({ section: { hosts: etcd.hosts }, timing: TIMING })
  opened.push(store)
  assert.equal((await store.acquire(budget(PATIENT_MS))).kind, 'done')
  const loaded = await store.load(budget(PATIENT_MS))
  assert.ok(loaded.kind === 'done')
  const answer = (body: object) => ({ kind: 'status', status: 200, body: JSON.stringify(body) }) as const
  etcd.fault = ({ path, body }) => {
    const kvs = [{ key: body['key'], value: btoa('a'), lease: loaded.value.leader?.session }]
    if (path === '/v3/kv/range') return answer({ header: { raft_term: '101' }, kvs })
    return path === '/v3/lease/keepalive' ? answer({ result: { header: { raft_term: '100' }, TTL: '30' } }) : null
  }
  assert.equal((await store.renew(loaded.value, budget(900))).kind, 'unknown')
})
