import assert from 'node:assert/strict'
import http from 'node:http'
import https from 'node:https'
import type { AddressInfo } from 'node:net'
import { afterEach, test } from 'node:test'
import { Authority } from '../../test/support/certificates.ts'
import { LogBook, systemClock } from '../../test/support/real.ts'
import { later } from '../cluster/time.ts'
import { lsn } from '../cluster/wal/lsn.ts'
import type { Budget } from '../ports/clock.ts'
import { HttpPeers } from './peers.ts'
import { readPeerStatus } from './status.ts'

const cleanups: (() => void)[] = []
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup()
})

function setUp(credentials: { username: string; password: string } | null = null) {
  const log = new LogBook()
  const files = { certfile: null, keyfile: null, keyfilePassword: null }
  const peers = new HttpPeers(
    { credentials, client: files, cacert: null, userAgent: 'Patroni/5' },
    { clock: systemClock, log },
  )
  cleanups.push(() => peers.close())
  return { peers, log }
}

function within(ms: number): Budget {
  const deadline = later(systemClock.now(), ms)
  const time = systemClock.deadline(deadline)
  cleanups.push(time.done)
  return { deadline, signal: time.signal }
}

async function server(handle: http.RequestListener): Promise<string> {
  const made = http.createServer(handle)
  await new Promise<void>((resolve) => made.listen(0, '127.0.0.1', resolve))
  cleanups.push(() => {
    made.closeAllConnections()
    made.close()
  })
  return `http://127.0.0.1:${(made.address() as AddressInfo).port}/patroni`
}

const REPLICA =
  '{"state":"running","role":"replica","timeline":3,"tags":{"nofailover":true},"xlog":{"received_location":200,"replayed_location":150,"replayed_timestamp":null,"paused":false}}'

test('the position of a replica is the larger of what it has received and replayed', () => {
  assert.deepEqual(readPeerStatus('b', REPLICA), {
    kind: 'reachable',
    name: 'b',
    inRecovery: true,
    lsn: 200,
    role: 'replica',
    timeline: 3,
    tags: { nofailover: true },
    watchdogFailed: false,
  })
})

test('a member is recognized as a primary by the field xlog.location or by its role, including the old role name master', () => {
  const primaries = [
    '{"role":"primary","xlog":{"location":500}}',
    '{"role":"master","xlog":{"received_location":5}}',
    '{"role":"replica","xlog":{"location":500}}',
    '{"role":"primary","wal":{"location":0}}',
  ]
  for (const body of primaries) {
    const status = readPeerStatus('b', body)
    assert.ok(status.kind === 'reachable' && !status.inRecovery && status.lsn === 0, body)
  }
  const promoted = readPeerStatus('b', '{"role":"promoted","xlog":{"location":0}}')
  assert.ok(promoted.kind === 'reachable' && promoted.inRecovery)
})

test('a member whose status has no WAL position counts as stopped only in states such as stopped or crashed, and failsafe_mode_is_active is read from a status that has a position', () => {
  for (const state of ['stopped', 'crashed', 'creating replica'])
    assert.deepEqual(readPeerStatus('b', `{"state":"${state}"}`), { kind: 'unreachable', name: 'b', stopped: true })
  const demoted = readPeerStatus('b', '{"state":"stopping","role":"demoted"}')
  assert.deepEqual(demoted, { kind: 'unreachable', name: 'b', stopped: true })
  const others = [
    '{"state":"starting"}',
    '{"state":"stopping"}',
    '{"state":"stopping","role":"primary"}',
    '{"state":"unknown","role":"primary"}',
    '{"state":"stopped","failsafe_mode_is_active":true}',
    'stopped',
  ]
  for (const body of others) assert.deepEqual(readPeerStatus('b', body), { kind: 'unreachable', name: 'b' }, body)
  const active = readPeerStatus('b', '{"failsafe_mode_is_active":true,"xlog":{"received_location":5}}')
  assert.ok(active.kind === 'reachable' && active.failsafeActive)
})

test('a member whose answer is malformed or has no WAL position is treated as unreachable', () => {
  for (const body of [
    '',
    'null',
    '[]',
    '5',
    '<html>',
    '{"state":"stopped"}',
    '{"xlog":null}',
    '{"xlog":5}',
    REPLICA.slice(0, -1),
  ]) {
    assert.equal(readPeerStatus('b', body).kind, 'unreachable', body)
  }
})

