import assert from 'node:assert/strict'
import { test } from 'node:test'
import { printStatus } from '../../cluster/keys/status.ts'
import { printJson } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { parseTimelineHistory, timeline } from '../../cluster/wal/timeline.ts'
import type { RewindSource } from '../../ports/postgres-recovery.ts'
import { Scene, SYSTEM_ID } from '../testing/scene.ts'

const PARTNER = { partner_site: { host: 'west1,west2' } }
const PRIMARY = { inRecovery: false }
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
  s.ha.probes.accepts = async () => acceptsConnections()
  return s
}

const isClosed = async (s: Scene): Promise<boolean> => (await s.cycle()).rule === 'site-closed'

test("a member that returns after the partner's promotion releases its old lock and stays down, even if the partner falls silent later", async () => {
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

/** The site had a failover on 1 March 2030, and this member's last checkpoint was on `checkpointDay` of that year. */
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

async function problemsAfterCycle(s: Scene): Promise<readonly unknown[]> {
  return [await isClosed(s), ...s.problems.list.map(({ code }) => code)]
}

test("a partner that was restored to before this site's last failover keeps this site down: with site_replaced if the restore happened while this site was down, and otherwise with site_held", async () => {
  const after = (checkpointDay: string, day: string) =>
    problemsAfterCycle(
      lostAfterFailover(checkpointDay, {
        history: `1\t0/100\tbefore LSN 0/100; in service since ${day}T00:00:00+00:00`,
      }),
    )
  assert.deepEqual(await after('Wed May  1', '2030-05-03'), [true, 'site_replaced'])
  assert.deepEqual(await after('Wed May  1', '2030-04-01'), [true, 'site_held'])
  assert.deepEqual(await after('Tue Jan  1', '2030-02-01'), [true, 'site_held'])
})

test("a partner that was promoted from before this site's last failover keeps this site down, but a partner that stayed on the old timeline for longer does not", async () => {
  const beside = (history: string) => problemsAfterCycle(lostAfterFailover('Wed May  1', { history }))
  assert.deepEqual(await beside('1\t0/100\tpromoted'), [true, 'site_held'])
  // This partner had fetched the history file of this site's failover, but had not replayed up to that failover.
  assert.deepEqual(await beside('1\t0/200\tpromoted\n2\t0/100\tpromoted'), [true, 'site_replaced'])
  for (const history of ['', '1\t0/300\tpromoted']) assert.deepEqual(await beside(history), [false, 'partner_in_doubt'])
})

/** Returns the `status` key of a site whose standby leader has streamed timeline 1 from `source`, and has then become a primary on timeline 2. */
async function statusAfterPromotion(source: string, asStandby = {}): Promise<string> {
  const standby = new Scene().config({ ...PARTNER, standby_cluster: { host: source }, ...asStandby }).leader('a')
  Object.assign(standby.server, { role: 'standby_leader', streams: true })
  const promoted = new Scene().config(PARTNER).primary().leader('a')
  promoted.server.timeline = 2
  let text = '{}'
  for (const s of [standby, promoted]) {
    s.keys.set('status', text)
    s.ha.dcs.writeStatus = async (status) => {
      text = printJson(printStatus(status))
      return { kind: 'done', value: undefined }
    }
    await s.cycle()
  }
  return text
}

/** This site left timeline 1 at 0/200. The partner is a primary that left it at 0/100. */
function besideEarlierFork(status: string): Scene {
  const s = lostAfterFailover('Wed May  1', { history: '1\t0/100\tpromoted' })
  s.keys.set('status', status)
  return s
}

test('a promoted site starts again after a restart, although its once lost partner runs as a primary on a timeline that forked earlier', async () => {
  // The mock WAL receiver streams from host b, so naming b as the source means that this site has streamed from its partner.
  const s = besideEarlierFork(await statusAfterPromotion('b'))
  assert.deepEqual(await problemsAfterCycle(s), [false, 'partner_in_doubt'])
})

test("a site that was once promoted stays down if a later failover of its own has not reached its partner before the partner's promotion", async () => {
  const s = lostAfterFailover('Wed May  1', { history: '1\t0/200\tpromoted\n2\t0/300\tpromoted' })
  s.keys.set('status', await statusAfterPromotion('b'))
  s.keys.set('history', '[[1, 512, "promoted"], [2, 1024, "promoted"]]')
  assert.deepEqual(await problemsAfterCycle(s), [true, 'site_held'])
})

test('a site that was demoted and promoted again without having streamed from its partner stays down if the partner is a primary whose timeline forked earlier', async () => {
  const s = besideEarlierFork(await statusAfterPromotion('west1,west2'))
  assert.deepEqual(await problemsAfterCycle(s), [true, 'site_held'])
})

test('a site that the rollback of a swap has promoted again stays down if the partner is a primary whose timeline forked earlier, although it streamed from the partner during the swap', async () => {
  const swap = { id: '1', role: 'source', phase: 'demoted', peer: 'west' }
  const s = besideEarlierFork(await statusAfterPromotion('b', { cluster_swap: swap }))
  assert.deepEqual(await problemsAfterCycle(s), [true, 'site_held'])
})

test('a site that an unfinished swap has promoted stays down if the partner is a primary whose timeline forked earlier, because the partner may have been promoted too', async () => {
  const swap = { id: '1', role: 'target', phase: 'promoted', peer: 'west' }
  const s = besideEarlierFork(await statusAfterPromotion('b')).config({ ...PARTNER, cluster_swap: swap })
  assert.deepEqual(await problemsAfterCycle(s), [true, 'site_held'])
})

test('a partner with another system identifier closes this site only if that identifier was created while this site was down', async () => {
  const created = (day: string) => ({ systemIdentifier: identifierOf(day) })
  const s = lostAfterFailover('Wed May  1', created('2030-05-03'))
  assert.ok(await isClosed(s))
  assert.match(s.problems.list[0]?.text ?? '', /upgraded or created since this site last ran$/)
  assert.equal(await isClosed(s.config({})), false)
  assert.equal(await isClosed(lostAfterFailover('Wed May  1', created('2030-04-01'))), false)
  assert.equal(await isClosed(lostAfterFailover('Tue Jan  1', created('2030-02-01'))), false)
})

test("this site stays down with site_held if the partner is a primary that still has the system identifier from before this site's upgrade or rollback", async () => {
  const [own, other] = [{ system: SYSTEM_ID }, { system: '6' }]
  for (const record of [
    { old: other, new: own },
    { old: own, new: other },
  ]) {
    const config = { ...PARTNER, upgrade_in_place: record }
    const [promoted, following] = [returned().config(config), returned().config(config)]
    Object.assign(promoted.server.rewindSource, { systemIdentifier: '6' })
    following.server.rewindSource = { kind: 'in-recovery' }
    assert.deepEqual(await problemsAfterCycle(promoted), [true, 'site_held'])
    assert.deepEqual(await problemsAfterCycle(following), [false])
  }
})

test('a silent partner does not keep a member down, unless another member reports the promotion of the partner', async () => {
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

test('a partner that is slow to answer does not keep a member down if the cluster is paused, or if another member of this site is a primary', async () => {
  const [paused, running] = [returned(LISTENS), returned(LISTENS)]
  for (const s of [paused.config({ ...PARTNER, pause: true }), running.peer('b', PRIMARY)]) {
    s.server.rewindSource = SILENT
    assert.equal(await isClosed(s), false)
  }
})

/** The partner answers only when the test says so, and the cycle's short wait for it is over at once. */
function unanswered(s: Scene): (answer: RewindSource) => Promise<void> {
  let resolve = (_answer: RewindSource): void => {}
  const promise = new Promise<RewindSource>((done) => (resolve = done))
  s.ha.recovery.rewindSource = () => promise
  const deadline = s.ha.clock.deadline.bind(s.ha.clock)
  s.ha.clock.deadline = (at, parent) =>
    at - s.nowMs < 1000 ? { signal: AbortSignal.abort(), done: () => {} } : deadline(at, parent)
  return async (answer) => {
    resolve(answer)
    await new Promise(setImmediate)
  }
}

test('no cycle waits for a silent partner, and the leader keeps its key meanwhile', async () => {
  const s = returned()
  const answer = unanswered(s)
  let wakes = 0
  Object.assign(s.ha, { wake: () => wakes++ })
  assert.deepEqual([await isClosed(s), await isClosed(s), s.did('release'), wakes], [true, true, false, 0])
  await answer(SILENT)
  assert.deepEqual([wakes, await isClosed(s), s.did('release')], [1, false, false])
})

test('after a DCS outage the partner is asked again, so its earlier answer that it was a standby does not let the member start', async () => {
  const s = returned()
  const promoted = s.server.rewindSource
  const answer = unanswered(s)
  assert.ok(await isClosed(s))
  await answer({ kind: 'in-recovery' })
  const load = s.ha.dcs.load.bind(s.ha.dcs)
  s.ha.dcs.load = async () => ({ kind: 'unknown', reason: 'timeout' })
  await s.cycle()
  s.ha.dcs.load = load
  s.ha.recovery.rewindSource = async () => promoted
  assert.ok(await isClosed(s))
})

const REFUSED = { ...SILENT, reason: 'password authentication failed', refused: true } as const
const codes = (s: Scene): readonly string[] => s.problems.list.map(({ code }) => code)

function refusedBy(answer: RewindSource = REFUSED): Scene {
  const s = returned(LISTENS)
  s.server.rewindSource = answer
  return s
}

test('a partner with other passwords or another CA keeps the site closed, also when it is silent later', async () => {
  const tls = ['unable to verify the first certificate', 'tlsv1 alert unknown ca'].map((reason) => ({
    ...SILENT,
    reason,
  }))
  for (const answer of [REFUSED, ...tls]) {
    const s = refusedBy(answer)
    assert.ok(await isClosed(s))
    s.server.rewindSource = SILENT
    s.nowMs += 86_400_000
    assert.deepEqual([await isClosed(s), codes(s), s.did('release')], [true, ['site_held'], true])
    assert.ok(s.problems.list[0]?.text.includes(answer.reason))
  }
})

test('a member that cannot reach the partner stays down while another member suspects a promotion, but starts if the partner answers as a standby', async () => {
  const [cutOff, answered] = [returned(), returned()]
  for (const s of [cutOff, answered]) s.member('b', { problems: [{ code: 'site_held', text: 'held' }] })
  cutOff.server.rewindSource = SILENT
  answered.server.rewindSource = { kind: 'in-recovery' }
  assert.deepEqual([await isClosed(cutOff), await isClosed(answered)], [true, false])
  assert.deepEqual(codes(cutOff), [], 'two such members would hold each other for ever')
  assert.equal(await isClosed(cutOff.member('b')), false)
})

test('a site that stays down because the partner refuses its login opens when the login works again, or when partner_site is removed or corrected', async () => {
  const [mended, removed, corrected] = [refusedBy(), refusedBy(), refusedBy()]
  for (const s of [mended, removed, corrected]) assert.ok(await isClosed(s))
  mended.server.rewindSource = { kind: 'in-recovery' }
  removed.config({})
  corrected.config({ partner_site: { host: 'north1' } }).server.rewindSource = SILENT
  corrected.ha.probes.accepts = async () => false
  for (const s of [mended, removed, corrected]) assert.deepEqual([await isClosed(s), codes(s)], [false, []])
})

test('the problem site_held turns into site_replaced when the login works again and shows that the partner was promoted', async () => {
  const s = refusedBy()
  assert.ok(await isClosed(s))
  s.server.rewindSource = returned().server.rewindSource
  assert.deepEqual([await isClosed(s), codes(s)], [true, ['site_replaced']])
})

test('an unreadable local certificate file does not keep the site down if the partner accepts no connections', async () => {
  const s = returned()
  s.server.rewindSource = { ...SILENT, reason: 'root certificate file does not exist' }
  assert.equal(await isClosed(s), false)
})

function withHistory(s: Scene, history: string): Scene {
  const switches = parseTimelineHistory(history)
  const found = { systemIdentifier: SYSTEM_ID, timeline: timeline(switches.length + 1), history: switches }
  s.ha.recovery.historyOf = async () => found
  return s
}

test('if only the replication user can log in, the timeline history of the partner decides whether the site opens', async () => {
  const [following, promoted] = [withHistory(refusedBy(), ''), withHistory(refusedBy(), '1\t0/100\tpromoted')]
  assert.deepEqual([await isClosed(following), codes(following)], [false, ['partner_in_doubt']])
  assert.deepEqual([await isClosed(promoted), codes(promoted)], [true, ['site_held']])
})

test('a partner that has only standbys, on a later timeline, keeps this site down, unless this site has reserved that timeline itself', async () => {
  const amidFailover = (): Scene => withHistory(refusedBy({ kind: 'in-recovery' }), '1\t0/100\tpromoted')
  const [promoted, following] = [amidFailover(), amidFailover()]
  following.keys.set('status', JSON.stringify({ optime: 100, timeline: 2 }))
  assert.deepEqual([await isClosed(promoted), codes(promoted)], [true, ['site_held']])
  assert.deepEqual([await isClosed(following), codes(following)], [false, []])
})

test("a partner that has only standbys keeps this site down if they left the old timeline before this site's last failover, unless this site may have created and abandoned their timeline", async () => {
  const beside = (recorded: readonly unknown[]): Promise<readonly unknown[]> => {
    const s = withHistory(refusedBy({ kind: 'in-recovery' }), '1\t0/100\tpromoted')
    s.keys.set('history', JSON.stringify(recorded))
    s.keys.set('status', JSON.stringify({ optime: 0x200, timeline: recorded.length + 1 }))
    return problemsAfterCycle(s)
  }
  const failover = [1, 0x200, 'promoted']
  assert.deepEqual(await beside([failover]), [true, 'site_held'])
  assert.deepEqual(await beside([failover, [2, 0x200, 'passed over, the number may be in use elsewhere']]), [false])
})

test('a member that suspects a promotion starts if another member runs a primary, but not for a standby', async () => {
  const [running, byHand] = [refusedBy(), refusedBy()]
  for (const s of [running, byHand]) assert.ok(await isClosed(s))
  running.peer('b', PRIMARY)
  byHand.peer('b').member('b', { problems: [{ code: 'site_held', text: 'held' }] })
  assert.deepEqual([await isClosed(running), await isClosed(byHand)], [false, true])
})

test('a partner primary that shows no promotion lets this site open with the problem partner_in_doubt, which ends when this site becomes a standby cluster', async () => {
  const s = returned()
  Object.assign(s.server.rewindSource, { systemIdentifier: '8' })
  assert.deepEqual([await isClosed(s), s.said('check the partner site for split-brain: west')], [false, true])
  await s.cycle()
  assert.ok(codes(s).includes('partner_in_doubt'))
  await s.config({ ...PARTNER, standby_cluster: { host: 'west1' } }).cycle()
  assert.ok(!codes(s).includes('partner_in_doubt'))
})

test('the site opens without a warning if the partner is silent or is a standby', async () => {
  for (const answer of [SILENT, { kind: 'in-recovery' }] as const) {
    const s = returned()
    s.server.rewindSource = answer
    assert.deepEqual([await isClosed(s), codes(s)], [false, []])
  }
})

test('a promoted partner does not close this site if a primary of this site is running, or if this agent has just seen its own primary run', async () => {
  assert.equal(await isClosed(returned().peer('b', PRIMARY)), false)
  const s = returned().primary()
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
  for (const pause of [false, true])
    for (const s of [returned(), refusedBy()]) {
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

test('a standby that has survived does not open the site for a member that returns, whether the promotion is proven or suspected', async () => {
  for (const s of [returned(), refusedBy()]) assert.ok(await isClosed(s.peer('b')))
})

/** This member is a standby that has just seen b as the primary, and then b's host is lost. Its lock is still there. */
async function survivor(s = returned(LISTENS)): Promise<Scene> {
  s.ha.recovery.rewindSource = async (server) => (server.kind === 'member' ? SILENT : s.server.rewindSource)
  Object.assign(s.leader('b').peer('b', PRIMARY).server, { alive: true, clusterState: 'in archive recovery' })
  assert.equal(await isClosed(s), false)
  s.peers.clear()
  return s
}

/** Runs a cycle every 10 s, in which this member cannot be elected. @returns whether each has found the site closed */
async function vacantFor(s: Scene, ms: number): Promise<readonly boolean[]> {
  const closed: boolean[] = []
  s.leader(null).tags = { nofailover: true }
  for (const end = s.nowMs + ms; s.nowMs < end; ) {
    s.nowMs += 10_000
    closed.push(await isClosed(s))
  }
  s.tags = {}
  return closed
}

async function dcsAwayFor(s: Scene, ms: number): Promise<void> {
  const load = s.ha.dcs.load.bind(s.ha.dcs)
  s.ha.dcs.load = async () => ({ kind: 'unknown', reason: 'timeout' })
  await s.cycle()
  s.nowMs += ms
  s.ha.dcs.load = load
}

test('an ordinary failover does not ask the partner, whether the lock is revoked at once or expires, and also after one failed read of the DCS', async () => {
  for (const cycles of [0, 3]) {
    const s = await survivor()
    let questions = 0
    s.ha.recovery.rewindSource = async (server) => {
      if (server.kind !== 'member') questions++
      return SILENT
    }
    for (let i = 0; i < cycles; i++, s.nowMs += 10_000) await s.cycle()
    await dcsAwayFor(s, 1000)
    await s.leader(null).cycle()
    assert.deepEqual([s.did('promote'), questions], [true, 0])
  }
})

test('a surviving standby is closed beside a promoted partner once its site has had no primary for ttl plus loop_wait', async () => {
  const s = await survivor()
  assert.deepEqual(await vacantFor(s, 40_000), [false, false, false, true])
  assert.deepEqual([codes(s), s.did('stop')], [['site_replaced'], true])
})

test('a surviving standby keeps asking, and so notices a promotion that comes long after the loss', async () => {
  const s = await survivor(refusedBy({ kind: 'in-recovery' }))
  assert.ok(!(await vacantFor(s, 600_000)).includes(true))
  s.server.rewindSource = returned().server.rewindSource
  assert.deepEqual([await isClosed(s), s.did('promote')], [true, false])
})

test('a failover that takes long is not held up by a partner that hangs', async () => {
  const s = await survivor(refusedBy(SILENT))
  assert.ok(!(await vacantFor(s, 60_000)).includes(true))
  unanswered(s)
  await s.cycle()
  assert.ok(s.did('promote'))
})

test('after an outage of the DCS, a leader key that has outlived its primary does not keep the site open, but a primary that answers does', async () => {
  const [lost, living] = [await survivor(), (await survivor()).peer('b', PRIMARY)]
  for (const s of [lost, living]) await dcsAwayFor(s, 21_000)
  assert.deepEqual([await isClosed(lost), await isClosed(living)], [true, false])
})

test('a standby that has survived in a pause keeps running, and is closed when the cluster is resumed', async () => {
  const s = (await survivor()).config({ ...PARTNER, pause: true })
  await vacantFor(s, 60_000)
  assert.deepEqual([s.did('stop'), await isClosed(s.config(PARTNER))], [false, true])
})

test('a new agent beside a standby that has survived is closed', async () => {
  const s = returned().leader(null)
  s.server.alive = true
  assert.ok(await isClosed(s))
})

test('an agent that was frozen does not act on the answer that it had got before', async () => {
  const s = returned()
  const answer = unanswered(s)
  await s.cycle()
  await answer({ kind: 'in-recovery' })
  s.nowMs += 600_000
  s.ha.recovery.rewindSource = async () => s.server.rewindSource
  assert.ok(await isClosed(s))
})

const BUSY = { ...SILENT, reason: 'sorry, too many clients already', answered: 'with an error' } as const

async function isClosedAfter(s: Scene, ms: number): Promise<boolean> {
  assert.ok(await isClosed(s))
  s.nowMs += ms
  return isClosed(s)
}

test('a partner that answers only with errors holds the site for as long as it does, and the site opens when it answers as a standby', async () => {
  const s = refusedBy(BUSY)
  assert.deepEqual([await isClosedAfter(s, 86_400_000), codes(s)], [true, ['site_held']])
  assert.ok(s.problems.list[0]?.text.includes(BUSY.reason))
  s.server.rewindSource = { kind: 'in-recovery' }
  assert.deepEqual([await isClosed(s), codes(s)], [false, []])
})

test('the timeline history of a partner with full connections decides at once whether the site opens', async () => {
  assert.equal(await isClosed(withHistory(refusedBy(BUSY), '')), false)
  assert.ok(await isClosedAfter(withHistory(refusedBy(BUSY), '1\t0/100\tpromoted'), 86_400_000))
})

test('a partner that falls silent after an error is awaited for a minute, unless it has said that it is a primary', async () => {
  for (const answered of ['with an error', 'as a primary'] as const) {
    const s = refusedBy({ ...BUSY, answered })
    assert.ok(await isClosed(s))
    s.server.rewindSource = SILENT
    s.ha.probes.accepts = async () => false
    assert.equal(await isClosedAfter(s, 60_001), answered === 'as a primary')
  }
})

test('one failing server of the partner is awaited only for a minute if another is a standby on the timeline of this site', async () => {
  const s = withHistory(returned(LISTENS), '')
  const historyOf = s.ha.recovery.historyOf.bind(s.ha.recovery)
  const fails = (server: unknown): boolean => JSON.stringify(server).includes('west1')
  s.ha.recovery.rewindSource = async (server) => (fails(server) ? BUSY : { kind: 'in-recovery' })
  s.ha.recovery.historyOf = async (server, signal) => (fails(server) ? BUSY.reason : historyOf(server, signal))
  assert.deepEqual([await isClosedAfter(s, 60_001), codes(s)], [false, ['partner_in_doubt']])
})

test('a surviving standby that is only held goes on serving reads, but is stopped if it is promoted by hand', async () => {
  const s = await survivor(refusedBy(BUSY))
  await vacantFor(s, 60_000)
  assert.deepEqual([await isClosed(s), codes(s), s.did('stop')], [true, ['site_held'], false])
  s.server.inRecovery = false
  assert.deepEqual([await isClosed(s), s.did('stop')], [true, true])
})

test('partner_site.keep_open opens a site that is closed or held', async () => {
  for (const s of [returned(), refusedBy()]) {
    assert.ok(await isClosed(s))
    s.config({ partner_site: { ...PARTNER.partner_site, keep_open: true } })
    assert.deepEqual([await isClosed(s), codes(s)], [false, []])
  }
})

test('the wait for a slow partner is noted for status, with its end', async () => {
  const s = refusedBy(SILENT)
  await s.cycle()
  assert.deepEqual([s.ha.memory.wait?.name, s.ha.memory.wait?.until], ['slow partner', s.nowMs + 60_000])
})
