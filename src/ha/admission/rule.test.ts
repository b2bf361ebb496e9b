import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { judgeCatchUp, mustAwaitStandbys, type Standby } from './rule.ts'

const at = (name: string, position: number, on = 2) => ({ name, lsn: lsn(position), timeline: timeline(on) })
const SILENT: Standby = { name: 'b', lsn: null, timeline: null, state: 'silent' }

function leader({ strict = true, voters = ['b', 'c'], quorum = 1, keyOf = 'a' }) {
  const settings = clusterSettings({ synchronous_mode: 'quorum', synchronous_mode_strict: strict }, DEFAULT_TIMING)
  return { name: 'a', settings, view: { ...EMPTY_VIEW, sync: { ...EMPTY_VIEW.sync, leader: keyOf, voters, quorum } } }
}

/** The leader's WAL ends at LSN 1000 on timeline 2, which began at LSN 500. */
function verdict(standbys: readonly Standby[], ms = 0, cluster = {}, stalledMs = ms) {
  const end = { ...at('a', 1000), timelineSwitches: [{ timeline: timeline(1), switchpoint: lsn(500), reason: '' }] }
  return judgeCatchUp({ ...leader(cluster), end, standbys, waitedMs: ms, stalledMs }).kind
}

test('a leader stops waiting for its standbys once as many of them have its WAL as must confirm a commit', () => {
  assert.equal(verdict([at('b', 1000), at('c', 900)]), 'replicated')
  assert.equal(verdict([at('b', 999), at('c', 900)]), 'wait')
  assert.equal(verdict([at('b', 1000), at('c', 900)], 0, { quorum: 0 }), 'wait')
  assert.equal(verdict([at('c', 1000)], 0, { keyOf: 'b', voters: ['a'], quorum: 0 }), 'replicated')
})

test('after a second, a leader stops waiting for its standbys if one of them has all its WAL, even if that standby is not synchronous or a commit needs two', () => {
  assert.equal(verdict([at('b', 1000), at('c', 900)], 1000, { quorum: 0 }), 'replicated')
  assert.equal(verdict([at('d', 1000), at('e', 10)], 1000, {}, 0), 'replicated')
  assert.deepEqual([verdict([at('d', 1000)]), verdict([at('d', 1000)], 1000)], ['wait', 'replicated'])
})

test('a leader does not wait for a standby that needs a rewind or a copy, but waits for one that has yet to pass the timeline fork', () => {
  assert.equal(verdict([at('b', 2000, 1)]), 'give up')
  assert.equal(verdict([{ ...SILENT, state: 'empty' }]), 'give up')
  assert.equal(verdict([at('b', 100, 3)]), 'give up')
  assert.equal(verdict([at('b', 500, 1)]), 'wait')
  assert.equal(verdict([at('b', 2000, 1), at('c', 900)]), 'wait')
})

test('in strict mode a leader waits for standbys without a limit while there is no other member or a standby makes progress, and otherwise for ttl', () => {
  assert.equal(verdict([], 3_600_000), 'wait')
  assert.equal(verdict([at('b', 900)], 3_600_000, {}, 29_999), 'wait')
  for (const standby of [at('b', 900), SILENT]) assert.equal(verdict([standby], 30_000), 'give up')
})

test('in strict mode a leader waits only retry_timeout for a standby that does not accept connections', () => {
  const starting = { ...at('b', 900), state: 'not ready' } as const
  assert.deepEqual([verdict([starting], 9999), verdict([starting], 10_000)], ['wait', 'give up'])
})

test('without strict mode a leader waits for its standbys at most retry_timeout, or one second if no standby answers', () => {
  const after = (standby: Standby, ms: number) => verdict([standby], ms, { strict: false }, 0)
  assert.deepEqual([after(at('b', 900), 9999), after(at('b', 900), 10_000)], ['wait', 'give up'])
  assert.deepEqual([after(SILENT, 999), after(SILENT, 1000)], ['wait', 'give up'])
})

test('a leader does not wait for standbys if the sync key names no other member that could replace it', () => {
  assert.deepEqual([mustAwaitStandbys(leader({})), mustAwaitStandbys(leader({ voters: [], quorum: 0 }))], [true, false])
})
