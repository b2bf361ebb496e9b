import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseRoutingState } from '../../cluster/reports/routing.ts'
import { fakeAgent, ROUTING } from '../testing/fake-agent.ts'
import { exchange, withServer } from '../testing/wire.ts'

const ANSWER = { router: 'app1', handover: 'n1-a-1', outcome: 'held', open: 0 }

test('GET /routing tells a router where clients can write, in the form that the router parses', async () => {
  const agent = fakeAgent()
  await withServer(
    {},
    async ({ port }) => {
      const { status, body } = await exchange(port, 'GET /routing?router=app1&since=a-0&wait=1')
      assert.equal(status, 200)
      assert.deepEqual(parseRoutingState(JSON.parse(body)), ROUTING)
      assert.deepEqual(agent.asked, [['routing', { router: 'app1', since: 'a-0' }]])
    },
    agent,
  )
})

test('a router without a name, or with an invalid wait, gets 400', () =>
  withServer({}, async ({ port }) => {
    for (const query of ['', '?router=', '?router=a%20b', '?router=a&wait=-1', '?router=a&wait=51', '?router=a&wait=x'])
      assert.equal((await exchange(port, `GET /routing${query}`)).status, 400, query)
  }))

test('/routing gives 401 to a client without credentials, which is thus not registered as a router that a switchover would wait for', async () => {
  const agent = fakeAgent()
  const authentication = { username: 'router', password: 'secret' }
  await withServer(
    { authentication },
    async ({ port }) => {
      for (const method of ['GET', 'HEAD', 'OPTIONS'])
        assert.equal((await exchange(port, `${method} /routing?router=app1&wait=9`)).status, 401)
      assert.equal((await exchange(port, 'POST /routing', { body: JSON.stringify(ANSWER) })).status, 401)
    },
    agent,
  )
  assert.deepEqual(agent.asked, [])
})

test('GET /routing-status needs no credentials, and registers no router', async () => {
  const agent = fakeAgent()
  await withServer(
    { authentication: { username: 'router', password: 'secret' } },
    async ({ port }) => {
      const { status, body } = await exchange(port, 'GET /routing-status?router=app1&wait=9')
      assert.deepEqual([status, parseRoutingState(JSON.parse(body))], [200, ROUTING])
    },
    agent,
  )
  assert.deepEqual(agent.asked, [])
})

test('the credentials of restapi.routers are accepted on /routing, and on no other route with access control', async () => {
  const authentication = { username: 'admin', password: 'strong' }
  const routers = { username: 'router', password: 'weak' }
  const authorization = `Basic ${Buffer.from('router:weak').toString('base64')}`
  await withServer({ authentication, routers }, async ({ port }) => {
    const status = async (request: string): Promise<number> =>
      (await exchange(port, request, { headers: [`Authorization: ${authorization}`] })).status
    assert.equal(await status('GET /routing?router=app1'), 200)
    for (const request of ['POST /reload', 'POST /sigterm', 'DELETE /switchover'])
      assert.equal(await status(request), 401, request)
  })
})

test("POST /routing accepts a router's report that it holds its clients for a planned stop, and refuses a late or malformed report", () =>
  withServer({}, async ({ port }) => {
    const cases: readonly (readonly [object, number])[] = [
      [ANSWER, 200],
      [{ ...ANSWER, handover: 'n1-a-0' }, 404],
      [{ ...ANSWER, outcome: 'perhaps' }, 400],
      [{ ...ANSWER, open: -1 }, 400],
      [{ ...ANSWER, router: 'a b' }, 400],
      [{ router: 'app1' }, 400],
    ]
    for (const [body, status] of cases)
      assert.equal((await exchange(port, 'POST /routing', { body: JSON.stringify(body) })).status, status)
  }))
