import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Role } from '../../cluster/instance.ts'
import type { SlotRecord, SlotRecords } from '../../cluster/keys/logical-slots.ts'
import { type Member, memberDataFrom } from '../../cluster/keys/member.ts'
import { NO_STATUS, withSlotRecords } from '../../cluster/keys/status.ts'
import { version } from '../../cluster/keys/stored.ts'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Observation, SlotFact } from '../../ports/postgres-sql.ts'
import { needsFeedback, type SlotSituation, topOfChain, wantedSlots } from '../core/wanted-slots.ts'
import { mustDisableSlotSync } from './failover-slots.ts'
import { planSlots } from './plan.ts'
import { UnmanagedSlots } from './unmanaged.ts'

interface Given {
  readonly me?: string
  readonly role?: Role
  readonly leader?: string | null
  /** For each member's name: its tags, and what else it publishes. */
  readonly members?: Readonly<Record<string, JsonObject>>
  readonly published?: Readonly<Record<string, number>>
  readonly records?: SlotRecords
  /** Slots that the agent has seen recorded in the DCS. */
  readonly recorded?: readonly string[]
  readonly retained?: readonly string[]
  readonly dynamic?: JsonObject
  readonly keepsAll?: boolean
  readonly broken?: readonly string[]
  readonly version?: number
}

/** A cluster of three members that node-1 leads, by default as node-1 sees it. */
function situation(given: Given = {}): SlotSituation {
  const { me = 'node-1', leader = 'node-1', members = { 'node-1': {}, 'node-2': {}, 'node-3': {} } } = given
  const all = Object.entries(members).map(([name, { tags = {}, ...data }]): Member => {
    const published = memberDataFrom({ version: '4.1.0', ...data, tags })
    return { name, version: version('1'), session: null, data: published }
  })
  return {
    view: {
      ...EMPTY_VIEW,
      leader: leader === null ? null : { name: leader, version: version('1'), session: null },
      members: all,
      status: {
        ...NO_STATUS,
        slots: (given.published ?? null) as never,
        retainSlots: given.retained ?? [],
        ...withSlotRecords(given.records),
      },
    },
    settings: clusterSettings(given.dynamic ?? {}, DEFAULT_TIMING),
    name: me,
    tags: all.find((one) => one.name === me)?.data.tags ?? {},
    role: given.role ?? (me === leader ? 'primary' : 'replica'),
    version: given.version ?? 150000,
  }
}

const wanted = (given: Given = {}) => Object.fromEntries(wantedSlots(situation(given)).slots)
const names = (given: Given = {}) => Object.keys(wanted(given))
const OFF = { member_slots_ttl: 0 }
const tagged = (tags: JsonObject) => ({ tags })

test('7.3 every member keeps a slot for every other member, and expects it to be active only if that member streams from it', () => {
  const flags = (given: Given) =>
    Object.values(wanted(given)).map((slot) => [slot.name, slot.kind === 'physical' && slot.expectedActive])
  assert.deepEqual(flags({}), [
    ['node_2', true],
    ['node_3', true],
  ])
  assert.deepEqual(flags({ me: 'node-2' }), [
    ['node_1', false],
    ['node_3', false],
  ])
  const cascade = { 'node-1': {}, 'node-2': {}, 'node-3': tagged({ replicatefrom: 'node-2' }) }
  assert.deepEqual(flags({ members: cascade }), [
    ['node_2', true],
    ['node_3', false],
  ])
  assert.deepEqual(flags({ members: cascade, me: 'node-2' }), [
    ['node_1', false],
    ['node_3', true],
  ])
  const lost = { 'node-1': {}, 'node-3': tagged({ replicatefrom: 'gone' }) }
  assert.deepEqual(flags({ members: lost }), [['node_3', true]])
})

test('7.3 if slots are not retained for absent members, a member keeps slots only for the members that stream from it', () => {
  assert.deepEqual(names({ dynamic: OFF }), ['node_2', 'node_3'])
  assert.deepEqual(names({ me: 'node-2', dynamic: OFF }), [])
  const members = {
    'node-1': tagged({ replicatefrom: 'node-2' }),
    'node-2': {},
    'node-3': tagged({ replicatefrom: 'node-2' }),
  }
  assert.deepEqual(names({ me: 'node-2', members, dynamic: OFF }), ['node_3'], 'not for the leader')
})

test('7.3 a member with the tag nostream gets no slot, and with use_slots off no member gets one', () => {
  assert.deepEqual(names({ members: { 'node-1': {}, 'node-2': tagged({ nostream: true }) } }), [])
  assert.deepEqual(names({ dynamic: { postgresql: { use_slots: false } } }), [])
})

