import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rootCauses } from '../../cluster/reports/problem.ts'
import { mergedEvents } from '../../diagnostics/incidents/events.ts'
import { findIncidents } from '../../diagnostics/incidents/find-incidents.ts'
import { byUrgency } from '../../diagnostics/status/problems/items.ts'
import { clusterStateOf } from '../../diagnostics/status/state.ts'
import { INCIDENTS } from '../../diagnostics/status/testing/incidents.ts'
import { factsOf, leader, NOW, replica } from '../../diagnostics/status/testing/scenes.ts'
import { statusScreen } from './screen.ts'

const at = NOW - 60_000
const entries = [
  { at, kind: 'saw', what: 'leader', detail: { from: 'n3', to: null } },
  { at, kind: 'asked', what: 'acquire lock', detail: { answer: 'done' } },
] as const
const records = [{ number: 1, at, until: at, times: 1, rule: 'promote-by-acquiring', text: 'x', tookMs: 1, entries }]
const [FAILOVER = assert.fail()] = findIncidents(mergedEvents([{ member: 'n1', records }]))

const screenOf = (incident: keyof typeof INCIDENTS): string =>
  statusScreen(clusterStateOf(INCIDENTS[incident]), FAILOVER, 100)
const inOneLine = (text: string): string => text.replaceAll(/\s+/g, ' ')

for (const [incident, facts] of Object.entries(INCIDENTS))
  test(`the status screen fits 24 lines of 100 columns, and shows every root cause and the remedies of the first one, when ${incident}`, () => {
    const state = clusterStateOf(facts)
    const screen = statusScreen(state, FAILOVER, 100)
    const lines = screen.trimEnd().split('\n')
    assert.ok(lines.length <= 24 && lines.every((line) => line.length <= 100), `${lines.length} lines:\n${screen}`)
    const causes = byUrgency(state).urgent
    const ways = [causes[0], ...(causes[0]?.consequences ?? [])].flatMap((one) => one?.ways ?? [])
    const faults = rootCauses(state.problems).filter(({ severity }) => severity !== 'note')
    const later = causes.flatMap((one) => one.ways).filter(({ loses }) => loses !== null)
    const needed = [
      ...[...faults, ...causes].map(({ text }) => text),
      ...[...ways, ...later].flatMap(({ text, command, loses }) => [text, command && `$ ${command}`, loses?.what]),
    ]
    for (const words of needed) assert.ok(inOneLine(screen).includes(words ?? ''), `${words}\n${screen}`)
  })

test('without a primary, the screen gives the remedy that loses no commits first, and then the failover with its loss', () => {
  assert.equal(
    statusScreen(clusterStateOf(INCIDENTS['the last leader is lost, and its standbys are too far behind']), null, 100),
    `orders: NO PRIMARY. No member has the leader lock, and no member may take over.

TO DO
 ! n1 led last, and has at least 13 MB of WAL that n3 lacks
     Start n1 and its agent. That loses no commit.
     on n1 $ systemctl start matriarch
     Only if n1 is lost for good, make sure that it is off, and fail over to n3. That gives up the
     commits in at least 13 MB of WAL.
     on any member $ matriarchctl failover orders --candidate n3
 ! n1: has not answered for 5 s (timed out)

Member  Role         State       TL  Received  Replayed  Could take over
n1      last leader  silent 5 s
n2      replica      running     4                       no: is too far behind
n3      replica      running     4                       no: is too far behind
Seen by n2.
`,
  )
})

test('a restart that is pending for the same parameter on three members is shown as one item with one command', () => {
  assert.deepEqual(screenOf('a parameter needs a restart').match(/^( - | +on .*\$ ).*/gm), [
    ' - n1, n2, n3: a restart of PostgreSQL is pending for max_connections: 100 -> 200',
    '     on any member $ matriarchctl restart orders --pending',
  ])
})

test('in an outage the step that brings commits back comes first, no consequence repeats its cause, and notes are folded', () => {
  const screen = screenOf('the standby that a failover has left cannot load its updated library')
  assert.match(
    screen,
    /TO DO\n ! n2: it does not stream: FATAL: could not load[^!]* on any member \$ matriarchctl restart orders n2\n/,
  )
  assert.doesNotMatch(screen, /is not streaming|Start or repair a standby|convenient time/)
  assert.match(screen, /^ - Can wait: .*a restart of PostgreSQL is pending/m)
})

test('a healthy screen has the version, the size, the last backup and the archive, and none of the mechanisms', () => {
  const own = { size_bytes: 1.2e9, archive: 'working', backups: { age_seconds: 3 * 3600 } }
  const screen = statusScreen(
    clusterStateOf(factsOf({ members: { n1: leader({ server_version: 170002 }, own) } })),
    null,
    100,
  )
  assert.equal(screen.split('\n')[1], 'PostgreSQL 17.2, 1.2 GB. Last backup: 3 h ago. WAL archiving: works.')
  assert.doesNotMatch(screen, /DCS|logins/)
})

test('the screen does not say of an archive that falls behind that it works', () => {
  const members = { n1: leader({ server_version: 170002 }, { archive: 'falling behind' }) }
  assert.match(statusScreen(clusterStateOf(factsOf({ members })), null, 100), /WAL archiving: FALLS BEHIND\./)
})

test('the cache of a standby is mentioned only while it is cold', () => {
  const screenWith = (ratio: number): string =>
    statusScreen(clusterStateOf(factsOf({ members: { n2: replica({}, { warmth: { ratio } }) } })), null, 100)
  assert.match(screenWith(0.4), /yes \(cache only 40 % loaded\)/)
  assert.doesNotMatch(screenWith(1), /%/)
})

test('the lag columns of a diverged member show the word diverged', () => {
  assert.match(screenOf('a member has diverged'), /^n3 +replica +running +3 +diverged +diverged /m)
})

test('a stall that the first line of the screen reports is not repeated further down', () => {
  const state = clusterStateOf(factsOf({ members: { n1: leader({}, { stuck_ms: 8_000, stuck_on: 'disk' }) } }))
  assert.equal(statusScreen(state, null, 100).match(/nothing has reached its disk/g)?.length, 1)
})
