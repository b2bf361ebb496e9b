import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { configOf } from '../../../test/support/member.ts'
import { LogBook, systemClock } from '../../../test/support/real.ts'
import { MemberProblems } from '../../cluster/reports/member-problem.ts'
import { sqlConnector } from '../connection/connection.ts'
import type { Context } from '../context.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { SqlSessions } from './sql-sessions.ts'

test('a failed statement is logged, unless it was given up because the agent stops', async () => {
  const log = new LogBook()
  const query = () => Promise.resolve({ kind: 'unreachable', reason: 'no answer' })
  const connector = { connection: () => ({ query, onLost: () => {} }) }
  const sql = new SqlSessions({ clock: systemClock, log, connector } as unknown as Context, {} as WatchedServer)
  await sql.nudgeWal(AbortSignal.abort())
  assert.deepEqual(log.lines, [])
  await sql.nudgeWal(new AbortController().signal)
  assert.deepEqual(log.lines, ['error: Could not write WAL for the standbys to report: no answer'])
})

test('the agent opens no connection to a server that is shutting down, not even for a statement that was queued before the shutdown began', async (t) => {
  let logins = 0
  const listener = createServer((socket) => {
    logins += 1
    socket.destroy()
  })
  t.after(() => listener.close())
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  const { port } = listener.address() as AddressInfo
  const config = configOf('a', '/nonexistent', port, '/nonexistent', { postgresql: { useUnixSocket: false } })
  const context = {
    clock: systemClock,
    log: new LogBook(),
    problems: new MemberProblems(),
    connector: sqlConnector(systemClock),
    config: () => config,
    configFor: () => config,
  }
  const server = {
    state: 'stopping',
    identity: 'first',
    isShuttingDown: false,
    isAlive: () => true,
    pidFile: () => ({ status: server.isShuttingDown ? 'stopping' : 'ready' }),
  }
  const sql = new SqlSessions(context as unknown as Context, server as unknown as WatchedServer)
  const { signal } = new AbortController()
  await sql.query('SELECT 1', [], signal)
  assert.ok(logins > 0, 'until then it does')

  logins = 0
  const waiting = [sql.query('SELECT 1', [], signal), sql.observe(signal), sql.observeNow(signal)]
  server.isShuttingDown = true
  const outcomes = await Promise.all(waiting)
  assert.equal(await sql.identifyTimeline(signal), null)
  assert.equal(await sql.checkpoint(signal), 'failed')
  assert.equal(await sql.sessions(signal), null)
  assert.equal(await sql.readiness(signal), 'rejecting')
  server.isShuttingDown = false
  sql.onStopSignalled()
  outcomes.push(await sql.query('SELECT 1', [], signal))
  assert.equal(logins, 0)
  for (const outcome of outcomes)
    assert.equal(outcome.kind === 'unreachable' && outcome.reason, 'the database system is shutting down')

  server.identity = 'next'
  await sql.query('SELECT 1', [], signal)
  assert.ok(logins > 0, 'to the next postmaster it does')
})
