import assert from 'node:assert/strict'
import { test } from 'node:test'
import { printSlotRecords, type SlotRecord, SlotRecords, type SlotStates } from '../../cluster/keys/logical-slots.ts'
import { problemText } from '../../cluster/reports/member-problem.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { SlotFact } from '../../ports/postgres-sql.ts'
import { gapProblem, slotRecords } from './gaps.ts'

function gapText(...records: Parameters<typeof gapProblem>): string | null {
  const problem = gapProblem(...records)
  return problem && problemText('slot_gap', problem)
}

const BEFORE: SlotRecord = { lsn: lsn(80), timeline: timeline(1), database: 'd', plugin: 'p', failover: false }
const at = (position: number, more: Partial<SlotFact> = {}): SlotFact =>
  ({
    name: 'l',
    type: 'logical',
    database: 'd',
    plugin: 'p',
    failover: false,
    confirmedFlushLsn: position,
    ...more,
  }) as SlotFact

interface Given {
  readonly timeline?: number
  readonly had?: SlotStates
  readonly dynamic?: JsonObject
  readonly inRecovery?: boolean
}

/**
 * Computes the new DCS record of the slot `l` from the record `before` and the server's `slot`. The server was promoted at LSN 100, to timeline 2
 * unless `given` names another. Also checks that the record survives printing and parsing.
 */
function next(before: SlotRecord | undefined, slot: SlotFact | null, given: Given = {}): SlotRecord | undefined {
  const records = slotRecords({
    name: 'a',
    known: before ? { l: before } : {},
    settings: clusterSettings({ slots: { l: { database: 'd', plugin: 'p' } }, ...given.dynamic }, DEFAULT_TIMING),
    seen: {
      inRecovery: given.inRecovery ?? false,
      timeline: timeline(given.timeline ?? 2),
      primaryLsn: lsn(500),
      replayedLsn: lsn(100),
      slots: slot ? [slot] : [],
    },
    beforePromotion: given.had ?? null,
  })
  assert.deepEqual(s.readFields(SlotRecords, printSlotRecords(records)), records)
  return records['l']
}

const acknowledging = (l: string): Given => ({ dynamic: { acknowledged_slot_gaps: { l } } })

test('the DCS gets a record of each permanent logical slot and each failover slot, and of no other slot', () => {
  const unnamed = { dynamic: { slots: {} } }
  assert.equal(next(undefined, at(90))?.lsn, 90)
  assert.equal(next(undefined, at(90, { failover: true }), unnamed)?.failover, true)
  assert.equal(next(undefined, at(90), unnamed), undefined)
  assert.equal(next(BEFORE, at(90), unnamed)?.lsn, 90, 'it has lost its entry, and still exists')
  assert.equal(next(BEFORE, at(90), { dynamic: { slots: {}, ignore_slots: [{ name: 'l' }] } }), undefined)
  assert.equal(next(BEFORE, null, unnamed), undefined)
  assert.deepEqual(next(BEFORE, null, { inRecovery: true }), BEFORE)
})

test('a slot gap is recorded if a standby is promoted without the slot, or if a slot that is still configured is dropped', () => {
  assert.deepEqual(next(BEFORE, null)?.gap, { cause: 'missing', at: 100 })
  assert.equal(next({ ...BEFORE, failover: true }, null, { dynamic: { slots: {} } })?.gap?.cause, 'missing')
  assert.deepEqual(next(BEFORE, null, { timeline: 1 })?.gap, { cause: 'dropped', at: 500 })
  assert.equal(next({ ...BEFORE, plugin: 'former' }, null, { timeline: 1 }), undefined, 'its entry has changed')
  assert.equal(next({ ...BEFORE, failover: true }, null, { timeline: 1, dynamic: { slots: {} } }), undefined)
})

