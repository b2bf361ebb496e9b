import assert from 'node:assert/strict'
import { test } from 'node:test'
import { printStatus } from '../../cluster/keys/status.ts'
import { parsePartnerRecord, printPartnerRecord } from '../../cluster/reports/partner-record.ts'
import { type SiteNote, siteStatement } from '../../cluster/site-promotion.ts'
import { type Json, type JsonObject, printJson } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { parseTimelineHistory, timeline } from '../../cluster/wal/timeline.ts'
import type { RewindSource } from '../../ports/postgres-recovery.ts'
import { Scene, SYSTEM_ID } from '../testing/scene.ts'
import { askPartnerAgainNow, offeredPartnerRecord, whySiteWouldClose } from './watch.ts'

const PARTNER = { partner_site: { host: 'west1' } }

interface Says {
  readonly source: RewindSource
  /** What the replication user is told, if it can log in. */
  readonly history?: string
  readonly isAbsent?: true
}

function primaryAfter(history: string): Says {
  const switches = parseTimelineHistory(history)
  const position = { timeline: timeline(switches.length + 1), lsn: lsn(900) }
  return { source: { kind: 'primary', systemIdentifier: SYSTEM_ID, ...position, history: switches }, history }
}

const failing = (reason: string): Says => ({ source: { kind: 'unreachable', reason, answered: 'with an error' } })
const refusing = (reason: string): Says => ({ source: { kind: 'unreachable', reason, refused: true } })
const DRILL = '1\t0/100\tpromoted'

const PARTNERS = {
  standby: { source: { kind: 'in-recovery' }, history: '' },
  absent: { source: { kind: 'unreachable', reason: 'timeout' }, isAbsent: true },
  hung: { source: { kind: 'unreachable', reason: 'timeout' } },
  starting: failing('the database system is not accepting connections'),
  full: failing('sorry, too many clients already'),
  'refused login': refusing('password authentication failed for user "rewind"'),
  'expired certificate': { source: { kind: 'unreachable', reason: 'certificate has expired' } },
  'refused, with old history': { ...refusing('password authentication failed for user "rewind"'), history: '' },
  'refused, with new history': { ...refusing('password authentication failed for user "rewind"'), history: DRILL },
  promoted: primaryAfter(DRILL),
  'promoted, in its failover': { source: { kind: 'in-recovery' }, history: DRILL },
  'promoted, and failed over': primaryAfter(`${DRILL}\n2\t0/300\tpromoted`),
} satisfies Record<string, Says>
type Partner = keyof typeof PARTNERS

function beside(s: Scene, partner: Partner): Scene {
  const { source, history, isAbsent }: Says = PARTNERS[partner]
  s.ha.recovery.rewindSource = async (server) => (server.kind === 'member' ? PARTNERS.absent.source : source)
  s.ha.probes.accepts = async () => !isAbsent
  s.ha.recovery.historyOf = async () => {
    if (history === undefined) return 'no answer'
    const switches = parseTimelineHistory(history)
    return { systemIdentifier: SYSTEM_ID, timeline: timeline(switches.length + 1), history: switches }
  }
  return s
}

async function cycles(s: Scene, count: number): Promise<Scene> {
  for (let i = 0; i < count; i++, s.nowMs += 10_000) {
    await s.cycle()
    await new Promise(setImmediate)
  }
  return s
}

const inService = (partner: Partner): Promise<Scene> =>
  cycles(beside(new Scene().config(PARTNER).primary().leader('a'), partner), 2)

function down(s: Scene): Scene {
  Object.assign(s.leader(null).stopped('shut down').server, { role: 'demoted', inRecovery: true })
  return s
}

async function withoutDcs(s: Scene): Promise<Scene> {
  const load = s.ha.dcs.load.bind(s.ha.dcs)
  s.ha.dcs.load = async () => ({ kind: 'unknown', reason: 'timeout' })
  await cycles(s, 1)
  await cycles(down(s), 6)
  s.ha.dcs.load = load
  return s
}

const restarted = (): Scene => down(new Scene().config(PARTNER))

