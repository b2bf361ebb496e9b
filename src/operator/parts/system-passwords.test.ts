import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import pg from 'pg'
import type { JsonObject } from '../../cluster/text/json.ts'
import { budgetOf } from '../../ports/clock.ts'
import { scramSecret } from '../../postgres/bootstrap/scram.ts'
import { systemClock as clock } from '../../system/clock.ts'
import { absent, succeeded } from '../api.ts'
import { objectOf } from '../core/kubernetes.ts'
import { parseManifest } from '../core/manifest/parse-manifest.ts'
import { DEFAULT_SETTINGS as settings } from '../core/settings.ts'
import type { Observation } from '../observation.ts'
import { RecentWork } from './recent-work.ts'
import type { ReconcileScope } from './reconcile-scope.ts'
import { applySystemPasswords, readApplied, recordFirstPasswords } from './system-passwords.ts'

const system = { superuser: 'su', replication: 'rep', pooler: '', exporter: '', agent: 'a', router: 'r' }
const OTHER = { postgres: 'other', standby: 'other' }
const RUNNING = [{ status: { phase: 'Running' } }]
const REFUSED = { code: 'cannot_reach_leader', text: 'FATAL: password authentication failed for user "standby"' }

interface Given {
  /** The passwords in the data, by role. */
  readonly data: { readonly postgres: string; readonly standby: string }
  readonly iterations?: number
  readonly spec?: JsonObject
  /** The pods at the time when `NAME.applied` is created. */
  readonly pods: readonly JsonObject[]
}

/** Fakes a leader, its agent and the Secret `NAME.applied`. */
async function cluster(t: TestContext, { data, iterations, spec: more = {}, pods }: Given) {
  const server = { ...data, isAway: false }
  const changed: string[] = []
  t.mock.method(pg.Client.prototype, 'connect', async function (this: pg.Client) {
    if (server.isAway) throw new Error('timeout expired')
    if (this.password !== server.postgres) throw Object.assign(new Error('authentication failed'), { code: '28P01' })
  })
  t.mock.method(pg.Client.prototype, 'end', async () => {})
  t.mock.method(pg.Client.prototype, 'query', async (text: string) => {
    changed.push(...(/^ALTER ROLE "?(\w+)/.exec(text)?.slice(1) ?? []))
    const roles = ['postgres', 'standby'] as const
    const row = async (rolname: 'postgres' | 'standby') => ({
      rolname,
      stored: await scramSecret(server[rolname], undefined, iterations),
    })
    return { rows: await Promise.all(roles.map(row)) }
  })
  const setSuperuserPassword = async (): Promise<void> => {
    changed.push('postgres')
    server.postgres = system.superuser
  }
  const stored: Record<string, string> = {}
  const get = async ({ name }: { readonly name: string }) =>
    name === 'shop.applied' && 'superuser' in stored
      ? succeeded(objectOf('Secret', { data: stored }))
      : absent({ kind: 'Secret', name })
  const create = ({ stringData }: { readonly stringData: Readonly<Record<string, string>> }) => {
    for (const [key, value] of Object.entries(stringData)) stored[key] = btoa(value)
    return get({ name: 'shop.applied' })
  }
  const api = { get, create, merge: (_: unknown, patch: Parameters<typeof create>[0]) => create(patch) }
  const spec = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, ...more }
  const parsed = parseManifest({ metadata: { name: 'shop', namespace: 'a' }, spec })
  assert.ok(parsed.kind === 'manifest')
  const log = { debug: () => {}, info: () => {} }
  const budget = budgetOf(clock, 60_000, t.signal)
  const scope = { api, clock, log, settings, budget, manifest: parsed.manifest } as unknown as ReconcileScope
  assert.equal(await recordFirstPasswords(scope, system, pods), null)
  /** @param replicas for each replica its problem, or `null` if it streams */
  const reconcile = async (replicas: readonly (JsonObject | null)[] = [null], isPaused = false) => {
    changed.length = 0
    const leader = { name: 'leader', uid: 'u', ip: '127.0.0.1', isLeader: true, isHealthy: true, problems: [] }
    const others = replicas.map((one, at) => ({ name: `shop-${at}`, isHealthy: !one, problems: one ? [one] : [] }))
    const [members, agents] = [[leader, ...others], new Map([['leader', { setSuperuserPassword }]])]
    const seen = { leader, members, pods: members, agents, isPaused } as unknown as Observation
    const state = { applied: await readApplied(scope), wantedPasswords: system }
    const fresh = { ...scope, recent: new RecentWork(clock) }
    const outcome = await applySystemPasswords(fresh, seen, state, true, { createEvent: async () => {} })
    assert.deepEqual(outcome, { kind: 'done', value: { isChanged: false, lockout: null } })
    return [...changed]
  }
  return { server, reconcile }
}

test("a working cluster keeps passwords that differ from its Secrets', also if NAME.applied was just filled again", async (t) => {
  for (const data of [OTHER, { ...OTHER, postgres: 'su' }]) {
    const { reconcile } = await cluster(t, { data, pods: RUNNING })
    assert.deepEqual(await reconcile(), [])
    assert.deepEqual(await reconcile([]), [])
    assert.deepEqual(await reconcile([null, REFUSED]), [])
    assert.deepEqual(await reconcile([{ ...REFUSED, text: 'Connection refused' }]), [])
  }
})

test('data that start with new Secrets get their passwords once, as soon as the operator can log in', async (t) => {
  const { server, reconcile } = await cluster(t, { data: OTHER, pods: [] })
  server.isAway = true
  assert.deepEqual(await reconcile([]), [])
  server.isAway = false
  assert.deepEqual(await reconcile([]), ['postgres', 'standby'])
  Object.assign(server, OTHER)
  assert.deepEqual(await reconcile([]), [])
})

test('the passwords are set if the leader refuses a replica and none streams', async (t) => {
  const { reconcile } = await cluster(t, { data: OTHER, pods: RUNNING })
  assert.deepEqual(await reconcile([REFUSED]), ['postgres', 'standby'])
})

test('no password is repaired in a pause, and the repair follows the resume', async (t) => {
  const { reconcile } = await cluster(t, { data: { ...OTHER, postgres: 'su' }, pods: [] })
  assert.deepEqual(await reconcile([REFUSED], true), [])
  assert.deepEqual(await reconcile([]), ['standby'])
})

for (const name of ['PATRONI_REPLICATION_PASSWORD', 'PATRONI_SUPERUSER_PASSWORD_FILE'])
  test(`no password is repaired if the members have ${name}, which overrides the Secret`, async (t) => {
    const { reconcile } = await cluster(t, { data: OTHER, pods: [], spec: { env: [{ name, value: 'other' }] } })
    assert.deepEqual(await reconcile([REFUSED]), [])
  })

test('a hash that is too costly to check is replaced only if its user is refused', async (t) => {
  const given = { data: { postgres: 'su', standby: 'rep' }, iterations: 100_000, pods: [] }
  const { reconcile } = await cluster(t, given)
  assert.deepEqual(await reconcile(), [])
  assert.deepEqual(await reconcile([REFUSED]), ['standby'])
})
