import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, afterEach, beforeEach, test } from 'node:test'
import { FakeKubernetes, type Fault } from '../../../test/support/fake-kubernetes.ts'
import { httpLies, keepsItsLock } from '../../../test/support/lies.ts'
import { budget, LogBook, startUntilLogged, systemClock, systemRandom } from '../../../test/support/real.ts'
import { HttpRelay } from '../../../test/support/relays.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { StoreOutcome } from '../../ports/dcs.ts'
import type { Store, StoreMode } from '../tree/store.ts'
import { createKubernetes, parseKubernetesOptions } from './index.ts'

const TIMING = { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 2000 }
const LABELS = { application: 'patroni', 'cluster-name': 'demo' }
const DEFAULT = '/api/v1/namespaces/default'
const LEADER = `${DEFAULT}/configmaps/demo-leader`

let server: FakeKubernetes
let log: LogBook
let opened: Store[] = []
const folder = mkdtempSync(join(tmpdir(), 'kubernetes-faults-'))

beforeEach(async () => {
  server = new FakeKubernetes()
  log = new LogBook()
  await server.start()
})
afterEach(async () => {
  await Promise.all(opened.map((store) => store.close()))
  opened = []
  server.close()
})
after(() => rmSync(folder, { recursive: true, force: true }))

async function open(
  name: string,
  mode: StoreMode = 'member',
  section: JsonObject = {},
  port = server.port,
): Promise<Store> {
  const pod = `${DEFAULT}/pods/${name}`
  if (server.annotations(pod) === null && mode === 'member') {
    server.patch(pod, { metadata: { labels: LABELS, annotations: {} }, status: { podIP: '10.0.0.1' } })
  }
  const parsed = parseKubernetesOptions({ labels: { application: 'patroni' }, ...section })
  assert.ok(parsed.kind === 'options')
  const identity = { name, scope: 'demo', group: null, prefix: '/service/demo/', mode, timing: TIMING } as const
  const deps = { clock: systemClock, random: systemRandom, log, userAgent: 'test' }
  const store = createKubernetes(parsed.options, identity, deps, {
    KUBECONFIG: server.kubeconfig(folder, 'secret', port),
  })
  opened.push(store)
  assert.deepEqual(await store.start(budget(5000).signal), { kind: 'ready' })
  return store
}

function value<T>(outcome: StoreOutcome<T>): T {
  return outcome.kind === 'done' ? outcome.value : assert.fail(`${outcome.kind}: ${outcome.reason}`)
}

/** Makes the next `count` writes of the leader object fail with `fault`. @returns the times at which those writes arrived */
function onWrites(count: number, fault: Fault): readonly number[] {
  const arrivals: number[] = []
  server.fault = ({ method, path }) => {
    const isWrite = path === LEADER ? method === 'PATCH' : method === 'POST' && path === `${DEFAULT}/configmaps`
    if (!isWrite || arrivals.length === count) return undefined
    arrivals.push(systemClock.now())
    return fault
  }
  return arrivals
}

test('an acquisition of the lock whose first answer was lost succeeds, and its lease is counted from before the first attempt', async () => {
  const a = await open('a')
  for (const work of ['created', 'renewed'] as const) {
    const view = value(await a.load(budget(2000)))
    const arrivals = onWrites(1, 'lost')
    const outcome = work === 'created' ? await a.acquire(budget(4000)) : await a.renew(view, budget(4000))
    const { sentAt, lastsMs } = value(outcome)
    assert.ok(sentAt <= (arrivals[0] ?? 0) && lastsMs === TIMING.ttlMs, work)
    assert.equal(server.annotations(LEADER)?.['leader'], 'a')
  }
})

test('a renewal that was carried out, but answered with an error, is recognized as successful', async () => {
  const a = await open('a')
  value(await a.acquire(budget(2000)))
  for (const status of [500, 504]) {
    const view = value(await a.load(budget(2000)))
    server.requests.length = 0
    onWrites(1, { status, applies: true })
    value(await a.renew(view, budget(4000)))
    const writes = server.requests.filter((request) => request.startsWith('PATCH'))
    assert.equal(writes.length, 2, 'the second one meets a conflict: with the first')
  }
})

