import assert from 'node:assert/strict'
import { test } from 'node:test'
import { siteStatement } from '../../cluster/site-promotion.ts'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { parseTimelineHistory, timeline } from '../../cluster/wal/timeline.ts'
import type { RewindSource } from '../../ports/postgres-recovery.ts'
import { Scene, SYSTEM_ID } from '../testing/scene.ts'

const PARTNER = { partner_site: { host: 'west1' } }
const production = (number: number): JsonObject => ({ site_promotion: { number, kind: 'production' } })
const SILENT = { kind: 'unreachable', reason: 'timeout' } as const
const REFUSED = { ...SILENT, reason: 'password authentication failed', refused: true } as const

function primaryWith(history: string): RewindSource {
  const switches = parseTimelineHistory(history)
  const onTimeline = timeline(switches.length + 1)
  return { kind: 'primary', systemIdentifier: SYSTEM_ID, timeline: onTimeline, lsn: lsn(900), history: switches }
}

/** @param document the partner's dynamic configuration, or `null` if neither its agent nor its server tells it */
function partnerAnswers(s: Scene, server: RewindSource, document: JsonObject | null): Scene {
  const isPrimary = server.kind === 'primary'
  const statement = document && siteStatement(document, SYSTEM_ID, isPrimary)
  s.ha.recovery.rewindSource = async () => server
  Object.assign(s.ha.peers, { siteStatement: async () => statement })
  Object.assign(s.ha, { siteSql: { statementOf: async () => (isPrimary ? statement : null), notes: async () => [] } })
  return s
}

async function closes(s: Scene): Promise<boolean> {
  await s.cycle()
  await new Promise(setImmediate)
  return (await s.cycle()).rule === 'site-closed'
}

/** This site has streamed timeline 1 from its partner, and was promoted by a release that stored no record. */
function promotedWithoutRecord(): Scene {
  const s = new Scene().config(PARTNER).primary()
  s.server.timeline = 2
  s.keys.set('history', printJson([[1, 0x100, 'promoted', '2030-03-01T00:00:00+00:00']]))
  s.keys.set('status', printJson({ optime: 1000, timeline: 2, followed_timeline: 1 }))
  return s
}

test('a site that was promoted without a record is not closed by the older record of the site that it has replaced', async () => {
  assert.equal(await closes(partnerAnswers(promotedWithoutRecord(), primaryWith(''), production(7))), false)
  const successor = primaryWith('1\t0/100\tpromoted\n2\t0/200\tpromoted')
  assert.equal(await closes(partnerAnswers(promotedWithoutRecord(), successor, production(7))), true)
})

test('a running site is closed by a later promotion to production, even if the timelines show no takeover', async () => {
  const recorded = promotedWithoutRecord().config({ ...PARTNER, ...production(5) })
  for (const s of [recorded, new Scene().config(PARTNER).primary()])
    assert.equal(await closes(partnerAnswers(s, primaryWith(''), production(7))), true)
})

test('a partner that refused logins before a DCS outage, and has no record, keeps a once promoted site closed if it is no standby cluster any more', async () => {
  const closesBeside = (document: JsonObject): Promise<boolean> => {
    const s = new Scene().config({ ...PARTNER, ...production(5) }).stopped('in production')
    s.peers.set('b', { kind: 'unreachable', name: 'b', partnerRecord: { timeline: timeline(1), was: 'failing' } })
    return closes(partnerAnswers(s, REFUSED, document))
  }
  assert.equal(await closesBeside({ standby_cluster: { host: 'a' } }), false)
  assert.equal(await closesBeside({}), true)
})

test('an answer of the partner from before a DCS outage opens nothing afterwards', async () => {
  const standby = { standby_cluster: { host: 'a' } }
  for (const [before, after] of [
    [REFUSED, REFUSED],
    [{ kind: 'in-recovery' }, SILENT],
  ] as const) {
    const s = partnerAnswers(new Scene().config(PARTNER).leader('a').stopped('in production'), before, standby)
    s.keys.set('status', printJson({ optime: 1000, partner: { was: 'sound' } }))
    // The answer arrives between two cycles, and the DCS falls silent before the second.
    let answer = (_server: RewindSource): void => {}
    s.ha.recovery.rewindSource = () => new Promise((resolve) => (answer = resolve))
    const deadline = s.ha.clock.deadline.bind(s.ha.clock)
    s.ha.clock.deadline = (at, parent) =>
      at - s.nowMs < 1000 ? { signal: AbortSignal.abort(), done: () => {} } : deadline(at, parent)
    await s.cycle()
    answer(before)
    await new Promise(setImmediate)
    const load = s.ha.dcs.load.bind(s.ha.dcs)
    s.ha.dcs.load = async () => ({ kind: 'unknown', reason: 'timeout' })
    await s.cycle()
    s.ha.dcs.load = load
    assert.equal(await closes(partnerAnswers(s, after, null)), true)
    assert.equal(s.did('start'), false)
  }
})

test('the word that the partner is a standby cluster excuses a refused login only while its agents repeat it', async () => {
  const s = new Scene().config(PARTNER).leader('a').stopped('in production')
  const history = parseTimelineHistory('1\t0/100\tpromoted')
  s.ha.recovery.historyOf = async () => ({ systemIdentifier: SYSTEM_ID, timeline: timeline(2), history })
  assert.equal(await closes(partnerAnswers(s, { kind: 'in-recovery' }, { standby_cluster: { host: 'a' } })), true)
  s.ha.recovery.historyOf = async () => 'no answer'
  assert.equal((await partnerAnswers(s, REFUSED, null).cycle()).rule, 'site-closed')
})
