import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import { problemText } from '../../cluster/reports/member-problem.ts'
import { invalidSettings, invalidSettingText } from '../../cluster/settings/setting-table.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Instant } from '../../cluster/time.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import {
  freeSpaceThreshold,
  holderName,
  isObsoleteSegment,
  isWalRetentionStuck,
  judgeWalSpace,
  type WalFacts,
} from './verdict.ts'
import { type RetainingSlot, readWalUsers, Standstills } from './wal-users.ts'

const MB = 2 ** 20
const SEGMENT = 16 * MB
const END = 100 * SEGMENT

interface Case {
  readonly dynamic?: JsonObject
  readonly slot?: Partial<RetainingSlot>
  readonly voters?: readonly string[]
  readonly freeMb?: number
  readonly recycled?: number
  readonly unarchived?: number
  readonly still?: { readonly ms: number; readonly bytes: number }
}

/** By default the disk has 2 GB with 100 MB free, and the slot of the absent member n3 retains 1600 MB of WAL. */
function facts({ dynamic = {}, slot, voters, freeMb = 100, recycled = 0, unarchived, still }: Case = {}): WalFacts {
  const flags = { isActive: false, isManagedByPostgres: false, isAwaited: false }
  const held: RetainingSlot = { name: 'n3', type: 'physical', position: lsn(0), ...flags, ...slot }
  const segments = Array.from({ length: 101 + recycled }, (_, i) => i * SEGMENT)
  const end = lsn(END)
  return {
    view: {
      ...EMPTY_VIEW,
      status: { ...EMPTY_VIEW.status, retainSlots: ['n3'] },
      sync: { ...EMPTY_VIEW.sync, leader: voters ? 'n1' : null, voters: voters ?? [] },
    },
    settings: clusterSettings(dynamic, DEFAULT_TIMING),
    disk: { freeBytes: freeMb * MB, totalBytes: 2000 * MB, segmentBytes: SEGMENT, segments },
    users: {
      inRecovery: false,
      end,
      replayed: end,
      redo: end,
      redoTimeline: 2,
      keepBytes: 0,
      archives: true,
      archivesAsStandby: false,
      slots: [held],
    },
    unarchived: unarchived ?? null,
    standstills: new Map([[held.name, still ?? { ms: 60_000, bytes: 0 }]]),
  }
}

const givenUp = (given: Case): readonly string[] => judgeWalSpace(facts(given)).giveUp.map(({ slot }) => slot.name)

test('when the WAL disk is nearly full, the slot of a member is given up once it has stood still for a long time or during a large amount of new WAL', () => {
  assert.deepEqual(givenUp({}), ['n3'])
  assert.deepEqual(givenUp({ still: { ms: 1000, bytes: 100 * MB }, slot: { isActive: true } }), ['n3'])
  assert.deepEqual(givenUp({ freeMb: 500, dynamic: { min_free_wal_space: '600MB' } }), ['n3'])
})

test("a consumer's slot crowds the disk also behind an older slot, which is not given up while that one stays", () => {
  const crowding = (given: Case): string | null => {
    const { users, ...rest } = facts(given)
    const own = users.slots.map((slot) => ({ ...slot, name: 'own', type: 'logical', position: lsn(SEGMENT) }) as const)
    const verdict = judgeWalSpace({ ...rest, users: { ...users, slots: [...users.slots, ...own] } })
    assert.deepEqual(verdict.giveUp, [])
    return verdict.crowdingSlot
  }
  assert.equal(crowding({}), 'own')
  assert.equal(crowding({ dynamic: { slots: { n3: { expendable: true } } } }), 'own')
  assert.equal(crowding({ freeMb: 1590 }), null, 'the disk has room')
  assert.equal(crowding({ unarchived: 0 }), null, 'its drop would free nothing')
})