test('if the API server answers 429 with Retry-After, a renewal waits that long before its retry', async () => {
  const a = await open('a')
  value(await a.acquire(budget(2000)))
  const view = value(await a.load(budget(2000)))
  onWrites(1, { status: 429, headers: { 'retry-after': '1' } })
  const before = systemClock.now()
  value(await a.renew(view, budget(4000)))
  assert.ok(systemClock.now() - before >= 1000)
})

test('a token that was replaced is read again when the old one is refused', async () => {
  const a = await open('a')
  value(await a.acquire(budget(2000)))
  server.kubeconfig(folder, 'next')
  server.fault = ({ token }) => (token === 'Bearer next' ? undefined : { status: 401 })
  value(await a.renew(value(await a.load(budget(2000))), budget(4000)))
})

test('6.4 a renewal that the server forbids or asks to retry later does not count as a loss of the lock', async () => {
  const a = await open('a')
  value(await a.acquire(budget(2000)))
  for (const fault of [
    { status: 403 },
    { status: 429, headers: { 'retry-after': '1' } },
    { status: 503 },
    { status: 500 },
  ]) {
    onWrites(9, fault)
    const view = value(await a.load(budget(2000)))
    assert.equal((await a.renew(view, budget(60))).kind, 'unknown', String(fault.status))
  }
  onWrites(0, undefined)
  value(await a.renew(value(await a.load(budget(2000))), budget(2000)))
})

test('when a member takes the lock on condition that the sync and status keys are unchanged, it only writes the leader object and reads the sync object, and lists no pods', async () => {
  const a = await open('a')
  const { sync, status } = value(await a.load(budget(2000)))
  server.requests.length = 0
  value(await a.acquire(budget(2000), { sync: sync.version, status: status.version }))
  assert.deepEqual(server.requests, [`POST ${DEFAULT}/configmaps`, `GET ${DEFAULT}/configmaps/demo-sync`])
})

test('the leader keeps its lock when the API server answers with errors or malformed responses', async () => {
  const relay = await HttpRelay.start({ port: server.port })
  try {
    await keepsItsLock(
      httpLies(relay),
      await open('a', 'member', {}, relay.port),
      await open('b', 'member', {}, relay.port),
    )
  } finally {
    relay.close()
  }
})

test('if the cluster status is too large for the annotations of the leader object, the lock is still renewed, and one warning is logged', async () => {
  const a = await open('a')
  value(await a.acquire(budget(2000)))
  const slots = Object.fromEntries(Array.from({ length: 20_000 }, (_, i) => [`slot_${i}`, lsn(i)]))
  const renewed = server.annotations(LEADER)?.['renewTime']
  for (let round = 0; round < 2; round += 1) {
    const view = value(await a.load(budget(2000)))
    value(await a.renew(view, budget(4000), true, { lastLsn: lsn(5), slots, retainSlots: [] }))
  }
  assert.notEqual(server.annotations(LEADER)?.['renewTime'], renewed)
  assert.equal(
    log.lines.filter((line) => /^warning: .*status.*262144 bytes/.test(line)).length,
    1,
    log.lines.join('\n'),
  )
})

test('an acquisition that was decided while the lock was free is refused once another member has the lock, even if the cached keys were updated since', async () => {
  const [a, b] = [await open('a'), await open('b')]
  const view = value(await a.load(budget(2000)))
  assert.equal(view.leader, null)
  value(await b.acquire(budget(2000)))
  // Another reader in the same process, such as the REST server, updates the cached keys.
  while (value(await a.load(budget(2000))).leader === null) await systemClock.sleep(1, budget(100).signal)
  assert.equal((await a.acquire(budget(2000), { status: view.status.version })).kind, 'refused')
  assert.equal(server.annotations(LEADER)?.['leader'], 'b')
})

test('the leader can still renew its lock after a user has changed a label of the leader object', async () => {
  const a = await open('a')
  value(await a.acquire(budget(2000)))
  const view = value(await a.load(budget(2000)))
  server.patch(LEADER, { metadata: { labels: { team: 'dba' } } })
  value(await a.renew(view, budget(2000)))
})

test('a member can neither acquire, renew nor release the lock that another pod of the same name holds', async () => {
  const a = await open('a')
  value(await a.acquire(budget(2000)))
  server.patch(`${DEFAULT}/pods/a`, { metadata: { uid: 'another' } })
  const successor = await open('a')
  const view = value(await successor.load(budget(2000)))
  assert.equal(view.leader?.name, 'a (another pod of this name)')
  assert.equal((await successor.acquire(budget(2000))).kind, 'refused')
  assert.equal((await successor.renew(view, budget(2000), false)).kind, 'refused')
  assert.equal((await successor.release(budget(2000))).kind, 'refused')
  value(await a.renew(value(await a.load(budget(2000))), budget(2000)))
})

