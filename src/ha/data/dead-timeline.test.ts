import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scene } from '../testing/scene.ts'
import { isOnDeadTimeline, reportDeadTimeline } from './dead-timeline.ts'

/** The cluster left timeline 1 at LSN 900. This replica is at `lsn` on timeline 1, and does not stream. */
function leftAt900(lsn: number): Scene {
  const s = new Scene().leader('b').member('b', { role: 'primary', timeline: 2 })
  s.keys.set('history', '[[1,900,"no recovery target specified"]]')
  Object.assign(s.server, { lsn, streams: false })
  return s
}

test('a replica with WAL beyond the end of its timeline counts as diverged, because its readers see rows that the cluster lacks', async () => {
  for (const [lsn, dead] of [
    [800, false],
    [900, false],
    [901, true],
  ] as const) {
    const s = leftAt900(lsn)
    await s.cycle()
    assert.equal(isOnDeadTimeline(s.ha), dead, `at ${lsn}`)
  }
})

test('a replica on a timeline that the cluster has skipped counts as diverged, even before the fork position', async () => {
  const s = new Scene().leader('b').member('b', { role: 'primary', timeline: 3 })
  const passed = 'passed over, the number may be in use elsewhere'
  s.keys.set('history', `[[1,900,"no recovery target specified"],[2,900,"${passed}"]]`)
  Object.assign(s.server, { lsn: 800, timeline: 2, streams: false, canRewind: false })
  await s.cycle()
  await s.cycle()
  assert.match(s.problems.list[0]?.text ?? '', /timeline 2, 0\/320.*use_pg_rewind is off/)
})

test('a replica whose rewind user has a wrong password reports that, with the name of the user', async () => {
  const s = leftAt900(1000)
  const reason = 'cannot log in as rewind_user: password authentication failed for user "rewind_user"'
  s.server.rewindSource = { kind: 'unreachable', reason, refused: true }
  await s.cycle()
  await s.cycle()
  assert.ok(s.said(`WARNING The history of b cannot be compared with the local one: ${reason}`))
  assert.deepEqual(
    s.problems.list.map(({ code }) => code),
    ['cannot_rewind'],
  )
  assert.match(s.problems.list[0]?.text ?? '', /cannot log in as rewind_user.*It may hold the real data/)
  assert.equal(s.log.filter((line) => line.startsWith('ERROR This member is not repaired')).length, 1)
})

test('a diverged replica that cannot be rewound reports its timeline, its position and that use_pg_rewind is off', async () => {
  const s = leftAt900(1000)
  s.server.canRewind = false
  await s.cycle()
  await s.cycle()
  assert.match(s.problems.list[0]?.text ?? '', /timeline 1, 0\/3E8.*use_pg_rewind is off/)
})

test('after an ordinary failover no problem is reported for a replica that has yet to follow', async () => {
  const s = leftAt900(900)
  s.server.canRewind = false
  await s.cycle()
  await s.cycle()
  assert.deepEqual(s.problems.list, [])
})

test('a server that fails to start for a reason other than divergence is not reported as diverged', async () => {
  for (const [obstacle, told] of [
    ['pg_controldata: error: could not read file: Input/output error', /^a disk error .* kernel log$/],
    [
      "pg_rewind could not use b as its source: ENOSPC: no space left on device, write '/var/lib/postgresql/pgpass-a1b2c3/pgpass'",
      /^a disk error .* '\/var\/lib\/postgresql\/pgpass-a1b2c3\/pgpass'\. .* kernel log$/,
    ],
    ['use_pg_rewind is off', /^$/],
  ] as const) {
    const s = new Scene().leader('b').stopped('shut down')
    s.server.starts = false
    s.problems.report('cannot_start', { case: 'fatal', error: 'FATAL: could not create any TCP/IP sockets' })
    Object.assign(s.ha.recovery, { rewindObstacle: async () => obstacle })
    for (let i = 0; i < 3; i++) await s.cycle()
    assert.match(s.problems.list.find(({ code }) => code === 'cannot_rewind')?.text ?? '', told)
  }
})

test('a replica that may hold commits which the leader lacks logs once that it cannot follow the leader, and its problem says so too', async () => {
  const s = leftAt900(1000)
  s.server.canRewind = false
  await s.cycle()
  await s.cycle()
  const { memory } = s.ha
  assert.ok(memory.divergence.lastVerdict)
  memory.divergence = { ...memory.divergence, lastVerdict: { ...memory.divergence.lastVerdict, verdict: 'more-wal' } }
  s.problems.report('cannot_rewind', null)
  reportDeadTimeline(s.ha)
  assert.match(
    s.log.at(-1) ?? '',
    /^ERROR This member is not repaired: it cannot follow the leader: use_pg_rewind is off/,
  )
  assert.match(s.problems.list[0]?.text ?? '', /^it cannot follow the leader: use_pg_rewind is off/)
})

test('a refused rewind login is reported in full, and no other cause is given for the missing WAL stream', async () => {
  const s = leftAt900(1000)
  const reason =
    'cannot log in as postgres: no pg_hba.conf entry for host "192.168.100.101", user "postgres", database "postgres", no encryption'
  s.server.rewindSource = { kind: 'unreachable', reason, refused: true }
  s.server.walSearch = { kind: 'offered', by: 'b' }
  for (let i = 0; i < 4; i++) {
    await s.cycle()
    s.nowMs += 31_000
  }
  assert.deepEqual(s.problems.list.map(({ code }) => code).sort(), ['cannot_reach_leader', 'cannot_rewind'])
  for (const { text } of s.problems.list) assert.ok(text.includes(reason) && !text.includes('…'), text)
})
