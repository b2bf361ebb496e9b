import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ROUTES } from '../api/routes.ts'
import { RestServer } from '../api/server/rest-server.ts'
import { restConfig } from '../api/testing/fake-agent.ts'
import type { Version } from '../cluster/keys/stored.ts'
import { viewFromKeys } from '../cluster/keys/view.ts'
import type { MemberReply } from '../ports/insight.ts'
import type { ObserverPorts } from '../ports/observer.ts'
import { systemClock as clock } from '../system/clock.ts'
import { observerRoutes } from './routes.ts'
import { Watch } from './watch.ts'

const ignore = (): void => {}
const log = { debug: ignore, info: ignore, warning: ignore, error: ignore, critical: ignore }
const unused = (): never => assert.fail('not expected')
const KEYS = { leader: 'n1', 'members/n1': '{"api_url":"http://192.0.2.1:8008/patroni","version":"4.1.5"}' }
const VIEW = viewFromKeys(
  new Map(Object.entries(KEYS).map(([key, text]) => [key, { text, version: '1' as Version, session: null }])),
)
const PRIMARY = { state: 'running', role: 'primary', xlog: { location: 100 } }
const BASIC = { authorization: `Basic ${btoa('admin:secret')}` }

/**
 * @param answers what Patroni and the other observers answer, by port; all other ports refuse the connection
 * @returns the address of an observer on n2 that has read the DCS
 */
async function observer(
  t: TestContext,
  answers: Readonly<Record<string, object>>,
  allowlist: string[] = [],
): Promise<string> {
  const end = new AbortController()
  const ports: ObserverPorts = {
    name: 'n2',
    scope: 'orders',
    portOffset: 1000,
    clock,
    log,
    dcs: { load: async () => ({ kind: 'done', value: VIEW }) },
    server: {
      connect: async () => null,
      observeNow: async () => ({ kind: 'unreachable', reason: 'down' }),
      commitSettings: unused,
      latentFaults: unused,
    },
    async get(url): Promise<MemberReply> {
      const answer = answers[new URL(url).port]
      return answer
        ? { kind: 'answered', status: 200, body: JSON.stringify(answer) }
        : { kind: 'silent', reason: 'ECONNREFUSED' }
    },
    host: { disks: () => [], problems: () => [], examine: async () => {}, activity: unused, checkup: unused },
    lostMembers: { recordView: () => {}, list: () => [] },
    async roundTrips() {
      end.abort()
      return { n1: 2 }
    },
    configure: () => ({
      hasGuard: true,
      requiresWatchdog: false,
      isCitus: false,
      awaitsConversion: true,
      hasRestoreCommand: false,
      journalDir: null,
      divergedWalDir: null,
      warnings: [],
    }),
  }
  const watch = new Watch(ports)
  await watch.run(end.signal)
  const authentication = { username: 'admin', password: 'secret' }
  const server = new RestServer(
    { control: observerRoutes(watch), clock, log },
    restConfig({ authentication, allowlist }),
  )
  const started = await server.start()
  assert.equal(started.kind, 'listening')
  t.after(() => server.stop(0))
  return `http://127.0.0.1:${started.port}`
}

test('an observer refuses every route that would change something on an agent, even with the password, and answers no health check', async (t) => {
  const url = await observer(t, {})
  for (const path of Object.keys(ROUTES))
    for (const method of ['POST', 'PUT', 'PATCH', 'DELETE'])
      assert.equal((await fetch(`${url}/${path}`, { method, headers: BASIC })).status, 405, `${method} ${path}`)
  for (const path of ['', 'primary', 'replica', 'patroni', 'dashboard/primary'])
    assert.equal((await fetch(`${url}/${path}`)).status, 404, path)
})

test("an observer's /heartbeat, /checkup and /activity require the password, and refuse a client that is not in the allowlist", async (t) => {
  const [open, listed] = [await observer(t, {}), await observer(t, {}, ['192.0.2.9'])]
  for (const path of ['heartbeat', 'checkup', 'activity']) {
    assert.equal((await fetch(`${open}/${path}`)).status, 401, path)
    assert.equal((await fetch(`${listed}/${path}`, { headers: BASIC })).status, 403, path)
  }
  assert.equal((await fetch(`${open}/heartbeat`, { headers: BASIC })).status, 200)
})

test("a member's state comes from its Patroni: it is shown even if the member's observer is down, and a silent Patroni is reported even if the observer answers", async (t) => {
  const details = { ...PRIMARY, dashboard: { holds_lock: false } }
  const sentence = async (answers: Readonly<Record<string, object>>): Promise<string> => {
    const state = await (await fetch(`${await observer(t, answers)}/dashboard/state`)).json()
    return (state as { readonly verdict: { readonly sentence: string } }).verdict.sentence
  }
  assert.equal(await sentence({ 8008: PRIMARY, 9008: details }), 'n1 leads.')
  assert.equal(await sentence({ 8008: PRIMARY }), 'n1 leads.')
  assert.match(await sentence({ 9008: details }), /^n1 leads, and its agent does not answer: its PostgreSQL does/)
})

test('the report lists an observer as missing if another program, or the observer of another cluster, answers at its address', async (t) => {
  for (const answer of [PRIMARY, { name: 'n1', scope: 'other', runningMs: 1 }])
    assert.match(await (await fetch(`${await observer(t, { 9008: answer })}/report`)).text(), /n1: MISSING/)
})

test('the report lists the risks that each observer has found, and names the members that were not checked', async (t) => {
  const other = (await (await fetch(`${await observer(t, {})}/report/member`)).json()) as object
  const risk = { code: 'rules_dropped', severity: 'warning', text: 'it would drop line 9', todo: 'Configure it.' }
  const report = async (latent_faults: unknown): Promise<string> =>
    (await fetch(`${await observer(t, { 9008: { ...other, name: 'n1', latent_faults } })}/report`)).text()
  assert.match(await report([risk]), /Risk on n1: it would drop line 9\.\n +Configure it\.\n +Risk on n2: not checked/)
  assert.match(await report(undefined), /Risk on n1, n2: not checked/)
})

test('the report announces the default replication, with the round trip to the other members', async (t) => {
  const report = await (await fetch(`${await observer(t, {})}/report`)).text()
  assert.match(report, /names no synchronous_mode[^]*Round trips from n2: n1 2 ms/)
})