test('an invalid field of a status is treated as absent', () => {
  const odd =
    '{"role":"king","timeline":"x","tags":[],"watchdog_failed":true,"xlog":{"received_location":"-5","replayed_location":1e99}}'
  assert.deepEqual(readPeerStatus('b', odd), {
    kind: 'reachable',
    name: 'b',
    inRecovery: true,
    lsn: 0,
    role: null,
    timeline: null,
    tags: {},
    watchdogFailed: true,
  })
})

test('all members are asked for their status concurrently, the HTTP status code is ignored, and a member that answers too late is treated as unreachable', async () => {
  // This server answers only while the requests to both hanging members are open, which shows that the requests are concurrent.
  let waiting = 0
  const good = await server((_request, response) => {
    const timer = setInterval(() => waiting === 2 && !response.headersSent && response.writeHead(503).end(REPLICA), 5)
    cleanups.push(() => clearInterval(timer))
  })
  const hung = await server((_request, response) => {
    waiting += 1
    response.on('close', () => (waiting -= 1))
  })
  const { peers, log } = setUp()
  const members = [
    { name: 'hung1', apiUrl: hung },
    { name: 'good', apiUrl: good },
    { name: 'hung2', apiUrl: hung },
    { name: 'refused', apiUrl: 'http://127.0.0.1:1/patroni' },
    { name: 'odd', apiUrl: 'not a url' },
  ]
  const statuses = await peers.statuses(members, within(1500))
  assert.deepEqual(
    statuses.map(({ name, kind }) => [name, kind]),
    [
      ['hung1', 'unreachable'],
      ['good', 'reachable'],
      ['hung2', 'unreachable'],
      ['refused', 'unreachable'],
      ['odd', 'unreachable'],
    ],
  )
  assert.ok(log.has(`info: Got response from good ${good}: ${REPLICA}`))
  assert.ok(log.has(`warning: Request failed to hung1: GET ${hung} (timed out)`))
  assert.ok(log.has('warning: Request failed to refused: GET http://127.0.0.1:1/patroni (connect ECONNREFUSED'))
})

test('the password is sent with a failsafe request, but not with a status or liveness request', async () => {
  const seen: (string | undefined)[] = []
  const url = await server((request, response) => {
    seen.push(request.headers.authorization)
    response.end(REPLICA)
  })
  const { peers, log } = setUp({ username: 'admin', password: 'secret' })
  await peers.statuses([{ name: 'b', apiUrl: url }], within(2000))
  await peers.isAlive(url, within(2000))
  await peers.askFailsafe(
    [{ name: 'b', apiUrl: url }],
    { name: 'a', conn_url: 'u', api_url: 'u', slots: {} },
    within(2000),
  )
  assert.deepEqual(seen, [undefined, undefined, `Basic ${Buffer.from('admin:secret').toString('base64')}`])
  assert.ok(!log.lines.some((line) => line.includes('secret')))
})

test('a member consents to a failsafe request only with status 200 and exactly the body "Accepted", and its answer can carry its WAL position', async () => {
  const bodies: string[] = []
  const answering = (status: number, body: string, lsnHeader?: string) =>
    server((request, response) => {
      request.setEncoding('utf8')
      request.on('data', (chunk: string) => bodies.push(`${request.method} ${request.url} ${chunk}`))
      request.on('end', () => response.writeHead(status, lsnHeader ? { lsn: lsnHeader } : {}).end(body))
    })
  const { peers } = setUp()
  const members = [
    { name: 'yes', apiUrl: await answering(200, 'Accepted', '67393608') },
    { name: 'quiet', apiUrl: await answering(200, 'Accepted') },
    { name: 'leader', apiUrl: await answering(500, 'Running as a leader') },
    { name: 'almost', apiUrl: await answering(200, 'Accepted\n') },
    { name: 'created', apiUrl: await answering(201, 'Accepted') },
    { name: 'gone', apiUrl: 'http://127.0.0.1:1/patroni' },
  ]
  const body = {
    name: 'a',
    conn_url: 'postgres://a:5432/postgres',
    api_url: 'http://a:8008/patroni',
    slots: { b: lsn(5) },
  }
  const answers = await peers.askFailsafe(members, body, within(3000))
  assert.deepEqual(answers, [
    { name: 'yes', accepted: true, lsn: 67393608 },
    { name: 'quiet', accepted: true, lsn: null },
    { name: 'leader', accepted: false, lsn: null },
    { name: 'almost', accepted: false, lsn: null },
    { name: 'created', accepted: false, lsn: null },
    { name: 'gone', accepted: false, lsn: null },
  ])
  assert.equal(bodies[0], `POST /failsafe ${JSON.stringify(body)}`)
})

