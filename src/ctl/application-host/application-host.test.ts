import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { systemClock } from '../../system/clock.ts'
import { loadConfiguration } from '../configuration/configuration.ts'
import type { MemberAnswer } from '../session.ts'
import type { Keywords } from '../sql/client.ts'
import { answered, ORDERS, type TestWorld, testWorld } from '../testing/world.ts'
import { withRouterFile } from './configuration.ts'
import { routedCluster } from './router-file.ts'

const FILE = '/etc/matriarch/router.yml'
const VIA = 'host=127.0.0.1 port=6432 user=shop dbname=alias'
const REFUSED: MemberAnswer = { kind: 'not sent', reason: 'connect ECONNREFUSED' }
const ROUTE = {
  members: ['https://db1:8008', 'https://db2:8008'],
  credentials: { username: 'router', password: 'planted' },
  tls: { ca: '/ca.crt' },
  pgbouncer: { server_ca: '/server-ca.crt' },
}

/** What the agent at `url` answers in a cluster of two members, whose names end with 1 and 2. */
function agent(url: string, { scope = 'orders', leader = 1, role = 'leader', timeline = 4 } = {}): MemberAnswer {
  const { hostname, pathname } = new URL(url)
  const members = [1, 2].map((number) => {
    const name = `${hostname.slice(0, -1)}${number}`
    const part = number === leader ? { role, state: 'running' } : { role: 'quorum_standby', state: 'streaming' }
    return { name, host: name, port: 5432, api_url: `https://${name}:8008/patroni`, timeline, ...part }
  })
  const verdict = { code: 'writable', sentence: `${members[leader - 1]?.name} leads.` }
  const documents: JsonObject = {
    '/cluster': { scope, members },
    '/config': { synchronous_mode: 'quorum' },
    '/journal': { name: hostname, records: [] },
    '/dashboard/state': { at: 1, teller: hostname, scope, verdict, problems: [], members: [], settings: {} },
  }
  return answered(200, JSON.stringify(documents[pathname] ?? {}))
}

function host(clusters: JsonObject = { orders: ROUTE }): TestWorld {
  const world = testWorld({})
  world.env = {}
  world.storeAnswers = 'unknown'
  world.files[FILE] = JSON.stringify({ clusters })
  world.answer = ({ url }) => agent(url)
  return world
}

test("status and why find the router's file, need only one member, and say what they cannot see", async () => {
  const world = host()
  world.answer = ({ url }) => (url.includes('db1') ? REFUSED : agent(url))
  const status = await world.run('status')
  assert.match(status.out, /^orders: WRITABLE.*seen only through the agents.*on a member/s)
  assert.equal(status.code, 0)
  const why = await world.run('-c', FILE, 'why')
  assert.match(why.out, /^Now: db1 leads, db2 streaming\.\ndb1 gave no journal.*seen only through the agents/s)
  for (const command of ['status', 'why'])
    assert.match(JSON.parse((await world.run(command, '--json')).out).unseen, /the DCS/)
})

test("with the router's file and no agent, status is unknown, and its hint names that file's key", async () => {
  const world = host()
  world.answer = () => ({ kind: 'not sent', reason: 'self-signed certificate' })
  const { code, out } = await world.run('status')
  assert.deepEqual([code, out.match(/set ca in the section tls/g)?.length], [3, 2])
})

test("why reads the journals with the router's file while the members have no DCS", async () => {
  const world = host()
  const journal = { scope: 'orders', name: 'db2', records: [] }
  world.answer = ({ url }) =>
    url.includes('db2:8008/journal') ? answered(200, JSON.stringify(journal)) : answered(503, '{}')
  assert.match((await world.run('why')).out, /^Now: the DCS .* did not answer.*status 503.*The journals hold no/s)
})

test("a configured DCS comes before the router's file", async () => {
  const world = testWorld({ orders: ORDERS })
  world.files[FILE] = 'not: [yaml'
  const { out } = await world.run('why', '--json')
  assert.deepEqual(Object.keys(JSON.parse(out)), ['cluster', 'stories', 'unanswered'])
})