test('7.3 a member with the tag nofailover keeps slots only for the members that stream from it', () => {
  const members = {
    'node-1': {},
    'node-2': tagged({ nofailover: true }),
    'node-3': tagged({ replicatefrom: 'node-2' }),
    'node-4': {},
  }
  const given = { me: 'node-2', members, retained: ['gone'], dynamic: { slots: { p: {} } } }
  assert.deepEqual(names(given), ['node_3'])
})

test("7.3 a member's slot is advanced to the position that the leader publishes, or to the member's own later position if that member cascades or the leader's agent is older than version 4", () => {
  const lsn = (given: Given) => wanted({ me: 'node-2', published: { node_3: 100 }, ...given })['node_3']?.lsn
  const third = { xlog_location: 200 }
  assert.equal(lsn({ members: { 'node-1': {}, 'node-2': {}, 'node-3': third } }), 100)
  assert.equal(
    lsn({ members: { 'node-1': {}, 'node-2': {}, 'node-3': { ...third, ...tagged({ replicatefrom: 'x' }) } } }),
    200,
  )
  assert.equal(lsn({ members: { 'node-1': { version: '3.3.0' }, 'node-2': {}, 'node-3': third } }), 200)
  assert.equal(lsn({ published: {} }), null)
})

test('7.3 the slot of an absent member is retained but has no position to advance to, and no member retains a slot for itself', () => {
  const slots = wanted({ retained: ['node_1', 'node_2', 'node_9'] })
  assert.deepEqual(Object.keys(slots), ['node_2', 'node_3', 'node_9'])
  assert.deepEqual(slots['node_9'], { kind: 'physical', name: 'node_9', expectedActive: null, lsn: null })
})

test('7.1 two members whose names give the same slot name are reported as an error, and that slot is kept once', () => {
  const found = wantedSlots(situation({ members: { 'node-1': {}, 'a-b': {}, 'a.b': {} } }))
  assert.deepEqual([...found.slots.keys()], ['a_b'])
  assert.deepEqual(found.errors, [
    'The names a-b, a.b all give the slot name a_b, and only one member can use a slot. Rename the others',
  ])
})

const LOGICAL = { database: 'd', plugin: 'p' }

test('7.3 an entry in slots is a logical slot if it has database and plugin, a physical slot if it is empty or a plain mapping, and is ignored with an error if it is invalid', () => {
  const slots = {
    a: 0,
    b: null,
    c: {},
    d: { type: 'physical' },
    l: LOGICAL,
    m: { type: 'logical', ...LOGICAL },
    'X-Y': 0,
    z: { type: 'odd' },
    y: { type: 'logical' },
  }
  const found = wantedSlots(situation({ members: { 'node-1': {} }, dynamic: { slots } }))
  assert.deepEqual(
    [...found.slots.values()].map(({ name, kind }) => `${name} ${kind}`),
    ['a physical', 'b physical', 'c physical', 'd physical', 'l logical', 'm logical'],
  )
  assert.deepEqual(found.errors, [
    "Slot 'X-Y' in slots is ignored: a name has 1 to 63 lower-case letters, digits or underscores",
    "Slot 'z' in slots is ignored: expected type physical, or logical with database and plugin, but got {'type': 'odd'}",
    "Slot 'y' in slots is ignored: expected type physical, or logical with database and plugin, but got {'type': 'logical'}",
  ])
})

test('7.3 a permanent slot with the name of a member counts as the slot of that member, so the member itself does not keep it', () => {
  const dynamic = { slots: { node_1: 0, node_2: 0, node_3: LOGICAL } }
  const found = wantedSlots(situation({ dynamic }))
  assert.deepEqual([...found.slots.keys()], ['node_2', 'node_3'])
  assert.equal(found.errors.length, 1)
})

test('7.3 a standby cluster has only physical permanent slots, and each kind of cluster only those for its cluster_type', () => {
  const slots = {
    a: 0,
    l: LOGICAL,
    s: { type: 'physical', cluster_type: 'standby' },
    p: { type: 'physical', cluster_type: 'primary' },
  }
  const members = { 'node-1': {} }
  assert.deepEqual(names({ members, dynamic: { slots } }), ['a', 'l', 'p'])
  assert.deepEqual(names({ members, role: 'standby_leader', dynamic: { slots, standby_cluster: { host: 'h' } } }), [
    'a',
    's',
  ])
})

