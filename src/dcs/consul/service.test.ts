import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { systemClock as clock, LogBook } from '../../../test/support/real.ts'
import { type Answer, Gateway, NO_ACCESS, type Request } from '../../http/gateway.ts'
import { ConsulService } from './service.ts'

const URLS = { conn_url: 'postgres://127.0.0.1:5433/postgres', api_url: 'http://127.0.0.1:8008/patroni' }

/** Sets up a member's service registration in Consul. Its requests stay open until the test answers them. */
function setUp(t: TestContext) {
  const log = new LogBook()
  const parts = { clock, log, timing: () => ({ ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 10_000 }) }
  const gateway = new Gateway(NO_ACCESS, { ...parts, random: { next: () => 0 } })
  const asked: string[] = []
  const open: ((answer: Answer) => void)[] = []
  t.mock.method(gateway, 'call', ({ body }: Request) => {
    asked.push(body === undefined ? 'deregister' : JSON.parse(body).tags[0])
    return new Promise<Answer>((resolve) => open.push(resolve))
  })
  const options = () => ({ register: true, tags: [], checkInterval: '5s', checkServerName: null })
  const closing = new AbortController().signal
  const service = new ConsulService({ ...parts, gateway, scope: 'orders', name: 'a', options, closing })
  const tell = (state: string, role: string): void => service.update(JSON.stringify({ ...URLS, state, role }))
  const answer = async (status: number): Promise<void> => {
    const resolve = open.shift() ?? assert.fail('no request is open')
    resolve({ kind: 'answer', status, headers: {}, body: '', sentAt: clock.now(), mayHaveApplied: false })
    await turn()
  }
  return { log, asked, tell, answer }
}

test("if a member's state changes several times during a service registration, only the latest state is sent, as soon as that registration ends", async (t) => {
  const { asked, tell, answer } = setUp(t)
  tell('running', 'replica')
  tell('running', 'primary')
  tell('stopped', 'primary')
  await answer(200)
  assert.deepEqual(asked, ['replica', 'deregister'])
  await answer(200)
})

test('a failed service registration is repeated in the next cycle, not at once', async (t) => {
  const { asked, tell, answer } = setUp(t)
  tell('running', 'replica')
  await answer(500)
  assert.deepEqual(asked, ['replica'])
  tell('running', 'replica')
  assert.deepEqual(asked, ['replica', 'replica'])
  await answer(200)
})

test('if the registration of a new role fails and the member returns to its old role, the old role is registered again, because Consul may have applied the new one', async (t) => {
  const { asked, tell, answer } = setUp(t)
  tell('running', 'replica')
  await answer(200)
  tell('running', 'primary')
  await answer(500)
  tell('running', 'replica')
  assert.deepEqual(asked, ['replica', 'primary', 'replica'])
  await answer(200)
})

test('if Consul answers a deregistration with 404, the request is not repeated and nothing is logged', async (t) => {
  const { log, asked, tell, answer } = setUp(t)
  tell('stopped', 'replica')
  await answer(404)
  tell('stopped', 'replica')
  assert.deepEqual([asked, log.lines], [['deregister'], []])
})
