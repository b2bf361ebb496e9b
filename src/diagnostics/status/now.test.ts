import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { plainText } from '../../cluster/problems/remedies.ts'
import { REPORTED } from '../../cluster/problems/reported/index.ts'
import { type Problem, rootCauses } from '../../cluster/reports/problem.ts'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { findingsOf } from '../doctor/findings.ts'
import { clusterActions, memberActions } from './advice/actions.ts'
import { failoverDelay, fastFailoverStatistics } from './forecast/fast-failover.ts'
import { readMember, readState } from './reading/read-state.ts'
import { clusterStateOf } from './state.ts'
import { factsOf, leader, NOW, replica, type Scene, WAL } from './testing/scenes.ts'
import { VERDICT_RULES } from './verdict.ts'
import { takeoverCell } from './views/member-texts.ts'
import { summaryOf } from './views/overview.ts'

const strictWith = (shown: JsonObject): Scene => ({
  config: { synchronous_mode: true, synchronous_mode_strict: true },
  members: { n1: leader({}, { commit_settings: shown }) },
})

test('status gives the reason why fast failover is not active, and warns against resuming a suspended primary by hand', () => {
  const { problems } = clusterStateOf(
    factsOf({
      config: { fast_failover: true },
      keys: { 'members/n1': { fast_failover: { armed: false, reason: 'n3 runs Patroni' } } },
      members: { n1: leader({}, { suspended: true }) },
    }),
  )
  assert.ok(problems.some(({ text }) => text === 'Fast failover is not active: n3 runs Patroni.'))
  assert.match(problems.find(({ text }) => text.includes('suspended'))?.todo ?? '', /Do not resume it by hand/)
})

test('the forecast is unknown if the standbys do not reach the DCS, and names both standbys if either could take over', () => {
  const cutOff = replica({}, { store_heard_ms_ago: 18_000 })
  assert.equal(
    clusterStateOf(factsOf({ members: { n2: cutOff, n3: cutOff }, facts: { storeHeardMsAgo: 18_000 } })).ifLeaderIsLost,
    'If n1 were lost now: unknown, because n2 does not reach the DCS.',
  )
  assert.match(clusterStateOf(factsOf({})).ifLeaderIsLost ?? '', /: n2 or n3 takes over/)
})

test('the forecast says "no commit is lost" only if synchronous_commit, synchronous_standby_names, fsync and matriarch_commit_wait on the servers ensure that', () => {
  const safe = { fsync: true, synchronous_standby_names: 'n2', local_commit_sources: [], commit_wait: { loaded: true } }
  const state = (ofLeader: JsonObject, ofStandby: JsonObject | null = {}) => {
    const n1 = leader({}, { commit_settings: { ...safe, ...ofLeader } })
    const n2 = replica({}, ofStandby ? { commit_settings: { ...safe, ...ofStandby } } : {})
    return clusterStateOf(factsOf({ members: { n1, n2 }, fit: ['n2'], config: { synchronous_mode: true } }))
  }
  const local = state({ local_commit_sources: ['ALTER ROLE app'] })
  assert.match(local.ifLeaderIsLost ?? '', /may be lost, because synchronous_commit is off or local by ALTER ROLE app/)
  assert.ok(local.problems.some(({ text }) => text.includes('ALTER ROLE app')))
  assert.match(state({}).ifLeaderIsLost ?? '', /; no commit is lost/)
  assert.match(
    state({ synchronous_standby_names: '' }).ifLeaderIsLost ?? '',
    /may be lost, because commits wait for no/,
  )
  assert.match(state({}, { fsync: false }).ifLeaderIsLost ?? '', /may be lost, because fsync is off on n2/)
  for (const [library, cause] of [
    [{ loaded: false }, 'matriarch_commit_wait is not loaded on n1'],
    [{ loaded: true, older_sessions: 3 }, '3 sessions on n1 began before'],
    [{ loaded: true, overridden_by: ['ALTER ROLE app'] }, 'ALTER ROLE app sets session_preload_libraries'],
  ] as const) {
    const { ifLeaderIsLost, problems } = state({ commit_wait: library })
    assert.ok(ifLeaderIsLost?.includes(`has cancelled may be lost, because ${cause}`), cause)
    assert.ok(problems.some(({ reason, text }) => reason === 'cancelled_commits' && text.includes(cause)))
  }
  assert.match(state({ commit_wait: null }).ifLeaderIsLost ?? '', /may be lost, because n1 runs a release before 6/)
  assert.match(state({}, null).ifLeaderIsLost ?? '', /unknown, because n2 does not report/)
})

test('in quorum mode the forecast warns that commits may be lost if a voter runs Patroni, and names that voter', () => {
  const keys = {
    sync: { leader: 'n1', sync_standby: 'n2,n3', quorum: 1 },
    'members/n2': { version: '5.6.0' },
    'members/n3': { version: '4.1.0' },
  }
  const { ifLeaderIsLost } = clusterStateOf(factsOf({ keys, config: { synchronous_mode: 'quorum' } }))
  assert.match(ifLeaderIsLost ?? '', /commits may be lost .* Patroni votes on n3\./)
})

test('a leader that has demoted itself is shown as a replica, even if the DCS named it as the leader when it was last read', () => {
  const { members } = clusterStateOf(factsOf({ members: { n1: replica() }, facts: { storeHeardMsAgo: 43_000 } }))
  assert.equal(members[0]?.role, 'replica')
})

const NOBODY = { leader: '' }
const STARTED = leader({ state: 'starting', xlog: null, role: 'primary' })

const stalled = (cause: string, failover: Json = null, confirmed = true): JsonObject => ({
  progress: { stalls: [{ cause, for_ms: 12_000, confirmed, detail: 'the evidence' }], failover },
})

