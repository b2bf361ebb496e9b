import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { exitCode } from '../exit-code.ts'
import { readState } from '../reading/read-state.ts'
import { type ClusterState, clusterStateOf } from '../state.ts'
import { factsOf, leader, replica } from '../testing/scenes.ts'
import { takeoverCell } from '../views/member-texts.ts'

const NAMES = ['n1', 'n2', 'n3']
const SYNC = { synchronous_mode: 'quorum' }
const STRICT = { ...SYNC, synchronous_mode_strict: true }
const PASSWORD = { outcome: 'refused', error: 'password authentication failed for user "replicator"' }
const FULL = { outcome: 'refused', error: 'number of requested standby connections exceeds max_wal_senders' }

interface Wish {
  readonly login?: (from: string, to: string) => JsonObject | false
  readonly older?: readonly string[]
  readonly keys?: Readonly<Record<string, JsonObject>>
}

function seen(config: JsonObject, { login = () => false, older = [], keys = {} }: Wish = {}): ClusterState {
  const loginsOf = (from: string): JsonObject => {
    const peers = NAMES.filter((to) => to !== from)
    const all = peers.map((member) => ({ member, outcome: 'passed', age_ms: 12_000, ...login(from, member) }))
    return older.includes(from) ? {} : { replication_logins: all }
  }
  const replication = ['n2', 'n3'].map((name) => ({ application_name: name, sync_state: 'quorum' }))
  const commit_settings = { fsync: true, synchronous_standby_names: 'ANY 1 (n2, n3)' }
  const facts = factsOf({
    config,
    members: {
      n1: leader({ replication }, { commit_settings, ...loginsOf('n1') }),
      n2: replica({}, loginsOf('n2')),
      n3: replica({}, loginsOf('n3')),
    },
    keys: {
      sync: { leader: 'n1', sync_standby: 'n2,n3', quorum: 1 },
      ...Object.fromEntries(NAMES.map((name) => [`members/${name}`, { state: 'running', ...keys[name] }])),
    },
  })
  return readState(JSON.parse(JSON.stringify(clusterStateOf(facts)))) ?? assert.fail()
}

const summary = (state: ClusterState): readonly unknown[] => [
  state.rehearsal?.result,
  state.forecasts[0]?.writes,
  exitCode(state),
]

test('logins that have passed are shown with their age', () => {
  const state = seen(STRICT)
  assert.deepEqual(summary(state), ['passed', 'continue', 0])
  assert.equal(state.rehearsal?.text, 'The test of the replication logins that a failover needs has passed 12 s ago.')
})

test('a wrong password is one problem, and in strict mode no member could take over', () => {
  const state = seen(STRICT, { login: () => PASSWORD })
  assert.deepEqual(summary(state), ['failed', 'stop', 1])
  assert.deepEqual(
    state.problems.map(({ reason }) => reason),
    ['login_refused'],
  )
  assert.match(
    state.problems[0]?.text ?? '',
    /from n1, n2 and n3 to n1, n2 and n3 fail.*password authentication failed/,
  )
  assert.match(state.problems[0]?.todo ?? '', /password into postgresql.authentication on n1, n2 and n3/)
  assert.match(state.ifLeaderIsLost ?? '', /commits would block.* n3 cannot log in to n2, and n2 cannot log in to n3\./)
  assert.equal(state.members.map(takeoverCell)[1], 'no: would take no commits, because n1 and n3 cannot log in to n2')
})

test('without strict mode a refusal stops no writes, but makes the time of a synchronous failover unknown', () => {
  assert.deepEqual(summary(seen({}, { login: () => PASSWORD })), ['failed', 'continue', 1])
  assert.deepEqual(summary(seen(SYNC, { login: () => PASSWORD })), ['failed', 'unknown', 1])
})

test('a successor without a free WAL sender is named, and the other one can still take over', () => {
  const state = seen(STRICT, { login: (_, to) => to === 'n2' && FULL })
  assert.match(state.forecasts[0]?.because ?? '', /^writes stop if n2 wins the election/)
  assert.deepEqual(
    state.members.map(({ takeover }) => takeover?.can),
    [undefined, false, true],
  )
  assert.match(state.problems[0]?.todo ?? '', /^End unused replication connections on n2/)
})

test('a standby that already streams from the successor needs no new login', () => {
  const login = (from: string, to: string) => from === 'n3' && to === 'n2' && { ...PASSWORD, streaming: true }
  assert.deepEqual(summary(seen(STRICT, { login })), ['failed', 'continue', 1])
})

test('a login without a recent result is unknown, and does not change the exit code', () => {
  const untried = { outcome: 'untried', age_ms: null, error: 'it has not been tried yet' }
  for (const wish of [{ older: ['n3'] }, { login: () => untried }, { login: () => ({ age_ms: 600_000 }) }])
    assert.deepEqual(summary(seen(STRICT, wish)), ['unknown', 'continue', 0])
  assert.match(seen(STRICT, { older: ['n3'] }).rehearsal?.text ?? '', /n3 runs Patroni or an older release/)
  assert.deepEqual(summary(seen(STRICT, { login: () => ({ outcome: 'unanswered' }) })), ['unknown', 'unknown', 0])
})

test('a cascading replica needs no login to any member but its upstream', () => {
  const keys = { n3: { tags: { replicatefrom: 'n2', nofailover: true } } }
  const login = (from: string, to: string) => from === 'n3' && to === 'n1' && PASSWORD
  assert.equal(seen({}, { login, keys }).rehearsal?.result, 'passed')
})

test("access rules that differ from the leader's are a note, unless they depend on the role or the member cannot lead", () => {
  const notes = (n3: JsonObject): readonly string[] =>
    seen({}, { keys: { n1: { access_rules: 'a' }, n2: { access_rules: 'a' }, n3 } }).problems.map(
      ({ severity, text }) => `${severity}: ${text}`,
    )
  assert.match(notes({ access_rules: 'b' }).join(), /^note: pg_hba.conf on n3 differs from that on n1/)
  for (const n3 of [
    {},
    { access_rules: 'a' },
    { access_rules: 'by role' },
    { access_rules: 'b', tags: { nofailover: true } },
  ])
    assert.deepEqual(notes(n3), [])
})
