import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock as clock, LogBook } from '../../../test/support/real.ts'
import { later } from '../../cluster/time.ts'
import { type Answer, Gateway, NO_ACCESS, type Request } from '../../http/gateway.ts'
import { OwnSession } from './session.ts'

test("once Consul accepts an ACL token that it refused before, the new session is created on the cluster's own catalog node, not on the node of the local Consul agent", async (t) => {
  const parts = {
    clock,
    log: new LogBook(),
    timing: () => ({ ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 10_000 }),
  }
  const gateway = new Gateway(NO_ACCESS, { ...parts, random: { next: () => 0 } })
  let status = 403
  let asked = ''
  t.mock.method(gateway, 'call', async ({ body = '' }: Request): Promise<Answer> => {
    asked = body
    return { kind: 'answer', status, headers: {}, body: '{"ID": "1"}', sentAt: clock.now(), mayHaveApplied: false }
  })
  const session = new OwnSession({ ...parts, gateway, name: 'a', node: 'orders-sessions', checks: [] })
  const budget = { deadline: later(clock.now(), 60_000), signal: new AbortController().signal }
  assert.equal((await session.ensure(budget)).kind, 'forbidden')
  status = 200
  assert.equal((await session.ensure(budget)).kind, 'held')
  assert.match(asked, /"Node": ?"orders-sessions"/)
})