/** For each verdict rule, by its name: a scene in which that rule applies, and the verdict that it gives. */
const CASES: Readonly<Record<string, readonly [scene: Scene, said: string]>> = {
  'two members are primaries': [
    { members: { n3: leader({}, { holds_lock: false }) } },
    'two-primaries: n1 and n3 take writes. n1 has the leader lock: stop n3.',
  ],
  'the partner site has a primary too': [
    {
      members: {
        n1: leader(
          {},
          { other_site: { role: 'primary', leader: 'west1:5432', fault: { cause: 'two_primaries', lasting: true } } },
        ),
      },
    },
    'two-primaries: n1 takes writes, and so does west1:5432 in the partner site.',
  ],
  'the server of the leader does not run yet, or no longer': [
    { members: { n1: STARTED } },
    'not-writable: n1 has the leader lock, and its PostgreSQL is not up: starting.',
  ],
  'the leader makes no progress': [
    { members: { n1: leader(stalled('unreachable', { in_ms: 8000 })) } },
    'not-writable: n1 has the leader lock: PostgreSQL port unreachable for 12 s. Automatic failover in 8 s unless it recovers.',
  ],
  'the leader has no connection slot for its agent': [
    { members: { n1: leader({ state: 'unknown', xlog: null, ...stalled('connections_full') }) } },
    "not-known: n1 has the leader lock. Its PostgreSQL refuses new connections, the agent's too: too many clients. Open sessions may still write.",
  ],
  'the agent of the leader waits for a lock to log in': [
    { members: { n1: leader({ state: 'unknown', xlog: null, ...stalled('logins_wait') }) } },
    "not-known: n1 has the leader lock. New logins wait, the agent's too. Open sessions may still write.",
  ],
  'the server of the leader refuses its agent': [
    {
      members: { n1: leader({ state: 'unknown', xlog: null, problems: [{ code: 'cannot_log_in', text: 'refused' }] }) },
    },
    'not-known: n1 has the leader lock. Its PostgreSQL runs and does not let its agent in; clients may still write.',
  ],
  'the server of the leader refuses the query of its agent': [
    { members: { n1: leader({ state: 'unknown', xlog: null, problems: [{ code: 'cannot_query', text: 'denied' }] }) } },
    'not-known: n1 has the leader lock. Its PostgreSQL answers its agent with an error; clients may still write.',
  ],
  'the server of the leader does not answer': [
    { members: { n1: leader({ state: 'unknown', xlog: null }) } },
    'not-writable: n1 has the leader lock, and its PostgreSQL does not answer its agent.',
  ],
  'the postmaster of the leader is suspended': [
    { members: { n1: leader({}, { suspended: true }) } },
    'not-writable: n1 has the leader lock, and its PostgreSQL takes no new connections.',
  ],
  'a cluster follows itself': [
    {
      members: { n1: replica({ role: 'standby_leader' }, { holds_lock: true }) },
      config: { standby_cluster: { host: 'n2' } },
    },
    'not-writable: n1 leads a standby cluster that follows its own members.',
  ],
  'a standby cluster is read-only': [
    {
      members: { n1: replica({ role: 'standby_leader' }, { holds_lock: true }) },
      config: { standby_cluster: { host: 'db.example' } },
    },
    'follows: n1 leads a standby cluster, which follows db.example:5432 and is read-only by design.',
  ],
  'the promotion of the leader waits for replay': [
    { members: { n1: replica(stalled('replay_stuck'), { holds_lock: true }) } },
    'not-writable: n1 has the leader lock. Its promotion cannot finish while WAL replay is stuck.',
  ],
  'the leader waits until its standbys have its WAL': [
    { members: { n1: leader({ problems: [{ code: 'clients_not_admitted', text: 'It waits for n2' }] }) } },
    'not-writable: n1 leads. It waits for n2.',
  ],
  'the leader is being promoted': [
    { members: { n1: replica({}, { holds_lock: true }) } },
    'not-writable: n1 has the leader lock and is being promoted.',
  ],
  'nothing reaches the disk of the leader': [
    { members: { n1: leader({}, { stuck_ms: 8_000, stuck_on: 'disk' }) } },
    'not-writable: n1 takes connections, and for 8 s nothing has reached its disk.',
  ],
  'the data disk of the leader is full': [
    { members: { n1: leader({}, { disks: [{ of: 'data', free_bytes: 8192, total_bytes: 1e9 }] }) } },
    'not-writable: n1 leads, and its data disk is full: no table can grow.',
  ],
  'the server of the leader refuses writes': [
    { members: { n1: leader({ problems: [{ code: 'writes_refused', text: 'x', facts: { limit: 'read-only' } }] }) } },
    'not-writable: n1 leads, but default_transaction_read_only is on for the whole server.',
  ],
  'commits wait for a synchronous standby': [
    { members: { n1: leader({}, { stuck_ms: 8_000, stuck_on: 'standby' }) } },
    'commits-wait: n1 leads. For 8 s no synchronous standby has confirmed a commit.',
  ],
  'the closed side of an upgrade takes no clients': [
    { members: { n1: leader({}, { closed: true }) } },
    'follows: n1 leads, and takes no clients during an upgrade: see matriarchctl upgrade status.',
  ],
  'strict synchronous mode has no standby': [
    strictWith({ fsync: true, synchronous_standby_names: 'n2' }),
    'commits-wait: n1 leads. No synchronous standby is connected, and synchronous_mode_strict makes commits wait for one.',
  ],
  'the leader hears neither the store nor another member': [
    { members: { n1: leader({}, { store_heard_ms_ago: 12_000 }), n2: null, n3: null } },
    'not-known: n1 reports itself as leader. For 12 s it has reached neither the DCS nor another member.',
  ],
  'the leader goes on without the store': [
    { members: { n1: leader({ failsafe_mode_is_active: true }) } },
    'writable-without-store: n1 leads without the DCS, because failsafe_mode is on and every member answers it. If one stops answering, n1 is demoted.',
  ],
  'the leader has no connection slot for clients': [
    { members: { n1: leader(stalled('connections_full')) } },
    'writable: n1 leads. Only open sessions can write: new connections fail with "too many clients".',
  ],
  'logins to the leader wait for a lock': [
    { members: { n1: leader(stalled('logins_wait')) } },
    'writable: n1 leads. Only open sessions can write: new logins wait for a lock.',
  ],
  'the agent of the leader has only its old session': [
    { members: { n1: leader({ problems: [{ code: 'cannot_log_in', text: 'refused' }] }) } },
    'not-known: n1 leads. Open sessions can write, but a new login of its agent fails.',
  ],
  'the other members cannot connect to the leader': [
    { members: { n1: leader(stalled('unreachable', null, false)) } },
    'writable: n1 leads. New clients may be cut off: other members cannot connect to its PostgreSQL.',
  ],
  'the leader takes writes': [
    { keys: { history: [[3, 5, 'x', '2030-05-01T03:12:00+00:00', 'n1']] } },
    'writable: n1 leads, for 2 min.',
  ],
  'in pause a primary works without the lock': [
    { members: { n1: leader({}, { holds_lock: false }) }, config: { pause: true }, keys: NOBODY },
    'writable: n1 is the primary, without the leader lock. Automatic failover is OFF.',
  ],
  'a primary without the lock will not stay one': [
    { members: { n1: leader({}, { holds_lock: false }) }, keys: NOBODY },
    'not-known: n1 is a primary and does not have the leader lock. Its agent will take the leader lock or demote it.',
  ],
  'no member is a primary': [
    {
      members: { n1: null, n2: replica({ replication_state: '' }), n3: replica({ replication_state: '' }) },
      keys: NOBODY,
    },
    'no-primary: No member has the leader lock. n2 or n3 can take over by itself now, or within ttl if it has just started or reached the DCS again.',
  ],
  'the last leader has stepped down without the store': [
    { members: { n1: replica({}, { store_silent: true }), n3: null }, config: { failsafe_mode: true } },
    'not-known: n1 is no longer primary: the DCS does not answer it, and failsafe_mode needs an answer from every member. There is no primary, unless n3 (no answer) has taken over.',
  ],
  'the owner of the lock does not answer': [
    { members: { n1: null }, facts: { silentLeaderRole: 'not-running' } },
    'not-writable: n1 has the leader lock, its agent does not answer, and its PostgreSQL takes no writes. Its leader lock ends within 25 s unless it comes back. Then n2 or n3 takes over by itself.',
  ],
}

