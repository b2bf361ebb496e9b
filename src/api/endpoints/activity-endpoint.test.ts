import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseJson } from '../../cluster/text/json.ts'
import { readActivity } from '../../diagnostics/status/views/activity.ts'
import { type Session, UNMEASURED } from '../../ports/activity.ts'
import { ask } from '../testing/ask.ts'
import { fakeAgent, primarySeen, statusOf } from '../testing/fake-agent.ts'
import { exchange, withServer } from '../testing/wire.ts'

const SESSION: Session = {
  pid: 5,
  database: 'shop',
  user: 'web',
  application: '',
  client: '',
  state: 'active',
  forMs: 1,
  transactionMs: null,
  waitsFor: null,
  blockedBy: [],
  isQueryCut: false,
  query: "INSERT INTO cards VALUES ('4111')",
  ...UNMEASURED,
}
const HOST = { processors: 2, busy: null, load: [0, 0, 0], memory: null, stalled: null }
const AUTHENTICATION = { username: 'a', password: 'b' }

const agentOf = (asked: string[] = []) =>
  fakeAgent(statusOf(), primarySeen(), {
    activity: async () => ({
      host: HOST,
      sessions: { connections: 1, connectionsMax: 100, active: 1, sessions: [SESSION], background: [] },
      processes: null,
      devices: [],
      unreadable: [],
    }),
    ask: async (url, { endpoint }) => {
      asked.push(`${url} ${endpoint}`)
      return { kind: 'answered', status: 200, body: '{}' }
    },
  })

test('GET /activity shows query texts only to a client with the password', () =>
  withServer(
    { authentication: AUTHENTICATION },
    async ({ port }) => {
      const authorization = `Authorization: Basic ${Buffer.from('a:b').toString('base64')}`
      const known = await exchange(port, 'GET /activity', { headers: [authorization] })
      assert.equal(readActivity(parseJson(known.body))?.sessions?.sessions[0]?.query, SESSION.query)
      const nobody = await exchange(port, 'GET /activity')
      const foreign = await exchange(port, 'GET /activity', {
        headers: [authorization, 'Origin: https://evil.example'],
      })
      assert.deepEqual([nobody.status, foreign.status, nobody.body.includes('4111')], [401, 403, false])
    },
    agentOf(),
  ))

test('GET /activity shows no query texts on an API without authentication', () =>
  withServer(
    {},
    async ({ port }) => {
      const { body } = await exchange(port, 'GET /activity')
      assert.deepEqual(
        [readActivity(parseJson(body))?.sessions?.sessions[0]?.query, body.includes('4111')],
        [null, false],
      )
    },
    agentOf(),
  ))

test('GET /activity?member=NAME is forwarded to that member, and gives 404 if no member has the name', async () => {
  const asked: string[] = []
  const agent = agentOf(asked)
  assert.equal((await ask('GET /activity?member=n2', undefined, { agent })).status, 200)
  assert.equal((await ask('GET /activity?member=evil', undefined, { agent })).status, 404)
  assert.deepEqual(asked, ['http://127.0.0.1:8008/patroni activity'])
})

test('a member whose API needs no password does not use its own credentials to fetch the query texts of another member', async () => {
  const lent: boolean[] = []
  const agent = fakeAgent(statusOf(), primarySeen(), {
    ask: async (_, { needsCredentials }) => {
      lent.push(needsCredentials === true)
      const sessions = { connections: 1, connectionsMax: 100, active: 1, sessions: [SESSION] }
      return { kind: 'answered', status: 200, body: JSON.stringify({ host: HOST, sessions, access: 'guarded' }) }
    },
  })
  const { status, body } = await ask('GET /activity?member=n2', undefined, { agent })
  // This member sent no password. It still withholds the answer, because the other member may have accepted its client certificate instead.
  assert.deepEqual([lent, status, body.includes('4111')], [[false], 403, false])
})