test('an agent that replaces Patroni in a pod inherits the lock that Patroni took there', async () => {
  const pod = (madeMs: number): void =>
    server.patch(`${DEFAULT}/pods/a`, {
      metadata: { labels: LABELS, annotations: {}, creationTimestamp: new Date(madeMs).toISOString() },
      status: { podIP: '10.0.0.1' },
    })
  const now = systemClock.wallMs()
  const taken = new Date(now - 60_000).toISOString().replace('Z', '000+00:00')
  const lock = { leader: 'a', ttl: '30', acquireTime: taken, renewTime: taken, transitions: '0' }
  server.patch(LEADER, { metadata: { labels: LABELS, annotations: lock } })
  pod(now - 30_000)
  const later = await open('a')
  assert.equal(
    value(await later.load(budget(2000))).leader?.name,
    'a (another pod of this name)',
    'taken before this pod was',
  )
  pod(now - 3_600_000)
  const a = await open('a')
  const view = value(await a.load(budget(2000)))
  assert.equal(view.leader?.name, 'a')
  value(await a.renew(view, budget(2000), false))
  assert.equal(server.annotations(LEADER)?.['acquireTime'], taken)
})

test("if the leader object lacks the cluster's labels, an acquisition of the lock finds it by name and restores them, so that other members see it", async () => {
  const a = await open('a')
  server.patch(LEADER, { metadata: { labels: { made: 'by somebody' }, annotations: {} } })
  value(await a.acquire(budget(2000)))
  const b = await open('b')
  assert.equal(value(await b.load(budget(2000))).leader?.name, 'a')
})

test('after the API server has ended a watch, the member still learns of later changes', async () => {
  const [a, b] = [await open('a'), await open('b')]
  value(await b.load(budget(2000)))
  server.endWatches()
  value(await a.writeConfig({ ttl: 31 }, null, budget(2000)))
  const limit = budget(2000)
  while (value(await b.load(limit)).config?.document['ttl'] !== 31) await systemClock.sleep(1, limit.signal)
})

test('a watch from a resourceVersion that the server has forgotten begins again with a listing', async () => {
  const [a, b] = [await open('a'), await open('b')]
  value(await b.load(budget(2000)))
  const gone = { kind: 'Status', code: 410, message: 'too old resource version' }
  let refused = 0
  server.fault = ({ method, path }) => {
    const isWatch = method === 'GET' && path.endsWith('/pods') && server.requests.at(-1)?.endsWith('watch') === true
    return isWatch && refused++ === 0 ? { status: 410 } : undefined
  }
  server.endWatches({ type: 'ERROR', object: gone })
  value(await a.writeConfig({ ttl: 31 }, null, budget(2000)))
  const limit = budget(6000)
  while (value(await b.load(limit)).config?.document['ttl'] !== 31) await systemClock.sleep(5, limit.signal)
  assert.ok(refused > 0)
})

test('7.3 a terminating pod is no longer listed as a member, unless it holds the leader lock', async () => {
  const [a, b] = [await open('a'), await open('b')]
  value(await a.acquire(budget(2000)))
  for (const store of [a, b]) value(await store.touchMember({ state: 'running', role: 'replica' }, budget(2000)))
  const c = await open('c')
  const members = async () => value(await c.load(budget(2000))).members.map(({ name }) => name)
  assert.deepEqual(await members(), ['a', 'b'])
  for (const name of ['a', 'b'])
    server.patch(`${DEFAULT}/pods/${name}`, { metadata: { deletionTimestamp: '2026-11-21T01:15:11Z' } })
  const limit = budget(2000)
  while ((await members()).length > 1) await systemClock.sleep(1, limit.signal)
  assert.deepEqual(await members(), ['a'])
})