describe('the verdict on whether clients can write', () => {
  test('every verdict rule is covered by a test case', () => {
    assert.deepEqual(
      VERDICT_RULES.map(({ name }) => name),
      Object.keys(CASES),
    )
  })

  for (const [name, [scene, said]] of Object.entries(CASES))
    test(`the rule "${name}" gives the verdict: ${said}`, () => {
      const facts = factsOf(scene)
      const rule = VERDICT_RULES.find((one) => one.judge(facts) !== null)
      const { code, sentence } = clusterStateOf(facts).verdict
      assert.deepEqual([rule?.name, `${code}: ${sentence}`], [name, said])
    })

  test('without a primary in a synchronous mode, the verdict warns that a newly started member may need up to ttl to take over only if fast failover is on', () => {
    const [scene = assert.fail()] = CASES['no member is a primary'] ?? []
    const sentence = (fast: boolean): string => {
      const config = { synchronous_mode: true, fast_failover: fast }
      const keys = { ...scene.keys, sync: { leader: 'n1', sync_standby: 'n2' } }
      return clusterStateOf(factsOf({ ...scene, keys, config })).verdict.sentence
    }
    assert.match(sentence(true), /by itself now, or within ttl if it has just started or reached the DCS again\.$/)
    assert.match(sentence(false), /by itself now\.$/)
  })

  test('the smallest safe fast_failover_timeout is shown only after heartbeats have been observed for ten minutes', () => {
    const textAfter = (seconds: number): string => {
      const silences = { observed_seconds: seconds, longest_seconds: [0.31], smallest_safe_timeout: 0.7 }
      return (
        fastFailoverStatistics(
          factsOf({
            config: { fast_failover: true },
            keys: { 'members/n1': { fast_failover: { armed: true, voters: ['n2', 'n3'] } } },
            members: { n1: leader({ heartbeat_silences: silences }) },
          }),
        ) ?? ''
      )
    }
    assert.match(textAfter(599), /smallest safe timeout not known yet$/)
    assert.match(textAfter(600), /smallest safe timeout 0\.7 s$/)
  })

  test("the expected failover time uses the fast failover state from the leader's answer, not the older state in its member key or the configuration", () => {
    const armed = { armed: true, voters: ['n2', 'n3'] }
    const delay = (own: JsonObject, key: JsonObject = armed): string | undefined => {
      const config = { synchronous_mode: true, fast_failover: true, fast_failover_timeout: 0.5 }
      const facts = factsOf({
        config,
        keys: { 'members/n1': { fast_failover: key } },
        members: { n1: leader({}, own) },
      })
      return /^\w+ about [\d.]+ s/.exec(failoverDelay(facts))?.[0]
    }
    const fallback = { timeout: 1.5, reason: 'a long silence' }
    assert.equal(delay({ fast_failover: { armed: false, reason: 'the agent of n3 is stopping' } }), 'within about 30 s')
    assert.equal(delay({ fast_failover: null }), 'within about 30 s')
    assert.equal(delay({ fast_failover: { ...armed, configured_ms: 500, fallback } }), 'after about 2 s')
    assert.equal(delay({ fast_failover: { ...armed, configured_ms: 5000 } }), 'after about 5.5 s')
    assert.equal(delay({ fast_failover: { ...armed, configured_ms: 500 } }, { ...armed, fallback }), 'after about 1 s')
    assert.equal(delay({}), 'after about 1 s', 'an older leader has only its key')
  })

  test('if fast failover is active with the default timeout instead of a shorter configured one, status says so, with the reason', () => {
    const fallback = { timeout: 1.5, reason: 'the guard is slow' }
    const facts = factsOf({
      config: { fast_failover: true, fast_failover_timeout: 1 },
      keys: { 'members/n1': { fast_failover: { armed: true, voters: ['n2', 'n3'], fallback } } },
    })
    assert.equal(
      clusterStateOf(facts).ifLeaderIsLost,
      'If n1 were lost now: n2 or n3 takes over, after about 2 s (fast failover is active); commits of the last moments may be lost.',
    )
    assert.equal(clusterStateOf(facts).fastFailover, 'active with a timeout of 1.5 s; replicas: n2, n3')
    assert.match(
      clusterStateOf(facts).problems[0]?.text ?? '',
      /active with a timeout of 1\.5 s for now: the guard is slow/,
    )
  })

  test('in strict mode without a standby, the verdict is "writable" if synchronous_standby_names is empty, and unknown if the leader does not report that setting', () => {
    const codeOf = (shown: JsonObject): string => clusterStateOf(factsOf(strictWith(shown))).verdict.code
    assert.deepEqual([codeOf({ fsync: true, synchronous_standby_names: '' }), codeOf({})], ['writable', 'not-known'])
  })

  test('an unknown verdict names the members and the DCS that do not answer', () => {
    const cutOff = factsOf({ members: { n1: null, n3: null }, facts: { storeHeardMsAgo: 40_000 } })
    assert.deepEqual(clusterStateOf(cutOff).verdict, {
      code: 'not-known',
      sentence:
        'n2 cannot tell whether there is a primary. n1 and n3 do not answer. The DCS has not answered for 40 s.',
    })
  })

  test('a member that has been cut off from the DCS and the other members since it saw the lock free gives an unknown verdict, not "no primary"', () => {
    const facts = factsOf({
      members: { n1: null, n2: replica({ replication_state: '' }), n3: null },
      keys: NOBODY,
      facts: { storeHeardMsAgo: 5_000 },
    })
    assert.equal(clusterStateOf(facts).verdict.code, 'not-known')
  })

  test("if the leader's agent does not answer but its PostgreSQL says that it is a primary, the verdict is writable", () => {
    const { verdict } = clusterStateOf(factsOf({ members: { n1: null }, facts: { silentLeaderRole: 'primary' } }))
    assert.equal(verdict.code, 'writable')
    assert.match(verdict.sentence, /its agent does not answer: its PostgreSQL does\. Its leader lock ends within 25 s/)
  })

  test("if neither the leader's agent nor its PostgreSQL answers the reporting member, the verdict is unknown, because clients may still reach them", () => {
    const { verdict } = clusterStateOf(factsOf({ members: { n1: null }, facts: { silentLeaderRole: 'unknown' } }))
    assert.equal(verdict.code, 'not-known')
    assert.match(
      verdict.sentence,
      /^n1 has the leader lock, and neither its agent nor its PostgreSQL answers n2\. Its leader lock ends/,
    )
  })

  test("if the leader's answer does not say whether it holds the lock, the leader key is used instead, and the verdict is writable", () => {
    const { dashboard: _, ...other } = leader()
    assert.equal(clusterStateOf(factsOf({ members: { n1: other } })).verdict.code, 'writable')
  })
})

/** Returns the severity, member and text of each root cause. */
function told(scene: Scene): string[] {
  return rootCauses(clusterStateOf(factsOf(scene)).problems).map(
    ({ severity, member, text }) => `${severity} ${member ?? '-'}: ${text}`,
  )
}

describe('the list of problems', () => {
  test('a healthy cluster has no problem', () => assert.deepEqual(told({}), []))

  const cases: readonly (readonly [what: string, scene: Scene, said: readonly string[]])[] = [
    ['a member that does not answer', { members: { n3: null } }, ['error n3: has not answered for 5 s (timed out)']],
    [
      'a DCS that does not answer',
      { facts: { storeHeardMsAgo: 40_000 } },
      ['error -: n2 has heard nothing from the DCS for 40 s'],
    ],
    ['a leader from which no member could take over', { fit: [] }, ['error -: no member could take over now']],
    ['a paused cluster', { config: { pause: true } }, ['warning -: automatic failover is off: the cluster is paused']],
    [
      'a fault that a member reports about itself',
      { members: { n1: leader({ problems: [{ code: 'disk_full', text: 'the disk is full' }] }) } },
      ['error n1: the disk is full'],
    ],
    [
      'a server that is down',
      { members: { n3: replica({ state: 'start failed', xlog: null }) } },
      ['error n3: PostgreSQL is not running: start failed'],
    ],
    [
      'a standby that does not stream',
      { members: { n3: replica({ replication_state: 'in archive recovery' }) } },
      ['warning n3: it is not streaming from the leader'],
    ],
    [
      'a leader that is down, but not the standby that therefore does not stream',
      { members: { n1: leader({ state: 'start failed', xlog: null }), n3: replica({ replication_state: '' }) } },
      ['error n1: PostgreSQL is not running: start failed'],
    ],
    [
      'a standby that is far behind',
      { members: { n3: replica({ xlog: { received_location: WAL - 5_000_000, replayed_location: 5 } }) } },
      ['warning n3: it is 5.0 MB behind: more than maximum_lag_on_failover'],
    ],
    [
      'a slot that has lost WAL and an inactive slot that retains much WAL, but not an active slot',
      {
        members: {
          n1: leader(
            {},
            {
              slots: [
                { name: 'a', active: false, held_bytes: 2e10, wal_status: 'extended' },
                { name: 'b', active: false, held_bytes: null, wal_status: 'lost' },
                { name: 'c', active: true, held_bytes: 2e10, wal_status: 'extended' },
              ],
            },
          ),
        },
      },
      ['error n1: slot b has lost WAL that it needs', 'warning n1: slot a is inactive and holds 20 GB of WAL'],
    ],
    [
      'a disk that is nearly full',
      { members: { n1: leader({}, { disks: [{ of: 'wal', free_bytes: 3e9, total_bytes: 1e11 }] }) } },
      ['warning n1: the disk of its WAL has 3.0 GB free of 100 GB'],
    ],
    [
      'a disk that will be full within a day',
      {
        members: { n1: leader({}, { disks: [{ of: 'data', free_bytes: 7e10, total_bytes: 1e11, full_in_ms: 32e6 }] }) },
      },
      ['warning n1: the disk of its data has 70 GB free of 100 GB, and is full in 9 h at this rate'],
    ],
    [
      'a pending restart, with the setting that needs it',
      {
        members: {
          n2: replica({ pending_restart_reason: { max_connections: { old_value: '100', new_value: '200' } } }),
        },
      },
      ['note n2: a restart of PostgreSQL is pending for max_connections: 100 -> 200'],
    ],
    [
      'another member that does not reach the DCS',
      { members: { n1: leader({}, { store_heard_ms_ago: 15_000 }) } },
      ['error n1: it has heard nothing from the DCS for 15 s'],
    ],
    [
      'a standby whose server hangs',
      { members: { n3: replica({ state: 'unknown', xlog: null }) } },
      ['error n3: its PostgreSQL does not answer its agent'],
    ],
    [
      'a member whose clock is off',
      { members: { n2: replica({}, { now: NOW - 60_000 }) } },
      ['warning n2: its clock is 60 s off'],
    ],
  ]
  for (const [what, scene, said] of cases) test(`includes ${what}`, () => assert.deepEqual(told(scene), said))
})

