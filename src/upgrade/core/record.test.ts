import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import {
  isOpen,
  moveBegun,
  moveCalledOff,
  moveDone,
  parseUpgradePointer,
  parseUpgradeRecord,
  printUpgradeRecord,
  type Side,
  type UpgradeRecord,
} from './record.ts'

const RECORD: UpgradeRecord = {
  peer: 'orders-17',
  step: 1,
  clients: 'old',
  isMoving: false,
  slots: { app: 'matriarch_upgrade_1' },
  isFinished: false,
}

test('an upgrade record is read as it was written, and anything else is ignored', () => {
  for (const record of [RECORD, moveBegun(RECORD), { ...moveDone(moveBegun(RECORD)), isFinished: true }])
    assert.deepEqual(parseUpgradeRecord(printUpgradeRecord(record)), record)
  const document = printUpgradeRecord(RECORD)
  for (const wrong of [
    null,
    [],
    'x',
    { ...document, clients: 'both' },
    { ...document, step: 'x' },
    { ...document, peer: 'a/b' },
    { ...document, slots: { app: "'; DROP TABLE orders; --" } },
    { ...document, slots: { app: 'debezium' } },
  ])
    assert.equal(parseUpgradeRecord(wrong), null)
  assert.deepEqual(parseUpgradePointer({ of: 'orders' }), { of: 'orders', finishedAt: null })
  assert.equal(parseUpgradePointer({ of: '../other' }), null)
})

/** Models a server that refuses an upgrade record whose `step` is lower than one that it has already seen (`side.ts`). */
interface ModelSide {
  step: number
  isOpen: boolean
}

/**
 * Each actor reads the upgrade record at some time, and may act on it much later. `tool` is matriarchctl, which always does the next step of a
 * cutover or rollback.
 */
type Act = readonly [who: 'tool' | 'old' | 'new', what: 'read' | 'act' | 'call off']

const WHO = fc.constantFrom('tool' as const, 'tool' as const, 'old' as const, 'new' as const)
const WHAT = fc.constantFrom('read' as const, 'act' as const, 'act' as const, 'act' as const, 'call off' as const)
const acts: fc.Arbitrary<readonly Act[]> = fc.array(fc.tuple(WHO, WHAT), { minLength: 20, maxLength: 60 })

test('property: however matriarchctl and the agents are delayed or interrupted, the two clusters never accept clients at once, and exactly one does in the end', () => {
  fc.assert(
    fc.property(acts, (plan) => {
      let stored = RECORD
      const servers: Record<Side, ModelSide> = { old: { step: 1, isOpen: true }, new: { step: 1, isOpen: false } }
      const known = { tool: RECORD, old: RECORD, new: RECORD }
      /** Stores `next` only if the stored record is still the one that `who` last read, as a compare-and-set in the DCS does. */
      const write = (who: keyof typeof known, next: UpgradeRecord): void => {
        if (stored.step === known[who].step) stored = next
        known[who] = stored
      }
      const apply = (side: Side, record: UpgradeRecord): void => {
        if (record.step < servers[side].step) return
        servers[side] = { step: record.step, isOpen: isOpen(record, side) }
      }
      for (const [who, what] of plan) {
        const record = known[who]
        const isTold = servers.old.step === record.step && servers.new.step === record.step
        if (what === 'read') known[who] = stored
        else if (what === 'call off') {
          if (record.isMoving) write(who, moveCalledOff(record))
        } else if (who !== 'tool') apply(who, record)
        else if (!isTold) for (const side of ['old', 'new'] as const) apply(side, record)
        else write(who, record.isMoving ? moveDone(record) : moveBegun(record))
        assert.ok(!(servers.old.isOpen && servers.new.isOpen), 'both sides are open')
      }
      if (stored.isMoving) stored = moveCalledOff(stored)
      for (const side of ['old', 'new'] as const) apply(side, stored)
      assert.equal(Number(servers.old.isOpen) + Number(servers.new.isOpen), 1)
    }),
    { numRuns: 2000 },
  )
})
