import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberDataFrom } from '../../../cluster/keys/member.ts'
import { version } from '../../../cluster/keys/stored.ts'
import { EMPTY_VIEW } from '../../../cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../../cluster/settings/settings.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import type { ElectionProspect } from '../../../ports/insight.ts'
import type { ClusterFacts } from '../facts.ts'
import { readState } from '../reading/read-state.ts'
import { readReport } from '../reading/report.ts'
import { type ClusterState, clusterStateOf } from '../state.ts'
import { withoutRemoved } from '../store/raft-group.ts'
import { otherLosses, takeoverCell } from '../views/member-texts.ts'

interface Scene {
  readonly servers?: readonly string[]
  readonly voters?: readonly string[]
  /** The DCS is external, and has these servers. Each member's host has the member's name. */
  readonly dcs?: Readonly<Record<string, boolean | null>> | null
  readonly configured?: readonly string[]
  /** These members do not answer, but their keys have not expired. */
  readonly silent?: readonly string[]
  readonly config?: JsonObject
  readonly candidate?: Partial<ElectionProspect>
  readonly verdicts?: Readonly<Record<string, ElectionProspect['verdict']>>
  readonly view?: Partial<ClusterFacts['view']>
  /** Extra fields: `says` for each member's answer, `leaderSays` for the part `dashboard` of the leader's answer, and `keys` for each member key. */
  readonly says?: Readonly<Record<string, JsonObject>>
  readonly leaderSays?: JsonObject
  readonly keys?: Readonly<Record<string, JsonObject>>
}

/** Returns the cluster state for a scene in which n1 leads, after a round trip through JSON. */
function seen({ servers = ['n1', 'n2'], voters = servers, silent = [], ...scene }: Scene): ClusterState {
  const documentOf = (name: string): JsonObject => ({
    state: 'running',
    dashboard: name === 'n1' ? { holds_lock: true, ...scene.leaderSays } : { holds_lock: false },
    ...scene.says?.[name],
    ...(name === 'n1'
      ? { role: 'primary', xlog: { location: 900 } }
      : {
          role: 'replica',
          xlog: scene.says?.[name]?.['xlog'] ?? { received_location: 800 },
          replication_state: 'streaming',
        }),
  })
  const members = servers.map((name) => ({
    name,
    version: version('1'),
    session: null,
    data: memberDataFrom({ api_url: `http://${name}:8008`, ...scene.keys?.[name] }),
  }))
  const facts: ClusterFacts = {
    at: 1,
    reporter: 'n1',
    scope: 'orders',
    view: { ...EMPTY_VIEW, leader: { name: 'n1', version: version('1'), session: null }, members, ...scene.view },
    settings: clusterSettings(scene.config ?? {}, DEFAULT_TIMING),
    storeHeardMsAgo: 0,
    silentLeaderRole: null,
    members: servers.map((name) => ({
      name,
      apiUrl: null,
      raftAddress: `${name}:2380`,
      report: silent.includes(name) ? null : readReport(documentOf(name)),
      silentBecause: null,
      silentForMs: null,
    })),
    raftGroup: {
      self: 'n1:2380',
      configured: scene.configured ?? voters,
      members: voters.map((name) => ({ address: `${name}:2380`, isVoter: true, isConnected: true })),
    },
    ...(scene.dcs !== undefined && {
      raftGroup: null,
      storeServers:
        scene.dcs && Object.entries(scene.dcs).map(([host, isUp]) => ({ host, address: `${host}:2379`, isUp })),
    }),
    candidates: servers.slice(1).map((member) => ({
      member,
      verdict: silent.includes(member) ? 'unreachable' : (scene.verdicts?.[member] ?? 'fit'),
      detail: { lsn: 800 },
      ...scene.candidate,
    })),
    standbysOf: (...gone) => servers.filter((name) => !gone.includes(name)),
  }
  const state = readState(JSON.parse(JSON.stringify(clusterStateOf(withoutRemoved(facts)))))
  assert.ok(state)
  return state
}

const THREE = ['n1', 'n2', 'n3']
const WITH_WITNESS = { voters: ['n1', 'n2', 'w'] }
const problems = (scene: Scene): readonly string[] => seen(scene).problems.map(({ text }) => text)

