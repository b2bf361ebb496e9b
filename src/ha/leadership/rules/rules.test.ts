import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../../cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../../cluster/settings/settings.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { printJson } from '../../../cluster/text/json.ts'
import { type Instant, LONG_AGO } from '../../../cluster/time.ts'
import { timeline } from '../../../cluster/wal/timeline.ts'
import { walEnd } from '../../../cluster/wal/wal-end.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import { NO_TRUST } from '../facts/dcs-trust.ts'
import type { OwnFacts, RaceFacts } from '../facts/facts.ts'
import { successionAfterSwitchover } from '../gather.ts'
import { betterCopyStarts } from './best-copy.ts'
import { elect, RACE_RULES } from './contests.ts'
import { areAnswersEnough } from './enough-answers.ts'
import { silentCopyGoesFirst } from './head-start.ts'
import { outdatedDcs } from './outdated-dcs.ts'
import { OWN_RULES } from './own-rules.ts'
import { unknownToSuspendedPrimary } from './race-rules.ts'
import { othersMayReturn } from './returning-members.ts'
import { decide, type Rule } from './rule.ts'

const NOW = 1_000_000 as Instant
const SYSTEM_ID = '7000000000000000001'

interface Situation {
  /** The keys of the DCS, as JSON; `null`: there is no such key. */
  readonly keys?: JsonObject
  /** Dynamic configuration. */
  readonly config?: JsonObject
  readonly facts?: Partial<RaceFacts>
  /** Overrides for the statuses that members `b` and `c` report; `null`: that member does not answer. */
  readonly b?: Partial<PeerStatus> | null
  readonly c?: Partial<PeerStatus> | null
}

/** The election facts of member `a`, a healthy standby with all WAL, in a cluster whose leader `b` has just lost the lock. */
function situation({ keys = {}, config = {}, facts = {}, b, c }: Situation): RaceFacts {
  const member = (name: string): JsonObject => ({ conn_url: `postgres://${name}/`, api_url: `http://${name}:8008/` })
  const documents: JsonObject = {
    initialize: SYSTEM_ID,
    'members/a': member('a'),
    'members/b': member('b'),
    'members/c': member('c'),
    status: { optime: 1000 },
    ...keys,
  }
  const stored = (more: JsonObject) =>
    new Map(
      Object.entries({ ...documents, ...more })
        .filter(([, value]) => value !== null)
        .map(([key, value]) => {
          const text = typeof value === 'string' ? value : printJson(value)
          return [key, { text, version: version('1'), session: null }]
        }),
    )
  const view = viewFromKeys(stored({}))
  const answer = (name: string, more: Partial<PeerStatus> | null = {}): PeerStatus =>
    more === null ? { kind: 'unreachable', name } : { ...STANDBY, name, ...more }
  return {
    view,
    settings: clusterSettings({ ttl: 30, loop_wait: 10, retry_timeout: 10, ...config }, DEFAULT_TIMING),
    name: 'a',
    tags: {},
    now: NOW,
    server: { kind: 'standby' },
    request: view.failover,
    lastLeaderView: viewFromKeys(stored({ leader: 'b' })),
    trust: { ...NO_TRUST, isConfirmed: true },
    freeSince: NOW,
    agentStartedAt: LONG_AGO,
    promotionFailedAt: null,
    fenceFailedAt: null,
    watchdogWorks: true,
    position: { lsn: walEnd(1000), timeline: timeline(1), timelineSwitches: null },
    answers: [answer('b', b), answer('c', c)],
    unattended: null,
    primarySeen: null,
    startSeenAt: null,
    ...facts,
  }
}

const STANDBY = {
  kind: 'reachable',
  inRecovery: true,
  lsn: walEnd(1000),
  role: 'replica',
  timeline: timeline(1),
  tags: {},
  watchdogFailed: false,
} as const

