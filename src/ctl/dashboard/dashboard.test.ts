import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isObject, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import type { LocalAnswer, LocalRequest } from '../../http/local-server.ts'
import { answered, ORDERS, testWorld } from '../testing/world.ts'

const state = (scope: string, code: string): JsonObject => ({
  at: 1_900_000_000_000,
  teller: 'db1',
  scope,
  verdict: { code, sentence: 'x' },
  problems: [],
  members: [{ name: 'db1', answers: true, apiUrl: 'https://10.20.0.11:8008/patroni' }],
  settings: {},
})

type Ask = (method: string, path: string, more?: Partial<LocalRequest>) => Promise<LocalAnswer>

/** Both clusters have the same members, so the fake answers for the cluster that the page last asked about. */
async function browsing(argv: readonly string[], browse: (ask: Ask) => Promise<void>) {
  const world = testWorld({ orders: ORDERS, shop: ORDERS })
  let scope = 'orders'
  world.answer = ({ url, method }) =>
    url.endsWith('/dashboard/state')
      ? answered(200, JSON.stringify(state(scope, scope === 'shop' ? 'no-primary' : 'writable')))
      : answered(200, `${method} ${url}`)
  world.browse = async (answer) => {
    await browse((method, path, more = {}) => {
      scope = path.split('/')[0] ?? ''
      return answer({ method, path, query: '', body: '', ...more })
    })
  }
  await world.run('dashboard', ...argv)
  return world
}

test('dashboard lists the clusters of the DCS, each with the state that its members report', async () => {
  let asked = false
  await browsing([], async (ask) => {
    const one = await ask('GET', 'shop/dashboard/state')
    assert.equal((parseJson(one.body) as JsonObject)['scope'], 'shop')
    await ask('GET', 'orders/dashboard/state')
    const { body } = await ask('GET', 'clusters/state')
    const list = parseJson(body)
    assert.ok(isObject(list) && Array.isArray(list['clusters']))
    assert.deepEqual(
      (list['clusters'] as JsonObject[]).map(({ scope, code }) => [scope, code]),
      [
        ['shop', 'no-primary'],
        ['orders', 'writable'],
      ],
    )
    asked = true
  })
  assert.ok(asked)
})

test("dashboard forwards only the permitted requests of a cluster's page, to a member of that cluster", async () => {
  let asked = false
  const world = await browsing(['orders'], async (ask) => {
    const journal = await ask('GET', 'orders/dashboard/journal', { query: '?member=db1' })
    assert.equal(journal.body, 'GET https://10.20.0.11:8008/dashboard/journal?member=db1')
    await ask('POST', 'orders/switchover', { body: '{"leader":"db1"}' })
    for (const [method, path] of [
      ['POST', 'orders/sigterm'],
      ['PUT', 'orders/config'],
      ['GET', 'orders/dashboard/../config'],
    ] as const)
      assert.equal((await ask(method, path)).status, 404)
    assert.equal((await ask('GET', 'shop/dashboard/state')).status, 502)
    asked = true
  })
  assert.ok(asked)
  assert.deepEqual(
    world.sent.filter(({ method }) => method !== 'GET'),
    [{ method: 'POST', url: 'https://10.20.0.11:8008/switchover', body: { leader: 'db1' } }],
  )
})
