import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, afterEach, before, describe, test } from 'node:test'
import { type Certificates, makeCertificates } from '../../../test/support/certificates.ts'
import { Consul, consulBinary } from '../../../test/support/consul.ts'
import { httpLies, keepsItsLock } from '../../../test/support/lies.ts'
import { budget, LogBook, startUntilLogged, systemClock, systemRandom } from '../../../test/support/real.ts'
import { HttpRelay } from '../../../test/support/relays.ts'
import { type ClusterView, KEYS } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { DcsTiming, StoreEvent } from '../../ports/dcs.ts'
import type { Store } from '../tree/store.ts'
import { createConsul, parseConsulOptions } from './index.ts'

const MASTER = '11111111-2222-3333-4444-555555555555'
/** This ttl is long enough to leave room for a lock delay, which is a tenth of it. */
const TIMING: DcsTiming = { ttlMs: 25_000, loopWaitMs: 10_000, retryTimeoutMs: 3000 }
const binary = consulBinary()

describe('consul, one server with access control', { skip: binary === null ? 'Consul is not there' : false }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'consul-test-'))
  const opened: Store[] = []
  let server: Consul
  let files: Certificates
  before(async () => {
    files = makeCertificates()
    const settings = {
      acl: { enabled: true, default_policy: 'deny', tokens: { master: MASTER, agent: MASTER } },
      ca_file: files.ca,
      cert_file: files.server.cert,
      key_file: files.server.key,
      verify_incoming_https: true,
    }
    const [first] = await Consul.create({ binary: binary ?? '', folder, token: MASTER, settings })
    assert.ok(first)
    server = first
    await server.start()
  })
  afterEach(async () => {
    for (const store of opened.splice(0)) await store.close()
  })
  after(async () => {
    await server.stop()
    files.remove()
    rmSync(folder, { recursive: true, force: true })
  })

  const section = (more: JsonObject = {}): JsonObject => ({ host: `127.0.0.1:${server.port}`, token: MASTER, ...more })
  const make = (scope: string, name: string, given: JsonObject, log = new LogBook(), timing = TIMING): Store => {
    const parsed = parseConsulOptions(given)
    assert.ok(parsed.kind === 'options', JSON.stringify(parsed))
    const identity = { name, scope, group: null, prefix: `/service/${scope}/`, mode: 'member', timing } as const
    const deps = { clock: systemClock, random: systemRandom, log, userAgent: 'test' }
    const store = createConsul(parsed.options, identity, deps)
    opened.push(store)
    return store
  }
  const open = async (scope: string, name: string, more: JsonObject = {}, log = new LogBook()): Promise<Store> => {
    const store = make(scope, name, section(more), log)
    assert.deepEqual(await store.start(budget(10_000).signal), { kind: 'ready' }, log.lines.join('\n'))
    return store
  }
  const view = async (store: Store): Promise<ClusterView> => {
    const loaded = await store.load(budget(5000))
    return loaded.kind === 'done' ? loaded.value : assert.fail(`${loaded.kind}: ${loaded.reason}`)
  }
  const until = async (what: string, holds: () => boolean | Promise<boolean>, ms = 8000): Promise<void> => {
    for (const end = systemClock.now() + ms; systemClock.now() < end; ) {
      if (await holds()) return
      await systemClock.sleep(50, budget(1000).signal)
    }
    assert.fail(`never came true: ${what}`)
  }

  test('4.2 the leader keeps its lock when the node of its local Consul agent leaves the catalog, as it does in a restart of that Consul agent', async () => {
    const a = await open('node', 'a')
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    const { leader } = await view(a)
    const session = (await server.call('GET', `/v1/session/info/${leader?.session}`)) as { Node: string }[]
    assert.equal(session[0]?.Node, 'node-sessions')
    await server.call('PUT', '/v1/catalog/deregister', { Node: server.name })
    assert.equal(await server.get('service/node/leader'), 'a')
    assert.equal((await a.renew(await view(a), budget(3000))).kind, 'done')
    await server.call('PUT', '/v1/catalog/register', { Node: server.name, Address: '127.0.0.1' })
  })

  test('4.2 the leader is notified at once when its session ends early, and other members get the lock only after the lock delay', async () => {
    const [a, b] = [await open('early', 'a'), await open('early', 'b')]
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    const { leader } = await view(a)
    const events: StoreEvent[] = []
    a.onChange((event) => events.push(event))
    await server.call('PUT', `/v1/session/destroy/${leader?.session}`)
    const endedAt = systemClock.now()
    await until('the leader hears of it', () => events.includes('leader'), 2000)
    const refused = await b.acquire(budget(1000))
    assert.equal(refused.kind, 'refused')
    assert.match(refused.kind === 'refused' ? refused.reason : '', /lock delay/)
    await until('b gets the lock', async () => (await b.acquire(budget(1000))).kind === 'done')
    assert.ok(systemClock.now() - endedAt >= TIMING.ttlMs / 10 - 100)
    assert.equal((await a.renew(await view(a), budget(3000))).kind, 'refused')
  })

  test('4.2 a leader whose session was destroyed gets its lock back with its next renewal', async () => {
    const a = await open('back', 'a')
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    const held = await view(a)
    await server.call('PUT', `/v1/session/destroy/${held.leader?.session}`)
    assert.equal((await a.renew(held, budget(8000))).kind, 'done')
    assert.equal(await server.get('service/back/leader'), 'a')
  })

  test('the leader keeps its lock when Consul answers with errors or malformed responses', async () => {
    const relay = await HttpRelay.start({ port: server.port })
    try {
      const host = `127.0.0.1:${relay.port}`
      await keepsItsLock(httpLies(relay), await open('lies', 'a', { host }), await open('lies', 'b', { host }))
    } finally {
      relay.close()
    }
  })

  test('in an idle cluster a member sends only a few requests in each cycle, and still notices a change of the leader key', async () => {
    const relay = await HttpRelay.start({ port: server.port })
    const asked: string[] = []
    relay.lieAbout = (method, url) => {
      asked.push(`${method} ${url.replace(/\?.*/, '')}`)
      return null
    }
    try {
      const timing = { ...TIMING, loopWaitMs: 400 }
      const host = `127.0.0.1:${relay.port}`
      const [a, b] = [
        make('rest', 'a', section(), new LogBook(), timing),
        make('rest', 'b', section({ host }), new LogBook(), timing),
      ]
      for (const store of [a, b]) assert.deepEqual(await store.start(budget(10_000).signal), { kind: 'ready' })
      assert.equal((await a.acquire(budget(3000))).kind, 'done')
      let position = 0
      const cycle = async (): Promise<void> => {
        position += 1
        const [held] = [await view(a), await view(b)]
        assert.equal((await a.renew(held, budget(3000))).kind, 'done')
        const status = { lastLsn: lsn(position), slots: null, retainSlots: [] }
        assert.equal((await a.writeStatus(status, budget(3000))).kind, 'done')
        for (const store of [a, b]) {
          const said = await store.touchMember({ state: 'running', xlog_location: position }, budget(3000))
          assert.equal(said.kind, 'done')
        }
        await systemClock.sleep(timing.loopWaitMs, budget(3000).signal)
      }
      // The member stops watching the whole tree when nothing but WAL positions has changed for two cycles.
      await until(
        'b rests',
        async () => {
          asked.length = 0
          await cycle()
          return asked.length <= 3
        },
        30_000,
      )
      asked.length = 0
      for (let i = 0; i < 10; i += 1) await cycle()
      // In each cycle the member sends three requests, for its session, its member key and the tree. The limit allows for one retry per cycle.
      assert.ok(asked.length <= 40, `${asked.length} requests in 10 cycles:\n${asked.join('\n')}`)
      const heard: StoreEvent[] = []
      b.onChange((event) => heard.push(event))
      assert.equal((await a.release(budget(3000))).kind, 'done')
      await until('b hears that the lock is free', () => heard.includes('leader'), 2000)
      assert.equal((await view(b)).leader, null)
    } finally {
      relay.close()
    }
  })

  test('4.1 the system identifier stays in the initialize key when the session of the member that bootstrapped ends', async () => {
    const [a, b] = [await open('init', 'a'), await open('init', 'b')]
    assert.equal((await a.writeInitialize('', { createOnly: true }, budget(3000))).kind, 'done')
    assert.equal((await a.touchMember({ state: 'running' }, budget(3000))).kind, 'done')
    await until('b sees it', async () => (await view(b)).members.length === 1)
    assert.equal((await a.writeInitialize('7012345678901234567', { createOnly: false }, budget(3000))).kind, 'done')
    const session = (await view(b)).members[0]?.session
    await server.call('PUT', `/v1/session/destroy/${session}`)
    await until('the member is gone', async () => (await view(b)).members.length === 0)
    assert.equal((await view(b)).initialize, '7012345678901234567')
    const isBack = async (): Promise<boolean> =>
      (await a.touchMember({ state: 'running' }, budget(3000))).kind === 'done'
    await until('the member is back on another session', isBack)
  })

  test('with a token without rights a write is refused and a renewal has an unknown outcome; both work after a reload with a valid token', async () => {
    const log = new LogBook()
    const a = await open('token', 'a', {}, log)
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    const held = await view(a)
    a.reload(section({ token: 'anonymous' }))
    const renewed = await a.renew(held, budget(1500))
    assert.equal(renewed.kind, 'unknown', 'what the store forbids says nothing about who has the lock')
    const written = await a.writeConfig({ ttl: 30 }, null, budget(1500))
    assert.equal(written.kind, 'refused')
    assert.ok(!log.lines.some((line) => line.includes(MASTER)))
    a.reload(section())
    assert.equal((await a.renew(held, budget(3000))).kind, 'done')
    assert.equal((await a.writeConfig({ ttl: 30 }, null, budget(3000))).kind, 'done')
  })

  test('a member whose token may not register catalog nodes still gets the lock, and the log names the missing permission', async () => {
    const rules = [
      'key_prefix "service/poor/" { policy = "write" }',
      'session_prefix "" { policy = "write" }',
      'agent_prefix "" { policy = "read" }',
    ].join('\n')
    await server.call('PUT', '/v1/acl/policy', { Name: 'poor', Rules: rules })
    const token = (await server.call('PUT', '/v1/acl/token', { Policies: [{ Name: 'poor' }] })) as { SecretID: string }
    const log = new LogBook()
    const a = await open('poor', 'a', { token: token.SecretID }, log)
    assert.ok(log.has('The policy needs: node write'))
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    assert.equal((await view(a)).leader?.name, 'a')
    const forbidden = make('rich', 'a', section({ token: token.SecretID }))
    assert.equal((await forbidden.writeConfig({ ttl: 30 }, null, budget(1500))).kind, 'refused')
  })

  test('4.3 a member is registered as a service with its role, and deregistered when it stops', async () => {
    const a = await open('Bat_man', 'pg1', { register_service: true, service_tags: ['z', 'a'] })
    const data = { conn_url: 'postgres://10.0.0.1:5433/postgres', api_url: 'http://10.0.0.1:8008/patroni' }
    await a.touchMember({ ...data, state: 'running', role: 'primary' }, budget(3000))
    type Services = Readonly<Record<string, { Service: string; Tags: string[]; Port: number; Address: string }>>
    const services = async (): Promise<Services> => (await server.call('GET', '/v1/agent/services')) as Services
    await until('it is registered', async () => 'Bat_man/pg1' in (await services()))
    const service = (await services())['Bat_man/pg1']
    assert.deepEqual(
      [service?.Service, service?.Tags, service?.Address, service?.Port],
      ['bat-man', ['a', 'z', 'primary', 'master'], '10.0.0.1', 5433],
    )
    await a.touchMember({ ...data, state: 'stopped', role: 'primary' }, budget(3000))
    await until('it is gone', async () => !('Bat_man/pg1' in (await services())))
  })

  test('an agent that shuts down has deregistered its service', async () => {
    const a = await open('leaving', 'pg1', { register_service: true })
    const data = { conn_url: 'postgres://127.0.0.1:5433/postgres', api_url: `https://127.0.0.1:${server.httpsPort}/` }
    const isRegistered = async () => 'leaving/pg1' in ((await server.call('GET', '/v1/agent/services')) as object)
    await a.touchMember({ ...data, state: 'running', role: 'primary' }, budget(3000))
    await until('it is registered', isRegistered)
    await a.touchMember({ ...data, state: 'stopped', role: 'primary' }, budget(3000))
    await a.close()
    assert.equal(await isRegistered(), false)
  })

  test('a service that Consul has removed is registered again', async () => {
    const a = await open('again', 'pg1', { register_service: true })
    const urls = { conn_url: 'postgres://127.0.0.1:5433/postgres', api_url: `https://127.0.0.1:${server.httpsPort}/` }
    const isRegistered = async (): Promise<boolean> => {
      await a.touchMember({ ...urls, state: 'running', role: 'primary' }, budget(3000))
      return 'again/pg1' in ((await server.call('GET', '/v1/agent/services')) as object)
    }
    const remove = (): Promise<unknown> => server.call('PUT', '/v1/agent/service/deregister/again/pg1')
    await until('it is registered', isRegistered)
    await remove()
    await a.touchMember({ ...urls, state: 'starting', role: 'primary' }, budget(3000))
    await until('it is registered after a start', isRegistered)
    await remove()
    a.configure({ ...TIMING, loopWaitMs: 100 })
    await until('it is registered without a change of state', isRegistered)
  })

  test('1.7 after a change of ttl, the next renewal moves the leader key to a new session with the new lifetime', async () => {
    const a = await open('ttl', 'a')
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    const first = await view(a)
    a.configure({ ...TIMING, ttlMs: 40_000 })
    const renewed = await a.renew(first, budget(3000))
    assert.ok(renewed.kind === 'done' && renewed.value.lastsMs >= 34_000, JSON.stringify(renewed))
    const second = await view(a)
    assert.equal(second.leader?.name, 'a')
    assert.notEqual(second.leader?.session, first.leader?.session)
  })

  test('TLS works with a CA and a client certificate; without them the reason for the failure is reported', async () => {
    const secure = { host: `127.0.0.1:${server.httpsPort}`, scheme: 'https', cacert: files.ca }
    const a = await open('tls', 'a', { ...secure, cert: files.client.cert, key: files.client.key })
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    assert.equal((await view(a)).leader?.name, 'a')
    const bare = await make('tls', 'b', section(secure)).start(budget(800).signal)
    assert.ok(bare.kind === 'stopped')
    const log = new LogBook()
    const store = make('tls', 'b', section({ ...secure, cacert: files.stranger.cert }), log)
    const stranger = await startUntilLogged({ store, log }, /certificate|issuer|self/)
    assert.ok(stranger.kind === 'stopped')
    assert.match(stranger.reason, /certificate|issuer|self/)
  })

  test('if the first configured server is unreachable, the next one is used', async () => {
    const hosts = `127.0.0.1:1,127.0.0.1:${server.port}`
    const a = await open('several', 'a', { host: hosts })
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    assert.equal(await server.get(`service/several/${KEYS.leader}`), 'a')
  })

  test('while Consul is frozen, the cached keys are not used and a renewal has an unknown outcome; once Consul runs again, the member recovers', async () => {
    const a = await open('frozen', 'a')
    assert.equal((await a.acquire(budget(3000))).kind, 'done')
    const held = await view(a)
    server.freeze()
    await server.standsStill()
    try {
      assert.equal((await a.renew(held, budget(1000))).kind, 'unknown')
      assert.equal((await a.load(budget(500))).kind, 'unknown')
    } finally {
      server.thaw()
    }
    await until('it is back', async () => (await a.renew(held, budget(3000))).kind === 'done')
    assert.equal((await view(a)).leader?.name, 'a')
  })
})
