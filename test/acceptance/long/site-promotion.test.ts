import assert from 'node:assert/strict'
import { afterEach } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { story } from '../../support/story.ts'
import { assertSucceeded } from '../../support/swaps.ts'

const LIMIT_MS = 90_000
/** A site that has stayed closed for this long has had the time for several questions and an election. */
const STAYS_MS = 12_000
const postgresql = { use_pg_rewind: true, parameters: { wal_log_hints: 'on', shared_buffers: '16MB' } }

let east: Cluster
let west: Cluster
let partner: Member

afterEach(() => Promise.all([east, west].map((cluster) => cluster?.destroy())))

function told(title: string, admitsEast: boolean, tell: () => Promise<void>): void {
  story(
    title,
    () => east,
    () => begin(admitsEast).then(tell),
    300_000,
  )
}

async function begin(admitsEast: boolean): Promise<void> {
  const common = { checkout: process.cwd(), store: 'etcd3', timing: { ttl: 20, loopWait: 1, retryTimeout: 3 } } as const
  east = await Cluster.create({ ...common, scope: 'east', purpose: 'east', members: ['east1', 'east2'] })
  await east.bootstrap(LIMIT_MS)
  const source = { host: '127.0.0.1,127.0.0.1', port: east.members.map(({ pgPort }) => pgPort).join(',') }
  const dcs = { postgresql, standby_cluster: source, partner_site: source }
  west = await Cluster.create({ ...common, scope: 'west', purpose: 'west', members: ['west1'], dcs })
  partner = west.member('west1')
  // The east's agents log in as the rewind and the replication user.
  const pg_hba = ['local all all trust', 'host all postgres 127.0.0.1/32 md5']
  if (!admitsEast) Object.assign(partner.config['postgresql'] as object, { pg_hba, use_unix_socket_repl: true })
  if (!admitsEast) pg_hba.push('local replication all trust')
  partner.writeConfig()
  await partner.start()
  await until('the west leads', LIMIT_MS, async () => (await partner.report())?.role === 'standby_leader')
  await set(east, `partner_site={host: 127.0.0.1, port: ${partner.pgPort}}`)
  await eastHasSeen('sound')
}

const stored = async (site: Cluster, key: string) => JSON.parse((await site.store.get(site.key(key))) ?? '{}')
const set = async (site: Cluster, setting: string): Promise<void> =>
  assertSucceeded(await ctl(site, ['edit-config', '--force', '--set', setting]))
const promote = async (...flags: string[]): Promise<void> =>
  assertSucceeded(await ctl(west, ['promote-cluster', '--force', ...flags]))
const isRecorded = (kind: string): Promise<boolean> =>
  until(`the west records ${kind}`, LIMIT_MS, async () => (await stored(west, 'config')).site_promotion?.kind === kind)
const eastHasSeen = (was: string): Promise<boolean> =>
  until(
    `the east has seen its partner as ${was}`,
    LIMIT_MS,
    async () => (await stored(east, 'status')).partner?.was === was,
  )
const eastCommits = (): Promise<unknown> =>
  until('the east commits', LIMIT_MS, async () => (await east.leader())?.sql('SELECT txid_current()'))

async function duringDcsOutage(meanwhile: () => Promise<unknown> = async () => {}): Promise<void> {
  east.store.freeze()
  await Promise.all([sleep(15_000), until('the primary steps down', LIMIT_MS, async () => !(await east.leader()))])
  await meanwhile()
  east.store.thaw()
}

async function whileEastIsLost(meanwhile: () => Promise<unknown> = async () => {}): Promise<void> {
  await Promise.all(east.members.map((member) => member.killHost()))
  await meanwhile()
  await Promise.all(east.members.map((member) => member.start()))
}

/** Fails if any server of the east is a primary from now on. */
async function eastStaysClosed(reason: RegExp): Promise<void> {
  let since = Number.POSITIVE_INFINITY
  const limit = performance.now() + LIMIT_MS
  while (performance.now() < since + STAYS_MS) {
    for (const member of east.members) {
      const rows = await member.sql('SELECT WHERE NOT pg_is_in_recovery()').catch(() => [])
      assert.equal(rows.length, 0, `${member.name} takes writes`)
    }
    const reports = await Promise.all(east.members.map((member) => member.rest('GET', '/patroni')))
    if (reports.every((one) => /site_(held|replaced)/.test(JSON.stringify(one))))
      since = Math.min(since, performance.now())
    assert.ok(performance.now() < limit, 'not every member reports that the site is closed')
    await sleep(200)
  }
  const status = (await ctl(east, ['status'])).stdout.replace(/\s+/g, ' ')
  assert.match(status, reason)
  assert.match(status, /edit-config east --set partner_site.keep_open=true/)
}