describe('the diagnosis of a sick cluster', () => {
  test('every verdict that writes fail, wait or are in doubt comes with an error or a warning', () => {
    for (const [name, [scene, said]] of Object.entries(CASES))
      if (!/^(writable|follows):/.test(said)) assert.match(told(scene).join(), /^(error|warning)/, name)
  })

  test('a member that is still starting gets a note, not a warning', () => {
    assert.deepEqual(told({ members: { n3: replica({ state: 'starting', xlog: null }) } }), [
      'note n3: not ready: starting',
    ])
  })

  test('a stall of the leader is listed alone, without its symptoms such as a standby that does not stream', () => {
    const full = leader({ state: 'unknown', xlog: null, ...stalled('connections_full') })
    assert.deepEqual(told({ members: { n1: full } }), ['error n1: connection slots full for 12 s: the evidence'])
    assert.deepEqual(
      told({
        members: { n1: leader(stalled('unreachable', { in_ms: 8000 })), n2: replica({ replication_state: '' }) },
      }),
      ['error n1: PostgreSQL port unreachable for 12 s: the evidence'],
    )
  })

  test('the time for which commits have waited is counted from the start of the stall, not from when a status request first saw it', () => {
    const n1 = leader(stalled('commits_wait'), { stuck_ms: 600, stuck_on: 'standby' })
    assert.match(clusterStateOf(factsOf({ members: { n1 } })).verdict.sentence, /For 12 s no synchronous/)
  })

  test("a replica's advice to reinitialize it is left out while the leader itself is silent or its port is unreachable", () => {
    const n2 = replica({ problems: [{ code: 'cannot_reach_leader', text: 'reinit' }] })
    const advises = (n1: JsonObject | null): boolean => told({ members: { n1, n2 } }).includes('error n2: reinit')
    assert.deepEqual([leader(), null, leader(stalled('unreachable'))].map(advises), [true, false, false])
  })

  test('for a member whose disk hangs and which therefore does not reach the DCS, the advice is about its storage, not about the DCS or the network', () => {
    const { problems } = clusterStateOf(
      factsOf({ members: { n2: replica(stalled('disk_stalled'), { store_silent: true }) } }),
    )
    assert.deepEqual(
      problems.map(({ todo }) => todo.split(' ', 3).join(' ')),
      ['Check its storage', 'Repair its disk'],
    )
  })

  test('a leader with slow connections stays writable, and status says that they are slow', () => {
    const { verdict, problems } = clusterStateOf(factsOf({ members: { n1: leader(stalled('connections_slow')) } }))
    assert.deepEqual([verdict.code, problems[0]?.text], ['writable', 'new connections slow for 12 s: the evidence'])
  })

  test('status advises a search for processes in state T or D only if the agent has seen that state', () => {
    const advises = (is_process_halted: boolean): boolean => {
      const n1 = leader({
        progress: { stalls: [{ cause: 'not_responding', for_ms: 12_000, confirmed: true, is_process_halted }] },
      })
      return JSON.stringify(clusterStateOf(factsOf({ members: { n1 } })).problems).includes('T is stopped')
    }
    assert.deepEqual([true, false].map(advises), [true, false])
  })

  test('if no standby replies to the leader but nothing confirms that its port is unreachable, the verdict stays writable and only the silence is reported', () => {
    const { verdict, problems } = clusterStateOf(
      factsOf({ members: { n1: leader(stalled('unreachable', null, false)) } }),
    )
    assert.deepEqual(
      [verdict.code, problems[0]?.text],
      ['writable', 'no reply from any standby for 12 s: the evidence'],
    )
  })

  test('if a stalled leader is not failed over automatically, status says why, and suggests a manual failover to a replica that is not stalled', () => {
    const members = {
      n1: leader(stalled('disk_stalled', { blocked_by: 'disabled' })),
      n2: replica(stalled('replay_stuck')),
    }
    const { verdict, problems } = clusterStateOf(factsOf({ members }))
    assert.match(verdict.sentence, /No automatic failover: primary_stall_timeout is 0\.$/)
    assert.equal(problems[0]?.ways.at(-1)?.command, 'matriarchctl failover orders --candidate n3')
    assert.equal(problems[0]?.command, null)
  })

  test('in strict mode the verdict is writable if a synchronous standby is connected', () => {
    const members = { n1: leader({ replication: [{ sync_state: 'async' }, { sync_state: 'sync' }] }) }
    const config = { synchronous_mode: true, synchronous_mode_strict: true }
    assert.equal(clusterStateOf(factsOf({ members, config })).verdict.code, 'writable')
  })

  test('if no member reaches the DCS, the verdict says that no member can take the lock, and announces no takeover', () => {
    const cutOff = replica({}, { store_silent: true })
    const { verdict } = clusterStateOf(factsOf({ members: { n1: cutOff, n2: cutOff, n3: cutOff } }))
    assert.equal(verdict.sentence, 'No member can take or renew the leader lock until the DCS answers again.')
  })

  test('a member is not shown as able to take over if it reports dcs_outdated, and no member is if one reports dcs_write_fails', () => {
    const able = (code: string): readonly string[] =>
      clusterStateOf(factsOf({ members: { n2: replica({ problems: [{ code, text: 'x' }] }) } })).members.flatMap(
        ({ name, takeover }) => (takeover?.can ? [name] : []),
      )
    assert.deepEqual([able('dcs_outdated'), able('dcs_write_fails')], [['n3'], []])
  })

  test('a member that lacks a logical slot is shown as able to take over, with a warning, but the forecast prefers a member that has the slot', () => {
    const keys = {
      status: { optime: WAL, logical_slots: { cdc: { lsn: 5, timeline: 4, database: 'd', plugin: 'p' } } },
      'members/n2': { logical_slots: {} },
      'members/n3': { logical_slots: { cdc: 'ready' } },
    }
    const candidates = [
      { member: 'n2', verdict: 'fit', yields: true },
      { member: 'n3', verdict: 'fit' },
    ] as const
    const state = clusterStateOf(factsOf({ keys, facts: { candidates } }))
    assert.deepEqual(state.members[1]?.takeover, {
      can: true,
      words: 'could take over, but lacks logical slot cdc',
      reservation: 'lacks logical slot cdc',
    })
    assert.deepEqual(state.members.map(takeoverCell), ['', 'yes, but lacks logical slot cdc', 'yes'])
    assert.deepEqual(
      state.problems.map(({ member, text }) => [member, text]),
      [['n2', 'it lacks logical slot cdc']],
    )
    assert.match(state.ifLeaderIsLost ?? '', /now: n3 takes over/)
  })

  test('if the cluster has logical slots, the report of diverged commits also warns about the consumers of those slots', () => {
    const found = { found_at: NOW, timeline: 3, commits: 2, directory: '/d', discarded_by: 'pg_rewind' }
    const members = { n2: replica({}, { diverged_wal: [found] }) }
    const status = { optime: WAL, logical_slots: { cdc: { lsn: 5, timeline: 4, database: 'd', plugin: 'p' } } }
    const warns = (keys: JsonObject): boolean =>
      clusterStateOf(factsOf({ members, keys })).problems.some(({ text }) =>
        text.includes('logical slots (cdc) may have'),
      )
    assert.deepEqual([warns({ status }), warns({})], [true, false])
  })

  test('a member whose agent answers but whose PostgreSQL is down is described as having no running PostgreSQL, not as unreachable', () => {
    const members = { n3: replica({ state: 'start failed', xlog: null }) }
    const state = clusterStateOf(
      factsOf({ members, facts: { candidates: [{ member: 'n3', verdict: 'unreachable' }] } }),
    )
    assert.equal(state.members[2]?.takeover?.words, 'has no running PostgreSQL')
  })
})

describe('the state document', () => {
  test('survives a round trip through JSON', () => {
    const state = clusterStateOf(
      factsOf({
        members: { n3: null },
        config: { synchronous_mode: true },
        keys: { sync: { leader: 'n1', sync_standby: 'n2' } },
      }),
    )
    assert.deepEqual(readState(JSON.parse(JSON.stringify(state)) as Json), JSON.parse(JSON.stringify(state)))
  })

  test('is read without an error if it is malformed, and loses its terminal control characters', () => {
    for (const value of [null, 5, [], {}, { at: 'x' }]) assert.equal(readState(value), null)
    const odd: Json = {
      at: 1,
      teller: 'n\u001b[2J1',
      scope: 's',
      verdict: { code: 'toString', sentence: 'a\nb' },
      members: [5, { name: 'm', slots: 'x', takeover: { words: 5 } }],
      problems: { length: 3 },
    }
    const state = readState(odd)
    assert.deepEqual([state?.teller, state?.verdict], ['n [2J1', { code: 'not-known', sentence: 'a b' }])
    assert.deepEqual([state?.members.length, state?.problems], [1, []])
  })
})