const KEPT: Readonly<Record<string, Case>> = {
  'the disk has enough free space': { freeMb: 201 },
  'recycled segments make up for the missing free space': { recycled: 7 },
  'its member makes progress': { still: { ms: 1000, bytes: SEGMENT } },
  'the sync key names its absent member': { voters: ['n2', 'N3'] },
  'the primary waits for its standby': { slot: { isAwaited: true } },
  'it is expendable and synchronous': { voters: ['n3'], dynamic: { slots: { n3: { expendable: true } } } },
  'give_up_member_slots is off': { dynamic: { give_up_member_slots: false } },
  'the cluster is paused': { dynamic: { pause: true } },
  'it is expendable in a pause': { dynamic: { pause: true, slots: { n3: { expendable: true } } } },
  'it is permanent': { dynamic: { slots: { n3: null } } },
  'expendable is mistyped': { dynamic: { slots: { n3: { expendable: 'ture' } } } },
  'the section slots is malformed': { dynamic: { slots: 'n3' } },
  'ignore_slots matches it': { dynamic: { ignore_slots: [{ name: 'n3' }] } },
  'it belongs to no member and is not configured': { slot: { name: 'other' } },
  'it is a logical slot with the name of a member': { slot: { type: 'logical' } },
  'it is temporary': { slot: { isManagedByPostgres: true } },
  'the archiver needs nearly the same WAL': { unarchived: 3 * SEGMENT },
  'it retains little WAL, and other data fill the disk': { slot: { position: lsn(END - 4 * SEGMENT) } },
}
for (const [why, given] of Object.entries(KEPT))
  test(`a slot that retains WAL is not given up if ${why}`, () => assert.deepEqual(givenUp(given), []))

test('an expendable slot is given up even if its consumer makes progress, and even with give_up_member_slots off', () => {
  const dynamic = { give_up_member_slots: false, slots: { cdc: { expendable: true } } }
  const slot = { name: 'cdc', type: 'logical', isActive: true } as const
  assert.deepEqual(givenUp({ dynamic, slot, still: { ms: 0, bytes: 0 } }), ['cdc'])
})

test('the slot or archiver that retains the oldest WAL is reported once that WAL takes a third of the space available for WAL', () => {
  const named = (given: Case): string | null => {
    const { holder, isFilling } = judgeWalSpace(facts(given))
    return holder && isFilling ? holderName(holder) : null
  }
  assert.deepEqual(
    [named({ freeMb: 3300 }), named({ freeMb: 3200 }), named({ unarchived: 0, slot: { position: lsn(SEGMENT) } })],
    [null, 'slot n3', 'the archiver'],
  )
})

test('a checkpoint is forced only if the disk is nearly full and the checkpoint can remove WAL', () => {
  const needs = (given: Case): boolean => judgeWalSpace(facts(given)).needsCheckpoint
  const slot = { position: lsn(END) }
  assert.deepEqual(
    [needs({ slot }), needs({}), needs({ slot, unarchived: 0 }), needs({ slot, freeMb: 500 })],
    [true, false, false, false],
  )
})

test('the reserve is not spent while the archiver or a permanent slot retains WAL, even if something else retains older WAL', () => {
  const cases: readonly Case[] = [
    { unarchived: SEGMENT },
    { dynamic: { slots: { n3: null } } },
    { unarchived: END - SEGMENT },
    { dynamic: { slots: { n3: { expendable: true } } } },
    { voters: ['n3'] },
  ]
  assert.deepEqual(cases.map(facts).map(isWalRetentionStuck), [true, true, false, false, false])
})

test('a min_free_wal_space that is too small or too large for the disk is refused, and the message names the minimum', () => {
  const { disk } = facts()
  assert.deepEqual(freeSpaceThreshold(null, disk), { bytes: 200 * MB, refusal: null })
  assert.match(
    problemText('wal_threshold_refused', freeSpaceThreshold(1001 * MB, disk).refusal ?? assert.fail()),
    /200MB is in force; expected: at least 128MB .* at most 1000MB/,
  )
  assert.equal(freeSpaceThreshold(200 * MB, { ...disk, segmentBytes: 64 * MB }).refusal?.minimum, 512 * MB)
  for (const value of ['127MB', 0, -1, '10%', false])
    assert.match(invalidSettings({ min_free_wal_space: value }).map(invalidSettingText).join(), /at least 128MB/)
})

