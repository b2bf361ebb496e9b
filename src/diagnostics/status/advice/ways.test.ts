import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Action, HARMLESS_ACTIONS, RISKY_ACTIONS } from '../../../cluster/problems/actions.ts'
import { propose, unknownLoss } from '../../../cluster/problems/remedies.ts'
import { describe, unknownCircumstances } from '../../../cluster/problems/table.ts'
import { commandForScripts, type Problem, type Remedy, rootCauses } from '../../../cluster/reports/problem.ts'
import type { Json, JsonObject } from '../../../cluster/text/json.ts'
import { readState } from '../reading/read-state.ts'
import { clusterStateOf } from '../state.ts'
import { INCIDENTS } from '../testing/incidents.ts'
import { factsOf, leader, replica, type Scene } from '../testing/scenes.ts'
import { roleCell } from '../views/member-texts.ts'

type Incident = keyof typeof INCIDENTS

function wayWords({ action, member, loses }: Remedy): string {
  const loss = loses && (loses.bytes === null ? 'loses' : `loses ${loses.bound} ${loses.bytes}`)
  return [action, member, loss].filter(Boolean).join(' ')
}

const outline = ({ reason, ways }: Problem): string => `${reason}: ${ways.map(wayWords).join(', ')}`
const problemsIn = (incident: Incident): readonly Problem[] => clusterStateOf(INCIDENTS[incident]).problems

/**
 * For each incident, the expected reason and remedies of the problem that a script has to act on. That problem is the first in the list, unless a
 * number gives its index.
 */
const ADVICE: Readonly<Record<Incident, string | readonly [number, string]>> = {
  'the last leader is lost, and its standbys are too far behind':
    'last_leader_absent: start_host n1, failover n3 loses at_least 13000000',
  'the last leader and a standby are lost':
    'last_leader_absent: start_host n1, start_host n3, failover n2 loses at_least 13000000',
  'the last leader does not start': [1, 'last_leader_down: repair n1, failover n2 loses at_least 13000000'],
  'the election admits no member': 'no_eligible_member: failover n1 loses at_least 13000000',
  'all data directories are empty': 'data_missing: restore_mount, restore_backup loses, remove_cluster loses',
  "the last leader's data directory is empty": 'data_missing: restore_mount n1, failover n2 loses at_least 13000000',
  'the leader is lost in a pause': [1, 'paused: start_host n1, resume loses'],
  'a pause is forgotten': 'paused: resume',
  'strict mode has no standby': [2, 'no_standby: repair_standby, disable_strict_mode loses at_most 0'],
  'the standby that a failover has left cannot load its updated library': 'cannot_reach_leader: restart n2',
  'one of two servers is off': 'member_silent: start_host n2',
  'one of three Raft hosts is off': 'member_silent: start_host n3, replace_member n3, remove_member n3',
  'the Raft majority is lost': 'raft_majority_lost: start_host n1, start_host n3, recover n2 loses',
  'the DCS is down': 'dcs_silent: repair_dcs',
  'a member has diverged': 'cannot_rewind: reinit n3 loses at_most 8500',
  'a diverged member may hold the real data': 'cannot_rewind: repair n3',
  'a member has diverged, and the leader is silent': [1, 'cannot_rewind: wait n3'],
  'two members are primaries': 'split_brain: stop_primary n3 loses',
  'a REST address leads to another member': 'wrong_address: fix_address n3',
  'a REST port has just been closed': 'member_silent: start_host n3, repair_network n3',
  'a REST port stays closed': 'rest_unreachable: repair_network n3',
  'a broken archive has filled two disks': 'archive_fails: repair n1',
  'the replication password is wrong': 'cannot_reach_leader: repair_network n2',
  "the leader's disk hangs": 'disk_stalled: repair n1, failover n2 loses',
  'a failover has lost commits': 'diverged_commits: inspect n3',
  'a PITR has undone commits': 'diverged_commits: wait n2',
  'a parameter needs a restart': 'restart_pending: restart n1',
  'a standby cluster is being copied': 'no_redundancy: wait',
}

