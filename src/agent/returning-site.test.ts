import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../cluster/wal/lsn.ts'
import { parseTimelineHistory, timeline } from '../cluster/wal/timeline.ts'
import { Scene, SYSTEM_ID } from '../ha/testing/scene.ts'
import type { SiteScope } from '../ha/world.ts'
import { ReturningSite } from './returning-site.ts'

const PARTNER = { partner_site: { host: 'west1,west2' } }
const LISTENS = () => true
const SILENT = { kind: 'unreachable', reason: 'timeout' } as const

/** The old primary's agent has just started, and the partner was promoted. */
function returned(acceptsConnections = () => false): Scene {
  const s = new Scene().config(PARTNER).leader('a').stopped('in production')
  const history = parseTimelineHistory('1\t0/100\tpromoted')
  s.server.rewindSource = {
    kind: 'primary',
    systemIdentifier: SYSTEM_ID,
    timeline: timeline(2),
    lsn: lsn(900),
    history,
  }
  const site = new ReturningSite(async () => acceptsConnections())
  Object.assign(s.ha, { siteHold: (c: SiteScope) => site.closure(c) })
  return s
}

const isClosed = async (s: Scene): Promise<boolean> => (await s.cycle()).rule === 'site-closed'

test('a returning member releases its old lock and stays closed, also while the partner is silent later', async () => {
  const s = returned()
  assert.ok(await isClosed(s))
  assert.ok(s.did('release'))
  s.server.rewindSource = SILENT
  assert.ok(await isClosed(s))
  assert.match(s.problems.list[0]?.text ?? '', /west1:5432 was promoted from timeline 1/)
  assert.equal(await isClosed(s.config({})), false)
  assert.deepEqual(s.problems.list, [])
})

const identifierOf = (day: string): string => String(BigInt(Date.parse(day) / 1000) << 32n)

/** The site had a failover on 1 March, and this member's last checkpoint was on that day of the year. */
function lostAfterFailover(checkpointDay: string, partner: { systemIdentifier?: string; history?: string }): Scene {
  const s = returned()
  s.keys.set('history', JSON.stringify([[1, 0x200, 'promoted', '2030-03-01T00:00:00+00:00']]))
  const controlData = s.ha.dataDirectory.controlData.bind(s.ha.dataDirectory)
  const items = { 'Time of latest checkpoint': `${checkpointDay} 12:00:00 2030` }
  Object.assign(s.ha.dataDirectory, {
    controlData: async (signal: AbortSignal) => ({ ...(await controlData(signal)), items }),
  })
  Object.assign(s.server.rewindSource, partner, { history: parseTimelineHistory(partner.history ?? '') })
  return s
}

test("a partner's PITR to before the last failover closes the site only if it came in the site's absence", async () => {
  const restored = (day: string) => ({ history: `1\t0/100\tbefore LSN 0/100; in service since ${day}T00:00:00+00:00` })
  assert.ok(await isClosed(lostAfterFailover('Wed May  1', restored('2030-05-03'))))
  assert.equal(await isClosed(lostAfterFailover('Wed May  1', restored('2030-04-01'))), false)
  assert.equal(await isClosed(lostAfterFailover('Tue Jan  1', restored('2030-02-01'))), false)
  assert.equal(await isClosed(lostAfterFailover('Wed May  1', { history: '1\t0/100\tpromoted' })), false)
})

test("a partner with another system identifier closes the site only if it got that in the site's absence", async () => {
  const created = (day: string) => ({ systemIdentifier: identifierOf(day) })
  const s = lostAfterFailover('Wed May  1', created('2030-05-03'))
  assert.ok(await isClosed(s))
  assert.match(s.problems.list[0]?.text ?? '', /upgraded or created.*has to be created again/)
  assert.equal(await isClosed(s.config({})), false)
  assert.equal(await isClosed(lostAfterFailover('Wed May  1', created('2030-04-01'))), false)
  assert.equal(await isClosed(lostAfterFailover('Tue Jan  1', created('2030-02-01'))), false)
})

test('a silent partner closes nothing, unless another member has the proof', async () => {
  const [alone, told] = [returned(), returned().member('b', { problems: [{ code: 'site_replaced', text: 'closed' }] })]
  for (const s of [alone, told]) s.server.rewindSource = SILENT
  assert.deepEqual([await isClosed(alone), await isClosed(told)], [false, true])
})

test('a partner that accepts connections but answers too slowly is asked again before PostgreSQL starts', async () => {
  const s = returned(LISTENS)
  const promoted = s.server.rewindSource
  s.server.rewindSource = SILENT
  assert.deepEqual([await isClosed(s), await isClosed(s)], [true, true])
  assert.equal(s.problems.list.length, 0, 'the other members would take a problem for proof')
  s.server.rewindSource = promoted
  assert.ok(await isClosed(s))
  assert.equal(s.problems.list[0]?.code, 'site_replaced')
})