const PRIMARY: Partial<OwnFacts> = { server: { kind: 'primary', timeline: timeline(1), systemIdentifier: SYSTEM_ID } }
/** The key of member `c` says that it is a standby with more WAL than `a`. */
const cAhead = (more: JsonObject = {}): JsonObject => ({
  'members/c': { api_url: 'http://c:8008/', role: 'replica', xlog_location: 1001, timeline: 1, ...more },
})
const HISTORY = [[1, 600, 'no recovery target specified']]
const FAILSAFE = { failsafe_mode: true }
const SYNC = { synchronous_mode: true }
const SWITCHOVER = { failover: { leader: 'b' } }
const TO_ME = { failover: { leader: 'b', member: 'a' } }
const ORDER = { failover: { member: 'a' } }
const LEASE_MAY_RUN = {
  name: 'b',
  sign: 'lease-may-run',
  role: 'primary',
  isSlow: false,
  silentMs: 0,
  suspectedMs: 0,
} as const
const JUST_NOW = (NOW - 1000) as Instant
const JUST_STARTED = { trust: NO_TRUST }
const LAST_LEADER = {
  name: 'b',
  conn_url: 'postgres://b/',
  api_url: 'http://b:8008/',
  version: '5.0.0',
  lease_ms: 30_000,
}
const SNAPSHOT = { status: { optime: 1000, last_leader: LAST_LEADER }, sync: { leader: 'b', sync_standby: 'a' } }
const ONLY_C_HAS_SLOT = {
  status: { optime: 1000, logical_slots: { cdc: { lsn: 900, timeline: 1, database: 'd', plugin: 'p' } } },
  'members/a': { api_url: 'http://a:8008/', logical_slots: {} },
  'members/c': { api_url: 'http://c:8008/', logical_slots: { cdc: 'ready' } },
}
const LACKS_CITEXT = { problems: [{ code: 'library_missing', text: 'citext' }] }
const A_IS_NOSYNC = {
  config: { synchronous_mode: 'quorum' },
  keys: { sync: { leader: 'b', sync_standby: 'c', quorum: 0 } },
  facts: { tags: { nosync: true } },
}
const A_IS_UNFIT = { 'members/a': { api_url: 'http://a:8008/', ...LACKS_CITEXT } }
const B_HAS_PEER_LEASE = { 'members/b': { api_url: 'http://b:8008/', role: 'primary', fast_failover: { armed: true } } }
const ON_TIMELINE_2 = { lsn: walEnd(1000), timeline: timeline(2), timelineSwitches: null }

