import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PROBLEM_CODES } from '../../../cluster/reports/member-problem.ts'
import { type Problem, rootCauses } from '../../../cluster/reports/problem.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import type { ClusterFacts } from '../facts.ts'
import { clusterStateOf } from '../state.ts'
import { unsafeAdvice } from '../testing/advice-rules.ts'
import { INCIDENTS, pair, withRaft } from '../testing/incidents.ts'
import { factsOf, leader, NOW, replica, WAL } from '../testing/scenes.ts'

const STRICT = { synchronous_mode: true, synchronous_mode_strict: true }
const WAITS = { commit_settings: { fsync: true, synchronous_standby_names: '*', commit_wait: { loaded: true } } }
const IDLE = { replication_state: null }
const STOPPED = { ...IDLE, state: 'stopped', xlog: null }
const COPYING = replica({ ...STOPPED, state: 'creating replica', role: 'uninitialized' })
const NO_WAL = 'it does not stream, and nothing shows that WAL is missing: n1: '

const reports = (code: string, text: string): JsonObject => ({ problems: [{ code, text }] })
const itemsOf = (facts: ClusterFacts): readonly Problem[] => rootCauses(clusterStateOf(facts).problems)
const firstWith = (n3: JsonObject): Problem => itemsOf(factsOf({ members: { n3 } }))[0] ?? assert.fail('no item')
const actionsOf = (facts: ClusterFacts): readonly string[] =>
  itemsOf(facts).flatMap((one) =>
    [one, ...(one.consequences ?? [])].flatMap(({ ways }) => ways.map(({ action }) => action)),
  )

test('a risky step names its risk and follows the safe ones, with any problem on one standby and any state of the other', () => {
  const others = [null, replica(), replica(IDLE), replica(STOPPED), COPYING]
  const sick = [...others, ...PROBLEM_CODES.map((code) => replica({ ...IDLE, ...reports(code, 'x. Repair it') }))]
  const scenes = [{}, STRICT, { pause: true }].flatMap((config) =>
    others.flatMap((n3) => sick.map((n2) => ({ members: { n1: leader({}, WAITS), n2, n3 }, config, fit: [] }))),
  )
  const all = [...Object.values(INCIDENTS), ...scenes.map(withRaft)]
  assert.deepEqual(new Set(all.flatMap((facts) => [...unsafeAdvice(clusterStateOf(facts))])), new Set())
})

test('a strict pair is told how to accept its size before it is told to turn strict mode off', () => {
  const n1 = leader({ replication: [{ application_name: 'n2', sync_state: 'sync' }] })
  const facts = pair(factsOf({ members: { n1 }, config: STRICT, keys: { sync: { leader: 'n1', sync_standby: 'n2' } } }))
  const standbysOf = (...gone: (string | null)[]): string[] => ['n1', 'n2'].filter((name) => !gone.includes(name))
  assert.deepEqual(actionsOf({ ...facts, standbysOf }), ['add_member', 'edit_config', 'disable_strict_mode'])
})

test('after a failover with a wrong replication password, the login error comes before the lost host', () => {
  const n2 = replica({
    ...IDLE,
    problems: [
      {
        code: 'cannot_reach_leader',
        text: `${NO_WAL}password authentication failed`,
        reasons: ['wal_not_known_missing'],
      },
    ],
  })
  const [first, second] = itemsOf(
    withRaft({ members: { n1: leader({}, WAITS), n2, n3: null }, config: STRICT, fit: [] }),
  )
  assert.match(`${first?.text} ${first?.todo}`, /password authentication failed.*replication password/)
  assert.equal(second?.code, 'member_silent')
})