/** A standby that has seen b as the primary until the DCS went away. */
async function survivor(): Promise<Scene> {
  const s = beside(new Scene().config(PARTNER).leader('b').peer('b', { inRecovery: false }), 'absent')
  await cycles(s, 1)
  s.peers.clear()
  return withoutDcs(s)
}

/** Lets the agent of b answer with this record, as it does while its server is stopped. */
function toldBy(s: Scene, record: Json | undefined): Scene {
  const partnerRecord = parsePartnerRecord(record)
  const told = partnerRecord ? { partnerRecord } : {}
  s.peers.set('b', { kind: 'unreachable', name: 'b', stopped: true, ...told })
  return s
}

function recordOf(primary: Scene): Json | undefined {
  const record = offeredPartnerRecord(primary.ha.memory)
  return record ? printPartnerRecord(record) : undefined
}

/** Each gets the site's primary, and returns the members whose verdicts count. */
const EVENTS = {
  'a DCS outage': async (primary) => [await withoutDcs(primary), toldBy(await survivor(), recordOf(primary))],
  "the loss of Raft's majority": async (primary) => [await withoutDcs(primary), toldBy(restarted(), recordOf(primary))],
  'a restart': async () => [toldBy(restarted(), undefined)],
  'its loss, with a surviving standby': async () => [restarted(), toldBy(await survivor(), undefined)],
  "a DCS outage, and the loss of the primary's host": async () => [await survivor()],
  'a crash of the primary, and a DCS outage later': async (primary) => {
    down(primary).nowMs += 60_000
    return [await withoutDcs(primary), toldBy(await survivor(), recordOf(primary))]
  },
  'a DCS outage, and a pause': async (primary) => {
    await cycles((await withoutDcs(primary)).config({ ...PARTNER, pause: true }), 1)
    return [primary.config(PARTNER)]
  },
} satisfies Record<string, (primary: Scene) => Promise<readonly Scene[]>>

type Outcome = 'opens' | 'opens in doubt' | 'opens after a minute' | 'is held' | 'is closed'

async function outcomeOf(s: Scene): Promise<Outcome> {
  const isDown = async (): Promise<boolean> => (await s.cycle()).rule === 'site-closed'
  const has = (code: string): boolean => s.problems.list.some((one) => one.code === code)
  if (!(await isDown())) return has('partner_in_doubt') ? 'opens in doubt' : 'opens'
  s.nowMs += 60_001
  if (!(await isDown())) return 'opens after a minute'
  assert.notEqual(has('site_replaced'), has('site_held'))
  return has('site_held') ? 'is held' : 'is closed'
}