test('one failed connection does not end the wait for a slow partner', async () => {
  let accepts = true
  const s = returned(() => accepts)
  s.server.rewindSource = SILENT
  assert.ok(await isClosed(s))
  accepts = false
  assert.ok(await isClosed(s))
})

test('the wait for a slow partner ends with its answer, or after a minute with a warning', async () => {
  const [answered, hung] = [returned(LISTENS), returned(LISTENS)]
  for (const s of [answered, hung]) {
    s.server.rewindSource = SILENT
    assert.ok(await isClosed(s))
  }
  answered.server.rewindSource = { kind: 'in-recovery' }
  hung.nowMs += 60_001
  assert.deepEqual([await isClosed(answered), await isClosed(hung)], [false, false])
  assert.deepEqual(
    [answered, hung].map((s) => s.problems.list.map(({ code }) => code)),
    [[], ['partner_in_doubt']],
  )
})

test('a slow partner holds up neither a paused member, nor one whose site runs, and a refused login is an answer', async () => {
  const [paused, running, refused] = [returned(LISTENS), returned(LISTENS), returned(LISTENS)]
  for (const s of [paused.config({ ...PARTNER, pause: true }), running.peer('b')]) s.server.rewindSource = SILENT
  refused.server.rewindSource = { ...SILENT, refused: true }
  for (const s of [paused, running, refused]) assert.equal(await isClosed(s), false)
})

test('a partner that refuses the login, has another CA, or is a primary without proof opens the site with a warning', async () => {
  const opened = async (answer: object): Promise<readonly boolean[]> => {
    const s = returned()
    Object.assign(s.server.rewindSource, answer)
    return [await isClosed(s), s.said('check the partner site for split-brain: west')]
  }
  assert.deepEqual(await opened({ ...SILENT, reason: 'password authentication failed', refused: true }), [false, true])
  assert.deepEqual(await opened({ ...SILENT, reason: 'unable to verify the first certificate' }), [false, true])
  assert.deepEqual(await opened({ systemIdentifier: '8' }), [false, true])
  for (const answer of [SILENT, { kind: 'in-recovery' }]) assert.deepEqual(await opened(answer), [false, false])
})

test('a refused login is a problem of the member until the site is a standby cluster', async () => {
  const s = returned()
  s.server.rewindSource = { ...SILENT, refused: true }
  const isReported = async (): Promise<boolean> => {
    await s.cycle()
    return s.problems.list.some(({ code }) => code === 'partner_in_doubt')
  }
  assert.deepEqual([await isReported(), await isReported()], [true, true])
  s.config({ ...PARTNER, standby_cluster: { host: 'west1' } })
  assert.equal(await isReported(), false)
})

test('a site in which a server runs, or has run under this agent, is not returning', async () => {
  assert.equal(await isClosed(returned().peer('b')), false)
  const s = returned()
  s.server.alive = true
  assert.equal(await isClosed(s), false)
  assert.equal(await isClosed(s.stopped('in production')), false)
})

test('a standby cluster, and a clone whose DCS names no partner, are not closed', async () => {
  assert.equal(await isClosed(returned().config({ ...PARTNER, standby_cluster: { host: 'west1' } })), false)
  const clone = returned().leader(null)
  for (const key of ['config', 'initialize']) clone.keys.delete(key)
  assert.equal(await isClosed(clone.remembers('store', { dynamicConfig: PARTNER })), false)
})

test('a server that is started by hand in a closed site is stopped, except in a pause', async () => {
  for (const pause of [false, true]) {
    const s = returned()
    assert.ok(await isClosed(s))
    s.config({ ...PARTNER, pause }).server.alive = true
    assert.deepEqual([await isClosed(s), s.did('stop')], [!pause, !pause])
  }
})

test('a site that returns in a pause is closed too, so that status does not advise starting its last leader', async () => {
  const s = returned().config({ ...PARTNER, pause: true })
  assert.ok(await isClosed(s))
  assert.deepEqual([s.problems.list[0]?.code, s.did('stop')], ['site_replaced', false])
})

test('in a pause a silent partner is asked once, and again when the cluster is resumed', async () => {
  const s = returned().config({ ...PARTNER, pause: true })
  const promoted = s.server.rewindSource
  s.server.rewindSource = SILENT
  assert.equal(await isClosed(s), false)
  s.server.rewindSource = promoted
  assert.equal(await isClosed(s), false)
  assert.ok(await isClosed(s.config(PARTNER)))
})

test('a server that is started by hand in a pause, while the partner is asked, keeps running', async () => {
  const s = returned().config({ ...PARTNER, pause: true })
  const promoted = s.server.rewindSource
  Object.defineProperty(s.server, 'rewindSource', {
    get: () => {
      s.server.alive = true
      return promoted
    },
  })
  assert.deepEqual([await isClosed(s), s.server.alive, s.did('stop')], [false, true, false])
})