test('a rolling restart is advised for a minor update, but no restart is advised while a member reports parameters_reverted', () => {
  const pending = { pending_restart_reason: { server_version: { old_value: '17.5', new_value: '17.6' } } }
  const commands = (n3: ReturnType<typeof replica>): string =>
    clusterStateOf(factsOf({ members: { n1: leader(pending), n3 } }))
      .problems.map(({ command }) => command)
      .join()
  assert.match(commands(replica()), /matriarchctl restart \S+ --rolling/)
  assert.doesNotMatch(commands(replica({ problems: [{ code: 'parameters_reverted', text: 'FATAL' }] })), /restart/)
})

test('names with shell or SQL metacharacters are quoted in the commands that status suggests', () => {
  const name = 'x; $(reboot)'
  const pending = { pending_restart_reason: { port: {} }, scheduled_restart: { schedule: 'soon' } }
  const members = { [name]: replica(pending, { slots: [{ name: "a'); --", wal_status: 'lost' }] }) }
  const state = clusterStateOf(factsOf({ members, fit: [name], config: { pause: true }, facts: { scope: name } }))
  const all = [
    ...state.problems,
    ...state.problems.flatMap(({ ways }) => ways),
    ...clusterActions(state),
    ...state.members.flatMap((one) => memberActions(state, one)),
  ]
  const commands = all.map(({ command }) => command).join('\n')
  assert.doesNotMatch(commands.replaceAll(`'${name}'`, ''), /reboot/)
  assert.ok(commands.includes("slot('a''); --')"))
})

test('a member that reports the DCS as silent has that listed at once, whether it is the member that was asked for the status or another', () => {
  const silent = replica({}, { store_heard_ms_ago: 3_000, store_silent: true })
  const told = (scene: Scene) => clusterStateOf(factsOf(scene)).problems.map(({ member, text }) => [member, text])
  assert.deepEqual(told({ members: { n3: silent } }), [['n3', 'it has heard nothing from the DCS for 3 s']])
  assert.deepEqual(told({ members: { n2: silent }, facts: { storeHeardMsAgo: 3_000 } }), [
    [null, 'n2 has heard nothing from the DCS for 3 s'],
  ])
})

test('a member that has exited on a system ID mismatch shows that problem, also after its key expired, and no forecast is given', () => {
  const problems = [{ code: 'foreign_data', text: 'system ID mismatch' }] as const
  const scene = { members: { n3: null }, config: { synchronous_mode: true }, fit: ['n2'] }
  const withKey = factsOf({ ...scene, keys: { 'members/n3': { state: 'stopped', problems } } })
  const members = withKey.members.map((one) => (one.name === 'n3' ? { ...one, lastProblems: problems } : one))
  const view = { ...withKey.view, members: withKey.view.members.filter(({ name }) => name !== 'n3') }
  assert.notEqual(clusterStateOf(factsOf(scene)).ifLeaderIsLost, null)
  for (const state of [clusterStateOf(withKey), clusterStateOf({ ...withKey, view, members })]) {
    const said = state.problems.filter(({ member }) => member === 'n3').map(({ text, todo }) => `${text}. ${todo}`)
    assert.deepEqual(said, [`system ID mismatch. ${plainText(REPORTED.foreign_data.remedy)}`])
    assert.equal(state.ifLeaderIsLost, null)
  }
})

test('the problem raft_outsider is listed once for the whole cluster, however many members report it', () => {
  const problems = [{ code: 'raft_outsider', text: 'stays out' }]
  const state = clusterStateOf(factsOf({ members: { n1: leader({ problems }), n2: replica({ problems }) } }))
  assert.deepEqual(
    state.problems.map(({ member, text }) => [member, text]),
    [[null, 'stays out']],
  )
  assert.equal(state.ifLeaderIsLost, null)
})

test('the problem raft_outsider is dropped once every address that it names belongs to a member of the cluster', () => {
  const said = (...subjects: string[]): number => {
    const facts = factsOf({
      members: { n2: replica({ problems: [{ code: 'raft_outsider', text: 'stays out', subjects }] }) },
    })
    return clusterStateOf({
      ...facts,
      members: facts.members.map((one) => ({ ...one, raftAddress: `${one.name}:2380` })),
    }).problems.length
  }
  assert.deepEqual([said('n3:2380'), said('n4:2380'), said('n3:2380', 'n4:2380')], [0, 1, 1])
})

test('while a bootstrap waits, matriarchctl bootstrap is advised only for the case that an absent host is gone for good, and not at all if a member has data', () => {
  const todo = (text: string, ...reasons: string[]): string | undefined =>
    clusterStateOf(
      factsOf({ members: { n1: replica({ problems: [{ code: 'bootstrap_waits', text, reasons }] }) } }),
    ).problems.find(({ code }) => code === 'bootstrap_waits')?.todo
  assert.match(
    todo('n3 is absent. Waiting for its agent to start', 'members_absent') ?? '',
    /Only if .* gone for good .*: matriarchctl bootstrap$/,
  )
  assert.equal(todo('n3 has data'), 'Start the member that has the data, or correct the named passwords.')
})

test('once one agent reports a member as outside the Raft group, the reports of other agents that this member is absent are dropped', () => {
  const n1 = replica({ problems: [{ code: 'bootstrap_waits', text: 'n3 is absent' }] })
  const texts = (problems: Json): readonly string[] =>
    clusterStateOf(factsOf({ members: { n1, n2: replica({ problems }) } })).problems.map(({ text }) => text)
  assert.ok(texts([]).includes('n3 is absent'))
  assert.deepEqual(
    texts([{ code: 'raft_outsider', text: 'stays out' }]).filter((text) => /absent|stays out/.test(text)),
    ['stays out'],
  )
})

