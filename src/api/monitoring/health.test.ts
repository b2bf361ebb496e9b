import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { MemberStatus } from '../../ports/control.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { parseTarget } from '../request.ts'
import {
  HEALTHY_KEYS,
  primarySeen,
  replicaSeen,
  replicaStatus,
  settingsFrom,
  statusOf,
  viewOf,
} from '../testing/fake-agent.ts'
import { healthCode, isDecidedByLock } from './health.ts'
import { isLive, readiness } from './probes.ts'
import { FAILED, NOT_ASKED, type ServerQueryResult, takeMemberSnapshot } from './snapshot.ts'

const seen = (observation: Observation): ServerQueryResult => ({ kind: 'observed', observation })
const withSync = (mode: JsonObject) => ({
  settings: settingsFrom(mode),
  view: viewOf({ ...HEALTHY_KEYS, sync: { leader: 'n1', sync_standby: 'n2' } }),
})
const ON = { synchronous_mode: true }
const QUORUM = { synchronous_mode: 'quorum' }
const STANDBY = { standby_cluster: { host: '10.9.9.9' } }
const archive = replicaSeen({ walReceiver: null, hasRestoreCommand: true })
const noPosition = replicaSeen({
  walReceiver: { status: 'streaming', slotName: null, timeline: null, latestEndLsn: null },
})
const PAUSED = { settings: settingsFrom({ pause: true }), view: null, holdsLock: false }

const COLUMNS =
  '/ /leader /standby-leader /replica /read-only /sync /read-only-sync /quorum /read-only-quorum /async /health /readiness /liveness'.split(
    ' ',
  )