test('7.3 a replica whose replicatefrom chain ends at a nostream member, or forms a circle, gets no logical slots', () => {
  const dynamic = { slots: { l: LOGICAL, a: 0 } }
  const chain = { 'node-1': {}, 'node-2': tagged({ replicatefrom: 'node-3' }), 'node-3': tagged({ nostream: true }) }
  assert.deepEqual(names({ me: 'node-2', members: chain, dynamic }), ['node_1', 'a'])
  const circle = {
    'node-1': {},
    'node-2': tagged({ replicatefrom: 'node-3' }),
    'node-3': tagged({ replicatefrom: 'node-2' }),
  }
  assert.deepEqual(names({ me: 'node-2', members: circle, dynamic }), ['node_1', 'node_3', 'a'])
})

test('the catalog rows of a cascading replica are retained by the slot of that member of its chain which streams directly from the primary', () => {
  const members = {
    'node-1': {},
    'node-2': tagged({ replicatefrom: 'node-3' }),
    'node-3': tagged({ replicatefrom: 'node-1' }),
  }
  assert.equal(topOfChain(situation({ me: 'node-2', members })), 'node-3')
  assert.equal(topOfChain(situation({ me: 'node-3', members })), 'node-3')
})

test('7.8 hot_standby_feedback is forced on a standby that keeps copies of logical slots, and on the standbys that it cascades from', () => {
  const dynamic = { slots: { l: LOGICAL } }
  assert.equal(needsFeedback(situation({ me: 'node-2', dynamic })), true)
  assert.equal(needsFeedback(situation({ me: 'node-2', dynamic: { slots: { a: 0 } } })), false)
  assert.equal(
    needsFeedback(situation({ me: 'node-2', dynamic: { ...dynamic, standby_cluster: { host: 'h' } } })),
    false,
  )
  const members = {
    'node-1': {},
    'node-2': tagged({ nofailover: true }),
    'node-3': tagged({ replicatefrom: 'node-2' }),
  }
  assert.equal(needsFeedback(situation({ me: 'node-2', members, dynamic })), true, 'for node-3')
  assert.equal(
    needsFeedback(
      situation({ me: 'node-3', members: { ...members, 'node-3': tagged({ nofailover: true }) }, dynamic }),
    ),
    false,
  )
})

// -- the planned steps

function fact(name: string, more: Partial<SlotFact> = {}): SlotFact {
  return {
    name,
    type: 'physical',
    database: null,
    plugin: null,
    active: false,
    restartLsn: 50 as Lsn,
    confirmedFlushLsn: null,
    xmin: null,
    catalogXmin: null,
    failover: false,
    synced: false,
    walStatus: 'reserved',
    ...more,
  }
}

const logical = (name: string, more: Partial<SlotFact> = {}) =>
  fact(name, { type: 'logical', database: 'd', plugin: 'p', confirmedFlushLsn: 50 as Lsn, ...more })

function plan(slots: readonly SlotFact[], given: Given = {}, seen: Partial<Observation> = {}) {
  const where = situation(given)
  const inRecovery = where.role === 'replica' || where.role === 'standby_leader'
  const observation = {
    inRecovery,
    slots,
    primaryLsn: inRecovery ? 0 : 1000,
    replayedLsn: inRecovery ? 1000 : 0,
    ...seen,
  } as Observation
  const records = given.records ?? {}
  return planSlots({
    situation: where,
    wanted: wantedSlots(where).slots,
    observation,
    records,
    recorded: new Set(given.recorded),
    unmanaged: { removed: new Set(given.recorded), spared: new Map(), expired: [] },
    keepsAll: given.keepsAll ?? false,
    broken: given.broken ?? [],
  }).map((step) => {
    const name = step.kind === 'create-logical' ? step.slot.name : step.name
    return 'lsn' in step ? `${step.kind} ${name} ${step.lsn}` : `${step.kind} ${name}`
  })
}

const TWO = { 'node-1': {}, 'node-2': {} }

test('7.4 no step is planned if exactly the wanted slots exist', () => {
  assert.deepEqual(plan([fact('node_2', { active: true }), fact('node_3')]), [])
})

test('7.4 missing slots are created, and unknown slots are dropped unless they are in use', () => {
  assert.deepEqual(plan([fact('a'), fact('b', { active: true })], { members: TWO }), [
    'drop a',
    'leave-active b',
    'create-physical node_2',
  ])
})