test('there is a forecast for the loss of each member and of the witness, and the witness is listed in the state', () => {
  const state = seen(WITH_WITNESS)
  assert.deepEqual(state.forecasts, [
    { host: 'n1', leaders: ['n2'], writes: 'continue', because: null, provided: null, lostBytes: 100 },
    { host: 'n2', leaders: ['n1'], writes: 'continue', because: null, provided: null, lostBytes: 0 },
    { host: 'w:2380', leaders: ['n1'], writes: 'continue', because: null, provided: null, lostBytes: 0 },
  ])
  assert.deepEqual(state.witnesses, [{ address: 'w:2380', isConnected: true }])
  assert.deepEqual(otherLosses(state), ['If n2 or w:2380 were lost now: writes continue.'])
})

test('a single point of failure causes a warning if three voters are configured or expect_redundancy is on, but not in a cluster that is meant to be smaller', () => {
  const isWarned = (scene: Scene): boolean => problems(scene).some((text) => text.includes('can stop all writes'))
  assert.deepEqual([problems({}), problems({ servers: ['n1'] })], [[], []])
  assert.match(seen({}).ifLeaderIsLost ?? '', /no failover, because the Raft group would lose its quorum/)
  assert.ok(isWarned({ configured: THREE }))
  assert.ok(isWarned({ servers: ['n1'], configured: THREE }))
  assert.ok(isWarned({ config: { expect_redundancy: true } }))
  assert.deepEqual(problems({ configured: THREE, config: { expect_redundancy: false } }), [])
  assert.ok(isWarned({ servers: ['n1'], voters: ['n1', 'v', 'w'], config: { expect_redundancy: false } }))
})

test('whether a standby that runs Patroni could take over is reported as unknown, never as impossible', () => {
  const unknown = 'runs Patroni or a release before 5.1'
  const fit = seen({ ...WITH_WITNESS, candidate: { unknown } })
  assert.deepEqual(fit.members.map(takeoverCell), ['', `unknown: ${unknown}`])
  assert.match(fit.ifLeaderIsLost ?? '', /now: unknown, because n2 runs Patroni .* Otherwise n2 takes over/)
  assert.deepEqual(fit.problems, [])
  assert.deepEqual(problems({ ...WITH_WITNESS, candidate: { unknown, verdict: 'too-few-votes' } }), [
    'it is unknown whether a member could take over now',
  ])
})

test('whether a standby could take over is reported as unknown if its agent does not answer but its member key has not expired', () => {
  const state = seen({ ...WITH_WITNESS, silent: ['n2'] })
  assert.deepEqual(state.members.map(takeoverCell), ['', 'unknown: its agent does not answer'])
  assert.equal(state.ifLeaderIsLost, 'If n1 were lost now: unknown, because n2 does not answer.')
})

test('member add is reported as unfinished for a host that is in joining_hosts but not yet in the Raft group', () => {
  assert.deepEqual(problems({ ...WITH_WITNESS, config: { joining_hosts: ['w', 'typo'] } }), [
    'member add is unfinished: the host typo has not joined the Raft group',
  ])
})

test('a silent member that was removed from the Raft group causes no problem, although its member key has not expired yet', () => {
  const state = seen({ ...WITH_WITNESS, servers: ['n1', 'n2', 'n3'], silent: ['n3'] })
  assert.deepEqual([state.problems, state.members.length, state.forecasts[0]?.writes], [[], 2, 'continue'])
})

test("the outcome of losing the leader is unknown while the sync key, as last read, differs from the primary's synchronous_standby_names", () => {
  const writes = (names: string, voters: readonly string[], quorum = 0): string | undefined =>
    seen({
      servers: THREE,
      config: { synchronous_mode: 'quorum' },
      view: { sync: { ...EMPTY_VIEW.sync, leader: 'n1', voters, quorum } },
      leaderSays: { commit_settings: { fsync: true, synchronous_standby_names: names } },
    }).forecasts[0]?.writes
  assert.equal(writes('ANY 1 (n2,N3)', ['n2', 'n3'], 1), 'continue')
  assert.equal(writes('', ['n2']), 'unknown')
  assert.equal(writes('ANY 1 (n2)', []), 'unknown')
  assert.equal(writes('ANY 1 (n3)', ['n2']), 'unknown')
  assert.equal(writes('ANY 2 (n2,n3)', ['n2', 'n3'], 1), 'unknown')
})