const CASES: readonly (readonly [site: keyof typeof EVENTS, before: Partner, now: Partner, Outcome])[] = [
  ['a DCS outage', 'standby', 'standby', 'opens'],
  ['a DCS outage', 'standby', 'absent', 'opens'],
  ['a DCS outage', 'standby', 'hung', 'opens after a minute'],
  ['a DCS outage', 'standby', 'full', 'is held'],
  ['a DCS outage', 'standby', 'refused login', 'is held'],
  ['a DCS outage', 'standby', 'expired certificate', 'is held'],
  ['a DCS outage', 'standby', 'promoted', 'is closed'],
  ['a DCS outage', 'absent', 'full', 'is held'],
  ['a DCS outage', 'absent', 'promoted', 'is closed'],
  ['a DCS outage', 'hung', 'hung', 'opens after a minute'],
  ['a DCS outage', 'hung', 'promoted', 'is closed'],
  ['a DCS outage', 'starting', 'starting', 'opens in doubt'],
  ['a DCS outage', 'starting', 'standby', 'opens'],
  ['a DCS outage', 'starting', 'full', 'opens in doubt'],
  ['a DCS outage', 'starting', 'refused login', 'is held'],
  ['a DCS outage', 'full', 'expired certificate', 'is held'],
  ['a DCS outage', 'refused login', 'starting', 'opens in doubt'],
  ['a DCS outage', 'starting', 'promoted', 'is closed'],
  ['a DCS outage', 'refused login', 'refused login', 'opens in doubt'],
  ['a DCS outage', 'refused login', 'refused, with new history', 'is held'],
  ['a DCS outage', 'refused, with old history', 'refused, with new history', 'is held'],
  ['a DCS outage', 'refused, with new history', 'refused, with new history', 'opens in doubt'],
  ['a DCS outage', 'expired certificate', 'expired certificate', 'opens in doubt'],
  ['a DCS outage', 'expired certificate', 'promoted', 'is closed'],
  ['a DCS outage', 'promoted', 'promoted', 'opens in doubt'],
  ['a DCS outage', 'promoted', 'promoted, in its failover', 'opens in doubt'],
  ['a DCS outage', 'promoted', 'promoted, and failed over', 'opens in doubt'],
  ['a DCS outage', 'promoted', 'full', 'opens in doubt'],
  ['a DCS outage', 'promoted', 'hung', 'opens in doubt'],
  ['a DCS outage', 'promoted, in its failover', 'promoted, and failed over', 'is closed'],
  ["the loss of Raft's majority", 'standby', 'promoted', 'is closed'],
  ["the loss of Raft's majority", 'starting', 'starting', 'opens in doubt'],
  ["the loss of Raft's majority", 'refused login', 'refused login', 'opens in doubt'],
  ["the loss of Raft's majority", 'expired certificate', 'expired certificate', 'opens in doubt'],
  ["the loss of Raft's majority", 'hung', 'hung', 'opens after a minute'],
  ["the loss of Raft's majority", 'promoted', 'promoted', 'opens in doubt'],
  ['a restart', 'standby', 'standby', 'opens'],
  ['a restart', 'hung', 'hung', 'opens after a minute'],
  ['a restart', 'refused login', 'refused login', 'is held'],
  ['a restart', 'expired certificate', 'expired certificate', 'is held'],
  ['a restart', 'promoted', 'promoted', 'is closed'],
  ['its loss, with a surviving standby', 'standby', 'promoted', 'is closed'],
  ['its loss, with a surviving standby', 'full', 'full', 'is held'],
  ['its loss, with a surviving standby', 'promoted', 'promoted', 'is closed'],
  ["a DCS outage, and the loss of the primary's host", 'refused login', 'refused login', 'is held'],
  ["a DCS outage, and the loss of the primary's host", 'promoted', 'promoted', 'is closed'],
  ['a crash of the primary, and a DCS outage later', 'refused login', 'refused login', 'is held'],
  ['a DCS outage, and a pause', 'refused login', 'refused login', 'is held'],
]

for (const [event, before, now, outcome] of CASES)
  test(`after ${event}, a site ${outcome} if its partner was '${before}' and is '${now}'`, async () => {
    for (const s of await EVENTS[event](await inService(before))) assert.equal(await outcomeOf(beside(s, now)), outcome)
  })

test('a record that is missing, damaged or of an earlier primary excuses nothing', async () => {
  const good = recordOf(await withoutDcs(await inService('promoted'))) as Record<string, Json>
  const outcomeWith = (record: Json | undefined, history = '[]'): Promise<Outcome> => {
    const s = beside(toldBy(restarted(), record), 'promoted')
    s.keys.set('history', history)
    return outcomeOf(s)
  }
  assert.equal(await outcomeWith(good), 'opens in doubt')
  assert.equal(await outcomeWith(good, '[[1, 512, "promoted"]]'), 'is held')
  for (const record of [undefined, null, 'x', [], {}, { ...good, timeline: 0 }, { ...good, was: 'fine' }])
    assert.equal(await outcomeWith(record), 'is closed')
})

