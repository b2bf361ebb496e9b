import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../../cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../../cluster/settings/settings.ts'
import { type JsonObject, printJson } from '../../../cluster/text/json.ts'
import { timeline } from '../../../cluster/wal/timeline.ts'
import { walEnd } from '../../../cluster/wal/wal-end.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import { ABILITY_RULES, DATA_RULES, dataObjection, type MemberObjection, whyCannotTakeOver } from './member-rules.ts'

const FIT: Extract<PeerStatus, { kind: 'reachable' }> = {
  kind: 'reachable',
  name: 'b',
  inRecovery: true,
  lsn: walEnd(1000),
  role: 'replica',
  timeline: timeline(2),
  tags: {},
  watchdogFailed: false,
}

/** The cluster is on timeline 2, at LSN 1000, and `maximum_lag_on_failover` is 100 bytes. */
function objectionToData(on: number, at: number): string | null {
  const stored = { history: [[1, 950, 'no recovery target specified']], status: { optime: 1000 } }
  const keys = Object.entries(stored).map(
    ([key, value]) => [key, { text: printJson(value), version: version('1'), session: null }] as const,
  )
  const settings = clusterSettings({ maximum_lag_on_failover: 100, check_timeline: true }, DEFAULT_TIMING)
  const position = { lsn: walEnd(at), timeline: timeline(on), timelineSwitches: null }
  return dataObjection({ view: viewFromKeys(new Map(keys)), settings, position })?.rule ?? null
}

const objectionTo = (member: PeerStatus): string | null => whyCannotTakeOver(member)?.rule ?? null

/** For each rule, its verdict on a member that breaks it, and on one that is just good enough. */
const CASES: Readonly<Record<MemberObjection['rule'], readonly [string | null, string | null]>> = {
  unreachable: [objectionTo({ kind: 'unreachable', name: 'b' }), objectionTo(FIT)],
  'not-allowed': [objectionTo({ ...FIT, tags: { nofailover: true } }), objectionTo({ ...FIT, tags: { nosync: true } })],
  'watchdog-failed': [objectionTo({ ...FIT, watchdogFailed: true }), objectionTo(FIT)],
  'too-far-behind': [objectionToData(2, 899), objectionToData(2, 900)],
  'old-timeline': [objectionToData(1, 1000), objectionToData(2, 1000)],
}

for (const [name, [against, fit]] of Object.entries(CASES)) {
  test(`the rule ${name} objects to a member that breaks it, and not to one that is just good enough`, () => {
    assert.equal(against, name)
    assert.equal(fit, null)
  })
}

test('the table CASES has an entry for each rule that judges a single member', () => {
  assert.deepEqual([...ABILITY_RULES, ...DATA_RULES].map(({ name }) => name).sort(), Object.keys(CASES).sort())
})

/** The leader a is at LSN 9000 after a bulk load, and `maximum_lag_on_failover` is 100 bytes. */
function lagVerdict(config: JsonObject, sync: JsonObject, slots: JsonObject, at: number, isRequested = false): string {
  const keys = Object.entries({ sync: { leader: 'a', ...sync }, status: { optime: 9000, slots } }).map(
    ([key, value]) => [key, { text: printJson(value), version: version('1'), session: null }] as const,
  )
  const settings = clusterSettings({ maximum_lag_on_failover: 100, ...config }, DEFAULT_TIMING)
  const position = { lsn: walEnd(at), timeline: null, timelineSwitches: null }
  return dataObjection({ view: viewFromKeys(new Map(keys)), settings, position, isRequested })?.rule ?? 'fit'
}

const ON = { synchronous_mode: true }
const ONLY_B = { sync_standby: 'b' }

test('in synchronous mode, WAL that no synchronous standby has confirmed does not count toward maximum_lag_on_failover', () => {
  assert.equal(lagVerdict(ON, ONLY_B, { b: 500 }, 500), 'fit')
  assert.equal(lagVerdict(ON, ONLY_B, {}, 500), 'fit')
})

test('in the synchronous modes a standby is too far behind if it lacks more than maximum_lag_on_failover of the confirmed WAL', () => {
  assert.equal(lagVerdict(ON, ONLY_B, { b: 601 }, 500), 'too-far-behind')
  const anyTwo = (at: number): string =>
    lagVerdict({ synchronous_mode: 'quorum' }, { sync_standby: 'b,c,d', quorum: 1 }, { b: 5000, c: 3000, d: 1000 }, at)
  assert.deepEqual([anyTwo(2900), anyTwo(2899)], ['fit', 'too-far-behind'])
})

test('unconfirmed WAL does count as lag if there is no synchronous standby, if the change of primary was requested, or with check_unconfirmed_lag', () => {
  assert.equal(lagVerdict({}, ONLY_B, { b: 500 }, 500), 'too-far-behind')
  assert.equal(lagVerdict(ON, { sync_standby: null }, { b: 500 }, 500), 'too-far-behind')
  assert.equal(lagVerdict(ON, ONLY_B, { b: 500 }, 500, true), 'too-far-behind')
  assert.equal(lagVerdict({ ...ON, check_unconfirmed_lag: true }, ONLY_B, { b: 500 }, 500), 'too-far-behind')
})