test('whether a standby could take over is unknown while it streams but still reports the previous timeline, whatever the election rules say', () => {
  const withTimeline = (timeline: number, verdict: ElectionProspect['verdict']): ClusterState =>
    seen({ ...WITH_WITNESS, says: { n1: { timeline: 2 }, n2: { timeline } }, candidate: { verdict } })
  for (const verdict of ['fit', 'too-few-votes', 'old-timeline'] as const)
    assert.match(withTimeline(1, verdict).forecasts[0]?.because ?? '', /^n2 streams, but has not reported/, verdict)
  assert.match(withTimeline(1, 'too-few-votes').members.map(takeoverCell).join(), /unknown: streams/)
  assert.equal(withTimeline(2, 'too-few-votes').forecasts[0]?.writes, 'stop')
})

test('a standby that lacks a library is reported as unfit only once the leader has checked that it has that library itself', () => {
  const problems = [{ code: 'library_missing', text: 'not installed (1): citext' }]
  const keys = { n1: { version: '5.2.0' }, n2: { problems } }
  const cell = (scene: Scene): string | undefined =>
    seen({ ...WITH_WITNESS, keys, ...scene }).members.map(takeoverCell)[1]
  assert.equal(cell({}), 'no: lacks a library, and is a last resort')
  assert.equal(
    cell({ leaderSays: { checkup_pending: true } }),
    'unknown: lacks a library, and the leader has not checked yet whether it does too',
  )
  assert.equal(cell({ says: { n1: { problems } } }), 'yes', 'its member key, as last read, does not show the result')
  assert.equal(cell({ keys: {}, leaderSays: { checkup_pending: true } }), 'yes')
})

test('the outcome of losing the leader is unknown while a member runs although its key, as last read, says that it is stopped', () => {
  const { forecasts } = seen({ ...WITH_WITNESS, keys: { n2: { state: 'stopped' } } })
  assert.equal(forecasts[0]?.because, 'n2 has started since the DCS was last read')
})

test('the outcome of every loss is unknown while the agent of a surviving member is shutting down', () => {
  const { forecasts } = seen({ servers: THREE, leaderSays: { agent_stopping: true } })
  assert.deepEqual(
    forecasts.map(({ because }) => because),
    [null, 'n1 is shutting down', 'n1 is shutting down'],
  )
  assert.deepEqual(problems({ servers: THREE, leaderSays: { agent_stopping: true } }), ['its agent is shutting down'])
})

test('with one replica silent, the outcome of losing the other is unknown only if the leader depends on Raft votes or on a synchronous standby', () => {
  const ofN2 = (scene: Scene): string | undefined =>
    seen({ servers: THREE, voters: [], silent: ['n3'], ...scene }).forecasts[1]?.writes
  assert.equal(ofN2({}), 'continue')
  assert.equal(ofN2({ voters: THREE }), 'unknown')
  assert.equal(ofN2({ config: { synchronous_mode: true, synchronous_mode_strict: true } }), 'unknown')
})

test('with the built-in Raft in failsafe mode, the outcome of losing a replica is unknown until the failsafe key lists all members that answer', () => {
  const ofN2 = (document: JsonObject): string | undefined =>
    seen({ config: { failsafe_mode: true }, view: { failsafe: { version: version('1'), document } } }).forecasts[1]
      ?.writes
  assert.deepEqual([ofN2({ n1: 'a' }), ofN2({ n1: 'a', n2: 'b' })], ['unknown', 'stop'])
})

test('the advice for a silent member names the systemd unit patroni or matriarch, depending on the version in its member key', () => {
  const command = (version: string): string | null | undefined =>
    seen({ servers: THREE, silent: ['n3'], keys: { n3: { version } } }).problems[0]?.command
  assert.deepEqual([command('4.1.0'), command('5.1.0')], ['systemctl status patroni', 'systemctl status matriarch'])
})