test('while the DCS state may be partial or outdated, no slot is dropped or recreated, but missing slots are still created', () => {
  const members = { 'node-1': {}, 'node-2': {}, 'node-3': tagged({ replicatefrom: 'node-2' }) }
  const slots = [fact('absent'), logical('removed'), fact('node_3', { xmin: '7' })]
  const given = { members, recorded: ['removed'] }
  const drops = plan(slots, given).filter((step) => step.startsWith('drop'))
  assert.deepEqual(drops, ['drop absent', 'drop removed', 'drop node_3'])
  assert.deepEqual(plan(slots, { ...given, keepsAll: true }), ['create-physical node_2'])
})

test('a slot whose WAL is gone is replaced even while the DCS state may be outdated, except for a logical slot on the primary', () => {
  const lost = { walStatus: 'lost' } as const
  const primary = { members: TWO, keepsAll: true, recorded: ['removed'] }
  assert.deepEqual(plan([fact('node_2', lost), logical('removed', lost)], primary), [
    'drop node_2',
    'create-physical node_2',
  ])
  const dynamic = { slots: { l: LOGICAL } }
  const standby = { ...primary, me: 'node-2', role: 'replica', dynamic, published: { l: 900 } } as const
  const ofCopy = (copy: SlotFact, broken: readonly string[]): readonly string[] =>
    plan([copy], { ...standby, broken }).filter((step) => step.endsWith(' l'))
  assert.deepEqual(ofCopy(logical('l'), ['l']), ['drop l', 'copy-logical l'])
  assert.deepEqual(ofCopy(logical('l', lost), []), ['drop l', 'copy-logical l'])
  assert.deepEqual(ofCopy(logical('l'), []), [])
})

test('7.4 the agent drops no slot in a pause, no ignored slot, and none that the server manages', () => {
  const members = { 'node-1': {} }
  assert.deepEqual(plan([fact('a')], { members, dynamic: { pause: true } }), [])
  assert.deepEqual(plan([fact('a')], { members, dynamic: { ignore_slots: [{ name: 'a', type: 'logical' }] } }), [
    'drop a',
  ])
  assert.deepEqual(plan([fact('a')], { members, dynamic: { ignore_slots: [{ type: 'physical' }] } }), [])
  assert.deepEqual(plan([logical('l')], { members, dynamic: { ignore_slots: [{ database: 'd', plugin: 'p' }] } }), [])
  const failover = { members, version: 170000 }
  assert.deepEqual(
    plan([logical('l', { failover: true }), logical('m', { failover: true, synced: true })], failover),
    [],
  )
})

const record = (more: Partial<SlotRecord> = {}): SlotRecord => ({
  lsn: 80 as Lsn,
  timeline: timeline(2),
  database: 'd',
  plugin: 'p',
  failover: true,
  ...more,
})
const MISSING = { cause: 'missing', at: 90 as Lsn } as const
const PROMOTED = { 'node-1': { role: 'primary', timeline: 2, logical_slots: {} }, 'node-2': {} }
const FORMER = { me: 'node-2', members: PROMOTED, version: 170000 }

test('7.4 17+: a former primary keeps and advances its failover slot, but drops it if PostgreSQL has to synchronize another failover slot', () => {
  const own = [fact('node_1'), logical('l', { failover: true })]
  assert.deepEqual(plan(own, { ...FORMER, records: { l: record() } }), ['advance-logical l 80'])
  assert.deepEqual(plan(own, { ...FORMER, records: { l: record(), m: record() } }), ['drop l'])
  assert.deepEqual(plan(own, { ...FORMER, records: { l: record({ database: 'other' }) } }), ['drop l'])
  const synced = [fact('node_1'), logical('l', { failover: true, synced: true })]
  assert.deepEqual(plan(synced, { ...FORMER, records: { l: record(), m: record() } }), [])
})

test('7.4 17+: a former primary does not drop its failover slot while the new primary may lack that slot', () => {
  const own = [fact('node_1'), logical('l', { failover: true })]
  assert.deepEqual(plan(own, FORMER), [], 'the primary has never heard of it')
  assert.deepEqual(plan(own, { ...FORMER, records: { l: record({ gap: MISSING }), m: record() } }), [])
  const before = record({ timeline: timeline(1) })
  assert.deepEqual(plan(own, { ...FORMER, records: { l: before, m: record() } }), [], 'not judged since the promotion')
  assert.deepEqual(plan(own, { ...FORMER, recorded: ['l'] }), ['drop l'], 'dropped on the primary')
  const patroni = { ...FORMER, recorded: ['l'], members: { ...TWO, 'node-1': { role: 'primary' } } }
  assert.deepEqual(plan(own, patroni), [])
  assert.deepEqual(plan(own, { ...patroni, published: { l: 80 } }), ['drop l'])
})