/** By the name of each election rule: a situation in which that rule decides the election, and a similar one in which it does not. */
const CASES: Readonly<Record<string, { readonly decides: Situation; readonly silent: Situation }>> = {
  'a member first streams the WAL of a standby that is ahead and will not lead': {
    decides: { c: { lsn: walEnd(2000), tags: { nofailover: true } } },
    silent: { c: { tags: { nofailover: true } } },
  },
  'a member that has just appeared does not replace a primary that fast failover may have suspended': {
    decides: { keys: B_HAS_PEER_LEASE, b: null },
    silent: {
      keys: B_HAS_PEER_LEASE,
      b: null,
      facts: { trust: { ...NO_TRUST, listedSince: LONG_AGO } },
    },
  },
  'a member whose promotion has just failed leaves the lock to others': {
    decides: { facts: { promotionFailedAt: JUST_NOW } },
    silent: { facts: { promotionFailedAt: (NOW - 30_000) as Instant } },
  },
  'with a DCS that is older than the data a member leads only with the WAL of all members': {
    decides: { config: SYNC, keys: SNAPSHOT, facts: { ...JUST_STARTED, position: ON_TIMELINE_2 }, c: null },
    silent: { config: SYNC, keys: SNAPSHOT, facts: { ...JUST_STARTED, position: ON_TIMELINE_2 } },
  },
  'a synchronous standby that cannot vouch for the sync key first fetches the WAL that other members have': {
    decides: { config: SYNC, keys: SNAPSHOT, facts: JUST_STARTED, c: { lsn: walEnd(2000) } },
    silent: { config: SYNC, keys: SNAPSHOT, c: { lsn: walEnd(2000) } },
  },
  'a request in a DCS that is older than the data is withdrawn': {
    decides: {
      keys: { ...SNAPSHOT, ...ORDER },
      facts: { trust: { ...NO_TRUST, staleRequestVersion: version('1') }, position: ON_TIMELINE_2 },
    },
    silent: { keys: { ...SNAPSHOT, ...ORDER }, facts: { ...JUST_STARTED, position: ON_TIMELINE_2 } },
  },
  'in pause only the candidate of a request takes over': {
    decides: { config: { pause: true }, keys: { failover: { leader: 'b', member: 'c' } } },
    silent: { keys: { failover: { leader: 'b', member: 'c' } }, c: null },
  },
  'a server that is still starting does not lead': { decides: { facts: { server: { kind: 'starting' } } }, silent: {} },
  'in pause a primary with data of another cluster does not lead': {
    decides: { config: { pause: true }, keys: { initialize: '7999999999999999999' }, facts: PRIMARY },
    silent: { config: { pause: true }, facts: PRIMARY },
  },
  'a primary on an older timeline than the cluster does not lead': {
    decides: { keys: { history: HISTORY }, facts: PRIMARY },
    silent: { facts: PRIMARY },
  },
  'a primary keeps its role': { decides: { facts: PRIMARY }, silent: {} },
  'a member with the tag nofailover does not lead': {
    decides: { facts: { tags: { nofailover: true } } },
    silent: { facts: { tags: { nosync: true } } },
  },
  'in pause no standby takes over': { decides: { config: { pause: true } }, silent: {} },
  'an agent that was just started waits for a primary that it may have consented to': {
    decides: {
      config: FAILSAFE,
      keys: { failsafe: { a: 'http://a', b: 'http://b' } },
      facts: { agentStartedAt: JUST_NOW },
      b: null,
    },
    silent: { config: FAILSAFE, keys: { failsafe: { a: 'http://a', b: 'http://b' } }, b: null },
  },
  'a primary that runs on without its agent is left alone': {
    decides: {
      facts: {
        unattended: { name: 'b', sign: 'left-in-pause', role: 'primary', isSlow: false, silentMs: 0, suspectedMs: 0 },
      },
    },
    silent: {
      facts: {
        unattended: { name: 'b', sign: 'no-lease-guard', role: 'unknown', isSlow: false, silentMs: 0, suspectedMs: 0 },
      },
    },
  },
  'a primary whose agent is silent is left alone until its lease has ended': {
    decides: { b: null, facts: { unattended: LEASE_MAY_RUN } },
    silent: { b: null, facts: { unattended: { ...LEASE_MAY_RUN, suspectedMs: 30_000 } } },
  },
  'a primary that another standby still reaches is left alone': {
    decides: { b: null, c: { seesPrimary: 'b' } },
    silent: { b: null, c: { seesPrimary: 'b' }, facts: { unattended: { ...LEASE_MAY_RUN, role: 'not-running' } } },
  },
  'a member whose watchdog does not work does not race': {
    decides: { facts: { watchdogWorks: false } },
    silent: { facts: { fenceFailedAt: (NOW - 10_000) as Instant } },
  },
  'with synchronous replication only members that the sync key names lead': {
    decides: { config: SYNC, keys: { sync: { leader: 'b', sync_standby: 'c', quorum: 0 } } },
    silent: { config: SYNC, keys: { sync: { leader: 'b', sync_standby: 'a', quorum: 0 } } },
  },
  'a member that the failsafe record leaves out waits for the members in it': {
    decides: { config: FAILSAFE, keys: { failsafe: { b: 'http://b' } }, b: null },
    silent: { config: FAILSAFE, keys: { failsafe: { b: 'http://b' } } },
  },
  'a member that does not know how far it is does not race': { decides: { facts: { position: null } }, silent: {} },
  'a member that is more than maximum_lag_on_failover behind does not race': {
    decides: { config: { maximum_lag_on_failover: 100 }, keys: { status: { optime: 1101 } } },
    silent: { config: { maximum_lag_on_failover: 100 }, keys: { status: { optime: 1100 } } },
  },
  'with check_timeline a member on an older timeline than the cluster does not race': {
    decides: { config: { check_timeline: true }, keys: { history: HISTORY, status: { optime: 600 } } },
    silent: { keys: { history: HISTORY, status: { optime: 600 } } },
  },
  'a better copy that is about to start is waited for': {
    decides: {
      facts: { startSeenAt: JUST_NOW },
      c: { kind: 'unreachable', aboutToStartFrom: { lsn: walEnd(1001), timeline: null } },
    },
    silent: {
      facts: { startSeenAt: JUST_NOW },
      c: { kind: 'unreachable', aboutToStartFrom: { lsn: walEnd(1000), timeline: null } },
    },
  },
  'after an outage of all members one that may lack commits gives the others time to appear': {
    decides: { facts: { mayFollowFullOutage: true }, keys: { status: { optime: 1001 } } },
    silent: { keys: { status: { optime: 1001 } } },
  },
  'the member with the best copy leads': { decides: { c: { lsn: walEnd(1001) } }, silent: { c: { lsn: walEnd(999) } } },
  'the candidate of a switchover has what the old leader wrote last': {
    decides: { config: { maximum_lag_on_failover: 0 }, keys: { ...TO_ME, status: { optime: 1001 } } },
    silent: { config: { maximum_lag_on_failover: 0 }, keys: TO_ME },
  },
  'where votes count the candidate of a switchover needs them too': {
    decides: {
      config: { synchronous_mode: 'quorum' },
      keys: { ...TO_ME, sync: { leader: 'b', sync_standby: 'a,c', quorum: 1 } },
      b: null,
      c: null,
    },
    silent: {
      config: { synchronous_mode: 'quorum' },
      keys: { ...TO_ME, sync: { leader: 'b', sync_standby: 'a,c', quorum: 1 } },
      b: null,
    },
  },
  'the others leave the lock to the candidate of a request while it can take over': {
    decides: { keys: { failover: { leader: 'b', member: 'c' } } },
    silent: { keys: { failover: { leader: 'b', member: 'c' } }, c: null },
  },
  'the old leader takes the lock back only where no other member can take it': {
    decides: { keys: { failover: { leader: 'a' } } },
    silent: { keys: { failover: { leader: 'a' } }, b: null, c: null },
  },
  'without a candidate the member with the best copy follows a request': {
    decides: { keys: SWITCHOVER, c: { lsn: walEnd(1001) } },
    silent: { keys: SWITCHOVER, b: { lsn: walEnd(1001) } },
  },
  'after a clean shutdown of the primary only a member with all of its WAL leads': {
    decides: { keys: { ...SWITCHOVER, status: { optime: 1001, shutdown_lsn: 1001 } } },
    silent: { keys: { ...SWITCHOVER, status: { optime: 1002, shutdown_lsn: 1001 } } },
  },
  'among members with the same WAL one that has the logical slots gets a head start': {
    decides: { keys: ONLY_C_HAS_SLOT },
    silent: { keys: ONLY_C_HAS_SLOT, c: { lsn: walEnd(999) } },
  },
  'among members with the same WAL one that has the libraries and collation versions gets a head start': {
    decides: { keys: A_IS_UNFIT },
    silent: { keys: A_IS_UNFIT, b: { lsn: walEnd(999) }, c: { lsn: walEnd(999) } },
  },
  'a member tagged nosync gives a synchronous standby with the same WAL a head start': {
    decides: A_IS_NOSYNC,
    silent: { ...A_IS_NOSYNC, c: { lsn: walEnd(999) } },
  },
  'in asynchronous mode a silent standby that has published more WAL gets a head start': {
    decides: { keys: cAhead(), c: null },
    silent: { keys: cAhead({ xlog_location: 1000 }), c: null },
  },
  'not even an order makes a second primary': {
    decides: { keys: ORDER, b: { inRecovery: false } },
    silent: { keys: ORDER, b: { lsn: walEnd(5000) } },
  },
}