for (const [incident, advice] of Object.entries(ADVICE))
  test(`status lists the expected remedies, with those that lose no commits first, when ${incident}`, () => {
    const [at, expected] = typeof advice === 'string' ? [0, advice] : advice
    const problems = problemsIn(incident as Incident)
    assert.equal(problems.map(outline)[at], expected, problems.map(outline).join('\n'))
    for (const { reason, ways, todo, command } of problems) {
      assert.notEqual(reason, 'status')
      const lossy = ways.map(({ loses }) => loses !== null)
      assert.deepEqual(
        lossy,
        lossy.toSorted((a, b) => Number(a) - Number(b)),
        'the ways without loss come first',
      )
      for (const way of ways) {
        assert.ok(way.command === null || way.command === command || todo.includes(way.command), todo)
        assert.ok(way.loses === null || todo.includes(way.loses.what), todo)
      }
    }
    assert.deepEqual(
      readState(JSON.parse(JSON.stringify(clusterStateOf(INCIDENTS[incident as Incident]))))?.problems,
      problems,
    )
  })

const HARMLESS =
  'start_host start_postgres repair_standby repair_network repair_dcs fix_address restore_mount free_space resume resume_replay restart switchover add_member repair_site set_up_backups edit_config repair inspect wait'.split(
    ' ',
  )

test('a problem\'s field "command" never holds a command that loses data, whatever the remedy, and whatever a check or another agent puts there', () => {
  for (const action of [...Object.keys({ ...HARMLESS_ACTIONS, ...RISKY_ACTIONS }), 'of_a_later_release'] as Action[])
    for (const loses of [null, unknownLoss('commits')]) {
      const way = propose(action, 'Do it.', { command: 'it', loses })
      const found = { reason: 'paused', severity: 'error', text: 'x', ways: [way] } as const
      const afterCheck = [propose('inspect', 'Look.'), way]
      const sent = {
        at: 1,
        teller: 'n1',
        scope: 's',
        verdict: { sentence: 'z' },
        problems: [{ ...found, command: 'it' }],
      }
      const isHarmless = loses === null && HARMLESS.includes(action)
      const { command, ways } = readState(JSON.parse(JSON.stringify(sent)))?.problems[0] ?? assert.fail()
      assert.equal(ways.at(-1)?.command, 'it')
      for (const scripted of [command, commandForScripts('it', [way]), commandForScripts('it', afterCheck)])
        assert.equal(scripted, isHarmless ? 'it' : null, action)
      assert.equal(commandForScripts('a variant', [way]), isHarmless ? 'a variant' : null, action)
    }
})

test('a replaced site gives scripts no command, and people the rejoin after the check', () => {
  const { command, todo } = describe({ code: 'site_replaced', text: 'x' }, unknownCircumstances('east', null))
  assert.equal(command, null)
  assert.match(todo, /^Find out which site.*demote-cluster east --rejoin/)
})

test("while the leader is silent, no text advises reinitializing a diverged member, even if that member's own report does", () => {
  assert.doesNotMatch(JSON.stringify(problemsIn('a member has diverged, and the leader is silent')), /reinit/)
})

test('a remedy read from another agent\'s status is treated as losing commits unless it has "loses": null', () => {
  const read = (way: JsonObject): unknown => {
    const problems: Json = [{ text: 'x', ways: [{ text: 'y', ...way }] }]
    const [found] = readState({ at: 1, teller: 'n1', scope: 's', verdict: { sentence: 'z' }, problems })?.problems ?? []
    return found?.ways.map(wayWords).join()
  }
  assert.deepEqual(
    [
      read({ action: 'failover', loses: null }),
      read({ action: 'failover' }),
      read({ action: 'failover', loses: { bytes: 5 } }),
      read({ action: 5, loses: 'none' }),
    ],
    ['failover', 'failover loses', 'failover loses', 'other loses'],
  )
})

test('status warns when commits exist on only one server, but not in a cluster of one server or while commits wait for a standby', () => {
  const says = (problems: readonly Problem[]): boolean => problems.some(({ reason }) => reason === 'single_copy')
  const healthy = factsOf({ fit: [], facts: { reporter: 'n1' } })
  const alone = (retained: readonly string[]): readonly Problem[] => {
    const facts = factsOf({ keys: { status: { retain_slots: retained } }, fit: [], facts: { reporter: 'n1' } })
    return clusterStateOf({ ...facts, members: healthy.members.slice(0, 1) }).problems
  }
  assert.ok(says(problemsIn('one of two servers is off')))
  assert.ok(says(alone(['n1', 'n2'])), 'a standby that was shut down has left the list of members')
  assert.deepEqual(
    [alone(['n1']), problemsIn('strict mode has no standby'), problemsIn('a REST port stays closed')].map(says),
    [false, false, false],
  )
})