test('a change of the plugin that is undone before its slot was recorded opens a gap', () => {
  const replaced = at(300, { plugin: 'other' })
  assert.deepEqual(next(BEFORE, replaced, { timeline: 1 }), { ...BEFORE, gap: { cause: 'removed', at: 500 } })
  const dynamic = { slots: { l: { database: 'd', plugin: 'other' } } }
  assert.deepEqual(next(BEFORE, replaced, { timeline: 1, dynamic }), { ...BEFORE, plugin: 'other', lsn: 300 })
})

test('a slot that the promoted standby lacked gets a slot gap, even if its consumer has created it again since the promotion', () => {
  assert.equal(next(BEFORE, at(300), { had: {} })?.gap?.cause, 'missing')
  assert.equal(next(BEFORE, at(300), { had: { l: 'ready' } })?.gap, undefined, 'a copy that was read at once')
  assert.equal(next(next(BEFORE, null), at(300))?.gap?.cause, 'missing')
})

test('a slot gets a gap if its consumer was ahead of the promoted standby, and a later promotion does not close that gap', () => {
  const ahead = next({ ...BEFORE, lsn: lsn(101) }, at(90))
  assert.equal(ahead?.gap?.cause, 'ahead')
  assert.equal(next(ahead, at(90), { timeline: 3, had: { l: 'ready' } })?.gap?.cause, 'ahead')
  assert.equal(next({ ...BEFORE, lsn: lsn(100) }, at(90))?.gap, undefined)
})

test('a gap lasts through promotions until it is acknowledged, or a standby is promoted whose copy of the slot is from before the gap', () => {
  for (const gap of [next(BEFORE, null), next(BEFORE, at(80, { walStatus: 'lost' }), { timeline: 1 })]) {
    assert.match(gapText({ l: gap as SlotRecord }) ?? '', /edit-config -s acknowledged_slot_gaps\.l=0\/50$/)
    assert.deepEqual(next(gap, null, { timeline: 3 })?.gap, gap?.gap)
    assert.deepEqual(next(gap, at(900), { timeline: 3 })?.gap, gap?.gap)
    assert.deepEqual(next(gap, null, acknowledging('0/4F'))?.gap, gap?.gap)
    assert.equal(next(gap, null, acknowledging('0/50')), undefined)
    assert.equal(next(gap, at(80, { walStatus: 'lost' }), acknowledging('0/50')), undefined)
    assert.equal(next(gap, at(85), { timeline: 3 })?.gap, undefined)
  }
  assert.equal(next(undefined, at(81, { walStatus: 'lost' }), acknowledging('0/50'))?.gap?.cause, 'lost', 'a later one')
})

test('a slot record that cannot be read hides no other record, and a gap with an unknown cause is still a gap', () => {
  const good = { lsn: 80, timeline: 1, database: 'd', plugin: 'p' }
  const read = s.readFields(SlotRecords, { a: 5, "b'": good, c: { ...good, lsn: 'far' }, d: { ...good, gap: 'new' } })
  assert.deepEqual(read, { d: { ...BEFORE, gap: { cause: 'missing', at: 80 } } })
})

test('a demotion to a standby cluster opens a gap, which lasts until it is acknowledged', () => {
  const dynamic = { standby_cluster: { host: 'h' } }
  const demoted = { dynamic, inRecovery: true }
  const gap = next(BEFORE, null, demoted)
  assert.equal(gap?.gap?.cause, 'demoted')
  assert.match(gapText({ l: gap }) ?? '', /became a standby cluster/)
  assert.equal(next(BEFORE, null, { dynamic, timeline: 1 })?.gap?.cause, 'demoted', 'dropped before the stop')
  assert.equal(next(BEFORE, at(300, { synced: true }), demoted)?.gap?.cause, 'demoted', 'of the other cluster')
  assert.deepEqual(next(BEFORE, at(80), demoted), BEFORE, 'not dropped yet')
  assert.deepEqual(next(gap, null, { timeline: 3 })?.gap, gap?.gap, 'promoted again')
  const accepted = { ...demoted, dynamic: { ...dynamic, acknowledged_slot_gaps: { l: '0/50' } } }
  assert.equal(next(gap, null, accepted), undefined)
})
