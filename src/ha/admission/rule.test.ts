import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/lsn.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { type AdmissionFacts, judgeAdmission } from './rule.ts'

const STRICT = clusterSettings({ synchronous_mode: 'quorum', synchronous_mode_strict: true }, DEFAULT_TIMING)
const LENIENT = clusterSettings({ synchronous_mode: 'quorum' }, DEFAULT_TIMING)

const look = (synchronousStandbyNames: string, senders: readonly (readonly [string, number])[], inRecovery = false) => {
  const walSenders = senders.map(([syncState, flushLsn]) => ({ syncState, flushLsn }))
  return {
    kind: 'observed',
    observation: { synchronousStandbyNames, walSenders, inRecovery } as unknown as Observation,
  } as const
}
const admits = (changes: Partial<AdmissionFacts>) =>
  judgeAdmission({
    settings: STRICT,
    look: look('ANY 1 (b,c)', []),
    isBootstrapping: false,
    isPromoting: false,
    endOfWal: lsn(100),
    waitedMs: 0,
    ...changes,
  }).admits

test('clients get in when a commit at the end of the WAL would be acknowledged', () => {
  assert.equal(admits({ look: look('b', [['sync', 100]]) }), true)
  assert.equal(admits({ look: look('', []) }), true)
  assert.equal(admits({ look: look('b', [['sync', 99]]) }), false)
  assert.equal(admits({ look: look('b', [['async', 100]]) }), false)
  assert.equal(admits({ look: look('ANY 2 (b,c)', [['quorum', 100]]) }), false)
})

test('only strict mode waits without a limit', () => {
  assert.equal(admits({ waitedMs: 1e9 }), false)
  assert.equal(admits({ settings: LENIENT, waitedMs: 19_999 }), false)
  assert.equal(admits({ settings: LENIENT, waitedMs: 20_000 }), true)
  assert.equal(admits({ settings: clusterSettings({}, DEFAULT_TIMING) }), true)
})

test('the gate opens on a standby, and where it may have locked the agent out', () => {
  assert.equal(admits({ look: look('', [], true), endOfWal: null }), true)
  assert.equal(admits({ look: look('', [], true), endOfWal: null, isPromoting: true }), false)
  assert.equal(admits({ look: { kind: 'unreachable', reason: 'rejected', sqlState: '28000' } }), true)
  assert.equal(admits({ look: { kind: 'unreachable', reason: 'too many clients', sqlState: '53300' } }), false)
})