test('the advice for a failed login fits its error, and an unknown error gets only the log', () => {
  for (const code of ['cannot_log_in', 'cannot_reach_leader'])
    for (const [error, advice] of [
      ['could not fork new process for connection', /limits on tasks.*memory/],
      ['certificate has expired', /^Renew the certificate/],
      ['connect EHOSTUNREACH 192.0.2.1:5432', /firewall/],
      ['Connection terminated unexpectedly', /^Look for the cause in its log\.$/],
    ] as const) {
      const { todo } = firstWith(
        replica({ problems: [{ code, text: NO_WAL + error, reasons: ['wal_not_known_missing'] }] }),
      )
      assert.match(todo, advice)
      assert.doesNotMatch(todo, /password|pg_hba/)
    }
})

test('every problem that a member can report has a next step, even if its text gives none', () => {
  for (const code of PROBLEM_CODES)
    for (const { ways, text } of itemsOf(factsOf({ members: { n3: replica(reports(code, 'it is broken')) } })))
      assert.notEqual(ways.length, 0, `${code}: ${text}`)
})

test('a standby that does not stream quotes its log, or says that its agent cannot read it', () => {
  const text = 'FATAL: could not load library "/lib/libpqwalreceiver.so": undefined symbol: x'
  const quoted = firstWith(replica(IDLE, { stream_error: { kind: 'logged', text } }))
  assert.equal(quoted.text, `it is not streaming from the leader: ${text}`)
  assert.match(quoted.command ?? '', /^matriarchctl restart \S+ n3$/)
  const unread = firstWith(replica(IDLE, { stream_error: { kind: 'unreadable', reason: 'it is gone' } }))
  assert.match(unread.text, /Its agent cannot read the log: it is gone$/)
})

test('a start that fails for lack of processes names the limits on tasks', () => {
  const text = 'PostgreSQL cannot be started: spawn /usr/bin/postgres EAGAIN'
  assert.match(firstWith(replica({ ...STOPPED, ...reports('cannot_start', text) })).todo, /limits on tasks/)
})

test('the command for the log names the file of the logging collector', () => {
  const own = { server_log: '/data/log/a b.log' }
  const fatal = reports('cannot_start', 'PostgreSQL does not start: FATAL: something new')
  for (const fault of [STOPPED, IDLE, reports('backend_crashed', 'x'), { ...STOPPED, ...fatal }]) {
    assert.equal(firstWith(replica(fault, own)).command, "tail -n 100 '/data/log/a b.log'")
    assert.equal(firstWith(replica(fault)).command, 'journalctl -u matriarch -n 100')
  }
})

test('whichever member is asked, a clock is blamed only if most others agree', () => {
  const members = { n1: leader({}, { now: NOW - 7_200_000 }) }
  const told = (facts: ClusterFacts): string =>
    itemsOf(facts)
      .map(({ member, text }) => `${member}: ${text}`)
      .join()
  for (const facts of [{ reporter: 'n1', at: NOW - 7_200_000 }, {}]) {
    assert.equal(told(factsOf({ members, facts })), 'n1: its clock is 2 h off')
    assert.equal(told(pair(factsOf({ members, facts }))), 'n2: its clock is 2 h ahead of that of n1')
  }
})

test('unconfirmed WAL is no lag of a synchronous standby that could take over', () => {
  const members = { n1: leader({ xlog: { location: WAL + 50e6 } }) }
  const keys = { sync: { leader: 'n1', sync_standby: 'n2,n3', quorum: 1 } }
  const lagging = (config: JsonObject): unknown =>
    itemsOf(factsOf({ members, keys, config, fit: ['n2'] })).flatMap(({ code, member }) =>
      code === 'lagging' ? [member] : [],
    )
  assert.deepEqual(lagging({ synchronous_mode: 'quorum' }), ['n3'])
  assert.deepEqual(lagging({}), ['n2', 'n3'])
})

test('a full disk shows how much is used outside the data directory, unless that is little', () => {
  const todo = (other_bytes: number): string =>
    firstWith(
      replica(reports('disk_full', 'x. Make room'), {
        disks: [{ of: 'data', free_bytes: 0, total_bytes: 2e9, other_bytes }],
      }),
    ).todo
  assert.match(todo(1.4e9), /1.4 GB of the 2.0 GB are used outside the data directory/)
  assert.doesNotMatch(todo(1e7), /outside/)
})