function deciding(facts: RaceFacts): string | null {
  const early = decide(OWN_RULES, facts)
  if (early.rule !== null) return early.rule
  return elect({ ...facts, ...successionAfterSwitchover(facts) }).rule
}

for (const [name, { decides, silent }] of Object.entries(CASES)) {
  test(name, () => {
    assert.equal(deciding(situation(decides)), name)
    assert.notEqual(deciding(situation(silent)), name)
  })
}

test('a member without the logical slots leads when the head start is over, or if the member with the slots cannot take over or has a lower priority', () => {
  const others: readonly Situation[] = [
    { facts: { freeSince: (NOW - 3000) as Instant } },
    { facts: { tags: { failover_priority: 2 } } },
    { c: null },
    { c: { watchdogFailed: true } },
  ]
  for (const other of others) assert.equal(deciding(situation({ keys: ONLY_C_HAS_SLOT, ...other })), null)
})

test('a member tagged nosync leads after the head start, or at once if it has the higher priority, is fitter or alone has the logical slots', () => {
  const { keys, facts } = A_IS_NOSYNC
  const { 'members/a': without, 'members/c': withSlot, ...slots } = ONLY_C_HAS_SLOT
  const others: readonly Situation[] = [
    { facts: { ...facts, freeSince: (NOW - 3000) as Instant } },
    { facts: { tags: { nosync: true, failover_priority: 2 } } },
    { keys: { ...keys, 'members/c': { ...withSlot, ...LACKS_CITEXT } } },
    { keys: { ...keys, ...slots, 'members/a': withSlot, 'members/c': without } },
  ]
  for (const other of others) assert.equal(deciding(situation({ ...A_IS_NOSYNC, ...other })), null)
})