describe('one fault is listed once', () => {
  const reports = (...codes: string[]): JsonObject => ({ problems: codes.map((code) => ({ code, text: code })) })
  const retaining = (by: string, free: number): JsonObject => ({
    of: 'data',
    free_bytes: free,
    total_bytes: 1e9,
    full_in_ms: 600_000,
    retained_by: by,
    retained_bytes: 5e8,
  })
  const outline = (cause?: Problem): readonly string[] =>
    [cause, ...(cause?.consequences ?? [])].map((one) => `${one?.member ?? '-'} ${one?.code}`)
  const withoutRaftLog = { store_heard_ms_ago: 55_000, disks: [{ of: 'raft', free_bytes: 0, total_bytes: 1e9 }] }
  const behind = { replication_state: '', xlog: { received_location: 5, replayed_location: 5 } }
  const cases: readonly (readonly [JsonObject, string])[] = [
    [replica({ ...behind, ...reports('cannot_reach_leader') }), 'error n3: cannot_reach_leader'],
    [replica(behind), 'warning n3: it is not streaming from the leader'],
    [replica({ state: 'unknown', xlog: null, ...reports('cannot_log_in') }), 'error n3: cannot_log_in'],
    [replica({ state: 'unknown', xlog: null, ...reports('cannot_query') }), 'error n3: cannot_query'],
    [
      replica({ state: 'unknown', xlog: null, ...stalled('not_responding') }, { suspended: true }),
      'error n3: PostgreSQL not responding for 12 s: the evidence',
    ],
    [
      replica(reports('disk_full'), { disks: [{ of: 'data', free_bytes: 0, total_bytes: 1e9 }] }),
      'error n3: disk_full',
    ],
    [
      replica({}, { disks: [{ of: 'raft', free_bytes: 4e7, total_bytes: 1e9 }] }),
      'warning n3: the disk of its Raft log has 40 MB free of 1.0 GB',
    ],
    [replica({ ...behind, ...reports('raft_storage') }, withoutRaftLog), 'error n3: raft_storage'],
    [
      replica(reports('wal_retained'), { disks: [retaining('slot n2', 4e8)] }),
      'warning n3: the disk of its data has 400 MB free of 1.0 GB, and is full in 10 min at this rate: slot n2 retains 500 MB of WAL',
    ],
    [
      replica(reports('archive_fails', 'disk_full', 'wal_retained'), { disks: [retaining('the archiver', 3e7)] }),
      'error n3: archive_fails',
    ],
  ]
  for (const [n3, said] of cases)
    test(`with one fault on n3, the list of problems has only the item "${said}"`, () =>
      assert.deepEqual(told({ members: { n3 } }), [said]))

  test('a broken archive and the full disks that it has caused form the first item, and an unrelated fault is a separate item', () => {
    const full = { disks: [retaining('the archiver', 0)] }
    const members = {
      n1: leader(reports('archive_fails', 'wal_not_archived', 'disk_full', 'wal_retained'), full),
      n2: replica({ state: 'stopped', xlog: null, ...reports('cannot_start', 'disk_full', 'wal_retained') }, full),
      n3: replica({ state: 'stopped', xlog: null, ...reports('cannot_start', 'wal_not_archived') }),
    }
    const [first, ...others] = rootCauses(clusterStateOf(factsOf({ members })).problems)
    assert.deepEqual(outline(first), [
      'n1 archive_fails',
      'n1 wal_not_archived',
      'n1 unarchived_wal',
      'n1 disk_full',
      'n2 unarchived_wal',
      'n2 disk_full',
      'n2 cannot_start',
      'n2 not_running',
      'n3 wal_not_archived',
    ])
    assert.match(first?.todo ?? '', /^Repair the archive/)
    assert.deepEqual(new Set(first?.consequences?.map(({ todo }) => todo)), new Set(['']))
    assert.deepEqual(others.map(outline), [['n3 cannot_start', 'n3 not_running']])
  })

  test('a root cause gets the severity of its worst consequence, and causes and consequences survive a round trip through JSON', () => {
    const state = clusterStateOf(factsOf({ members: { n2: replica(behind), n3: replica(behind) }, fit: [] }))
    assert.deepEqual(outline(state.problems[0]), ['n2 no_stream', '- no_successor', '- single_copy', 'n2 lagging'])
    assert.equal(state.problems[0]?.severity, 'error')
    assert.deepEqual(readState(JSON.parse(JSON.stringify(state)))?.problems, state.problems)
  })

  test('a consequence is also listed as a problem of its own, for scripts and doctor', () => {
    const n1 = leader({}, { commit_settings: { fsync: true, synchronous_standby_names: 'n2' } })
    const config = { synchronous_mode: true, synchronous_mode_strict: true }
    const state = clusterStateOf(factsOf({ members: { n1, n2: null }, config }))
    const waiting = state.problems.find(({ member }) => member === 'n1')
    assert.deepEqual([waiting?.code, waiting?.causedBy], ['no_standby', { code: 'member_silent', member: 'n2' }])
    const findings = findingsOf({ state, checkups: new Map(), expected: [], memberSlots: [] })
    assert.equal(findings.filter(({ text }) => text === waiting?.text).length, 1)
  })

  test('commits that wait for a lost standby are listed beneath that standby with a remedy of their own, and the commands differ between systemd and Kubernetes', () => {
    const n1 = leader({}, { commit_settings: { fsync: true, synchronous_standby_names: 'n2' } })
    const config = { synchronous_mode: true, synchronous_mode_strict: true }
    const commands = (isOnKubernetes: boolean): unknown => {
      const [first] = clusterStateOf(factsOf({ members: { n1, n2: null }, config, facts: { isOnKubernetes } })).problems
      assert.deepEqual(outline(first), ['n2 member_silent', 'n1 no_standby'])
      const [waiting] = first?.consequences ?? []
      assert.equal(waiting?.command, null)
      return [first?.command, waiting?.ways.at(-1)?.command]
    }
    assert.deepEqual(commands(false), [
      'systemctl status matriarch',
      'matriarchctl edit-config orders --set synchronous_mode_strict=false',
    ])
    assert.deepEqual(commands(true), ['kubectl describe pod n2', null])
  })

  test('a standby whose data directory is unusable is listed as the cause, with the commits that wait for it as the consequence', () => {
    const n1 = leader({}, { commit_settings: { fsync: true, synchronous_standby_names: 'n2' } })
    const n2 = replica({ state: 'stopped', role: 'uninitialized', xlog: null, ...reports('data_unusable') })
    const config = { synchronous_mode: true, synchronous_mode_strict: true }
    const { problems } = clusterStateOf(factsOf({ members: { n1, n2 }, config }))
    assert.deepEqual(outline(problems[0]), ['n2 data_unusable', 'n1 no_standby'])
  })

  test("half-rewound data that cannot be moved aside get the command matriarchctl reinit, even if a long path truncates the problem's text", () => {
    const text = `PostgreSQL cannot be started: /data is half rewound, and cannot be moved aside: EBUSY ${'/x'.repeat(200)}`
    const n3 = replica({
      state: 'stopped',
      xlog: null,
      problems: [{ code: 'cannot_start', text, reasons: ['half_rewound_immovable'] }],
    })
    const [first, ...others] = rootCauses(clusterStateOf(factsOf({ members: { n3 } })).problems)
    assert.deepEqual([first?.ways[0]?.command, first?.command, others], ['matriarchctl reinit orders n3', null, []])
  })

  test('if the member that is asked for the status cannot write its Raft log, only that is listed, and not that the DCS does not answer', () => {
    const members = { n2: replica(reports('raft_storage'), withoutRaftLog) }
    assert.deepEqual(told({ members, facts: { storeHeardMsAgo: 55_000 } }), ['error n2: raft_storage'])
  })

  test('an invalid dynamic configuration that all members report is listed once, for the cluster', () => {
    const bad = reports('dynamic_configuration')
    assert.deepEqual(told({ members: { n1: leader(bad), n2: replica(bad), n3: replica(bad) } }), [
      'error -: dynamic_configuration',
    ])
    assert.deepEqual(told({ members: { n2: replica(bad) } }), ['error n2: dynamic_configuration'])
  })

  test('an unrelated problem does not hide a stopped server', () => {
    assert.deepEqual(told({ members: { n3: replica({ state: 'stopped', xlog: null, ...reports('backup_fails') }) } }), [
      'error n3: backup_fails',
      'error n3: PostgreSQL is not running: stopped',
    ])
  })
})

test('a replica that its agent is starting, or that waits for its first copy, gets only a note, not an error', () => {
  const stopped = { state: 'stopped', xlog: null }
  const members = { n2: replica(stopped, { action: 'starting' }), n3: replica({ ...stopped, role: 'uninitialized' }) }
  assert.deepEqual(told({ members }), ['note n2: not ready: starting', 'note n3: not ready: it has no data yet'])
})

test('in a paused cluster without a primary, status advises starting the last leader instead of resuming, and neither while a manual recovery runs', () => {
  const commands = (members: NonNullable<Scene['members']>): readonly string[] => {
    const last = { name: 'n1', conn_url: 'postgres://n1', api_url: 'http://n1', version: '5.3.0', lease_ms: 30_000 }
    const keys = { ...NOBODY, status: { optime: WAL, last_leader: last } }
    const { problems } = clusterStateOf(factsOf({ members, config: { pause: true }, keys }))
    return problems.flatMap(({ command }) => command?.match(/restart|resume|n\d$/g) ?? [])
  }
  const stopped = replica({ state: 'stopped', xlog: null })
  assert.deepEqual(commands({ n1: stopped, n3: stopped }), ['restart', 'n1'])
  assert.deepEqual(commands({ n1: stopped, n2: leader({}, { holds_lock: false }) }), ['resume'])
  assert.deepEqual(commands({ n1: stopped, n2: replica({ problems: [{ code: 'manual_recovery', text: 'x' }] }) }), [])
  const closed = replica({ state: 'stopped', xlog: null, problems: [{ code: 'site_replaced', text: 'x' }] })
  assert.deepEqual(commands({ n1: stopped, n3: closed }), ['resume'])
})

test('in a pause the advice for a stopped server says that the agent will not start it; the advice when no member could take over is only that losing the leader leaves no primary', () => {
  const scene = { members: { n3: replica({ state: 'stopped', xlog: null }) }, config: { pause: true }, fit: [] }
  assert.equal(
    clusterStateOf(factsOf(scene)).problems[0]?.todo,
    'The agent does not start it while the cluster is paused. Start it unless you are working on its data: matriarchctl restart orders n3',
  )
  assert.equal(clusterStateOf(factsOf({ fit: [] })).problems[0]?.todo, 'If the leader is lost, there is no primary.')
})

