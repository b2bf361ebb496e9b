import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, afterEach, before, describe, test } from 'node:test'
import { type Certificates, makeCertificates } from '../../../test/support/certificates.ts'
import { keepsItsLock, rawLies } from '../../../test/support/lies.ts'
import { budget, LogBook, startUntilLogged, systemClock, systemRandom } from '../../../test/support/real.ts'
import { TcpRelay } from '../../../test/support/relays.ts'
import { ZooKeeperServer, zooKeeperJars } from '../../../test/support/zookeeper.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { DcsTiming, StoreEvent } from '../../ports/dcs.ts'
import type { Store } from '../tree/store.ts'
import { createZooKeeper, parseZooKeeperOptions } from './index.ts'

const TIMING: DcsTiming = { ttlMs: 5000, loopWaitMs: 1000, retryTimeoutMs: 3000 }
const MAX_SESSION_MS = 8000
const jars = zooKeeperJars()
const skip = jars === null ? 'ZooKeeper is not there: ./check --only zookeeper says why' : false

describe('zookeeper, three servers', { skip }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'zookeeper-test-'))
  const opened: Store[] = []
  let servers: readonly ZooKeeperServer[]
  let files: Certificates
  before(async () => {
    files = makeCertificates()
    const pair = join(folder, 'server.pem')
    writeFileSync(pair, readFileSync(files.server.cert, 'utf8') + readFileSync(files.server.key, 'utf8'))
    const settings = [
      `maxSessionTimeout=${MAX_SESSION_MS}`,
      'serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory',
      `ssl.keyStore.location=${pair}`,
      'ssl.keyStore.type=PEM',
      `ssl.trustStore.location=${files.ca}`,
      'ssl.trustStore.type=PEM',
    ]
    servers = await ZooKeeperServer.create({ jars: jars ?? '', folder, settings }, 3)
    await Promise.all(servers.map((server) => server.start()))
  })
  afterEach(async () => {
    for (const store of opened.splice(0)) await store.close()
  })
  after(async () => {
    await Promise.all(servers.map((server) => server.stop()))
    files.remove()
    rmSync(folder, { recursive: true, force: true })
  })

  const hosts = (): string[] => servers.map(({ port }) => `127.0.0.1:${port}`)
  const first = (): ZooKeeperServer => servers[0] as ZooKeeperServer
  interface Given {
    readonly section?: JsonObject
    readonly timing?: DcsTiming
    readonly log?: LogBook
    readonly kind?: 'zookeeper' | 'exhibitor'
  }
  const make = (scope: string, name: string, { section = {}, timing = TIMING, log, kind }: Given = {}): Store => {
    const parsed = parseZooKeeperOptions({ hosts: hosts(), ...section }, kind ?? 'zookeeper')
    assert.ok(parsed.kind === 'options', JSON.stringify(parsed))
    const identity = { name, scope, group: null, prefix: `/service/${scope}/`, mode: 'member', timing } as const
    const deps = { clock: systemClock, random: systemRandom, log: log ?? new LogBook(), userAgent: 'test' }
    const store = createZooKeeper(parsed.options, identity, deps)
    opened.push(store)
    return store
  }
  const open = async (scope: string, name: string, given: Given = {}): Promise<Store> => {
    const store = make(scope, name, given)
    assert.deepEqual(await store.start(budget(10_000).signal), { kind: 'ready' })
    return store
  }
  const view = async (store: Store): Promise<ClusterView> => {
    const loaded = await store.load(budget(5000))
    return loaded.kind === 'done' ? loaded.value : assert.fail(`${loaded.kind}: ${loaded.reason}`)
  }
  const until = async (what: string, holds: () => boolean | Promise<boolean>, ms = 15_000): Promise<void> => {
    for (const end = systemClock.now() + ms; systemClock.now() < end; ) {
      if (await holds()) return
      await systemClock.sleep(50, budget(1000).signal)
    }
    assert.fail(`never came true: ${what}`)
  }

  test('5.1 if ZooKeeper grants a session timeout shorter than ttl, the lock lasts only that long, and the log says so', async () => {
    const log = new LogBook()
    const a = await open('granted', 'a', { log, timing: { ...TIMING, ttlMs: 60_000 } })
    const taken = await a.acquire(budget(3000))
    assert.ok(taken.kind === 'done' && taken.value.lastsMs <= MAX_SESSION_MS, JSON.stringify(taken))
    assert.ok(log.has('ZooKeeper keeps a session for 8 s, not for the ttl of 60 s'), log.lines.join('\n'))
  })

  test('5.1 the leader keeps its session and its lock while each of the ZooKeeper servers hangs in turn', async () => {
    const a = await open('moves', 'a')
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    const { leader } = await view(a)
    for (const server of servers) {
      const held = await view(a)
      server.freeze()
      // If that server was the ZooKeeper leader, the other servers first have to elect a new one.
      await until('a renews', async () => (await a.renew(held, budget(5000))).kind === 'done', 30_000)
      server.thaw()
      await server.serves()
    }
    await until('a sees the tree again', async () => (await view(a)).leader?.session === leader?.session)
  })

  test('the leader keeps its lock when ZooKeeper answers with errors or malformed responses', async () => {
    const place = { host: '127.0.0.1', port: servers[0]?.port ?? 0 }
    const relay = new TcpRelay({ ...place, port: 0 }, place)
    await relay.open()
    try {
      const section = { hosts: [`127.0.0.1:${relay.port}`] }
      const [a, b] = [await open('lies', 'a', { section }), await open('lies', 'b', { section })]
      await keepsItsLock(rawLies(relay), a, b)
    } finally {
      relay.close()
    }
  })

  test('5.1 an agent that no longer renews loses its lock, although its connection stays open', async () => {
    const [a, b] = [await open('hung', 'a'), await open('hung', 'b')]
    const taken = await a.acquire(budget(3000))
    assert.ok(taken.kind === 'done')
    await until('b gets the lock', async () => {
      await b.touchMember({ state: 'running' }, budget(1000))
      return (await b.acquire(budget(1000))).kind === 'done'
    })
    const tookMs = systemClock.now() - taken.value.sentAt
    assert.ok(tookMs > taken.value.lastsMs, 'the lease of a had ended before')
  })

  test('5.2 a member whose lock was deleted by hand and taken by another member can neither renew it, release it nor write the status', async () => {
    const [a, b] = [await open('stolen', 'a'), await open('stolen', 'b')]
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    const before = await view(a)
    await first().delete('/service/stolen/leader')
    await until('b gets the lock', async () => (await b.acquire(budget(1000))).kind === 'done')
    // The deleted leader znode and the new one both have version 0, so a check of the version alone would let these requests through.
    assert.equal((await a.renew(before, budget(3000))).kind, 'refused')
    const status = { lastLsn: lsn(5), slots: null, retainSlots: [] }
    assert.equal((await a.writeStatus(status, budget(3000))).kind, 'refused')
    assert.equal((await a.release(budget(3000))).kind, 'refused')
    assert.equal((await view(b)).leader?.name, 'b')
  })

  test('5.2 the system identifier stays in the initialize key when the session of the member that bootstrapped ends', async () => {
    const [a, b] = [await open('init', 'a'), await open('init', 'b')]
    assert.equal((await a.writeInitialize('', { createOnly: true }, budget(3000))).kind, 'done')
    assert.equal((await a.touchMember({ state: 'running' }, budget(3000))).kind, 'done')
    assert.equal((await a.writeInitialize('7012345678901234567', { createOnly: false }, budget(3000))).kind, 'done')
    await until('b sees a', async () => (await view(b)).members.length === 1)
    await a.close()
    await until('a is gone', async () => (await view(b)).members.length === 0)
    assert.equal((await view(b)).initialize, '7012345678901234567')
  })

  test('5.3 a value so large that the server would close the connection is refused, and the session is not disturbed', async () => {
    const log = new LogBook()
    const a = await open('large', 'a', { log })
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    const refused = await a.writeConfig({ text: 'x'.repeat(1 << 20) }, null, budget(3000))
    assert.ok(
      refused.kind === 'refused' && refused.reason.includes('more than ZooKeeper takes'),
      JSON.stringify(refused),
    )
    assert.equal((await a.renew(await view(a), budget(3000))).kind, 'done')
    assert.ok(!log.has('watch ended'))
  })

  test('1.7 after a change of ttl, the leader key moves to a new session, and other members never see the lock free', async () => {
    const [a, b] = [await open('ttl', 'a'), await open('ttl', 'b')]
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    await until('b sees the lock', async () => (await view(b)).leader !== null)
    const heard: StoreEvent[] = []
    b.onChange((event) => heard.push(event))
    const old = await view(a)
    a.configure({ ...TIMING, ttlMs: 7000 })
    const renewed = await a.renew(old, budget(3000))
    assert.ok(renewed.kind === 'done' && renewed.value.lastsMs > 5000, JSON.stringify(renewed))
    await until('b sees the session', async () => (await view(b)).leader?.session !== old.leader?.session)
    assert.equal((await view(b)).leader?.name, 'a')
    assert.deepEqual(heard, [], 'the lock was there all the time')
  })

  test('without a majority of the ZooKeeper servers, writes have an unknown outcome; when the majority is back, the leader renews its lock', async () => {
    const a = await open('majority', 'a')
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    const before = await view(a)
    const lost = servers.slice(1)
    await Promise.all(lost.map((server) => server.stop()))
    assert.equal((await a.renew(before, budget(2000))).kind, 'unknown')
    assert.equal((await a.writeConfig({ ttl: 30 }, null, budget(1000))).kind, 'unknown')
    await Promise.all(lost.map((server) => server.start()))
    await first().serves()
    await until('a renews', async () => (await a.renew(before, budget(3000))).kind === 'done')
    assert.equal((await view(a)).leader?.name, 'a')
  })

  test('3.5 znodes get the ACLs that set_acls names, and auth_data gives access to them', async () => {
    const hash = createHash('sha1').update('pg:secret').digest('base64')
    const rights = { [`digest:pg:${hash}`]: ['ALL'] }
    const a = await open('rights', 'a', { section: { set_acls: rights, auth_data: { digest: 'pg:secret' } } })
    assert.equal((await a.writeConfig({ ttl: 30 }, null, budget(3000))).kind, 'done')
    assert.deepEqual((await view(a)).config?.document, { ttl: 30 })
    const log = new LogBook()
    const stranger = make('rights', 'b', { log })
    await stranger.start(budget(1000).signal)
    const written = await stranger.writeConfig({ ttl: 20 }, null, budget(3000))
    assert.ok(written.kind === 'refused' && written.reason.includes('noAuth'), JSON.stringify(written))
    assert.equal((await stranger.load(budget(500))).kind, 'unknown')
  })

  test('3.5 TLS works with a client certificate; without one the reason for the failure is reported', async () => {
    const secure = {
      hosts: servers.map(({ securePort }) => `127.0.0.1:${securePort}`),
      use_ssl: true,
      cacert: files.ca,
    }
    const section = { ...secure, cert: files.client.cert, key: files.client.key }
    const a = await open('tls', 'a', { section })
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    const bare = await make('tls', 'b', { section: secure }).start(budget(1000).signal)
    assert.ok(bare.kind === 'stopped' && bare.reason.includes('ZooKeeper 127.0.0.1'), JSON.stringify(bare))
  })

  test('3.6 the list of ZooKeeper servers comes from Exhibitor, and the last list stays in use when Exhibitor is gone', async () => {
    const exhibitor = createServer((_, response) =>
      response.end('{"servers":["127.0.0.1"],"port":' + first().port + '}'),
    )
    await new Promise<void>((resolve) => exhibitor.listen(0, '127.0.0.1', resolve))
    const { port } = exhibitor.address() as AddressInfo
    const log = new LogBook()
    const section = { hosts: ['127.0.0.1'], port, poll_interval: 1 }
    const a = await open('exhibitor', 'a', { section, log, kind: 'exhibitor' })
    assert.ok(log.has(`ZooKeeper servers, as Exhibitor lists them: 127.0.0.1:${first().port}`))
    exhibitor.closeAllConnections()
    exhibitor.close()
    await first().stop()
    await first().start()
    await until('a has the lock', async () => (await a.acquire(budget(3000))).kind === 'done')
    const second = new LogBook()
    const store = make('exhibitor', 'b', { section, log: second, kind: 'exhibitor' })
    const none = await startUntilLogged({ store, log: second }, /waiting on/)
    assert.ok(none.kind === 'stopped' && none.reason.includes('no Exhibitor on 127.0.0.1'), JSON.stringify(none))
  })
})