test('with one of three Raft hosts off, the forecast says that the loss of a second stops writes, even while a standby is still starting', () => {
  const off = INCIDENTS['one of three Raft hosts is off']
  const starting = factsOf({ members: { n2: replica({ replication_state: null }) } }).members[1] ?? assert.fail()
  const members = off.members.map((one) => (one.name === 'n2' ? { ...one, report: starting.report } : one))
  const withKey = { ...off, view: factsOf({}).view }
  assert.deepEqual(
    clusterStateOf({ ...off, members }).forecasts.map(({ writes }) => writes),
    ['stop', 'stop'],
  )
  assert.match(
    clusterStateOf(withKey).ifLeaderIsLost ?? '',
    /unknown, because n3 does not answer; .* would lose its quorum\.$/,
  )
})

test('a last leader that does not answer is shown as "last leader", and keeps the role that scripts know', () => {
  const { members } = clusterStateOf(INCIDENTS['the last leader and a standby are lost'])
  assert.deepEqual(members.map(roleCell), ['last leader', 'replica', 'replica'])
  assert.deepEqual(
    members.map(({ role }) => role),
    ['replica', 'replica', 'replica'],
  )
})

const STOPPED = { state: 'stopped', xlog: null, replication_state: null }

function firstCommands(scene: Scene): readonly (string | null)[] {
  const [first = assert.fail()] = clusterStateOf(factsOf(scene)).problems
  assert.equal(first.command, null, 'a script gets no new command to run')
  return first.ways.map(({ command }) => command)
}

test('a last leader that was stopped in a pause is shown with the role "last leader", not "replica"', () => {
  const last = { name: 'n1', conn_url: 'postgres://n1', api_url: 'http://n1', version: '5.3.0', lease_ms: 30_000 }
  const members = { n1: leader(STOPPED, { holds_lock: false }) }
  const facts = factsOf({ members, config: { pause: true }, keys: { status: { optime: 1, last_leader: last } } })
  assert.equal(
    clusterStateOf({ ...facts, view: { ...facts.view, leader: null } }).members.map(roleCell)[0],
    'last leader',
  )
})

test('in a pause, status suggests a command to start a stopped standby, but none to start a stopped second primary', () => {
  const commands = (n3: JsonObject): unknown => firstCommands({ members: { n3 }, config: { pause: true } })
  assert.deepEqual(commands(replica(STOPPED)), ['matriarchctl restart orders n3'])
  assert.deepEqual(commands(leader(STOPPED, { holds_lock: false })), [null])
})

test('the command to stop a second primary includes pg_ctl stop if stopping its agent would leave PostgreSQL running, as in a pause', () => {
  const members = { n3: leader({}, { holds_lock: false }) }
  const both = ['systemctl stop matriarch; sudo -u postgres BIN_DIR/pg_ctl -D DATA_DIR stop -m fast']
  const strayPrimaries = [{ name: 'n3', address: 'n3:5432', isNamesake: false }]
  assert.deepEqual(firstCommands({ members }), ['systemctl stop matriarch'])
  assert.deepEqual(firstCommands({ members, config: { pause: true } }), both)
  assert.deepEqual(firstCommands({ members: { n3: null }, facts: { strayPrimaries } }), both)
  assert.deepEqual(firstCommands({ members, facts: { isOnKubernetes: true } }), [null])
})

test('if default_transaction_read_only is on, the advice is edit-config if the dynamic configuration sets it, and otherwise a query for where it is set', () => {
  const commands = (limit: string, parameters: JsonObject): unknown =>
    firstCommands({
      members: { n1: leader({ problems: [{ code: 'writes_refused', text: 'x', facts: { limit } }] }) },
      keys: { config: { postgresql: { parameters } } },
    })
  assert.deepEqual(commands('read-only', { default_transaction_read_only: 'on' }), [
    'matriarchctl edit-config orders --pg default_transaction_read_only=off',
  ])
  assert.deepEqual(commands('read-only', { default_transaction_read_only: 'off' }), [
    "SELECT source, sourcefile FROM pg_settings WHERE name = 'default_transaction_read_only'",
    'ALTER SYSTEM RESET default_transaction_read_only',
  ])
  assert.deepEqual(commands('wraparound', {}), [null])
})

test('the forecast is unknown while the leader is being promoted', () => {
  assert.equal(
    clusterStateOf(factsOf({ members: { n1: replica({}, { holds_lock: true }) } })).ifLeaderIsLost,
    'If n1 were lost now: unknown, because a change of leader is under way.',
  )
})

test('status of a standby cluster does not list "fast failover is not active" as a problem', () => {
  const reasons = rootCauses(problemsIn('a standby cluster is being copied')).map(({ reason }) => reason)
  assert.deepEqual(reasons, ['no_redundancy', 'not_ready', 'not_ready'])
})