test('7.4 17+: sync_replication_slots is kept off on a primary with a failover slot, and on a standby whose failover slot is no synchronized copy, has a gap, or is recorded in the DCS for a timeline other than that of the primary', () => {
  const holds = (synced: boolean, records: SlotRecords, inRecovery = true): boolean =>
    mustDisableSlotSync({
      situation: situation({ ...FORMER, records }),
      observation: { inRecovery, slots: [logical('l', { failover: true, synced })] } as unknown as Observation,
    })
  assert.equal(holds(true, { l: record() }), false)
  assert.equal(holds(true, {}), false)
  assert.equal(holds(true, { l: record() }, false), true)
  assert.equal(holds(false, { l: record() }), true)
  assert.equal(holds(true, { l: record({ gap: MISSING }) }), true)
  assert.equal(holds(true, { l: record({ timeline: timeline(1) }) }), true)
})

test('a logical slot with a gap is created anew only after the gap is acknowledged, and until then standbys neither copy nor advance it', () => {
  const dynamic = { slots: { l: LOGICAL } }
  const alone = { members: { 'node-1': {} }, dynamic }
  const records = { l: record({ failover: false, gap: MISSING }) }
  const lost = [logical('l', { walStatus: 'lost' })]
  assert.deepEqual(plan(lost, alone), [])
  assert.deepEqual(plan([], { ...alone, records }), [])
  const acknowledged = (l: string) => ({ ...alone, dynamic: { ...dynamic, acknowledged_slot_gaps: { l } } })
  assert.deepEqual(plan(lost, acknowledged('0/31')), [], 'an earlier gap')
  assert.deepEqual(plan(lost, acknowledged('0/32')), ['drop l', 'create-logical l'])
  const standby = { ...FORMER, dynamic, records, published: { l: 500 } }
  assert.deepEqual(plan([fact('node_1'), logical('l')], standby), [])
  assert.deepEqual(plan([fact('node_1')], standby), [])
})

test('neither a mistake in the configuration nor a tag makes a primary drop its logical slot', () => {
  const members = { 'node-1': {} }
  for (const slots of [{ l: 'text' }, { l: { type: 'logical', database: 'd' } }, { l: { database: 'd' } }, 'l'])
    assert.deepEqual(plan([logical('l')], { members, dynamic: { slots } }), ['leave-last l'], JSON.stringify(slots))
  const untagged = { members: { 'node-1': tagged({ nofailover: true }) }, dynamic: { slots: { l: LOGICAL } } }
  assert.deepEqual(plan([logical('l')], untagged), ['leave-last l'])
  assert.deepEqual(plan([logical('l')], { members, recorded: ['l'] }), ['drop l'], 'its entry was removed')
  assert.deepEqual(plan([logical('l')], { members }), ['leave-unmanaged l'])
})

test('7.4 a physical slot whose wal_status is lost is dropped and created again', () => {
  assert.deepEqual(plan([fact('node_2', { walStatus: 'lost' })], { members: TWO }), [
    'drop node_2',
    'create-physical node_2',
  ])
})

test('7.4 an unused slot whose type or plugin differs from the configured one is replaced, even in a pause', () => {
  const dynamic = { slots: { l: LOGICAL }, pause: true }
  const members = { 'node-1': {} }
  assert.deepEqual(plan([logical('l', { plugin: 'q' })], { members, dynamic }), ['drop l', 'create-logical l'])
  assert.deepEqual(plan([fact('l')], { members, dynamic }), ['drop l', 'create-logical l'])
  assert.deepEqual(plan([fact('l', { active: true })], { members, dynamic }), ['leave-active l'])
})

test('7.4 unused slots advance to the position that the leader publishes, but never beyond the local WAL and never backwards', () => {
  const at = (published: number, slot: SlotFact) =>
    plan([slot], { me: 'node-2', members: TWO, published: { node_1: published } })
  assert.deepEqual(at(80, fact('node_1')), ['advance-physical node_1 80'])
  assert.deepEqual(at(5000, fact('node_1')), ['advance-physical node_1 1000'])
  assert.deepEqual(at(50, fact('node_1')), [])
  assert.deepEqual(at(20, fact('node_1')), [])
  assert.deepEqual(at(80, fact('node_1', { active: true })), [])
  assert.deepEqual(plan([fact('node_2')], { members: TWO, published: { node_2: 80 } }), [], 'its user moves it')
})