/** The expected answers of spec rest-api.md 6.3. Each row has one sign for each path in `COLUMNS`: `+` means 200, and `.` means 503. */
const TRUTH: readonly (readonly [node: string, status: MemberStatus, look: ServerQueryResult, row: string])[] = [
  ['primary with lock, running', statusOf(), seen(primarySeen()), '+ + . . + . + . + . + + +'],
  [
    'primary with lock, restarting',
    statusOf({ state: 'restarting' }),
    seen(primarySeen()),
    '+ + . . + . + . + . . + +',
  ],
  ['primary with lock, crashed', statusOf({ state: 'crashed' }), NOT_ASKED, '+ + . . + . + . + . . + +'],
  ['primary with lock, unreachable', statusOf(), FAILED, '+ + . . + . + . + . . + +'],
  ['lock held, still in recovery', statusOf({ role: 'promoted' }), seen(replicaSeen()), '+ + . . + . + . + . + + +'],
  ['asynchronous replica', replicaStatus(), seen(replicaSeen()), '. . . + + . . . . + + + +'],
  [
    'replica with noloadbalance',
    replicaStatus({ configuredTags: { noloadbalance: true } }),
    seen(replicaSeen()),
    '. . . . . . . . . . + + +',
  ],
  ['synchronous standby', replicaStatus(withSync(ON)), seen(replicaSeen()), '. . . + + + + . . . + + +'],
  ['quorum standby', replicaStatus(withSync(QUORUM)), seen(replicaSeen()), '. . . + + . . + + . + + +'],
  [
    'replica on a timeline that the cluster has abandoned',
    replicaStatus({ onDeadTimeline: true }),
    seen(replicaSeen()),
    '. . . . . . . . . . + + +',
  ],
  ['replica in archive recovery', replicaStatus(), seen(archive), '. . . + + . . . . + + . +'],
  ['replica, starting', replicaStatus({ state: 'starting' }), seen(replicaSeen()), '. . . . . . . . . . . . +'],
  ['replica, restarting', replicaStatus({ state: 'restarting' }), seen(replicaSeen()), '. . . . . . . . . . . . +'],
  ['replica, unknown', replicaStatus(), FAILED, '. . . . . . . . . . . . +'],
  [
    'standby leader with lock',
    statusOf({ role: 'standby_leader', settings: settingsFrom(STANDBY) }),
    seen(replicaSeen()),
    '. + + . + . + . + . + + +',
  ],
  [
    'replica in a standby cluster',
    replicaStatus({ settings: settingsFrom(STANDBY) }),
    seen(replicaSeen()),
    '. . . + + . . . . + + + +',
  ],
  [
    'primary of the cluster that takes no clients at this step of a major upgrade',
    statusOf({ isClosed: true }),
    seen(primarySeen()),
    '. + . . . . . . . . + + +',
  ],
  [
    'new primary that admits no clients yet',
    statusOf({ awaitsStandbys: true }),
    seen(primarySeen()),
    '. + . . . . . . . . + + +',
  ],
  ['running primary without lock', statusOf({ holdsLock: false }), seen(primarySeen()), '. . . . . . . . . . + . +'],
  // /read-only-sync and /read-only-quorum also pass on a primary that has no view of the DCS.
  ['no view, paused, primary', statusOf(PAUSED), seen(primarySeen()), '+ + . . + . + . + . + . +'],
  [
    'no view, paused, primary, crashed',
    statusOf({ ...PAUSED, state: 'crashed' }),
    NOT_ASKED,
    '+ + . . + . + . + . . . +',
  ],
  [
    'no view, paused, primary with lock',
    statusOf({ ...PAUSED, holdsLock: true }),
    seen(primarySeen()),
    '+ + . . + . + . + . + + +',
  ],
  [
    'no view, paused, standby leader',
    statusOf({ ...PAUSED, role: 'standby_leader', settings: settingsFrom({ ...STANDBY, pause: true }) }),
    seen(replicaSeen({ walReceiver: null })),
    '. + + . + . + . + . + . +',
  ],
  [
    'no view, failsafe active, lock held',
    statusOf({ view: null, failsafeActive: true }),
    seen(primarySeen()),
    '+ + . . + . + . + . + + +',
  ],
  ['no view, replica, position unknown', replicaStatus({ view: null }), seen(noPosition), '. . . + + . . . . . + . +'],
  ['no view, replica, position known', replicaStatus({ view: null }), seen(replicaSeen()), '. . . + + . . . . . + + +'],
  [
    'no view, replica, failsafe active',
    replicaStatus({ view: null, failsafeActive: true }),
    seen(noPosition),
    '. . . + + . . . . . + + +',
  ],
  ['stopped', replicaStatus({ state: 'stopped' }), NOT_ASKED, '. . . . . . . . . . . . +'],
  [
    'demoted',
    statusOf({ role: 'demoted', state: 'stopped', holdsLock: false }),
    NOT_ASKED,
    '. . . . . . . . . . . . +',
  ],
  ['creating replica', replicaStatus({ state: 'creating replica' }), NOT_ASKED, '. . . . . . . . . . . . +'],
  [
    'uninitialized',
    replicaStatus({ role: 'uninitialized', state: 'stopped', holdsLock: false }),
    NOT_ASKED,
    '. . . . . . . . . . . . +',
  ],
]

function isOk(path: string, status: MemberStatus, look: ServerQueryResult): boolean {
  const target = parseTarget(path)
  const picture = takeMemberSnapshot(status, look)
  if (target.segment === 'readiness') return readiness(picture, target.query).ready
  if (target.segment === 'liveness') return isLive(status, status.nextRunAt)
  return healthCode(target, picture) === 200
}

test('with ?writable=true a leader is healthy only once its server takes writes', () => {
  const target = parseTarget('/primary?writable=true')
  assert.equal(isDecidedByLock(target, statusOf()), false)
  for (const [status, look, code] of [
    [statusOf(), seen(primarySeen()), 200],
    [statusOf(), seen({ ...primarySeen(), writeLimit: 'read-only' }), 200],
    [statusOf(), seen({ ...primarySeen(), writeLimit: 'wraparound' }), 503],
    [statusOf({ role: 'promoted' }), seen(replicaSeen()), 503],
    [statusOf(), FAILED, 503],
    [replicaStatus(), seen(replicaSeen()), 503],
  ] as const)
    assert.equal(healthCode(target, takeMemberSnapshot(status, look)), code)
})

test('/primary?writable=true passes during a short commit stall and fails during a long one, while plain /primary ignores stalls', () => {
  for (const [cause, forMs, confirmed, code] of [
    ['disk_stalled', 10_000, true, 200],
    ['disk_stalled', 12_000, true, 503],
    ['commits_wait', 12_000, true, 503],
    ['not_responding', 3000, true, 503],
    ['unreachable', 60_000, false, 200],
    ['connections_full', 60_000, true, 200],
  ] as const) {
    const progress = { stalls: [{ cause, forMs, confirmed, detail: '' }], failover: null }
    const picture = takeMemberSnapshot(statusOf({ progress }), seen(primarySeen()))
    assert.equal(healthCode(parseTarget('/primary?writable=true'), picture), code, cause)
    assert.equal(healthCode(parseTarget('/primary'), picture), 200)
  }
})