test('a closed site is first advised something that loses nothing, then to rejoin, and then to open, and both name what they lose', () => {
  for (const code of ['site_replaced', 'site_held']) {
    const closed = replica({ state: 'stopped', xlog: null, problems: [{ code, text: 'x' }] })
    const { problems } = clusterStateOf(factsOf({ members: { n1: closed, n2: closed, n3: closed } }))
    const [first, rejoin, open] = problems.find((one) => one.code === code)?.ways ?? []
    assert.deepEqual([first?.command, first?.loses], [null, null])
    assert.match(`${rejoin?.command}: ${rejoin?.loses?.what}`, /--rejoin: the commits that only this site has/)
    assert.match(`${open?.command}: ${open?.loses?.what}`, /keep_open=true: every commit that the partner site/)
  }
})

test('partner_site.keep_open is a warning, and the slot of a second site without partner_site is a note', () => {
  const slots = { other_site: { type: 'physical' } }
  const configs: JsonObject[] = [
    { partner_site: { host: 'w', keep_open: true } },
    { slots },
    { slots, partner_site: { host: 'w' } },
    {},
  ]
  assert.deepEqual(
    configs.map(
      (config) =>
        clusterStateOf(factsOf({ config, keys: { config } })).problems.find(({ reason }) => reason === 'site_unguarded')
          ?.severity,
    ),
    ['warning', 'note', undefined, undefined],
  )
})

describe('the built-in Raft', () => {
  /** Builds a state in which the keys of silent members have expired. `voters` maps the name of each Raft voter to whether it is connected. */
  function withGroup(scene: Scene, voters: Readonly<Record<string, boolean>>): ReturnType<typeof clusterStateOf> {
    const facts = factsOf(scene)
    const group = Object.entries(voters).map(([name, isConnected]) => ({
      address: `${name}:2380`,
      isVoter: true,
      isConnected,
    }))
    return clusterStateOf({
      ...facts,
      view: { ...facts.view, members: facts.view.members.filter(({ name }) => scene.members?.[name] !== null) },
      members: facts.members.map((one) => ({ ...one, raftAddress: `${one.name}:2380` })),
      raftGroup: { self: 'n2:2380', members: group, configured: ['n1:2380', 'n2:2380', 'n3:2380'] },
    })
  }

  test('a lost quorum is the first problem, and raft remove is not advised, because it would fail without a quorum', () => {
    const scene = { members: { n1: null, n3: null }, facts: { storeHeardMsAgo: 40_000 } }
    const { problems } = withGroup(scene, { n1: false, n2: true, n3: true })
    assert.equal(problems[0]?.text, 'the Raft group has lost its quorum: n2 reaches 1 of 3 voters, and 2 are needed')
    assert.doesNotMatch(JSON.stringify(problems), /raft remove|Restore access/)
  })

  test('a dead voter is listed once, with advice on removing it, and the forecast says that the loss of the leader would also lose the quorum', () => {
    const { problems, ifLeaderIsLost } = withGroup({ members: { n3: null } }, { n1: true, n2: true, n3: false })
    assert.equal(problems.length, 1)
    assert.match(problems[0]?.todo ?? '', /gone for good, .*: matriarchctl raft remove n3:2380$/)
    assert.equal(ifLeaderIsLost, 'If n1 were lost now: no failover, because the Raft group would lose its quorum.')
  })

  test('if pg_hba lists the hosts, as after matriarch init, the advice for a dead voter is member remove instead of raft remove', () => {
    const rules = ['n1', 'n2', 'n3'].map((host) => `hostssl replication replicator ${host}/32 scram-sha-256`)
    const keys = { config: { postgresql: { pg_hba: rules } } }
    const dead = withGroup({ members: { n3: null }, keys }, { n1: true, n2: true, n3: false })
    assert.match(
      dead.problems[0]?.todo ?? '',
      /gone for good, replace it: matriarchctl member replace n3 .* member remove n3$/,
    )
    const voters = { n1: true, n2: true, n3: true, witness: false }
    assert.match(withGroup({ keys }, voters).problems[0]?.todo ?? '', /matriarchctl member remove witness$/)
    assert.match(withGroup({}, voters).problems[0]?.todo ?? '', /matriarchctl raft remove witness:2380$/)
  })

  test('a problem\'s code is read from its field "reason", even if only a later release knows it', () => {
    const reasons = (...problems: JsonObject[]): unknown[] | undefined =>
      readState({ ...JSON.parse(JSON.stringify(withGroup({}, { n1: true, n2: true }))), problems })?.problems.map(
        ({ reason }) => reason,
      )
    assert.deepEqual(
      reasons({ reason: 'no_redundancy', text: 'other words' }, { reason: 'of_a_later_release', text: 'other words' }),
      ['no_redundancy', 'of_a_later_release'],
    )
  })

  test('a Raft group of two voters gets a warning, and its standby is shown as unable to take over, but a switchover to it is still offered', () => {
    const state = withGroup({}, { n1: true, n2: true })
    assert.deepEqual(
      state.problems.map(({ severity, text }) => `${severity}: ${text}`),
      ['warning: the loss of one host can stop all writes: without n1 or n2, the Raft group would lose its quorum'],
    )
    const n2 = readState(JSON.parse(JSON.stringify(state)))?.members[1]
    assert.ok(n2)
    assert.equal(takeoverCell(n2), 'no: the Raft group would lose its quorum')
    assert.equal(memberActions(state, n2)[0]?.name, 'switchover')
    const findings = findingsOf({ state, checkups: new Map(), expected: [], memberSlots: [] })
    assert.equal(findings.at(-1)?.code, 'no_redundancy')
    assert.deepEqual(withGroup({}, { n1: true, n2: true, witness: true }).problems, [])
  })

  test('in a Raft group without a spare voter, the outcome of losing the leader is unknown if the leader does not publish its Raft address', () => {
    const members = ['n1:2380', 'n2:2380'].map((address) => ({ address, isVoter: true, isConnected: true }))
    const state = clusterStateOf(factsOf({ facts: { raftGroup: { self: 'n2:2380', members } } }))
    assert.match(state.ifLeaderIsLost ?? '', /now: unknown, because the Raft group has no spare voter/)
    assert.equal(state.members[1]?.takeover?.can, true)
  })

  test('an unreachable voter that is not a member, such as a witness, is listed with its address', () => {
    const { problems, ifLeaderIsLost } = withGroup({}, { n1: true, n2: true, n3: true, n4: true, witness: false })
    assert.deepEqual(
      problems.map(({ text }) => text),
      ['n2 does not reach the Raft voter at witness:2380'],
    )
    assert.match(ifLeaderIsLost ?? '', /takes over/)
  })
})

test('a cluster of one host has no problem, but is marked as lacking a failover unless expect_redundancy is false', () => {
  const alone = (config: JsonObject) => {
    const facts = factsOf({ config, fit: [], facts: { reporter: 'n1' } })
    return readState(JSON.parse(JSON.stringify(clusterStateOf({ ...facts, members: facts.members.slice(0, 1) }))))
  }
  assert.deepEqual([alone({})?.problems, alone({})?.lacksFailover], [[], true])
  assert.deepEqual(summaryOf('orders', alone({}), []).problems, ['If n1 is lost now, no failover restores writes.'])
  assert.equal(alone({ expect_redundancy: false })?.lacksFailover, undefined)
  assert.equal(clusterStateOf(factsOf({})).lacksFailover, undefined)
})

test('in strict mode with two servers, the forecast says that the successor would take no writes, because it would have no standby', () => {
  const n1 = leader({ replication: [{ application_name: 'n2', sync_state: 'sync' }] })
  const withServers = (count: number, strict: boolean) => {
    const config = { synchronous_mode: true, synchronous_mode_strict: strict }
    const facts = factsOf({ members: { n1 }, config, fit: ['n2'] })
    return clusterStateOf({ ...facts, members: facts.members.slice(0, count) })
  }
  const { problems, ifLeaderIsLost, members } = withServers(2, true)
  assert.match(ifLeaderIsLost ?? '', /n2 would be promoted, but commits would block/)
  assert.match(problems[0]?.text ?? '', /without n1 or n2, no standby would be left/)
  const standby = members[1] ?? assert.fail()
  assert.deepEqual([standby.takeover?.can, standby.takeover?.onlyBySwitchover], [true, true])
  assert.equal(takeoverCell(standby), 'no: no standby would be left for synchronous_mode_strict')
  assert.deepEqual([withServers(3, true).problems, withServers(2, false).problems], [[], []])
})