async function eastCloses(): Promise<void> {
  const since = performance.now()
  await until('the primary stops', LIMIT_MS, () => east.members.every((member) => member.postmasterPid() === null))
  process.stdout.write(`the east has closed after ${Math.ceil((performance.now() - since) / 1000)} s\n`)
  await eastStaysClosed(/promoted to production/)
}

told(
  'beside a partner that has never admitted it, a site opens after a DCS outage, unless that partner was promoted meanwhile',
  false,
  async () => {
    await duringDcsOutage()
    await eastCommits()
    // `healthy` would also count the west's stream, once that is back.
    const standbys = "SELECT FROM pg_stat_replication WHERE application_name LIKE 'east%' AND state = 'streaming'"
    await until('the standby streams', LIMIT_MS, async () => (await (await east.leader())?.sql(standbys))?.length === 1)
    await duringDcsOutage(promote)
    await eastStaysClosed(/promoted to production/)
  },
)

told(
  'a promotion beside a running primary is refused; as a drill it closes nothing, until it becomes production during a DCS outage',
  true,
  async () => {
    const refusal = await ctl(west, ['promote-cluster', '--force'])
    assert.match(`${refusal.code} ${refusal.stderr}`, /^1 .*has a primary at.*--drill.*--production/s)
    assert.equal((await partner.report())?.role, 'standby_leader')
    await promote('--drill')
    await eastHasSeen('primary')
    await whileEastIsLost()
    await eastCommits()
    await east.healthy(LIMIT_MS)
    await duringDcsOutage(promote)
    await isRecorded('production')
    await eastStaysClosed(/was promoted/)
  },
)

told(
  'keep_open makes a promotion a drill; without it, a running site closes when that drill becomes production, and can rejoin',
  true,
  async () => {
    await set(east, 'partner_site.keep_open=true')
    await sleep(3000)
    await promote()
    await isRecorded('drill')
    await promote('--production')
    await sleep(STAYS_MS)
    await eastCommits()
    await set(east, 'partner_site.keep_open=null')
    await eastCloses()
    assertSucceeded(await ctl(east, ['demote-cluster', '--rejoin', '--force'], { limitMs: LIMIT_MS }))
    const { number } = (await stored(west, 'config')).site_promotion
    await until(
      'the east knows the number',
      LIMIT_MS,
      async () => (await stored(east, 'config')).site_promotion?.number === number,
    )
  },
)

told('a running site closes for a production that does not admit it, and keep_open opens it again', false, async () => {
  await promote('--production')
  await eastCloses()
  await set(east, 'partner_site.keep_open=true')
  await eastCommits()
})

told(
  'a promotion by edit-config beside a running primary closes that site after its loss, but not after a DCS outage',
  true,
  async () => {
    await set(west, 'standby_cluster=null')
    await isRecorded('unstated')
    await eastHasSeen('primary')
    await (await east.writable(LIMIT_MS)).sql('CREATE TABLE during_the_drill ()')
    await duringDcsOutage()
    await eastCommits()
    await whileEastIsLost()
    await eastStaysClosed(/stays closed/)
  },
)

told(
  'a lost site stays closed while it cannot reach a partner that was sound, which records a promotion by edit-config as production',
  true,
  async () => {
    await whileEastIsLost(async () => {
      await set(west, 'standby_cluster=null')
      await isRecorded('production')
      await partner.killHost()
    })
    await eastStaysClosed(/could take over.*does not answer/)
  },
)

told(
  'a site opens by itself when its silent partner answers as a standby, and at once if the partner had been silent before',
  true,
  async () => {
    await whileEastIsLost(() => partner.killHost())
    await eastStaysClosed(/could take over.*does not answer/)
    await partner.start()
    await eastCommits()
    await partner.killHost()
    await eastHasSeen('absent')
    await whileEastIsLost()
    await eastCommits()
  },
)