describe('6.3 in each of these states of a member, exactly the health checks that the specification lists answer 200', () => {
  for (const [node, status, look, row] of TRUTH)
    test(node, () => {
      assert.equal(COLUMNS.map((path) => (isOk(path, status, look) ? '+' : '.')).join(' '), row)
    })
})

const REPLICA = [replicaStatus(), seen(replicaSeen())] as const
const PRIMARY = [statusOf(), seen(primarySeen())] as const
const SYNC_STANDBY = [replicaStatus(withSync(ON)), seen(replicaSeen())] as const

const PATHS: readonly (readonly [path: string, primary: boolean, replica: boolean, syncStandby: boolean])[] = [
  ['/', true, false, false],
  ['/primary', true, false, false],
  ['/master', true, false, false],
  ['/read-write', true, false, false],
  ['/primary/', true, false, false],
  ['/x/primary/y', true, false, false],
  ['/leader', true, false, false],
  ['/x-leader-y', true, false, false],
  ['/standby_leader', false, false, false],
  ['/standby-leader', false, false, false],
  ['/replica', false, true, true],
  ['/replica/', false, true, true],
  ['/read-only', true, true, true],
  ['/read-only/', true, true, true],
  ['/sync', false, false, true],
  ['/synchronous', false, false, true],
  ['/sync/', false, false, false],
  ['/x/sync', false, false, false],
  ['/async', false, true, false],
  ['/asynchronous', false, true, false],
  ['/async/', false, false, false],
  ['/quorum', false, false, false],
  ['/read-only-sync', true, false, true],
  ['/read-only-synchronous', true, false, true],
  ['/read-only-sync/', false, false, false],
  ['/read-only-quorum', true, false, false],
  ['/health', true, true, true],
  ['/healthz', true, true, true],
  ['/foo', false, false, false],
  ['/PRIMARY', false, false, false],
  ['/%70rimary', false, false, false],
]
describe('6.2 whether a path answers 200 on a primary, on a replica and on a synchronous standby', () => {
  for (const [path, primary, replica, syncStandby] of PATHS)
    test(`${path}: primary ${primary}, replica ${replica}, synchronous standby ${syncStandby}`, () => {
      assert.deepEqual(
        [isOk(path, ...PRIMARY), isOk(path, ...REPLICA), isOk(path, ...SYNC_STANDBY)],
        [primary, replica, syncStandby],
      )
    })
})

const OPTIME = 91750832
const behind = (bytes: number) => seen(replicaSeen({ replayedLsn: lsn(OPTIME - bytes), walReceiver: null }))
const aheadOfStatus = seen(
  replicaSeen({
    replayedLsn: lsn(OPTIME),
    walReceiver: { status: 'streaming', slotName: null, timeline: null, latestEndLsn: lsn(OPTIME + 2000) },
  }),
)
const LAGS: readonly (readonly [query: string, look: ServerQueryResult, view: boolean, ok: boolean])[] = [
  ['lag=100', behind(100), true, true],
  ['lag=100', behind(101), true, false],
  ['lag=1kB', behind(1024), true, true],
  ['lag=1kB', behind(1025), true, false],
  ['lag=1.5MB', behind(1572864), true, true],
  ['lag=16KB', behind(1e6), true, true],
  ['lag=1M', behind(1e6), true, true],
  ['lag=lots', behind(1e6), true, true],
  ['lag=', behind(1e6), true, true],
  ['lag=-1', behind(0), true, false],
  ['lag=1000', aheadOfStatus, true, false],
  ['lag=2000', aheadOfStatus, true, true],
  ['lag=1000', aheadOfStatus, false, false],
  ['lag=0', behind(1e6), false, true],
  ['lag=100&lag=999999999', behind(1000), true, false],
  ['replication_state=streaming', seen(replicaSeen()), true, true],
  ['replication_state=streaming', seen(archive), true, false],
  ['replication_state=in+archive+recovery', seen(archive), true, true],
  ['replication_state=in%20archive%20recovery', seen(archive), true, true],
  ['replication_state=nonsense', seen(replicaSeen()), true, false],
  ['other=1', seen(replicaSeen()), true, true],
]
describe('6.1 the query parameters lag and replication_state of a health check', () => {
  for (const [query, look, hasView, ok] of LAGS)
    test(`/replica?${query}${hasView ? '' : ' without a view'} is ${ok ? 200 : 503}`, () => {
      assert.equal(isOk(`/replica?${query}`, replicaStatus(hasView ? {} : { view: null }), look), ok)
      assert.equal(isOk(`/read-only?${query}`, replicaStatus(hasView ? {} : { view: null }), look), ok)
    })

  test('lag and replication_state are ignored on a primary', () => {
    assert.equal(isOk('/read-only?lag=-1&replication_state=x', ...PRIMARY), true)
    assert.equal(isOk('/primary?lag=-1&replication_state=x', ...PRIMARY), true)
  })
})

