import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scene } from '../testing/scene.ts'
import { DUTIES } from './duties.ts'
import { type Facts, LOCK_STANDINGS, SERVER_CONDITIONS, SERVER_ROLES, situationOf } from './situation.ts'

const ALL = SERVER_CONDITIONS.flatMap((server) =>
  LOCK_STANDINGS.flatMap((lock) =>
    SERVER_ROLES.flatMap((role) =>
      [false, true].flatMap((isPaused) =>
        [false, true].map((isStandbyCluster): Facts => ({ server, lock, role, isPaused, isStandbyCluster })),
      ),
    ),
  ),
)
const situations = (where: (facts: Facts) => boolean) => new Set(ALL.filter(where).map(situationOf))

test('each situation in the table DUTIES arises from some combination of facts', () => {
  assert.deepEqual(
    situations(() => true),
    new Set(Object.keys(DUTIES)),
  )
})

test('outside a pause, a server that may be taking writes is deposed if its member is known not to hold the lock', () => {
  const mayWrite = (f: Facts) =>
    f.server === 'opening' || (['running', 'busy'].includes(f.server) && f.role !== 'standby')
  const isRefused = (f: Facts) => !['renewed', 'won', 'unconfirmed', 'unknown'].includes(f.lock)
  assert.deepEqual(
    situations((f) => !f.isPaused && mayWrite(f) && isRefused(f)),
    new Set(['deposed']),
  )
})

test('in a pause no server is demoted, and no stopped server is started', () => {
  const paused = situations((f) => f.isPaused)
  assert.ok(!paused.has('deposed') && !paused.has('stopped'))
})

test('only a running standby with a confirmed lock is promoted, and never in a standby cluster', () => {
  const elected = ALL.filter((f) => situationOf(f) === 'elected')
  assert.deepEqual(
    new Set(elected.map((f) => `${f.server} ${f.role} ${f.lock} ${f.isStandbyCluster}`)),
    new Set(['running standby renewed false', 'running standby won false']),
  )
})

test('the time that a lock holder has spent without becoming a primary does not count against it when it wins the lock again', async () => {
  const s = new Scene().leader(null).peer('b', { tags: { failover_priority: 1 } })
  s.tags = { failover_priority: 2 }
  Object.assign(s.ha.sql, { identifyTimeline: async () => null })
  for (const term of ['first', 'second']) {
    s.leader(null)
    await s.cycle()
    assert.equal((await s.cycle()).rule, 'promotion-postponed-timeline', term)
    await s.leader('b').cycle()
    s.nowMs += 3_600_000
    await s.cycle()
  }
})

test('a pre_promote script that has succeeded runs again when the member loses the lock and wins it again', async () => {
  const s = new Scene().leader(null)
  s.server.prePromoteScript = 'passes'
  await s.cycle()
  await s.leader('b').cycle()
  await s.leader(null).cycle()
  assert.deepEqual(
    s.calls.filter((call) => call.includes('promote')),
    ['pre_promote', 'pre_promote'],
  )
})

test('a primary that is killed during the query of a cycle is recovered as a stopped server, not restarted as a running standby', async () => {
  const s = new Scene().primary().leader('b')
  s.server.difference = 'restart'
  s.ha.sql.observe = async () => {
    s.server.alive = false
    return { kind: 'unreachable', reason: 'connection reset' }
  }
  assert.equal((await s.cycle()).rule, (await new Scene().primary().leader('b').stopped('in production').cycle()).rule)
})
