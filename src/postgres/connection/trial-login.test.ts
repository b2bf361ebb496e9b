import assert from 'node:assert/strict'
import { test } from 'node:test'
import { judgeLogin } from './trial-login.ts'

const judged = (reason: string, sqlState?: string, isStreaming = false, sourceFile = 'auth.c'): string => {
  const { outcome, isBadPassword } = judgeLogin(
    { kind: 'unreachable', reason, ...(sqlState && { sqlState, sourceFile }) },
    isStreaming,
  )
  return isBadPassword ? `${outcome}, may lock` : outcome
}

test('an error that a WAL receiver would meet too is a refusal, and only rejected credentials may lock an account', () => {
  assert.equal(judged('password authentication failed for user "r"', '28P01'), 'refused, may lock')
  assert.equal(judged('LDAP authentication failed for user "r"', '28000'), 'refused, may lock')
  assert.equal(judged('no pg_hba.conf entry for replication connection', '28000'), 'refused')
  assert.equal(judged('must be superuser or replication role to start walsender', '42501'), 'refused')
  assert.equal(judged('number of requested standby connections exceeds max_wal_senders', '53300'), 'refused')
  assert.equal(judged('could not fork new process for connection: Resource temporarily unavailable'), 'refused')
  assert.equal(judged('certificate has expired'), 'refused')
})

test('a server that is silent, starting or out of reach has refused nothing', () => {
  for (const reason of ['connect ECONNREFUSED 127.0.0.1:5432', 'getaddrinfo EAI_AGAIN n2'])
    assert.equal(judged(reason), 'unanswered', reason)
  assert.equal(judgeLogin({ kind: 'unreachable', reason: 'late', ownCause: 'timeout' }, false).outcome, 'unanswered')
  assert.equal(judged('the database system is starting up', '57P03'), 'unanswered')
})

test("an error that may hit only the agent's own client proves nothing", () => {
  assert.equal(judged('the answer of the server cannot be read: Unknown authenticationOk message type 7'), 'untried')
  const noPassword = { kind: 'unreachable', reason: 'none', sqlState: '28P01', ownCause: 'no password' } as const
  assert.equal(judgeLogin(noPassword, false).outcome, 'untried')
  assert.equal(judged('permission denied to set parameter "x"', '42501', false, 'guc.c'), 'untried')
  assert.equal(judged('exceeds max_wal_senders', '53300', true), 'untried', 'it has a WAL sender there')
})