test('the record of a last primary that runs 5.6 excuses what it has seen, and nothing graver', async () => {
  const outcomeWith = (signs: JsonObject, now: Partner): Promise<Outcome> =>
    outcomeOf(beside(toldBy(restarted(), { timeline: 1, promotions: [], forks: [], errors: [], ...signs }), now))
  assert.equal(await outcomeWith({ promotions: ['7 1 0/100'] }, 'promoted'), 'opens in doubt')
  assert.equal(await outcomeWith({ errors: ['west1:5432 is full'] }, 'full'), 'opens in doubt')
  assert.equal(await outcomeWith({ errors: ['west1:5432 is full'] }, 'promoted'), 'is closed')
  assert.equal(await outcomeWith({ errors: ['west1:5432 is full'] }, 'refused login'), 'is held')
  assert.equal(await outcomeWith({}, 'full'), 'is held')
})

test('the record of a primary that lost the DCS just after its promotion counts for its new timeline, and for no later one', async () => {
  const primary = new Scene().config(PARTNER).primary().leader('a')
  primary.keys.set('status', '{"optime": 512, "timeline": 2}')
  const record = recordOf(await withoutDcs(await cycles(beside(primary, 'starting'), 1)))
  const outcomeAfter = (history: string): Promise<Outcome> => {
    const s = beside(toldBy(restarted(), record), 'starting')
    s.keys.set('history', history)
    return outcomeOf(s)
  }
  assert.equal(await outcomeAfter('[[1, 512, "promoted"]]'), 'opens in doubt')
  assert.equal(await outcomeAfter('[[1, 512, "promoted"], [2, 768, "promoted"]]'), 'is held')
})

test('a member that has closed before it got the record opens with it, and its report does not close the last primary', async () => {
  const primary = await withoutDcs(await inService('promoted'))
  const late = beside(restarted(), 'promoted')
  assert.equal(await outcomeOf(late), 'is closed')
  primary.member('b', { problems: [{ code: 'site_replaced', text: 'closed' }] })
  assert.equal(await outcomeOf(primary), 'opens in doubt')
  assert.equal(await outcomeOf(toldBy(late, recordOf(primary))), 'opens in doubt')
})

test('a site that has opened in doubt keeps asking until it has a primary, and closes when it learns of a promotion', async () => {
  const record = recordOf(await withoutDcs(await inService('starting')))
  const opened = async (): Promise<Scene> => {
    const s = beside(toldBy(await survivor(), record), 'starting')
    s.tags = { nofailover: true }
    assert.equal(await outcomeOf(s), 'opens in doubt')
    return s
  }
  assert.equal(await outcomeOf(beside(await opened(), 'promoted')), 'is closed')
  assert.equal(await outcomeOf(toldBy(await opened(), undefined)), 'is held', 'the last primary was restarted')
})

test('the record forgets an error or a drill once the partner answers as a standby, but not while it is silent', async () => {
  for (const [trouble, later] of [
    ['refused login', 'is held'],
    ['promoted', 'is closed'],
  ] as const)
    for (const between of ['standby', 'absent'] as const) {
      const s = await cycles(beside(await inService(trouble), between), 2)
      const outcome = await outcomeOf(beside(await withoutDcs(s), trouble))
      assert.equal(outcome, between === 'standby' ? later : 'opens in doubt')
    }
})

test('the primary tells beforehand why a restart would keep its site closed, once that has lasted for 10 s', async () => {
  const s = await inService('standby')
  const ahead = (): string | null => whySiteWouldClose(s.ha.memory, s.ha.clock.now())
  askPartnerAgainNow(beside(s, 'starting').ha)
  await s.cycle()
  await new Promise(setImmediate)
  assert.equal(ahead(), null)
  await cycles(s, 2)
  assert.match(ahead() ?? '', /west1:5432 .* not accepting connections/)
  for (const partner of ['standby', 'hung', 'absent'] as const) {
    await cycles(beside(s, partner), 7)
    assert.equal(ahead(), null)
  }
})

const STANDBY = { standby_cluster: { host: 'east1' } }
const recorded = (kind: string, number: Json = 5): JsonObject => ({ site_promotion: { number, kind } })

/** The partner's dynamic configuration as its primary and its agents tell it, and what its leader says on this site's primary. */
interface Told {
  readonly primary?: JsonObject
  readonly agent?: JsonObject
  readonly note?: SiteNote['says']
  readonly system?: string
}