test("the router's credentials are not used, and its file serves no command that changes the cluster", async () => {
  assert.doesNotMatch(JSON.stringify(routedCluster(FILE, { clusters: { orders: ROUTE } }, null)), /planted/)
  const world = host()
  const { code, err } = await world.run('-c', FILE, 'switchover', '--force')
  assert.match(err, /Only status, why and drill work with the router's file/)
  assert.deepEqual([code, world.sent, world.written], [1, [], []])
})

test("the password of the router's client key comes from its file, and no other secret's file is read", async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'matriarch-application-host-'))
  t.after(() => rm(folder, { recursive: true }))
  const [present, missing] = [join(folder, 'present'), join(folder, 'missing')]
  await writeFile(present, 'of the key\n')
  const credentials = { username: 'router', password_file: missing }
  const [orders, stock] = [present, missing].map((file) => ({
    ...ROUTE,
    credentials,
    tls: { key_password_file: file },
  }))
  const configFile = join(folder, 'router.yml')
  await writeFile(configFile, JSON.stringify({ clusters: { orders, stock } }))
  const request = {
    configFile,
    dcsUrl: null,
    insecure: false,
    program: 'matriarchctl',
    platform: process.platform,
    env: {},
    home: folder,
    clock: systemClock,
    signal: t.signal,
    members: () => assert.fail('no member is asked'),
  }
  const loaded = await loadConfiguration(request)
  assert.equal((await withRouterFile(loaded, request, 'orders')).rest.keyfilePassword, 'of the key')
  await assert.rejects(
    withRouterFile(loaded, request, 'stock'),
    /router\.yml: clusters\.stock\.tls\.key_password_file: \S+missing: no such file/,
  )
})

test("a router's file that does not lead to one cluster is refused with the reason", async () => {
  const wrong: readonly (readonly [JsonObject, readonly string[], RegExp])[] = [
    [{}, [], /router.yml: clusters: names no cluster/],
    [{ orders: ROUTE, stock: ROUTE }, [], /has several clusters: name orders or stock/],
    [{ orders: ROUTE }, ['stock'], /has no cluster stock: name orders/],
    [{ orders: { members: ['db1:8008'] } }, [], /clusters.orders.members: is \["db1:8008"\], but addresses such as/],
    [{ orders: null }, [], /clusters.orders.members: is \[\]/],
    [{ orders: ROUTE }, ['--group', '1'], /use --group on a member/],
    [{ stock: ROUTE }, [], /db1:8008: it belongs to orders/],
  ]
  for (const [clusters, args, message] of wrong) assert.match((await host(clusters).run('why', ...args)).err, message)
})

test('of two sites, the one with the primary is shown, unless the other is named', async () => {
  const world = host({ orders: { ...ROUTE, partner: { cluster: 'west', members: ['https://west1:8008'] } } })
  world.answer = ({ url }) => agent(url, url.includes('west') ? { scope: 'west' } : { role: 'standby_leader' })
  assert.match((await world.run('status')).out, /^west: /)
  assert.match((await world.run('status', 'orders')).out, /^orders: /)
  world.answer = ({ url }) => agent(url, url.includes('west') ? { scope: 'west' } : {})
  assert.match((await world.run('status')).out, /^orders: /)
  assert.match((await world.run('status', 'west')).out, /^west: /)
})

test('a deposed primary that answers from its cache is not taken for the leader', async () => {
  const world = host()
  world.answer = ({ url }) => agent(url, url.includes('db1') ? {} : { leader: 2, timeline: 5 })
  assert.match((await world.run('why')).out, /^Now: db2 leads/)
})

test("the drill logs in at the members as the application, in the database behind the pooler's alias", async () => {
  const world = host()
  const logins: Keywords[] = []
  world.connect = (keywords) => {
    logins.push(keywords)
    const rows = [keywords['port'] === '6432' ? ['shop', 'sales'] : ['on', null]]
    return { kind: 'connected', session: { run: async () => ({ kind: 'rows', columns: [], rows }), close: () => {} } }
  }
  world.input = ['n']
  const { err } = await world.run('drill', '--switchover', '--via', VIA)
  assert.match(err, /table sales\.matriarch_drill_\w+ in database shop.*no right to change the cluster/s)
  assert.deepEqual(
    logins.map(({ host, user, dbname, sslmode, sslrootcert }) => [host, user, dbname, sslmode, sslrootcert]),
    [
      ['127.0.0.1', 'shop', 'alias', undefined, undefined],
      ['db1', 'shop', 'shop', 'verify-full', '/server-ca.crt'],
    ],
  )
})

test('a drill without a working login says so, and does not blame the cluster', async () => {
  assert.match((await host().run('drill')).err, /has no login for PostgreSQL. Give that of the application: --via/)
  const { err } = await host().run('drill', '--via', VIA)
  assert.match(err, /No login at 127.0.0.1:6432 of --via: connect ECONNREFUSED/)
})