test('an unfit member leads once the head start of the fit members is over or none of them can lead, and a fit member does not wait for an unfit one that has the logical slots', () => {
  const unfitC = { 'members/c': { ...ONLY_C_HAS_SLOT['members/c'], ...LACKS_CITEXT } }
  const situations: readonly Situation[] = [
    { keys: A_IS_UNFIT, facts: { freeSince: (NOW - 3000) as Instant } },
    { keys: A_IS_UNFIT, b: null, c: null },
    { keys: { ...A_IS_UNFIT, ...unfitC }, b: null },
    { keys: { ...ONLY_C_HAS_SLOT, ...unfitC } },
  ]
  for (const one of situations) assert.equal(deciding(situation(one)), null)
})

test('each election rule has a test with its name, and says what it prevents', () => {
  const rules: readonly Rule<never>[] = [...OWN_RULES, ...Object.values(RACE_RULES).flat()]
  assert.deepEqual([...new Set(rules.map((rule) => rule.name))].sort(), Object.keys(CASES).sort())
  for (const { name, prevents } of rules) assert.match(prevents, /^[A-Z].*\.$/, name)
})

test("in a switchover, a member that is not the candidate waits for no other member's status once the candidate has answered, unless the candidate has no member key or has the tag nofailover", () => {
  const isEnough = (keys: JsonObject): boolean =>
    areAnswersEnough(
      situation({
        keys: { failover: { leader: 'b', member: 'c' }, ...keys },
        facts: { answers: [{ ...STANDBY, name: 'c' }] },
      }),
    )
  assert.equal(isEnough({}), true)
  assert.equal(isEnough({ 'members/c': null }), false)
  assert.equal(isEnough({ 'members/c': { api_url: 'http://c:8008/', tags: { nofailover: true } } }), false)
})

test('when the DCS is older than the data, the advice warns against a manual failover if another member answers as a primary', () => {
  const advice = (c: Partial<PeerStatus> | null): string => {
    const facts = { ...JUST_STARTED, position: ON_TIMELINE_2 }
    return JSON.stringify(outdatedDcs.judge(situation({ config: SYNC, keys: SNAPSHOT, facts, c })))
  }
  assert.match(advice({ inRecovery: false }), /c is still a primary. Do not fail over/)
  assert.match(advice(null), /Only if no host runs a primary, .* failover --candidate/)
})

test('a member that has just joined the DCS waits for a silent former primary without a member key only if fast failover is on', () => {
  const ruleFor = (more: Situation): string | null =>
    elect(situation({ config: { fast_failover: true }, ...more })).rule
  const lost = { b: null, keys: { status: SNAPSHOT.status, 'members/b': null } }
  assert.equal(ruleFor(lost), unknownToSuspendedPrimary.name)
  assert.equal(ruleFor({ ...lost, config: {} }), null)
  assert.equal(ruleFor({ ...lost, facts: { unattended: { ...LEASE_MAY_RUN, role: 'not-running' } } }), null)
  // `status` has timeline 2 reserved for b, which answers but was never promoted. So the primary before b may still be suspended.
  assert.equal(ruleFor({ keys: { status: { ...SNAPSHOT.status, timeline: 2 } } }), unknownToSuspendedPrimary.name)
  assert.equal(ruleFor({ keys: { status: { ...SNAPSHOT.status, timeline: 1 } } }), null)
})

