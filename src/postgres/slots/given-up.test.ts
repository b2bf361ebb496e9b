import assert from 'node:assert/strict'
import { test } from 'node:test'
import { printSlotRecords, SlotRecords } from '../../cluster/keys/logical-slots.ts'
import { problemText } from '../../cluster/reports/member-problem.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import * as s from '../../cluster/text/schema.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { SlotFact } from '../../ports/postgres-sql.ts'
import { gapProblem, slotRecords, withGapsOfGivenUpSlots } from './gaps.ts'

function gapText(...records: Parameters<typeof gapProblem>): string | null {
  const problem = gapProblem(...records)
  return problem && problemText('slot_gap', problem)
}

const BASE = {
  name: 's',
  active: false,
  restartLsn: lsn(16),
  xmin: null,
  catalogXmin: null,
  failover: false,
  synced: false,
}
const PHYSICAL: SlotFact = { ...BASE, type: 'physical', database: null, plugin: null, confirmedFlushLsn: null }
const LOGICAL: SlotFact = { ...BASE, type: 'logical', database: 'd', plugin: 'p', confirmedFlushLsn: lsn(32) }

/** Runs one cycle of the primary. The slot records go through the form in which the DCS stores them. */
function cycle(
  known: SlotRecords,
  slot: SlotFact,
  more: { slotsToGiveUp?: true; dropped?: true; ack?: string },
): SlotRecords {
  const entry = { type: slot.type, database: slot.database, plugin: slot.plugin, expendable: true }
  const settings = clusterSettings(
    { slots: { s: entry }, acknowledged_slot_gaps: { s: more.ack ?? null } },
    DEFAULT_TIMING,
  )
  const seen = { inRecovery: false, timeline: timeline(1), primaryLsn: lsn(900), replayedLsn: lsn(0), slots: [slot] }
  const records = slotRecords({ name: 'n1', known, settings, seen, beforePromotion: null })
  const givenUp = {
    slotsToGiveUp: more.slotsToGiveUp ? ['s'] : [],
    crowdingSlot: null,
    dropped: new Map(more.dropped ? [['s', lsn(950)]] : []),
  }
  return s.readFields(SlotRecords, printSlotRecords(withGapsOfGivenUpSlots(records, givenUp, settings, seen)))
}

test('the gap that is recorded before an expendable logical slot is dropped is withdrawn only if the slot is not dropped after all', () => {
  const opened = cycle({}, LOGICAL, { slotsToGiveUp: true })
  assert.match(String(gapText(opened)), /^Logical slot s has a gap at 0\/20: it is expendable/)
  assert.equal(gapText(cycle(opened, LOGICAL, {})), null)
  assert.deepEqual(cycle(opened, LOGICAL, { dropped: true }), opened)
  assert.deepEqual(cycle(opened, { ...LOGICAL, restartLsn: lsn(960), confirmedFlushLsn: lsn(970) }, {}), opened)
})

test('the gap of an expendable physical slot stays until it is acknowledged, and a later gap of that slot is reported again', () => {
  const opened = cycle({}, PHYSICAL, { slotsToGiveUp: true })
  const advanced = { ...PHYSICAL, restartLsn: lsn(512) }
  assert.match(String(gapText(cycle(opened, advanced, {}))), /^Physical slot s has a gap at 0\/10/)
  assert.deepEqual(cycle(opened, advanced, { ack: '0/10' }), {})
  assert.match(String(gapText(cycle({}, advanced, { ack: '0/10', slotsToGiveUp: true }))), /gap at 0\/200/)
})