test('7.4 an unused slot is recreated if it holds back VACUUM or reserves no WAL', () => {
  const given = { me: 'node-2', members: TWO }
  assert.deepEqual(plan([fact('node_1', { xmin: '700' })], given), ['drop node_1', 'create-physical node_1'])
  assert.deepEqual(plan([fact('node_1', { xmin: '700' })], { ...given, leader: null }), [], 'who knows who leads')
  assert.deepEqual(plan([fact('node_1', { restartLsn: null })], given), ['drop node_1', 'create-physical node_1'])
  assert.deepEqual(plan([fact('node_2', { xmin: '700' })], { members: TWO }), [], 'it will be used again')
})

test('a standby copies a logical slot once the primary has published its position, and from then on only advances the copy', () => {
  const given = { me: 'node-2', members: TWO, dynamic: { slots: { l: LOGICAL } } }
  const known = fact('node_1')
  assert.deepEqual(plan([known], given), [], 'the primary has not made it')
  assert.deepEqual(plan([known], { ...given, published: { l: 80 } }), ['copy-logical l'])
  assert.deepEqual(plan([known, logical('l')], { ...given, published: { l: 80 } }), ['advance-logical l 80'])
  assert.deepEqual(plan([known, logical('l')], { ...given, published: { l: 8000 } }), ['advance-logical l 1000'])
  assert.deepEqual(plan([known, logical('l')], { ...given, published: { l: 50 } }), [])
  assert.deepEqual(
    plan(
      [known, logical('l')],
      { ...given, published: { l: 80 }, role: 'promoted' },
      { inRecovery: true, replayedLsn: 1000 as Lsn },
    ),
    [],
  )
})

test('a demoted cluster drops its logical slots, but not while its swap can be rolled back', () => {
  const slots = [logical('l'), logical('m', { failover: true })]
  const records = { l: record({ failover: false }), m: record() }
  const demoted = { slots: { l: LOGICAL }, standby_cluster: { host: 'h' } }
  const leader = { members: { 'node-1': {} }, role: 'standby_leader', version: 170000, records } as const
  const swap = { id: '1', role: 'source', phase: 'demoted', peer: 'west' }
  assert.deepEqual(plan(slots, { ...leader, dynamic: { ...demoted, cluster_swap: swap } }), [])
  assert.deepEqual(plan(slots, { ...leader, dynamic: demoted }), ['drop l', 'drop m'])
  assert.deepEqual(plan(slots, { ...leader, dynamic: { ...demoted, pause: true } }), [])
})

test('a former primary publishes the logical slots that consumers had created on it, until the new primary has recorded a slot gap for them', () => {
  const unmanaged = new UnmanagedSlots()
  const seen = (inRecovery: boolean) => ({ at: 0, inRecovery, slots: [logical('l')] }) as unknown as Observation
  unmanaged.trackUse(['l'], null, situation(), seen(false))
  assert.deepEqual(unmanaged.leftBehind, {})
  unmanaged.trackUse([], null, situation({ leader: 'node-2' }), seen(true))
  assert.deepEqual(unmanaged.leftBehind, { l: 50 })
  unmanaged.trackUse([], null, situation({ leader: 'node-2', records: { l: record({ gap: MISSING }) } }), seen(true))
  assert.deepEqual(unmanaged.leftBehind, {})
})

test('after a pause, a slot that fills the disk expires at once only if it was abandoned before, and not used since', () => {
  const expiredAfterPause = (pausedAtMinute: number, isUsedInPause: boolean): readonly string[] => {
    const [unmanaged, paused] = [new UnmanagedSlots(), situation({ dynamic: { pause: true } })]
    const seen = (minute: number, active = false) =>
      ({ at: minute * 60_000, inRecovery: false, slots: [{ ...logical('l'), active }] }) as unknown as Observation
    unmanaged.trackUse(['l'], 'l', situation(), seen(0))
    unmanaged.trackUse([], 'l', paused, seen(pausedAtMinute))
    unmanaged.trackUse([], 'l', paused, seen(40, isUsedInPause))
    assert.deepEqual(unmanaged.expired, [])
    unmanaged.trackUse(['l'], 'l', situation(), seen(42))
    return unmanaged.expired
  }
  assert.deepEqual(expiredAfterPause(35, false), ['l'])
  assert.deepEqual(expiredAfterPause(35, true), [])
  assert.deepEqual(expiredAfterPause(5, false), [])
})