const TAGS = {
  region: 'eu',
  zone: 1,
  ratio: 1.4,
  ssd: true,
  spinning: false,
  nofailover: false,
  clonefrom: true,
  nothing: null,
}
const TAG_CASES: readonly (readonly [query: string, ok: boolean])[] = [
  ['tag_region=eu', true],
  ['tag_region=EU', false],
  ['tag_region=eu&tag_zone=1', true],
  ['tag_region=eu&tag_zone=2', false],
  ['tag_ratio=1.4', true],
  ['tag_ssd=true', true],
  ['tag_ssd=True', false],
  ['tag_spinning=false', true],
  ['tag_nofailover=false', false],
  ['tag_clonefrom=true', true],
  ['tag_nothing=none', true],
  ['tag_absent=x', false],
  ['tag_region=', true],
  ['tag_constructor={}', false],
]
describe('6.2 tag_NAME=VALUE in the query makes a health check such as /replica pass only on a member with that tag', () => {
  for (const [query, ok] of TAG_CASES)
    test(`?${query} is ${ok ? 200 : 503}`, () => {
      const status = replicaStatus({ configuredTags: TAGS })
      for (const path of ['/replica', '/read-only', '/health', '/async'])
        assert.equal(isOk(`${path}?${query}`, status, seen(replicaSeen())), ok, path)
      const primary = statusOf({ configuredTags: TAGS })
      for (const path of ['/read-only', '/read-only-sync', '/read-only-quorum'])
        assert.equal(isOk(`${path}?${query}`, primary, seen(primarySeen())), ok, path)
      for (const path of ['/primary', '/leader'])
        assert.equal(isOk(`${path}?${query}`, primary, seen(primarySeen())), true)
    })

  test('the query is compared with the configured tags, not with temporary ones such as nosync on a standby that is about to stop', () => {
    const status = replicaStatus({ effectiveTags: { nosync: true } })
    assert.equal(isOk('/replica?tag_nosync=true', status, seen(replicaSeen())), false)
  })

  test('?tag_nofailover=false matches a member that has nofailover: false together with failover_priority', () => {
    const status = replicaStatus({ configuredTags: { nofailover: false, failover_priority: 1 } })
    assert.equal(isOk('/replica?tag_nofailover=false', status, seen(replicaSeen())), true)
  })
})

describe('6.4 liveness', () => {
  const at = (status: MemberStatus, afterMs: number) =>
    isLive(status, (status.nextRunAt + afterMs) as typeof status.nextRunAt)
  test('a primary passes the liveness check until its next cycle is overdue by ttl, and any other member until it is overdue by twice the ttl', () => {
    assert.equal(at(statusOf(), 29_999), true)
    assert.equal(at(statusOf(), 30_000), false)
    assert.equal(at(replicaStatus(), 59_999), true)
    assert.equal(at(replicaStatus(), 60_000), false)
    assert.equal(at(statusOf({ postmasterAlive: false }), 59_999), true)
    assert.equal(at(statusOf({ state: 'crashed' }), 59_999), true)
  })
  test('a member of a paused cluster passes the liveness check however overdue its next cycle is', () => {
    assert.equal(at(statusOf({ settings: settingsFrom({ pause: true }) }), 1e9), true)
  })
})