test('after a clean shutdown and a PITR by hand, the last leader may take the lock although no other member answers', () => {
  const stopped = { optime: 2000, shutdown_lsn: 2000, timeline: 1, last_leader: { ...LAST_LEADER, name: 'a' } }
  const obstacle = (reasons: readonly string[], status: JsonObject = {}, more: Situation = {}): string | null => {
    const timelineSwitches = reasons.map((reason, i) => ({
      timeline: timeline(i + 1),
      switchpoint: walEnd(900 + i),
      reason,
    }))
    const position = { lsn: walEnd(1000), timeline: timeline(reasons.length + 1), timelineSwitches }
    const keys = { status: { ...stopped, ...status }, ...more.keys }
    const config = { maximum_lag_on_failover: 1000, ...more.config }
    return deciding(situation({ b: null, c: null, facts: { ...JUST_STARTED, position }, ...more, keys, config }))
  }
  const [pitr, promotion] = ['before 2026-01-01 00:00:00+00', 'no recovery target specified']
  for (const reason of [pitr, 'after transaction 7', 'at restore point "x"', 'reached consistency']) {
    assert.equal(obstacle([reason]), null)
    assert.equal(obstacle([reason], {}, { config: SYNC, keys: { sync: { leader: 'a', sync_standby: 'b' } } }), null)
  }
  assert.equal(obstacle([promotion]), outdatedDcs.name)
  assert.equal(obstacle([pitr, promotion]), outdatedDcs.name)
  assert.equal(obstacle([pitr], { shutdown_lsn: null }), outdatedDcs.name)
  assert.equal(obstacle([pitr], { last_leader: LAST_LEADER }), outdatedDcs.name)
  assert.equal(obstacle([pitr], {}, { b: { timeline: timeline(3) } }), outdatedDcs.name)
  assert.match(obstacle([pitr], {}, { config: { maximum_lag_on_failover: 999 } }) ?? '', /maximum_lag_on_failover/)
  // The DCS already records timeline 2, so the cluster has run since the PITR, and the DBA has not given up the missing WAL on purpose.
  assert.match(obstacle([pitr], { timeline: 2 }) ?? '', /^after a clean shutdown/)
})

test('an election waits for a member that is still reading its WAL files to find their end, unless that member is the leader that is being replaced', () => {
  const reads = {
    kind: 'unreachable',
    aboutToStartFrom: { lsn: walEnd(500), timeline: null },
    isMeasuring: true,
  } as const
  const ruleFor = (more: Situation): string | null =>
    elect(situation({ ...more, facts: { startSeenAt: JUST_NOW, ...more.facts } })).rule
  assert.equal(ruleFor({ c: reads }), betterCopyStarts.name)
  assert.equal(ruleFor({ b: reads }), null)
  assert.equal(ruleFor({ b: reads, facts: { mayFollowFullOutage: true } }), betterCopyStarts.name)
  assert.equal(ruleFor({ c: reads, facts: { startSeenAt: LONG_AGO } }), null)
  assert.equal(ruleFor({ c: reads, config: SYNC, keys: { sync: SNAPSHOT.sync } }), null)
})

test('after an outage of all members, the first one to return waits up to 20 s for the others, and only if one of them may have more commits', () => {
  const waits = (status: JsonObject, { keys, facts, config = {} }: Situation = {}): boolean =>
    othersMayReturn.judge(
      situation({
        config,
        keys: { status: { ...SNAPSHOT.status, ...status }, 'members/b': null, ...keys },
        facts: { mayFollowFullOutage: true, ...facts },
      }),
    ) !== null
  assert.equal(waits({}), true)
  assert.equal(waits({}, { keys: { 'members/b': { api_url: 'http://b:8008/' } } }), false)
  assert.equal(waits({ last_leader: { ...LAST_LEADER, name: 'a' } }), false)
  assert.equal(waits({ shutdown_lsn: 1000 }), false)
  assert.equal(waits({}, { config: SYNC, keys: { sync: SNAPSHOT.sync } }), false)
  assert.equal(waits({}, { facts: { freeSince: (NOW - 19_999) as Instant } }), true)
  assert.equal(waits({}, { facts: { freeSince: (NOW - 20_000) as Instant } }), false)
})