test('a farewell is a DELETE, and releases only a member that answers 200, which Patroni and older releases do not', async () => {
  const seen: string[] = []
  const { peers, log } = setUp()
  const tell = async (status: number): Promise<boolean> => {
    const apiUrl = await server((request, response) => {
      request.on('data', (chunk: Buffer) => seen.push(`${request.method} ${request.url} ${String(chunk)}`))
      request.on('end', () => response.writeHead(status).end())
    })
    return peers.endFailsafe({ name: 'b', apiUrl }, { name: 'a', outage: 7 }, within(30_000))
  }
  assert.deepEqual([await tell(200), await tell(409), await tell(501)], [true, false, false])
  assert.deepEqual(seen, Array(3).fill('DELETE /failsafe {"name":"a","outage":7}'))
  assert.match(log.lines.at(-1) ?? '', /b may keep its failsafe consent for ttl: .*status 501/)
})

test('a failsafe request whose connection breaks is retried, whereas a broken status request makes the member unreachable', async () => {
  let failsafe = 0
  let status = 0
  const url = await server((request, response) => {
    if (request.method === 'POST') failsafe += 1
    else status += 1
    if (failsafe === 2) response.end('Accepted')
    else response.destroy()
  })
  const { peers } = setUp()
  const body = { name: 'a', conn_url: 'x', api_url: 'y' }
  const [answer] = await peers.askFailsafe([{ name: 'b', apiUrl: url }], body, within(3000))
  assert.ok(answer?.accepted)
  failsafe = 0
  const [lost] = await peers.statuses([{ name: 'b', apiUrl: url }], within(3000))
  assert.equal(lost?.kind, 'unreachable')
  assert.ok(status >= 1 && status <= 2, 'once, and once more if the kept connection was closed')
})

test('a member is considered alive if it gives any answer at /liveness', async () => {
  let path: string | undefined
  const url = await server((request, response) => {
    path = request.url
    response.writeHead(503).end()
  })
  const { peers } = setUp()
  assert.equal(await peers.isAlive(url, within(3000)), true)
  assert.equal(path, '/liveness')
  assert.equal(await peers.isAlive('http://127.0.0.1:1/patroni', within(3000)), false)
  assert.equal(await peers.isAlive('nonsense', within(3000)), false)
})

test('no warning is logged when a member that shut down cleanly does not answer', async () => {
  const { peers, log } = setUp()
  const apiUrl = 'http://127.0.0.1:1/patroni'
  assert.deepEqual(await peers.statuses([{ name: 'gone', apiUrl, stopped: true }], within(1000)), [
    { kind: 'unreachable', name: 'gone' },
  ])
  assert.ok(log.has('info: Request failed to gone: GET http://127.0.0.1:1/patroni'))
})

test('no warning is logged when the caller cancels a request whose answer it no longer needs', async () => {
  const hung = await server(() => {})
  const { peers, log } = setUp()
  const given = new AbortController()
  const asked = peers.statuses([{ name: 'late', apiUrl: hung }], { ...within(1000), signal: given.signal })
  setImmediate(() => given.abort())
  assert.deepEqual(await asked, [{ kind: 'unreachable', name: 'late' }])
  assert.deepEqual(log.lines, [`info: Request failed to late: GET ${hung} (cancelled)`])
})