test("the failsafe key and the address of the last leader stay in the DCS after that leader's pod has begun to terminate and its lock has expired", async () => {
  const a = await open('a')
  a.configure({ ...TIMING, ttlMs: 1000 })
  const leader = { name: 'a', connUrl: 'postgres://10.0.0.1:5432/postgres', apiUrl: 'http://10.0.0.1:8008/patroni' }
  const last = { ...leader, agentVersion: '5.3.0', paused: false, leaseMs: 1000 }
  value(await a.touchMember({ state: 'running', role: 'primary' }, budget(30_000)))
  value(await a.acquire(budget(30_000)))
  value(await a.writeStatus({ lastLsn: lsn(1), slots: null, retainSlots: [], leader: last }, budget(30_000)))
  value(await a.writeFailsafe({ a: leader.apiUrl }, budget(30_000)))
  server.patch(`${DEFAULT}/pods/a`, { metadata: { deletionTimestamp: '2026-11-21T01:15:11Z' } })
  const b = await open('b')
  const limit = budget(30_000)
  while (value(await b.load(limit)).leader && !limit.signal.aborted) await systemClock.sleep(20, limit.signal)
  const view = value(await b.load(budget(30_000)))
  assert.deepEqual([view.leader, view.members], [null, []])
  assert.deepEqual([view.failsafe?.document, view.status.leader], [{ a: leader.apiUrl }, last])
})

test('a cycle of the leader makes one write to the ConfigMaps, even if its WAL position has changed', async () => {
  const a = await open('a')
  assert.ok(a.renewalTakesStatus)
  value(await a.acquire(budget(2000)))
  const cycle = async (position: number) => {
    server.requests.length = 0
    const status = { lastLsn: lsn(position), slots: { b: lsn(position) }, retainSlots: ['b'] }
    value(await a.renew(value(await a.load(budget(2000))), budget(2000), true, status))
    value(await a.touchMember({ state: 'running', role: 'primary' }, budget(2000)))
    value(await a.writeStatus(status, budget(2000)))
    assert.equal(value(await a.load(budget(2000))).status.lastLsn, position)
    return server.requests.filter((request) => request.includes('configmaps'))
  }
  await cycle(5)
  assert.deepEqual(await cycle(5), [`PATCH ${LEADER}`])
  assert.deepEqual(await cycle(6), [`PATCH ${LEADER}`])
  assert.equal(server.annotations(LEADER)?.['optime'], '6')
})

test('a client outside any pod reads the keys that Patroni wrote, and can request a failover', async () => {
  server.patch(LEADER, { metadata: { labels: LABELS, annotations: { leader: 'p', ttl: '30', optime: '7' } } })
  const tool = await open('anything', 'client')
  const view = value(await tool.load(budget(2000)))
  assert.deepEqual([view.leader?.name, view.status.lastLsn], ['p', 7])
  value(await tool.writeFailover({ leader: 'p', candidate: 'q', scheduledAt: null }, null, budget(2000)))
  assert.deepEqual(server.annotations(`${DEFAULT}/configmaps/demo-failover`), { leader: 'p', member: 'q' })
})

test('when a member restarts after it was killed during its bootstrap, its empty initialize key is removed, so that another member can bootstrap', async () => {
  const a = await open('a')
  value(await a.writeInitialize('', { createOnly: true }, budget(2000)))
  const b = await open('b')
  assert.equal(value(await b.load(budget(2000))).initialize, '', 'another one who starts changes nothing')
  await open('a')
  value(await b.writeInitialize('', { createOnly: true }, budget(2000)))
  value(await b.writeInitialize('7012345678901234567', { createOnly: false }, budget(2000)))
  await open('b')
  assert.deepEqual(server.annotations(`${DEFAULT}/configmaps/demo-config`), { initialize: '7012345678901234567' })
})

test('a pod without the labels of its cluster is reported at the start', async () => {
  server.patch(`${DEFAULT}/pods/a`, { metadata: { labels: { application: 'patroni' } } })
  const parsed = parseKubernetesOptions({ labels: { application: 'patroni' } })
  assert.ok(parsed.kind === 'options')
  const identity = { name: 'a', scope: 'demo', group: null, prefix: '', mode: 'member', timing: TIMING } as const
  const deps = { clock: systemClock, random: systemRandom, log, userAgent: 'test' }
  const store = createKubernetes(parsed.options, identity, deps, {
    KUBECONFIG: server.kubeconfig(folder),
  })
  opened.push(store)
  assert.equal((await startUntilLogged({ store, log }, /waiting on/)).kind, 'stopped')
  assert.ok(log.has('the pod a lacks the labels cluster-name=demo'))
})