function hearing(s: Scene, { primary, agent, note, system = SYSTEM_ID }: Told): Scene {
  const statementOf = async () => (primary ? siteStatement(primary, system, true) : null)
  const notes = async () => (note === undefined ? [] : [{ api: 'http:8009', says: note }])
  Object.assign(s.ha, { siteSql: { statementOf, notes } })
  s.ha.peers.siteStatement = async () => (agent ? siteStatement(agent, system, false) : null)
  return s
}

function storing(s: Scene): Scene {
  const store = async (key: string, document: JsonObject) => {
    s.keys.set(key, printJson(document))
    return { kind: 'done', value: undefined } as const
  }
  Object.assign(s.ha.dcs, {
    writeStatus: (status: Parameters<typeof printStatus>[0]) => store('status', printStatus(status)),
    writeConfig: (document: JsonObject) => store('config', document),
  })
  return s
}

const stored = (s: Scene, key: string) => JSON.parse(s.keys.get(key) ?? '{}')
const running = (config: JsonObject = {}): Scene =>
  storing(
    new Scene()
      .config({ ...PARTNER, ...config })
      .primary()
      .leader('a'),
  )

function havingSeen(s: Scene, partner: Json): Scene {
  s.keys.set('status', printJson({ optime: 1, partner }))
  return s
}

const WORDS: readonly (readonly [before: Partner, now: Partner, Told, afterOutage: Outcome, afterRestart: Outcome])[] =
  [
    ['refused login', 'refused login', { agent: recorded('production') }, 'is held', 'is held'],
    ['refused login', 'refused login', { agent: {} }, 'is held', 'is held'],
    ['refused login', 'refused login', { agent: STANDBY }, 'opens', 'opens'],
    ['refused login', 'refused login', { agent: STANDBY, system: '8' }, 'opens in doubt', 'is held'],
    ['standby', 'refused login', { agent: recorded('drill') }, 'opens in doubt', 'opens in doubt'],
    ['standby', 'promoted', { agent: STANDBY }, 'is closed', 'is closed'],
    ['absent', 'absent', { agent: recorded('production') }, 'is held', 'is held'],
    ['absent', 'absent', { agent: {} }, 'opens', 'opens'],
    ['promoted', 'promoted', { primary: recorded('production') }, 'is closed', 'is closed'],
    ['promoted', 'promoted', { primary: recorded('production'), agent: recorded('drill') }, 'is closed', 'is closed'],
    ['promoted', 'promoted', { primary: recorded('drill') }, 'opens in doubt', 'opens in doubt'],
    ['promoted', 'promoted', { primary: recorded('unstated') }, 'opens in doubt', 'is closed'],
    ['promoted', 'promoted', { primary: {} }, 'opens in doubt', 'is closed'],
    ['standby', 'promoted', { primary: recorded('drill', 'x') }, 'is closed', 'is closed'],
    ['standby', 'promoted', { primary: recorded('test') }, 'is closed', 'is closed'],
    ['standby', 'promoted', { primary: { ...recorded('drill'), ...STANDBY } }, 'is closed', 'is closed'],
  ]

for (const [before, now, told, afterOutage, afterRestart] of WORDS)
  test(`if its partner was '${before}', is '${now}' and says ${JSON.stringify(told)}, a site ${afterOutage} after a DCS outage, and ${afterRestart} after a restart`, async () => {
    assert.equal(await outcomeOf(hearing(beside(await withoutDcs(await inService(before)), now), told)), afterOutage)
    assert.equal(await outcomeOf(hearing(beside(restarted(), now), told)), afterRestart)
  })

