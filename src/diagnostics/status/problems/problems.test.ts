import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { exitCode } from '../exit-code.ts'
import { type ClusterState, clusterStateOf } from '../state.ts'
import { factsOf, leader, replica, WAL } from '../testing/scenes.ts'

function following(host: string, upstream: string): ClusterState {
  const n1 = replica({ role: 'standby_leader' }, { holds_lock: true, upstream })
  return clusterStateOf(factsOf({ members: { n1 }, config: { standby_cluster: { host, port: 5432 } } }))
}

test('a cluster that follows its own members is not writable, and is told to promote itself', () => {
  for (const state of [following('n1, N2', 'none'), following('n2,gone', 'n2:5432')]) {
    assert.deepEqual([state.verdict.code, exitCode(state)], ['not-writable', 2])
    const [{ reason, ways, command } = assert.fail()] = state.problems
    assert.deepEqual(
      [reason, ways[0]?.command, command],
      ['follows_itself', 'matriarchctl promote-cluster orders', null],
    )
  }
})

test('a standby cluster is sound while its new leader still streams from the former one', () => {
  assert.equal(exitCode(following('east1,east2', 'n2:5432')), 0)
})

function afterRename(lsn: number): ClusterState {
  const last_leader = {
    name: 'old',
    conn_url: 'postgres://n1:5432/',
    api_url: 'http://n1',
    version: '6.0.0',
    lease_ms: 1,
  }
  const idle = (at: number): JsonObject => replica({ replication_state: null, xlog: { replayed_location: at } })
  const keys = { leader: '', status: { optime: WAL, shutdown_lsn: WAL, last_leader } }
  return clusterStateOf(factsOf({ members: { n1: idle(lsn), n2: idle(WAL - 1), n3: idle(WAL - 1) }, keys, fit: [] }))
}

test('a last leader that runs under a new name is not asked for, and a failover to it is advised', () => {
  const { verdict, problems } = afterRename(WAL)
  assert.match(verdict.sentence, /old led last, and its address now answers as n1/)
  assert.deepEqual(
    problems[0]?.ways.map(({ command }) => command),
    ['matriarchctl failover orders --candidate n1'],
  )
})

test("a server with less WAL at the last leader's address is not taken for that leader", () => {
  assert.equal(afterRename(WAL - 1000).problems[0]?.reason, 'last_leader_absent')
})

test('the verdict refers to no reason below, because the operator shows it alone', () => {
  const idle = replica({ replication_state: null })
  for (const scene of [{ members: { n1: null } }, { members: { n1: idle, n2: idle, n3: idle }, keys: { leader: '' } }])
    assert.doesNotMatch(clusterStateOf(factsOf({ ...scene, fit: [] })).verdict.sentence, /below/)
})

test('a shutdown that waits for a moment is a note without a repair, and one that lasts is an error', () => {
  const shown = (...reasons: string[]): unknown => {
    const n1 = leader({ problems: [{ code: 'shutdown_waits', text: 'it waits for a CHECKPOINT', reasons }] })
    return clusterStateOf(factsOf({ members: { n1 } })).problems.map(
      ({ severity, ways }) => `${severity} ${ways[0]?.action}`,
    )
  }
  assert.deepEqual([shown('brief'), shown()], [['note wait'], ['error repair']])
})

test('a refused login that was not tried lately states its age', () => {
  const replication_logins = [{ member: 'n1', outcome: 'refused', error: 'no pg_hba.conf entry', age_ms: 35_000 }]
  const keys = { 'members/n1': { state: 'running', role: 'primary', conn_url: 'postgres://n1', api_url: 'http://n1' } }
  const { problems } = clusterStateOf(factsOf({ members: { n2: replica({}, { replication_logins }) }, keys }))
  assert.match(problems.find(({ reason }) => reason === 'login_refused')?.text ?? '', /last tried 35 s ago/)
})