test('the field wal_on_disk of a stopped or starting member is read as the WAL position from which its server will start', () => {
  const stopped = (more: string) => readPeerStatus('b', `{"state":"stopped","wal_on_disk":${more}}`)
  const unreachable = { kind: 'unreachable', name: 'b' } as const
  const aboutToStartFrom = { lsn: 700, timeline: 3 }
  assert.deepEqual(stopped('{"location":700,"timeline":3}'), { ...unreachable, stopped: true, aboutToStartFrom })
  assert.deepEqual(stopped('{"location":700,"timeline":3,"measuring":true}'), {
    ...unreachable,
    stopped: true,
    aboutToStartFrom,
    isMeasuring: true,
  })
  assert.deepEqual(
    stopped('null'),
    { ...unreachable, aboutToStartFrom: null },
    'it does not know yet what it will start',
  )
  for (const more of ['5', '{}', '{"location":"x"}', '{"location":700},"tags":{"nofailover":true}'])
    assert.deepEqual(stopped(more), { ...unreachable, stopped: true }, more)
  assert.deepEqual(readPeerStatus('b', '{"state":"starting","wal_on_disk":{"location":700,"timeline":3}}'), {
    ...unreachable,
    aboutToStartFrom,
  })
})

test('if ctl.cacert is set, no request is sent to a member whose certificate is from another CA', async () => {
  const authority = new Authority()
  const member = https.createServer(authority.signed('member'), (_, response) => response.end(REPLICA))
  await new Promise<void>((resolve) => member.listen(0, '127.0.0.1', resolve))
  cleanups.push(
    () => authority.remove(),
    () => member.close(),
  )
  const apiUrl = `https://127.0.0.1:${(member.address() as AddressInfo).port}/patroni`
  const client = { certfile: null, keyfile: null, keyfilePassword: null }
  for (const [{ certfile: cacert }, kind] of [
    [authority.own, 'reachable'],
    [authority.selfSigned('other'), 'unreachable'],
  ] as const) {
    const options = { credentials: null, client, cacert, mustVerify: true, userAgent: 'Patroni/5' }
    const peers = new HttpPeers(options, { clock: systemClock, log: new LogBook() })
    cleanups.push(() => peers.close())
    assert.equal((await peers.statuses([{ name: 'b', apiUrl }], within(5000)))[0]?.kind, kind)
  }
})

test("a status that carries another member's name is treated as unreachable, not as stopped, unless it reports a primary", () => {
  const from = (name: string, rest: string) => readPeerStatus('b', `{"patroni":{"name":"${name}"},${rest}}`)
  assert.equal(from('b', '"xlog":{"received_location":5}').kind, 'reachable')
  assert.deepEqual(from('c', '"xlog":{"received_location":5}'), { kind: 'unreachable', name: 'b' })
  assert.deepEqual(from('c', '"state":"stopped"'), { kind: 'unreachable', name: 'b' })
  const primary = from('c', '"role":"primary","xlog":{"location":5}')
  assert.equal(primary.kind === 'reachable' && primary.inRecovery, false)
})

test('a rehearsal returns the login to the named upstream, and nothing from a member that does not know the route', async () => {
  const logins = [{ member: 'n&2', outcome: 'refused', age_ms: 0, error: 'bad password' }]
  const knowing = await server(({ method, url }, response) => {
    const isRight = method === 'POST' && url === '/rehearsal?member=n%262'
    response.writeHead(isRight ? 200 : 404).end(JSON.stringify({ replication_logins: logins }))
  })
  const older = await server((_, response) => response.writeHead(501).end('Unsupported method'))
  const ask = (apiUrl: string) => setUp().peers.rehearse({ name: 'n3', apiUrl }, 'n&2', within(5000))
  assert.equal((await ask(knowing))?.error, 'bad password')
  assert.equal(await ask(older), null)
})

test('a timeline that a member has heard of is read even if that member gives no WAL position', () => {
  const heard = (document: object) => readPeerStatus('b', JSON.stringify(document)).heardTimeline
  const standby = { state: 'running', role: 'replica', xlog: { replayed_location: 7 } }
  assert.equal(heard({ state: 'starting', heard_timeline: 4 }), 4)
  assert.equal(heard({ ...standby, vote: { wal_end: null, heard_timeline: 4 } }), 4)
  assert.equal(heard({ ...standby, vote: { wal_end: 7, heard_timeline: 4 } }), 4)
  assert.equal(heard(standby), undefined)
  assert.equal(heard({ state: 'starting', heard_timeline: 'many' }), undefined)
})
