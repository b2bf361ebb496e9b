import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import { isObject, type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import type { Instant } from '../../cluster/time.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { readState } from '../../diagnostics/status/reading/read-state.ts'
import type { ClusterState } from '../../diagnostics/status/state.ts'
import type { Insight, MemberReply } from '../../ports/insight.ts'
import { ask } from '../testing/ask.ts'
import { ManualClock } from '../testing/clocks.ts'
import { fakeAgent, HEALTHY_KEYS, primarySeen, replicaSeen, statusOf, viewOf } from '../testing/fake-agent.ts'
import { exchange, withServer } from '../testing/wire.ts'
import { Dashboard } from './survey.ts'

const NOW_S = new ManualClock().wallMs() / 1000

const REPLICA: JsonObject = {
  state: 'running',
  role: 'replica',
  xlog: { received_location: 91750832, replayed_location: 91750832 },
  replication_state: 'streaming',
  dashboard: { holds_lock: false },
}

/** Fakes the agent of n1, which leads. Each member has its own address. */
function agentWith(insight: Partial<Insight>, seen = primarySeen()) {
  const keys = ['n1', 'n2', 'n3'].map((name, i): [string, Json] => [
    `members/${name}`,
    { conn_url: `postgres://10.0.0.${i}:5432/`, api_url: `http://10.0.0.${i}:8008/patroni` },
  ])
  const view = viewOf({ ...HEALTHY_KEYS, ...Object.fromEntries(keys) })
  return fakeAgent(statusOf({ view, dcsLastSeen: NOW_S }), seen, insight)
}

const answered = (document: Json, status = 200): MemberReply => ({
  kind: 'answered',
  status,
  body: typeof document === 'string' ? document : JSON.stringify(document),
})

describe('GET /dashboard/state', () => {
  test("has the leader's routers and the age of its last backup, and null where the leader reports none", async () => {
    const told = async (insight: Partial<Insight>, ageSeconds?: number | null): Promise<unknown> => {
      const agent = agentWith({ ask: async () => answered(REPLICA), ...insight })
      if (ageSeconds !== undefined)
        agent.current = {
          ...agent.current,
          backups: { ageSeconds, fullAgeSeconds: null, testAgeSeconds: null, failures: 0 },
        }
      const state = readState(parseJson((await ask('GET /dashboard/state', undefined, { agent })).body))
      return [state?.routers, state?.backups]
    }
    assert.deepEqual(await told({ routers: () => ['b', 'a'] }, 90), [['a', 'b'], { lastMsAgo: 90_000 }])
    assert.deepEqual(await told({ routers: () => [] }, null), [[], { lastMsAgo: null }])
    assert.deepEqual(await told({}), [null, null])
  })

  test('treats a member as silent if another member answers at its address, and advises setting restapi.connect_address', async () => {
    const own = { state: 'running', role: 'primary', xlog: { location: 5 }, patroni: { name: 'n1' } }
    const agent = agentWith({ ask: async () => answered(own) })
    const state = readState(parseJson((await ask('GET /dashboard/state', undefined, { agent })).body))
    const item = state?.problems.find(({ member }) => member === 'n2')
    assert.equal(state?.verdict.code, 'writable')
    assert.equal(item?.text, 'cannot be asked: the REST address of n2 leads to n1')
    assert.match(item?.todo ?? '', /^Set restapi\.connect_address on n2/)
  })

  test('says that fast failover is not active as soon as the leader knows it', async () => {
    const fastFailover = () => ({ armed: false, reason: 'the agent of n3 is stopping' }) as const
    const agent = agentWith({ ask: async () => answered(REPLICA), fastFailover })
    const state = readState(parseJson((await ask('GET /dashboard/state', undefined, { agent })).body))
    assert.ok(state?.problems.some(({ text }) => text === 'Fast failover is not active: the agent of n3 is stopping.'))
  })

  test('asks each member for its status at most once a second, however many clients request the state', async () => {
    let asked = 0
    const agent = agentWith({
      ask: async () => {
        asked += 1
        return answered(REPLICA)
      },
    })
    const [clock, dashboard] = [new ManualClock(), new Dashboard()]
    const look = async () =>
      JSON.parse((await ask('GET /dashboard/state', undefined, { agent, clock, dashboard })).body) as ClusterState
    const states = await Promise.all(Array.from({ length: 16 }, look))
    assert.deepEqual([asked, states[0]?.verdict], [2, { code: 'writable', sentence: 'n1 leads.' }])
    await clock.advance(1_000)
    await look()
    assert.equal(asked, 4)
  })

  test('reports silent members, and does not pass on markup from a bad answer', async () => {
    const agent = agentWith({
      ask: async (url) =>
        url.includes('10.0.0.1') ? { kind: 'silent', reason: 'timed out' } : answered('<img onerror=x>', 500),
      lostMembers: () => [{ name: 'n0', apiUrl: null, goneForMs: 120_000 }],
    })
    const { body } = await ask('GET /dashboard/state', undefined, { agent })
    const { members, problems } = JSON.parse(body) as ClusterState
    assert.deepEqual(
      members.map(({ name, answers }) => [name, answers]),
      [
        ['n0', false],
        ['n1', true],
        ['n2', false],
        ['n3', false],
      ],
    )
    assert.match(problems.map(({ member, text }) => `${member} ${text}`).join('\n'), /n0 has not answered for 2 min/)
    assert.equal(body.includes('<img'), false)
  })

  test('does not report the DCS as silent only because the wall clock has jumped forward', async () => {
    const agent = fakeAgent(statusOf({ dcsLastSeen: NOW_S - 600 }), primarySeen())
    const { body } = await ask('GET /dashboard/state', undefined, { agent })
    assert.doesNotMatch(body, /nothing from the DCS/)
  })

  test('reports two primaries only if the members still say so when they are asked again', async () => {
    let asked = 0
    const other = { ...REPLICA, role: 'primary', xlog: { location: 5 } }
    const agent = agentWith({ ask: async () => answered((asked += 1) === 1 ? other : REPLICA) })
    const { body } = await ask('GET /dashboard/state', undefined, { agent })
    assert.equal((JSON.parse(body) as ClusterState).verdict.code, 'writable')
  })
})

describe('GET /metrics', () => {
  test('with two members in strict mode, matriarch_successors is 0, and matriarch_no_failover_accepted is 1 only with expect_redundancy: false and a healthy replica', async () => {
    const gauges = async (config: JsonObject, verdict: 'fit' | 'not-allowed') => {
      const { 'members/n3': _, ...keys } = HEALTHY_KEYS
      const settings = clusterSettings(
        { synchronous_mode: true, synchronous_mode_strict: true, ...config },
        DEFAULT_TIMING,
      )
      const agent = fakeAgent(statusOf({ view: viewOf(keys), dcsLastSeen: NOW_S, settings }), primarySeen(), {
        ask: async () => answered(REPLICA),
        successors: () => [{ member: 'n2', verdict }],
      })
      const site = { agent, clock: new ManualClock(), dashboard: new Dashboard() }
      await ask('GET /dashboard/state', undefined, site)
      const { body } = await ask('GET /metrics', undefined, site)
      return body.match(/(?<=^matriarch_(successors|no_failover_accepted)\S+ )\d+$/gm)
    }
    assert.deepEqual(await gauges({}, 'fit'), ['0', '0'])
    assert.deepEqual(await gauges({ expect_redundancy: false }, 'fit'), ['0', '1'])
    assert.deepEqual(await gauges({ expect_redundancy: false }, 'not-allowed'), ['0', '0'])
  })

  test("reports how many members could take over, using the members' answers that were fetched at the previous scrape, unless those are too old", async () => {
    const fit = ['n2', 'n3'].map((member) => ({ member, verdict: 'fit' as const }))
    const agent = agentWith({ ask: async () => answered(REPLICA), successors: () => fit })
    const [clock, dashboard] = [new ManualClock(), new Dashboard()]
    const successors = async () => {
      const { body } = await ask('GET /metrics', undefined, { agent, clock, dashboard })
      return /^matriarch_successors\{.*\} (\d+)$/m.exec(body)?.[1]
    }
    assert.equal(await successors(), undefined)
    await clock.advance(15_000)
    assert.equal(await successors(), '2')
    await clock.advance(600_000)
    assert.equal(await successors(), undefined)
  })

  test('the leader reports which members are silent, and the absent Raft voters that are no members', async () => {
    const voter = (address: string, isConnected: boolean) => ({ address, isVoter: true, isConnected })
    const silences = async (insight: Parameters<typeof agentWith>[0]) => {
      const setting = { agent: agentWith(insight), clock: new ManualClock(), dashboard: new Dashboard() }
      await ask('GET /metrics', undefined, setting)
      await setting.clock.advance(15_000)
      const { body } = await ask('GET /metrics', undefined, setting)
      return [...body.matchAll(/^matriarch_member_silent\{.*peer="(.*)"\} (\d)$/gm)].map(([, ...all]) => all.join(' '))
    }
    assert.deepEqual(await silences({ ask: async () => ({ kind: 'silent', reason: 'timed out' }) }), ['n2 1', 'n3 1'])
    const members = [voter('a:2380', true), voter('b:2380', true), voter('c:2380', false)]
    assert.deepEqual(
      await silences({ ask: async () => answered(REPLICA), raftGroup: () => ({ self: 'a:2380', members }) }),
      ['n2 0', 'n3 0', 'c:2380 1'],
    )
  })

  test('the end of a scrape does not cancel the query that it has started, which would close the connection to PostgreSQL', async () => {
    const queries: AbortSignal[] = []
    const agent = agentWith({
      ask: async () => answered(REPLICA),
      commitSettings: (signal) => (queries.push(signal), new Promise(() => {})),
    })
    agent.current = { ...agent.current, settings: clusterSettings({ synchronous_mode: true }, DEFAULT_TIMING) }
    const [clock, scrape] = [new ManualClock(), new AbortController()]
    const cancelled = () => queries.map(({ aborted }) => aborted)
    await ask('GET /metrics', undefined, { agent, clock, signal: scrape.signal })
    scrape.abort()
    await clock.advance(10)
    assert.deepEqual(cancelled(), [false])
    await clock.advance(1_000)
    assert.deepEqual(cancelled(), [true], 'the query still has a deadline')
  })

  test('status sees stuck commits when it shares the answer with a scrape that has ended', async () => {
    const agent = agentWith({ ask: async () => answered(REPLICA) })
    const [clock, dashboard, scrape] = [new ManualClock(), new Dashboard(), new AbortController()]
    agent.look = async () => ({
      kind: 'observed',
      observation: primarySeen({ at: clock.now(), commitsWaitFor: 'disk' }),
    })
    await ask('GET /metrics', undefined, { agent, clock, dashboard, signal: scrape.signal })
    scrape.abort()
    const shared = ask('GET /dashboard/state', undefined, { agent, clock, dashboard })
    await clock.advance(1_000)
    assert.equal(readState(parseJson((await shared).body))?.verdict.code, 'not-writable')
  })
})

describe('GET /dashboard/state?live=1', () => {
  test('sends every viewer one state a second, and asks no member after the viewers have gone', async () => {
    let asked = 0
    const agent = agentWith({
      ask: async () => {
        asked += 1
        return answered(REPLICA)
      },
    })
    const [clock, dashboard] = [new ManualClock(), new Dashboard()]
    const open = async () => {
      const { status, stream } = await ask('GET /dashboard/state?live=1', undefined, { agent, clock, dashboard })
      return { status, states: stream?.[Symbol.asyncIterator]() }
    }
    const viewers = await Promise.all(Array.from({ length: 16 }, open))
    const lines = async () => Promise.all(viewers.map(async ({ states }) => (await states?.next())?.value as string))
    assert.deepEqual(
      [...new Set((await lines()).map((line) => (JSON.parse(line) as ClusterState).verdict.code))],
      ['writable'],
    )
    const second = lines()
    assert.deepEqual([asked, (await open()).status], [2, 503])
    await clock.advance(1_000)
    await second
    assert.equal(asked, 4)
    for (const { states } of viewers) await states?.return?.()
    await clock.advance(60_000)
    assert.deepEqual([asked, (await open()).status], [4, 200])
  })

  test('sends each state over HTTP as one line of JSON, as soon as it is made', () =>
    withServer(
      {},
      async ({ port }) => {
        const response = await fetch(`http://127.0.0.1:${port}/dashboard/state?live=1`)
        const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader()
        for (let seen = 0; seen < 2; seen += 1) assert.match((await reader?.read())?.value ?? '', /^\{.*\}\n$/)
        await reader?.cancel()
      },
      agentWith({ ask: async () => answered(REPLICA) }),
    ))
})

describe('GET /dashboard/member', () => {
  const own = async (observations: readonly ReturnType<typeof primarySeen>[], roundTripMs = 0): Promise<JsonObject> => {
    const agent = agentWith({ roundTripMs: () => roundTripMs })
    const left = [...observations]
    const clock = new ManualClock()
    agent.look = async () => ({ kind: 'observed', observation: left.shift() ?? primarySeen() })
    const answer = ask('GET /dashboard/member', undefined, { agent, clock })
    await clock.advance(1_000)
    const document = parseJson((await answer).body)
    return isObject(document) && isObject(document['dashboard']) ? document['dashboard'] : {}
  }
  const waiting = (at: number, flushed: number, commitsWaitFor: 'disk' | 'standby' = 'disk') =>
    primarySeen({ at: at as Instant, primaryLsn: lsn(flushed), commitsWaitFor })

  test('a standby that was not streaming a moment ago is asked again, and one that was is not', async () => {
    const told = async (...observations: ReturnType<typeof replicaSeen>[]): Promise<unknown> => {
      const agent = agentWith({})
      agent.look = async () => ({ kind: 'observed', observation: observations.shift() ?? assert.fail() })
      const document = parseJson((await ask('GET /dashboard/member', undefined, { agent })).body)
      return isObject(document) && [document['replication_state'], observations.length]
    }
    const connecting = replicaSeen({ walReceiver: null })
    assert.deepEqual(await told(connecting, replicaSeen()), ['streaming', 0])
    assert.deepEqual(await told(connecting, connecting), [undefined, 0])
    assert.deepEqual(await told(replicaSeen(), connecting), ['streaming', 1])
  })

  test('a server that refuses the query just before its start ends is reported as starting, not as silent', async () => {
    const agent = agentWith({})
    agent.current = statusOf({ state: 'starting' })
    agent.look = async () => {
      agent.current = statusOf()
      return { kind: 'unreachable', reason: 'the database system is starting up' }
    }
    assert.match((await ask('GET /dashboard/member', undefined, { agent })).body, /"state": ?"starting"/)
  })

  test('two observations within the time of a normal commit do not show that commits wait', async () => {
    const after = async (ms: number, roundTripMs: number) =>
      (await own([waiting(0, 5, 'standby'), waiting(ms, 5, 'standby')], roundTripMs))['stuck_ms']
    assert.deepEqual([await after(40, 0), await after(600, 200), await after(800, 200)], [undefined, undefined, 800])
  })

  test('while a commit waits, queries PostgreSQL twice, and reports a stuck disk only if the WAL position has not advanced in between', async () => {
    const stuck = await own([waiting(0, 5), waiting(600, 5)])
    assert.deepEqual([stuck['stuck_on'], stuck['stuck_ms']], ['disk', 600])
    assert.equal('stuck_on' in (await own([waiting(0, 5), waiting(600, 6)])), false)
    assert.equal('stuck_on' in (await own([primarySeen()])), false)
    assert.equal((await own([waiting(0, 5, 'standby'), waiting(600, 9, 'standby')]))['stuck_on'], 'standby')
  })
})

describe('forwarded requests', () => {
  const sent: string[] = []
  const agent = agentWith({
    ask: async (url, { method, endpoint, body }) => {
      sent.push(`${method} ${new URL(url).host} /${endpoint} ${body ?? ''}`)
      return answered('done', 202)
    },
  })

  test('a request for a journal is forwarded to the named member, and gives 404 if no member has that name', async () => {
    await ask('GET /dashboard/journal?member=n2&since=5&limit=7&x=1', undefined, { agent })
    assert.deepEqual(sent.splice(0), ['GET 10.0.0.1:8008 /journal?since=5&limit=7 '])
    const other = await ask('GET /dashboard/journal?member=http://evil.example', undefined, { agent })
    assert.deepEqual([other.status, sent.length], [404, 0])
  })

  test('an action is not forwarded to an address at which another member answers', async () => {
    const methods: string[] = []
    const misled = agentWith({
      ask: async (_, { method }) => {
        methods.push(method)
        return answered({ ...REPLICA, patroni: { name: 'n1' } })
      },
    })
    const { status, body } = await ask('POST /dashboard?member=n2&action=restart', {}, { agent: misled })
    assert.deepEqual([status, methods], [504, ['GET']])
    assert.match(body, /address of n2 leads to n1.*restapi\.connect_address/)
  })

  test('a permitted action is forwarded to the named member, while any other action gives 400 and an unknown member 404', async () => {
    const answer = await ask('POST /dashboard?member=n2&action=restart', { restart_pending: true }, { agent })
    assert.deepEqual([answer.status, answer.body], [202, 'done'])
    assert.deepEqual(sent.splice(0), [
      'GET 10.0.0.1:8008 /patroni ',
      'POST 10.0.0.1:8008 /restart {"restart_pending":true}',
    ])
    const refused = ['action=sigterm&member=n2', 'action=toString&member=n2', 'action=restart&member=n9']
    const codes = await Promise.all(refused.map((query) => ask(`POST /dashboard?${query}`, {}, { agent })))
    assert.deepEqual([codes.map(({ status }) => status), sent], [[400, 400, 404], []])
  })
})

describe('GET /dashboard', () => {
  test('serves the page with a Content-Security-Policy that allows connections only to the members, and forbids framing', async () => {
    const { status, headers = [] } = await ask('GET /dashboard', undefined, { agent: agentWith({}), page: 'x' })
    const policy = new Map(headers).get('Content-Security-Policy')
    assert.equal(status, 200)
    assert.equal(
      policy,
      "connect-src 'self' http://10.0.0.0:8008 http://10.0.0.1:8008 http://10.0.0.2:8008; frame-ancestors 'none'",
    )
  })

  test('an action is refused if it comes from a page of another origin, or without the password', () =>
    withServer({ authentication: { username: 'a', password: 'b' } }, async ({ port }) => {
      const line = 'POST /dashboard?member=n1&action=restart'
      const foreign = await exchange(port, line, { headers: ['Origin: https://evil.example'] })
      const nameless = await exchange(port, line)
      assert.deepEqual([foreign.status, nameless.status], [403, 401])
      // The dashboard page gets no WWW-Authenticate header, with which the browser would ask for the password itself and keep it.
      const page = await exchange(port, line, { headers: ['X-Matriarch: page'] })
      const asks = ({ headers }: typeof page) => headers.some(([name]) => name === 'WWW-Authenticate')
      assert.deepEqual([page.status, asks(page), asks(nameless)], [401, false, true])
    }))
})

describe('GET /dashboard/history', () => {
  test('returns the samples since a given time, forwards a request for another member, and refuses an invalid time', async () => {
    const sample = { at: 6, ms: 1, walBytes: 2, isPrimary: true, lag: [] }
    const agent = agentWith({
      walHistory: (sinceMs) => (sinceMs === 5 ? [sample] : []),
      ask: async (url, { endpoint }) => answered({ url, endpoint }),
    })
    const get = (query: string) => ask(`GET /dashboard/history?${query}`, undefined, { agent })
    assert.deepEqual(JSON.parse((await get('since=5')).body), { name: 'n1', samples: [sample] })
    const passed = { url: 'http://10.0.0.1:8008/patroni', endpoint: 'dashboard/history?since=5' }
    assert.deepEqual(JSON.parse((await get('member=n2&since=5')).body), passed)
    assert.deepEqual([(await get('since=today')).status, (await get('member=n9')).status], [400, 404])
  })
})

test('commits that waited in the last HA cycle are no longer said to wait once the server shows none waiting', async () => {
  const agent = agentWith({ ask: async () => answered(REPLICA) })
  const stalls = [{ cause: 'commits_wait', forMs: 20_000, confirmed: true, detail: '' }] as const
  agent.current = { ...agent.current, progress: { stalls, failover: null } }
  const state = readState(parseJson((await ask('GET /dashboard/state', undefined, { agent })).body))
  assert.equal(state?.verdict.code, 'writable')
})

test('without a primary the verdict does not depend on the age of the last cycle, also where a new client still sees the expired lock', async (t) => {
  const [free, held] = [viewOf({ initialize: '1', 'members/n2': {} }), viewOf(HEALTHY_KEYS)]
  const verdict = async (fresh: typeof free | null): Promise<unknown> => {
    const agent = fakeAgent(
      statusOf({ name: 'n2', role: 'replica', state: 'stopped', holdsLock: false, view: free }),
      primarySeen({ inRecovery: true }),
      {
        storeHeardMsAgo: () => 8000,
        lostMembers: () => [{ name: 'n1', apiUrl: null, goneForMs: 50_000 }],
        freshView: async () => fresh,
      },
    )
    return readState(parseJson((await ask('GET /dashboard/state', undefined, { agent })).body))?.verdict.code
  }
  const { env } = process
  t.after(() => Object.assign(process, { env }))
  process.env = {}
  assert.deepEqual([await verdict(free), await verdict(held)], ['no-primary', 'not-known'])
  process.env['KUBERNETES_SERVICE_HOST'] = '127.0.0.1'
  assert.deepEqual([await verdict(held), await verdict(null)], ['no-primary', 'not-known'])
})