test('a slot does not count as making progress if its position moves backwards, or if the agent itself has advanced it', () => {
  const standstills = new Standstills()
  const stillMs = (position: number, at: number): number | undefined =>
    standstills.sample(facts({ slot: { position: lsn(position) } }).users, at as Instant).get('n3')?.ms
  assert.deepEqual([stillMs(50, 0), stillMs(40, 10)], [0, 10])
  standstills.recordAgentAdvance('n3', 90)
  assert.deepEqual([stillMs(90, 20), stillMs(91, 30)], [20, 0])
})

test('commits or logical consumers are taken to wait for the standby of a slot if that standby is synchronous, or is named in synchronous_standby_names, or if synchronized_standby_slots names the slot', () => {
  const slots = ['db_2', 'cdc_guard', 'star', 'other'].map((name) => ({
    slot_name: name,
    restart_lsn: '0/1',
    synchronous: name === 'star',
  }))
  const users = readWalUsers({ in_recovery: false, standby_names: 'ANY 1 ("DB-2")', standby_slots: 'cdc_guard', slots })
  assert.deepEqual(
    users.slots.map(({ isAwaited }) => isAwaited),
    [true, true, true, false],
  )
})

test("with synchronous_standby_names = '*', commits are taken to wait for the standby of every physical slot until one standby is synchronous", () => {
  const awaited = (synchronous: boolean): readonly boolean[] => {
    const slots = [
      { slot_name: 'n2', restart_lsn: '0/1', synchronous },
      { slot_name: 'n3', restart_lsn: '0/1' },
      { slot_name: 'cdc', restart_lsn: '0/1', slot_type: 'logical' },
    ]
    return readWalUsers({ in_recovery: false, standby_names: '*', slots }).slots.map(({ isAwaited }) => isAwaited)
  }
  assert.deepEqual(awaited(false), [true, true, false])
  assert.deepEqual(awaited(true), [true, false, false])
})

test('a former primary that does not archive as a standby gets no forced restartpoint, because a restartpoint would remove its unarchived WAL', () => {
  const needs = (archivesAsStandby: boolean): boolean => {
    const given = facts({ slot: { position: lsn(END) }, unarchived: 50 * SEGMENT })
    return judgeWalSpace({ ...given, users: { ...given.users, inRecovery: true, archivesAsStandby } }).needsCheckpoint
  }
  assert.deepEqual([needs(false), needs(true)], [false, true])
})

test('wal_keep_size is blamed for a full disk only if its WAL takes a good part of that disk', () => {
  const full = facts({ freeMb: 0 })
  const isBlamed = (mb: number): boolean =>
    judgeWalSpace({ ...full, users: { ...full.users, slots: [], keepBytes: mb * MB } }).isFilling
  assert.deepEqual([isBlamed(128), isBlamed(1024)], [false, true])
})

test("a former primary's segment is obsolete only behind a restartpoint on a later timeline, and behind every slot", () => {
  const withSlot = facts({ slot: { position: lsn(3 * SEGMENT + 1) } })
  const obsolete = (given: WalFacts, ...names: string[]) => names.map((name) => isObsoleteSegment(name, given))
  assert.deepEqual(obsolete(withSlot, '000000010000000000000002', '000000010000000000000003'), [true, false])
  assert.deepEqual(obsolete(withSlot, '000000020000000000000002'), [false])
  const without = { ...withSlot, users: { ...withSlot.users, slots: [] } }
  assert.deepEqual(obsolete(without, '000000010000000000000063', '000000010000000000000064'), [true, false])
})