test('the first copies of a new cluster need only patience, but an older cluster or a failing copy keeps the way out of strict mode', () => {
  const actions = (timeline: number, n2 = COPYING): readonly string[] =>
    actionsOf(factsOf({ members: { n1: leader({ timeline }, WAITS), n2, n3: n2 }, config: STRICT, fit: [] }))
  assert.deepEqual(new Set(actions(1)), new Set(['wait']))
  assert.deepEqual(actions(4).slice(0, 2), ['wait', 'disable_strict_mode'])
  assert.ok(actions(1, { ...COPYING, ...reports('cannot_copy', 'x') }).includes('disable_strict_mode'))
})

test('a first copy that runs but is not synchronous yet needs only patience, unless it can never be synchronous', () => {
  const members = { n1: leader({ timeline: 1 }, WAITS), n2: replica({ timeline: 1 }), n3: replica({ timeline: 1 }) }
  const facts = factsOf({ members, config: STRICT, fit: [] })
  assert.deepEqual(new Set(actionsOf(facts)), new Set(['wait']))
  assert.ok(actionsOf({ ...facts, standbysOf: () => [] }).includes('disable_strict_mode'))
})

test('after an in-place upgrade, one item says how to finish it, and no host is called lost', () => {
  const n1 = leader(reports('strict_mode_suspended', 'commits have only one copy. Replace lost hosts'))
  const n3 = replica({ ...STOPPED, ...reports('way_back', 'it keeps the old data. When you have tested it, finish') })
  const items = itemsOf(factsOf({ members: { n1, n2: COPYING, n3 }, fit: [] }))
  assert.deepEqual(
    items.map(({ reason }) => reason),
    ['way_back', 'not_ready'],
  )
  assert.match(items[0]?.todo ?? '', /^Wait until n2 .*gives up the rollback.*upgrade finish orders$/)
  assert.doesNotMatch(JSON.stringify(items), /lost hosts/)
})

test('a failover from a stalled synchronous primary names a loss if some commits wait for no standby', () => {
  const stalls = [{ cause: 'disk_stalled', for_ms: 12_000, confirmed: true, detail: '' }]
  const loses = (local_commit_sources: readonly string[]): unknown => {
    const own = { commit_settings: { ...WAITS.commit_settings, local_commit_sources } }
    const n1 = leader({ progress: { stalls, failover: { blocked_by: 'disabled' } } }, own)
    const [first] = itemsOf(factsOf({ members: { n1, n2: replica({}, WAITS) }, config: STRICT }))
    return first?.ways.map((one) => one.loses !== null)
  }
  assert.deepEqual(
    [loses([]), loses(['role app'])],
    [
      [false, false],
      [false, true],
    ],
  )
})

test('a standby is not called streaming while neither the agent nor the PostgreSQL of its sender answers', () => {
  const members = { n1: null, n2: replica({}, { upstream: 'n1:5432' }) }
  const state = (silentLeaderRole: 'unknown' | 'primary'): unknown =>
    clusterStateOf(factsOf({ members, facts: { silentLeaderRole } })).members[1]?.state
  assert.deepEqual([state('unknown'), state('primary')], ['running', 'streaming'])
})

test('a member with a Matriarch before 5.6 is an error, and one with 5.6 or Patroni is none', () => {
  const reasonsWith = (version: string): readonly string[] =>
    itemsOf(factsOf({ keys: { 'members/n3': { version } } })).map(({ severity, reason }) => `${severity} ${reason}`)
  assert.ok(reasonsWith('5.5.0').includes('error release_outdated'))
  for (const version of ['5.6.0', '6.0.0', '4.1.0']) assert.doesNotMatch(reasonsWith(version).join(), /outdated/)
})
