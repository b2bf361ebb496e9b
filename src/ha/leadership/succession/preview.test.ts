import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../../cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../../cluster/settings/settings.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { parseTimeline } from '../../../cluster/wal/timeline.ts'
import { walEnd } from '../../../cluster/wal/wal-end.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import { previewSuccession } from './preview.ts'

type Reachable = Extract<PeerStatus, { kind: 'reachable' }>

function standby(name: string, lsn: number, changes: Partial<Reachable> = {}): Reachable {
  const server = { inRecovery: true, role: 'replica', timeline: null, watchdogFailed: false } as const
  return { kind: 'reachable', name, lsn: walEnd(lsn), follows: 'a', tags: {}, ...server, ...changes }
}

/** Previews the election after the loss of member `a`. @returns the verdicts on `b` and `c`, with `?` after one that is only an estimate */
function fates(
  heard: readonly PeerStatus[],
  keys: JsonObject = {},
  config: JsonObject = {},
  leader: string | null = 'a',
) {
  const members = Object.fromEntries(['a', 'b', 'c'].map((name) => [`members/${name}`, { api_url: `http://${name}` }]))
  const stored = Object.entries({ ...members, ...keys }).map(
    ([key, value]) => [key, { text: JSON.stringify(value), version: version('1'), session: null }] as const,
  )
  const cluster = { view: viewFromKeys(new Map(stored)), settings: clusterSettings(config, DEFAULT_TIMING) }
  return previewSuccession(cluster, leader, heard)
    .filter(({ member }) => member !== 'a')
    .map(({ verdict, yields, unknown }) => `${yields ? 'yields' : verdict}${unknown ? '?' : ''}`)
}

test('the previewed winner is the member with the most WAL; a tie goes to the higher priority, or else to the member that has the logical slots', () => {
  const preferred = { tags: { failover_priority: 2 } }
  assert.deepEqual(fates([standby('b', 500), standby('c', 500)]), ['fit', 'fit'])
  assert.deepEqual(fates([standby('b', 600), standby('c', 500, preferred)]), ['fit', 'yields'])
  assert.deepEqual(fates([standby('b', 500), standby('c', 500, preferred)]), ['yields', 'fit'])
  const keys = {
    status: { optime: 500, logical_slots: { cdc: { lsn: 5, timeline: 4, database: 'd', plugin: 'p' } } },
    'members/b': { logical_slots: {} },
    'members/c': { logical_slots: { cdc: 'ready' } },
  }
  assert.deepEqual(fates([standby('b', 500), standby('c', 500)], keys), ['yields', 'fit'])
})

test('in a cluster without a leader, the preview reports the member with the most WAL as fit and the other as behind', () => {
  assert.deepEqual(fates([standby('b', 600), standby('c', 500)], {}, {}, null), ['fit', 'behind'])
})

test('a member that lags too far is previewed as fit if it can stream the missing WAL from a standby with the tag nofailover', () => {
  const heard = [standby('b', 500), standby('c', 9_000_000, { tags: { nofailover: true } })]
  assert.deepEqual(fates(heard, { status: { optime: 9_000_000 } }), ['fit', 'not-allowed'])
  assert.deepEqual(fates(heard.slice(0, 1), { status: { optime: 9_000_000 } }), ['too-far-behind', 'unreachable'])
})

test('a member whose WAL goes on past the end of its timeline is previewed as being on an old timeline, not as 0 bytes behind', () => {
  const keys = { status: { optime: 9_000_000 }, history: [[1, 500, 'no recovery target specified']] }
  assert.equal(fates([standby('b', 9_000_000, { timeline: parseTimeline(1) })], keys)[0], 'old-timeline')
})

test('the preview rules out a member that has too few votes in quorum mode, and a member that the failsafe record leaves out', () => {
  const sync = { leader: 'a', sync_standby: 'b,c', quorum: 1 }
  assert.deepEqual(fates([standby('b', 500)], { sync }, { synchronous_mode: 'quorum' }), [
    'too-few-votes',
    'unreachable',
  ])
  const failsafe = { a: 'http://a', b: 'http://b' }
  const heard = [standby('b', 500), standby('c', 500)]
  assert.deepEqual(fates(heard, { failsafe }, { failsafe_mode: true }), ['fit', 'passed-over'])
})

test('the verdict is marked as an estimate for a member that, like Patroni, does not report which member it follows', () => {
  const { follows: _, ...patroni } = standby('c', 500)
  assert.deepEqual(fates([standby('b', 500), patroni]), ['fit', 'fit?'])
})

test('a comma in its name is given as the reason why the sync key does not list a standby', () => {
  const keys = { 'members/b, x': { api_url: 'http://b' }, sync: { leader: 'a', sync_standby: 'b, x' } }
  const stored = Object.entries(keys).map(
    ([key, value]) => [key, { text: JSON.stringify(value), version: version('1'), session: null }] as const,
  )
  const settings = clusterSettings({ synchronous_mode: true }, DEFAULT_TIMING)
  const [prospect] = previewSuccession({ view: viewFromKeys(new Map(stored)), settings }, 'a', [standby('b, x', 500)])
  assert.equal(prospect?.because, 'the sync key cannot list it, because its name has a comma')
})