test('if the leader admits no clients while it waits for its standbys, the advice mentions turning synchronous_mode_strict off', () => {
  const n1 = leader({ problems: [{ code: 'clients_not_admitted', text: 'It waits for n2' }] })
  assert.match(
    clusterStateOf(factsOf({ members: { n1 } })).problems[0]?.todo ?? '',
    /set synchronous_mode_strict to false/,
  )
})

describe('a standby cluster that gets no WAL', () => {
  const STREAMED = { standby_cluster: { host: 'east' } }
  const toldAfter = (ms: number | null, config: JsonObject = STREAMED, state: string | null = null): string[] => {
    const own = { holds_lock: true, lease_left_ms: 20_000, without_wal_ms: ms }
    return told({ config, members: { n1: replica({ role: 'standby_leader', replication_state: state }, own) } })
  }

  test('has a warning with the age of its last WAL, after a minute', () => {
    assert.deepEqual(toldAfter(59_000), [])
    assert.deepEqual(toldAfter(360_000), [
      'warning n1: it is not streaming from the primary cluster at east, and has received no WAL for at least 6 min',
    ])
  })

  test('has no warning while it is connected to an idle primary', () => {
    assert.deepEqual(toldAfter(0, STREAMED, 'streaming'), [])
    assert.deepEqual(toldAfter(null, STREAMED, 'streaming'), [])
  })

  test('has only a note if an archive is its only source', () => {
    assert.deepEqual(toldAfter(360_000, { standby_cluster: { restore_command: 'x' } }, 'in archive recovery'), [
      'note n1: it has restored no WAL from the archive for at least 6 min',
    ])
  })

  test('has no warning during a swap, unless it has had no WAL for more than five minutes', () => {
    const swapping = { ...STREAMED, cluster_swap: { id: 'a', role: 'source', peer: 'west', phase: 'prepared' } }
    assert.deepEqual([toldAfter(290_000, swapping), toldAfter(null, swapping)], [[], []])
    assert.match(toldAfter(360_000, swapping).join(), /^warning n1: it is not streaming/)
  })

  test('has a warning without the age of its last WAL if its agent does not report that age', () => {
    assert.deepEqual(toldAfter(null), ['warning n1: it is not streaming from the primary cluster at east'])
  })
})

test('the caveat in "yes, but ..." about a takeover is read from the field "reservation"', () => {
  const cell = (takeover: JsonObject): string => takeoverCell(readMember({ name: 'n2', takeover }) ?? assert.fail())
  assert.deepEqual(
    [
      cell({ can: true, words: 'other words', reservation: 'lacks logical slot a' }),
      cell({ can: false, words: 'no member could take over', onlyBySwitchover: true }),
    ],
    ['yes, but lacks logical slot a', 'no: no member could take over'],
  )
})

test("the crash of a backend is a note for each member that reports it, and does not hide that member's other notes", () => {
  const problems = [{ code: 'backend_crashed', text: 'it crashed' }]
  const all = { n1: leader({ problems }), n2: replica({ problems }), n3: replica({ problems, state: 'starting' }) }
  assert.deepEqual(
    clusterStateOf(factsOf({ members: all })).problems.map(
      ({ severity, member, text }) => `${severity} ${member}: ${text}`,
    ),
    ['note n1: it crashed', 'note n2: it crashed', 'note n3: not ready: starting', 'note n3: it crashed'],
  )
})

test('a setting that a member reports as ignored is listed as a note', () => {
  const n1 = leader({ ignored_settings: 'jit is dropped' })
  const { problems } = clusterStateOf(factsOf({ members: { n1, n2: replica(), n3: replica() } }))
  assert.deepEqual(
    problems.map(({ severity, member, text }) => `${severity} ${member}: ${text}`),
    ['note n1: jit is dropped'],
  )
})

test('a crash loop is listed once, without a second item for its last crash', () => {
  const n1 = leader({ problems: [{ code: 'backend_crashed', text: 'it crashed' }], ...stalled('crash_loop') })
  const { problems } = clusterStateOf(factsOf({ members: { n1, n2: replica(), n3: replica() } }))
  assert.deepEqual(
    problems.map(({ code }) => code).filter((code) => code.includes('crash')),
    ['crash_loop'],
  )
})

describe('without a primary', () => {
  const record = {
    name: 'n1',
    conn_url: 'postgres://n1:5432/',
    api_url: 'http://n1:8008/',
    version: '5.3.0',
    lease_ms: 1,
  }
  const idle = (at: number): JsonObject =>
    replica({ replication_state: null, xlog: { replayed_location: at }, vote: { wal_end: at } })
  const empty = { state: 'stopped', role: 'uninitialized', dashboard: { holds_lock: false } }
  const first = (members: NonNullable<Scene['members']>, keys: JsonObject = {}): Problem | undefined => {
    const status = { optime: WAL, last_leader: record }
    return clusterStateOf(factsOf({ members, keys: { leader: '', status, ...keys }, fit: [] })).problems[0]
  }

  test('the first item advises starting the last leader, and then says how much WAL a failover to the most advanced standby would lose', () => {
    const item = first({ n1: null, n2: idle(WAL - 20_000_000), n3: idle(WAL - 13_000_000) })
    assert.equal(item?.text, 'n1 led last, and has at least 13 MB of WAL that n3 lacks')
    assert.match(item?.todo ?? '', /^Start n1 .* at least 13 MB of WAL: matriarchctl failover orders --candidate n3$/)
    assert.match(first({ n1: null, n2: idle(WAL), n3: null })?.todo ?? '', /start n3, which may have more WAL/)
  })

  test('the last leader is taken from the history key if Patroni has left an outdated last_leader in the status key', () => {
    const keys = {
      status: { timeline: 1, last_leader: record },
      history: [[1, 50, '', '2030-01-01T00:00:00+00:00', 'n3']],
    }
    assert.match(first({ n1: idle(5), n2: idle(5), n3: null }, keys)?.text ?? '', /^n3 led last/)
  })

  test("no member is named as the last leader if the DCS is reported to be older than the members' data", () => {
    const n2 = { ...idle(5), problems: [{ code: 'dcs_outdated', text: 'the DCS is older than the data' }] }
    assert.doesNotMatch(first({ n1: null, n2, n3: idle(5) })?.text ?? 'led last', /led last/)
  })

  test('matriarchctl remove is suggested only if every member is known to have an empty data directory', () => {
    assert.match(
      first({ n1: empty, n2: empty, n3: empty })?.todo ?? '',
      /^Check the mounts.*matriarchctl remove orders$/,
    )
    const item = first({ n1: empty, n2: idle(5), n3: empty })
    assert.equal(item?.text, 'n1 led last, and its data directory is empty')
    assert.match(item?.todo ?? '', /--candidate n2$/)
    assert.doesNotMatch(first({ n1: empty, n2: empty, n3: null })?.todo ?? '', /remove/)
  })
})

test('a diverged member is shown without a lag, and the forecast says that its takeover would lose all commits since it diverged', () => {
  const n2 = replica({ replication_state: null, timeline: 3, xlog: { replayed_location: WAL + 500 } })
  const state = clusterStateOf(factsOf({ members: { n2 }, keys: { history: [[3, WAL - 500, '']] }, fit: ['n2'] }))
  const row = state.members.find(({ name }) => name === 'n2')
  assert.deepEqual([row?.receivedBehind, row?.replayedBehind], [null, null])
  assert.equal(row && takeoverCell(row), 'yes, but has diverged, and lacks all commits since then')
  assert.match(state.ifLeaderIsLost ?? '', /all commits since n2 diverged from the leader are lost/)
})

test('status shows what a failover waits for, and what follows', () => {
  const wait = { name: 'votes', because: 'n3 has not voted', left_ms: 12_000, outlook: 'it releases the lock' }
  const n1 = leader({ role: 'replica', xlog: { received_location: 1000, replayed_location: 1000 } }, { wait })
  assert.equal(
    clusterStateOf(factsOf({ members: { n1 } })).verdict.sentence,
    'n1 has the leader lock and is not promoted yet. It waits: n3 has not voted. If that lasts another 12 s, it releases the lock.',
  )
})