test('whether a member could take over is unknown if that member, or a voter that its election needs, does not reach the DCS', () => {
  const cells = (mode: string | boolean, quorum: number): readonly string[] =>
    seen({
      servers: [...THREE, 'n4'],
      config: { synchronous_mode: mode },
      view: { sync: { ...EMPTY_VIEW.sync, leader: 'n1', voters: ['n2', 'n3', 'n4'], quorum } },
      says: { n4: { dashboard: { holds_lock: false, store_heard_ms_ago: 60_000 } } },
    })
      .members.slice(1)
      .map(takeoverCell)
  const [own, voter] = ['unknown: it does not reach the DCS', 'unknown: its election needs n4 to reach the DCS']
  assert.deepEqual(cells('quorum', 2), [voter, voter, own])
  assert.deepEqual(cells('quorum', 1), ['yes', 'yes', own])
  assert.deepEqual(cells(false, 2), ['yes', 'yes', own])
})

test('whether a member could take over is unknown if no member reaches the DCS', () => {
  const cutOff = { dashboard: { holds_lock: false, store_heard_ms_ago: 60_000, store_silent: true } }
  const { members } = seen({
    servers: THREE,
    says: { n1: { dashboard: { ...cutOff.dashboard, holds_lock: true } }, n2: cutOff, n3: cutOff },
  })
  assert.deepEqual(new Set(members.slice(1).map(takeoverCell)), new Set(['unknown: it does not reach the DCS']))
})

test('whether a member could take over is unknown if its postmaster is suspended or its disk is full', () => {
  const cell = (n2: JsonObject): string | undefined =>
    seen({ servers: THREE, says: { n2 } }).members.map(takeoverCell)[1]
  assert.equal(cell({}), 'yes')
  assert.equal(cell({ dashboard: { store_heard_ms_ago: 0, suspended: true } }), 'unknown: its postmaster is suspended')
  assert.equal(cell({ problems: [{ code: 'disk_full', text: 'full' }] }), 'unknown: its disk is full')
})

test('whether a standby could take over is unknown while its link to the leader fails, until the leader is shown to be at fault', () => {
  const cell = (confirmed: boolean): string | undefined => {
    const n1 = { progress: { stalls: [{ cause: 'unreachable', for_ms: 12_000, confirmed, detail: '' }] } }
    return seen({ servers: THREE, says: { n1 } }).members.map(takeoverCell)[1]
  }
  assert.deepEqual([cell(false), cell(true)], ['unknown: it cannot connect to the leader, and may be cut off', 'yes'])
})

const STRICT = { synchronous_mode: true, synchronous_mode_strict: true }

/** n1 leads in a synchronous mode, and only n2 can take over. */
function withThird(n3: JsonObject, config: JsonObject = STRICT, more: Scene = {}): ClusterState {
  const commit_settings = { fsync: true, synchronous_standby_names: 'n2' }
  return seen({
    servers: THREE,
    config,
    view: { sync: { version: version('1'), leader: 'n1', voters: ['n2'], quorum: 0 } },
    leaderSays: { commit_settings },
    says: { n1: { replication: [{ application_name: 'n2', sync_state: 'sync' }] }, n3 },
    verdicts: { n3: 'not-allowed' },
    ...more,
  })
}

test('in strict mode, the forecast says that writes stop with the loss of the leader if its successor would have only a delayed replica as its standby', () => {
  const delayed = { dashboard: { commit_settings: { apply_delay_ms: 7_200_000 } } }
  const writes = (state: ClusterState) => state.forecasts?.map((one) => one.writes)
  assert.deepEqual(writes(withThird({})), ['continue', 'continue', 'continue'])
  const state = withThird(delayed)
  assert.deepEqual(writes(state), ['stop', 'continue', 'continue'])
  const remedy = /Commits would wait for up to 2 h for n3, unless you remove its recovery_min_apply_delay/
  assert.match(state.ifLeaderIsLost ?? '', remedy)
  assert.ok(state.problems.some(({ severity, todo }) => severity === 'warning' && remedy.test(todo)))
  assert.equal(writes(withThird(delayed, { synchronous_mode: true }))?.[0], 'continue')
})

test("the forecast of a failover includes the time to replay the backlog of a standby for which the new leader's commits would wait", () => {
  const behind = { xlog: { received_location: 300_000_000, replayed_location: 0 } }
  assert.match(withThird(behind).ifLeaderIsLost ?? '', /30 s, plus an unknown time to replay 300 MB on n3;/)
  assert.doesNotMatch(withThird(behind, {}).ifLeaderIsLost ?? '', /replay/)
})