const READY: readonly (readonly [
  title: string,
  status: MemberStatus,
  look: ServerQueryResult,
  query: string,
  answer: string,
])[] = [
  ['a crashed member that holds the leader lock', statusOf({ state: 'crashed' }), NOT_ASKED, '', 'ready'],
  ['a replica that is starting', replicaStatus({ state: 'starting' }), NOT_ASKED, '', 'PostgreSQL is not running'],
  [
    'a replica whose server does not answer',
    replicaStatus(),
    FAILED,
    '',
    'PostgreSQL replication state is not streaming',
  ],
  [
    'a replica that gets its WAL from the archive',
    replicaStatus(),
    seen(archive),
    '',
    'PostgreSQL replication state is not streaming',
  ],
  ['a replica without a view of the DCS', replicaStatus({ view: null }), seen(noPosition), '', 'DCS is not accessible'],
  [
    'a replica without a view of the DCS, while failsafe mode is active',
    replicaStatus({ view: null, failsafeActive: true }),
    seen(noPosition),
    '',
    'ready',
  ],
  [
    'a replica whose lag equals the limit',
    replicaStatus(),
    seen(replicaSeen({ replayedLsn: lsn(OPTIME - 1048576) })),
    '',
    'ready',
  ],
  [
    'a replica whose lag exceeds the limit',
    replicaStatus(),
    seen(replicaSeen({ replayedLsn: lsn(OPTIME - 1048577) })),
    '',
    'Replication apply lag 1048577 exceeds maximum allowable 1048576',
  ],
  [
    'an invalid ?lag falls back to maximum_lag_on_failover',
    replicaStatus({ settings: settingsFrom({ maximum_lag_on_failover: 5 }) }),
    seen(replicaSeen({ replayedLsn: lsn(OPTIME - 6) })),
    '?lag=junk',
    'Replication apply lag 6 exceeds maximum allowable 5',
  ],
  [
    '?lag sets the limit',
    replicaStatus(),
    seen(replicaSeen({ replayedLsn: lsn(OPTIME - 11) })),
    '?lag=10',
    'Replication apply lag 11 exceeds maximum allowable 10',
  ],
  [
    'mode=write ignores a lag in replay',
    replicaStatus(),
    seen(replicaSeen({ replayedLsn: lsn(1) })),
    '?mode=write&lag=0',
    'ready',
  ],
  [
    'mode=write checks the received position',
    replicaStatus(),
    seen(replicaSeen({ receivedLsn: lsn(OPTIME - 3) })),
    '?mode=write&lag=0',
    'Replication write lag 3 exceeds maximum allowable 0',
  ],
  [
    'an unknown mode checks only the replayed position',
    replicaStatus(),
    seen(replicaSeen({ receivedLsn: lsn(OPTIME - 3) })),
    '?mode=x&lag=0',
    'ready',
  ],
  [
    'a replica with the tag noloadbalance',
    replicaStatus({ configuredTags: { noloadbalance: true } }),
    seen(replicaSeen()),
    '',
    'ready',
  ],
]
describe('6.5 readiness', () => {
  for (const [title, status, look, query, answer] of READY)
    test(`${title}: ${answer}`, () => {
      const verdict = readiness(takeMemberSnapshot(status, look), parseTarget(`/readiness${query}`).query)
      assert.equal(verdict.ready ? 'ready' : verdict.because, answer)
    })
})

test('a check that depends only on the leader lock has the same answer whether PostgreSQL answers or not', () => {
  for (const [, status, look] of TRUTH)
    for (const path of ['/', '/primary', '/master', '/read-write', '/leader', '/standby-leader', '/replica/primary']) {
      if (isDecidedByLock(parseTarget(path), status))
        assert.equal(isOk(path, status, look), isOk(path, status, FAILED), path)
    }
})

test('a new primary fails the replica check, even if the cached observation of its server is from before the promotion', () => {
  for (const role of ['promoted', 'primary'] as const)
    for (const holdsLock of [true, false]) {
      const picture = takeMemberSnapshot(statusOf({ role, holdsLock }), seen(replicaSeen()))
      for (const path of ['/replica', '/async']) assert.equal(healthCode(parseTarget(path), picture), 503, role)
    }
})