test('a partner that does not answer keeps a returning site down only if it was sound, or if the note of that is damaged', async () => {
  const outcomeAfter = (seen: Json, now: Partner, told: Told = {}): Promise<Outcome> =>
    outcomeOf(hearing(beside(havingSeen(restarted(), seen), now), told))
  for (const now of ['absent', 'hung'] as const)
    for (const seen of [{ was: 'sound' }, { was: 7 }, 'x']) assert.equal(await outcomeAfter(seen, now), 'is held')
  for (const was of ['absent', 'failing', 'primary', 'source'])
    assert.equal(await outcomeAfter({ was }, 'absent'), 'opens')
  assert.equal(await outcomeAfter({ was: 'sound' }, 'absent', { agent: STANDBY }), 'opens')
  assert.equal(await outcomeAfter({ was: 'sound' }, 'standby'), 'opens')
})

test('the primary publishes a partner as sound while anything shows a standby cluster, and as absent only after a second silent round', async () => {
  for (const [partner, told] of [
    ['standby', {}],
    ['refused login', { agent: STANDBY }],
    ['refused login', { note: 'standby' }],
  ] as const) {
    const s = await cycles(hearing(beside(running(), partner), told), 2)
    assert.equal(stored(s, 'status').partner.was, 'sound')
    askPartnerAgainNow(hearing(beside(s, 'absent'), {}).ha)
    await cycles(s, 1)
    assert.equal(s.ha.memory.partner.watch?.seen?.was, 'sound')
    assert.equal(stored(await cycles(s, 2), 'status').partner.was, 'absent')
  }
})

test('a running primary stops only for a higher production number that has come with a login, and tells its standbys first', async () => {
  const closes = async (told: Told, config: JsonObject = {}): Promise<boolean> => {
    const s = await cycles(hearing(beside(running(config), told.primary ? 'promoted' : 'refused login'), told), 2)
    if (s.did('stop')) assert.equal(stored(s, 'status').partner.was, 'production')
    return s.did('stop')
  }
  const production = recorded('production')
  assert.equal(await closes({ primary: production }), true)
  assert.equal(await closes({ primary: production }, recorded('production', 4)), true)
  assert.equal(await closes({ agent: production, note: 5 }), true)
  for (const told of [
    { agent: production },
    { note: 5 },
    { agent: production, note: 4 },
    { primary: production, system: '8' },
    { primary: recorded('drill') },
    { primary: recorded('unstated') },
    { primary: {} },
  ])
    assert.equal(await closes(told), false, JSON.stringify(told))
  for (const config of [
    production,
    recorded('production', 6),
    { pause: true },
    { partner_site: { host: 'west1', keep_open: true } },
  ])
    assert.equal(await closes({ primary: production }, config), false, JSON.stringify(config))
})

test('a standby does not take over from a primary that has closed its site, although that looks like an ordinary failover', async () => {
  const s = await cycles(beside(new Scene().config(PARTNER).leader('b').peer('b', { inRecovery: false }), 'absent'), 1)
  s.peers.clear()
  assert.equal(await outcomeOf(havingSeen(s.leader(null), { was: 'production' })), 'is closed')
  assert.equal(s.did('promote'), false)
})

test('a promotion that nobody has recorded becomes production, unless the other site may have a primary', async () => {
  for (const [partner, kind] of [
    ['absent', 'production'],
    ['standby', 'production'],
    ['promoted', 'unstated'],
    ['refused login', 'unstated'],
  ] as const) {
    const s = beside(havingSeen(running({ site_promotion: { number: 2 ** 40 } }), { was: 'source' }), partner)
    assert.deepEqual(stored(await cycles(s, 4), 'config').site_promotion, { number: 2 ** 40 + 1, kind })
  }
  assert.equal(stored(await cycles(beside(running(), 'absent'), 4), 'config').site_promotion, undefined)
})

test("a standby leader drops the kind of its site's last promotion, and takes over the partner's number", async () => {
  const s = storing(new Scene().config({ ...PARTNER, ...STANDBY, ...recorded('drill', 3) }).leader('a'))
  Object.assign(s.server, { role: 'standby_leader', streams: true })
  await cycles(hearing(beside(s, 'promoted'), { primary: recorded('production') }), 3)
  assert.deepEqual(
    [stored(s, 'config').site_promotion, stored(s, 'status').partner],
    [{ number: 5 }, { was: 'source' }],
  )
})