test('if a standby cannot reach a port that it would need in a failover, that is reported as a problem, and the outcome of losing the leader is unknown', () => {
  const cutOff = (port: string) => ({ dashboard: { unreached_ports: [{ member: 'n2', port }] } })
  const because = 'n3 cannot reach the PostgreSQL port of n2'
  const state = withThird(cutOff('postgres'))
  assert.deepEqual([state.forecasts?.[0]?.writes, state.forecasts?.[0]?.because], ['unknown', because])
  assert.ok(state.problems.some(({ text }) => text === because))
  assert.equal(withThird(cutOff('rest')).forecasts?.[0]?.writes, 'continue', 'n3 never runs for the lock')
  const rivals = withThird(cutOff('rest'), STRICT, { verdicts: {} })
  assert.equal(rivals.forecasts?.[0]?.because, 'n3 cannot reach the REST API of n2')
})

const items = (state: ClusterState): readonly string[] =>
  state.problems.map(({ severity, reason }) => `${severity} ${reason}`)
const screen = (state: ClusterState): string => [state.ifLeaderIsLost, ...otherLosses(state)].join(' ')

test('if an external DCS has no spare server, the loss of a host that has one stops writes', () => {
  const state = seen({ dcs: { n1: true, n2: true, n3: false } })
  assert.equal(
    screen(state),
    'If n1 were lost now: no failover, because the DCS would lose its quorum. If n2 were lost now: writes stop, because the DCS would lose its quorum.',
  )
  assert.deepEqual(items(state), ['warning dcs_server_absent'])
  assert.match(
    state.problems[0]?.text ?? '',
    /server at n3:2379 is down or cut off from the others: 2 of 3 are up, and its quorum is 2, .* without n1 or n2/,
  )
  assert.deepEqual(state.members.map(takeoverCell), ['', 'no: the DCS would lose its quorum'])
})

test('a silent server of the DCS is only a note while another is spare, or while the others match no member', () => {
  const spare = seen({ servers: THREE, dcs: { n1: true, n2: true, n3: false, a: true, b: true } })
  const apart = seen({ servers: THREE, dcs: { a: true, b: true, c: false } })
  const firewalled = seen({ servers: THREE, dcs: { n1: true, n2: false, n3: false } })
  for (const state of [spare, apart, firewalled]) assert.deepEqual(items(state), ['note dcs_server_absent'])
  assert.doesNotMatch(screen(spare), /provided|stop/)
  for (const state of [apart, firewalled])
    assert.match(
      screen(state),
      /now: provided that the DCS keeps its quorum, n2 or n3 takes over.* writes continue, provided that/,
    )
})

test('a server of the DCS whose state is unknown rules out no failover, and is named in a note', () => {
  const state = seen({ dcs: { n1: true, n2: true, witness: null } })
  assert.match(screen(state), /now: provided that the DCS keeps its quorum, n2 takes over/)
  assert.deepEqual(items(state), ['note dcs_server_absent'])
  assert.match(state.problems[0]?.text ?? '', /server at witness:2379 is unknown/)
})

test('a DCS that never had a spare server counts in the forecast, and changes the exit code only with expect_redundancy', () => {
  const single = (config: JsonObject): ClusterState => seen({ servers: THREE, dcs: { n2: true }, config })
  assert.deepEqual(
    single({}).forecasts.map(({ writes }) => writes),
    ['continue', 'stop', 'continue'],
  )
  assert.deepEqual(
    [{}, { expect_redundancy: true }, { expect_redundancy: false }].map((config) => items(single(config))),
    [['note no_redundancy'], ['warning no_redundancy'], []],
  )
  const delayed = { dashboard: { commit_settings: { apply_delay_ms: 7_200_000 } } }
  assert.ok(items(withThird(delayed, STRICT, { dcs: { n1: true } })).includes('warning no_redundancy'))
})

test('a whole cluster gets no condition, and one that may lack a host gets it if the servers of the DCS are unknown', () => {
  for (const dcs of [null, { n1: true, n2: true, n3: true }, { '127.0.0.1': true }]) {
    const state = seen({ servers: THREE, dcs })
    assert.doesNotMatch(screen(state), /provided|stop/)
    assert.deepEqual(items(state), [])
  }
  assert.deepEqual(otherLosses(seen({ dcs: null })), [
    'If n2 were lost now: writes continue, provided that the DCS keeps its quorum.',
  ])
})