test('after the 20 s wait for returning members, a member still gives a head start to one that is in the site of the last leader or has the logical slots', () => {
  const leads = (waitedMs: number, keys: JsonObject): boolean => {
    const facts = { mayFollowFullOutage: true, freeSince: (NOW - waitedMs) as Instant }
    return elect(situation({ keys: { ...keys, 'members/b': null }, b: null, facts })).verdict !== 'stand-back'
  }
  const onlyCIsInTheLastSite = {
    status: { optime: 1000, current_site: 'east' },
    'members/c': { api_url: 'http://c:8008/', site: 'east' },
  }
  for (const keys of [onlyCIsInTheLastSite, ONLY_C_HAS_SLOT])
    assert.deepEqual([leads(20_000, keys), leads(43_000, keys)], [false, true])
})

test('the statement that the old primary is down ends only the wait of its candidate for a silent primary', () => {
  const stated = { member: 'a', old_primary_is_down: true }
  const trust = { ...NO_TRUST, isConfirmed: true, listedSince: JUST_NOW }
  const coldStarts: readonly Situation[] = [
    { config: FAILSAFE, keys: { failsafe: { a: 'http://a', b: 'http://b', c: 'http://c' } } },
    { keys: { 'members/b': { role: 'primary', fast_failover: {} } } },
  ]
  for (const { config = {}, keys } of coldStarts) {
    const waitOf = (failover: JsonObject | null, more: Situation = {}) => {
      const facts = { agentStartedAt: JUST_NOW, trust, ...more.facts }
      const { verdict, wait } = elect(situation({ config, b: null, ...more, keys: { ...keys, failover }, facts }))
      return verdict === 'stand-back' ? `${wait?.name}: ${wait?.because}` : 'leads'
    }
    assert.equal(waitOf(stated), 'leads')
    assert.match(waitOf({ member: 'a' }), /^unknown to primary: b .*--old-primary-is-down$/)
    for (const request of [null, { ...stated, member: 'c' }, { ...stated, leader: 'b' }])
      assert.match(waitOf(request), /^unknown to primary: (?!.*--old-primary-is-down)/)
    const restored = { trust: { ...trust, staleRequestVersion: version('1') } }
    assert.match(waitOf(stated, { facts: restored }), /^unknown to primary/)
    assert.match(waitOf(stated, { b: { inRecovery: false, role: 'primary' } }), /^living primary/)
    assert.match(waitOf(stated, { c: { seesPrimary: 'b' } }), /^living primary/)
    assert.match(waitOf(stated, { c: { failsafeActive: true } }), /^failsafe primary/)
    assert.match(waitOf(stated, { facts: { primarySeen: { name: 'b', at: JUST_NOW } } }), /^old lease/)
  }
})

test('a silent standby gets a head start of 3 s, and only if its key shows a standby that may lead with more WAL', () => {
  const waits = (key: JsonObject, more: Situation = {}): boolean =>
    silentCopyGoesFirst.judge(situation({ c: null, ...more, keys: { ...cAhead(key), ...more.keys } })) !== null
  assert.equal(waits({}, { facts: { freeSince: (NOW - 2999) as Instant } }), true)
  assert.equal(waits({}, { facts: { freeSince: (NOW - 3000) as Instant } }), false)
  for (const key of [{ role: 'primary' }, { tags: { nofailover: true } }, { xlog_location: null }])
    assert.equal(waits(key), false, JSON.stringify(key))
  assert.equal(
    waits({}, { facts: { position: { lsn: walEnd(1000), timeline: timeline(2), timelineSwitches: null } } }),
    false,
  )
  assert.equal(waits({}, { c: { kind: 'unreachable', stopped: true } }), false)
  assert.equal(waits({}, { config: SYNC, keys: { sync: SNAPSHOT.sync } }), false)
  assert.equal(waits({}, { config: { standby_cluster: { host: 'far' } } }), false)
})

test('the head start of a member with the logical slots begins when that of a silent standby ends', () => {
  const leads = (freeMs: number): boolean => {
    const silentB = { 'members/b': cAhead()['members/c'] ?? null }
    const facts = { freeSince: (NOW - freeMs) as Instant }
    return elect(situation({ keys: { ...ONLY_C_HAS_SLOT, ...silentB }, b: null, facts })).verdict !== 'stand-back'
  }
  assert.deepEqual([3000, 5999, 6000].map(leads), [false, false, true])
})
