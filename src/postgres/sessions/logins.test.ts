import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemberProblems } from '../../cluster/reports/member-problem.ts'
import type { Instant } from '../../cluster/time.ts'
import { later } from '../../cluster/time.ts'
import { budgetOf } from '../../ports/clock.ts'
import { systemClock } from '../../system/clock.ts'
import { sqlConnector } from '../connection/connection.ts'
import { Logins, loginFault } from './logins.ts'

test('a failed login is blamed on the server itself only if its shared memory is lost or its data files are missing or damaged', () => {
  for (const [sqlState, more, fault] of [
    ['58P01', { sourceFile: 'dsm_impl.c' }, 'shared memory'],
    ['58P01', { sourceFile: 'md.c' }, 'files'],
    ['XX001', { sourceFile: 'bufmgr.c' }, 'files'],
    ['3D000', { detail: 'Das Datenbankunterverzeichnis »base/5« fehlt.' }, 'files'],
    ['3D000', {}, 'other'],
    ['58P01', { sourceFile: 'dfmgr.c' }, 'other'],
    ['XX001', { sourceFile: 'pl_exec.c' }, 'other'],
    ['58P01', { sourceFile: 'genfile.c' }, 'other'],
    ['58030', { sourceFile: 'an_extension.c' }, 'other'],
    ['28P01', {}, 'other'],
    ['28000', {}, 'other'],
    ['53200', { sourceFile: 'dsm_impl.c' }, 'other'],
    ['53300', {}, null],
    ['57P03', {}, null],
  ] as const)
    assert.equal(loginFault({ kind: 'unreachable', reason: 'no', sqlState, ...more }), fault, sqlState)
  assert.equal(loginFault({ kind: 'unreachable', reason: 'late', ownCause: 'timeout' }), null)
})

test('a login error without a SQLSTATE, such as a TLS error, is reported once it has lasted for 2 s, and until a login succeeds', () => {
  let now = 0
  const problems = new MemberProblems()
  const config = () => ({ postgresql: { superuser: { username: 'admin' } } })
  const context = { clock: { now: () => now }, config, log: { error: () => {} }, problems }
  const server = { state: 'running', stateSince: 0 as Instant, isAlive: () => true } as const
  const logins = new Logins(context as unknown as ConstructorParameters<typeof Logins>[0], server)
  const failure = { kind: 'unreachable', reason: "Hostname/IP does not match certificate's altnames" } as const
  logins.recordAttempt(failure)
  assert.equal(problems.list.length, 0)
  now = 2000
  logins.recordAttempt(failure)
  assert.match(problems.list[0]?.text ?? '', /as admin: Hostname\/IP does not match/)
  assert.doesNotMatch(problems.list[0]?.text ?? '', /pg_hba/)
  assert.equal(logins.failure?.fault, 'other')
  logins.recordAttempt(null)
  assert.deepEqual([problems.list, logins.failure], [[], null])
})

test('a login whose time is over before its first attempt is a timeout, and no fault of the credentials', async () => {
  const late = { ...systemClock, now: () => later(systemClock.now(), -60_000) }
  const connection = sqlConnector(late).connection({ host: '/nonexistent', connect_timeout: '3' })
  const failure = await connection.open(budgetOf(late, null, new AbortController().signal))
  assert.deepEqual(failure, { kind: 'unreachable', reason: 'no connection in time (ETIMEDOUT)', ownCause: 'timeout' })
})
