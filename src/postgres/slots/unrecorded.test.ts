import assert from 'node:assert/strict'
import { test } from 'node:test'
import { printSlotRecords, SlotRecords } from '../../cluster/keys/logical-slots.ts'
import { memberDataFrom } from '../../cluster/keys/member.ts'
import { parseStatus } from '../../cluster/keys/status.ts'
import { version } from '../../cluster/keys/stored.ts'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import { problemText } from '../../cluster/reports/member-problem.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { SlotFact } from '../../ports/postgres-sql.ts'
import type { SlotSituation } from '../core/wanted-slots.ts'
import { gapProblem, slotRecords } from './gaps.ts'
import { isUnrecorded, withGapsOfReportedSlots, withPresumedSlots, withSlotsAtShutdown } from './unrecorded.ts'

function gapText(...records: Parameters<typeof gapProblem>): string | null {
  const problem = gapProblem(...records)
  return problem && problemText('slot_gap', problem)
}

const PERMANENT = { slots: { l: { database: 'd', plugin: 'p' } } }
const ledBy = (name: string) => ({ last_leader: { name, conn_url: 'c', api_url: 'a', version: '4', lease_ms: 1 } })

interface Given {
  readonly dynamic?: JsonObject
  readonly status?: JsonObject
  /** What the member named `other` publishes in the DCS. */
  readonly other?: JsonObject
  readonly dropped?: readonly string[]
  readonly slot?: Partial<SlotFact>
}

function situation({ dynamic = {}, status = ledBy('old'), other = {} }: Given, name = 'new'): SlotSituation {
  const view = {
    ...EMPTY_VIEW,
    members: [{ name: 'other', version: version('1'), session: null, data: memberDataFrom(other) }],
    status: parseStatus(
      { text: printJson({ optime: 120, ...status }), version: version('1'), session: null },
      undefined,
    ),
  }
  return { view, settings: clusterSettings(dynamic, DEFAULT_TIMING), name, tags: {}, role: 'replica', version: 170000 }
}

/** The slot records that the member `new` publishes after its promotion at position 100. */
function promoted(given: Given): SlotRecords {
  const now = situation(given)
  const presumed = withPresumedSlots(now.view.status.logicalSlots ?? {}, now, new Set(given.dropped))
  const slot = { name: 'l', type: 'logical', database: 'd', plugin: 'p', confirmedFlushLsn: 90, ...given.slot }
  const slots = given.slot ? [slot as SlotFact] : []
  const seen = { inRecovery: false, timeline: timeline(2), primaryLsn: lsn(500), replayedLsn: lsn(100), slots }
  const known = s.readFields(SlotRecords, printSlotRecords(presumed))
  const facts = { name: now.name, known, settings: now.settings, seen, beforePromotion: null }
  return s.readFields(
    SlotRecords,
    printSlotRecords(withGapsOfReportedSlots(slotRecords(facts), now.view.members, facts)),
  )
}

const gapOf = (given: Given) => promoted(given)['l']?.gap?.cause

test('a permanent slot that the DCS has no record of gets a gap if the promoted server lacks it, also when the last leader was Patroni', () => {
  assert.match(gapText(promoted({ dynamic: PERMANENT })) ?? '', /may have created it just before.*gaps\.l=0\/78$/)
  assert.equal(gapOf({ dynamic: PERMANENT, status: { slots: { l: 80 } } }), 'missing')
  assert.deepEqual(promoted({ dynamic: PERMANENT, slot: {} }), {
    l: { lsn: 90, timeline: 2, database: 'd', plugin: 'p', failover: false },
  })
})

test('a permanent slot that the DCS has no record of gets no gap at a promotion if no earlier primary of this cluster could have had it', () => {
  for (const given of [
    { dynamic: PERMANENT, status: {} },
    { dynamic: PERMANENT, status: ledBy('new') },
    { dynamic: { ...PERMANENT, postgresql: { use_slots: false } } },
    { dynamic: { slots: { l: { ...PERMANENT.slots.l, cluster_type: 'standby' } } } },
    { dynamic: { slots: { matriarch_upgrade_1: PERMANENT.slots.l } } },
  ])
    assert.deepEqual(promoted(given), {}, JSON.stringify(given))
})

test('after a clean shutdown a permanent slot gets a gap only if the last primary had it', async () => {
  const status = { last_leader: { ...ledBy('old').last_leader, slots_recorded: true }, shutdown_lsn: 120 }
  const gapAfter = async (hadIt: boolean) => {
    const left = await withSlotsAtShutdown(
      {},
      { ...situation({ dynamic: PERMANENT }, 'old'), role: 'primary' },
      async () => hadIt,
    )
    return gapOf({ dynamic: PERMANENT, status: { ...status, logical_slots: printSlotRecords(left) } })
  }
  assert.deepEqual([await gapAfter(false), await gapAfter(true)], [undefined, 'missing'])
  assert.equal(gapOf({ dynamic: PERMANENT, status, other: { logical_slots: { l: 'ready' } } }), 'missing')
})

test('the clean shutdown of a primary that has not recorded its slots, as up to release 5.5, rules out no permanent slot', () => {
  assert.equal(gapOf({ dynamic: PERMANENT, status: { ...ledBy('old'), shutdown_lsn: 120 } }), 'missing')
})

test('a failover slot that the DCS has no record of gets a gap if another standby has a copy and the promoted server has none, unless it was dropped on purpose', () => {
  const other = { logical_slots: { l: 'ready' } }
  assert.equal(gapOf({ other }), 'missing')
  assert.equal(gapOf({ other, slot: { failover: true, synced: true } }), undefined)
  assert.equal(gapOf({ other, dropped: ['l'] }), undefined)
})

test('if a former primary publishes that it had a slot which the DCS has no record of, that slot gets a gap, even if a new slot of the same name was created on the new primary', () => {
  const other = { unrecorded_slots: { l: 110 } }
  assert.deepEqual(promoted({ other })['l']?.gap, { cause: 'missing', at: 100 })
  assert.equal(gapOf({ other, slot: { failover: true, synced: false } }), 'missing')
  assert.equal(gapOf({ other, slot: { failover: true, synced: true } }), undefined, 'inherited')
  assert.equal(gapOf({ other, dynamic: { acknowledged_slot_gaps: { l: '0/6E' } } }), undefined)
})

test('a former primary keeps publishing that it had a failover slot until the DCS has a record of that slot or of its gap', () => {
  const record = { lsn: 90, timeline: 2, database: 'd', plugin: 'p', failover: true }
  const reports = (status: JsonObject): boolean => isUnrecorded(situation({ status }, 'old'), 'l', lsn(80))
  assert.equal(reports({}), true)
  assert.equal(reports({ logical_slots: { l: { ...record, origin: 'new' } } }), true)
  assert.equal(reports({ logical_slots: { l: { ...record, origin: 'new', gap: 'missing' } } }), false)
  assert.equal(reports({ logical_slots: { l: { ...record, origin: 'old' } } }), false)
  assert.equal(reports({ logical_slots: { l: record } }), false)
  assert.equal(reports({ slots: { l: 90 } }), false, "Patroni's leader has it")
})
