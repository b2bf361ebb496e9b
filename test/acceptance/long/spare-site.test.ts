import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../../harness/cluster.ts'
import { ctl, run } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { story } from '../../support/story.ts'
import { assertSucceeded } from '../../support/swaps.ts'

const LIMIT_MS = 90_000
const postgresql = { use_pg_rewind: true, parameters: { wal_log_hints: 'on', shared_buffers: '16MB' } }
const QUICK_START = { postgresql, synchronous_mode: 'quorum', synchronous_mode_strict: true, fast_failover: true }

describe('a production site on Raft', () => {
  let east: Cluster
  let west: Cluster
  let partner: Member
  const told = (title: string, tell: () => Promise<void>): void => story(title, () => east, tell, 300_000)

  before(async () => {
    const common = {
      checkout: process.cwd(),
      store: 'raft',
      timing: { ttl: 30, loopWait: 10, retryTimeout: 10 },
    } as const
    const members = ['east1', 'east2', 'east3']
    east = await Cluster.create({ ...common, scope: 'east', purpose: 'east', members, dcs: QUICK_START })
    await east.bootstrap(LIMIT_MS)
    const source = { host: '127.0.0.1,127.0.0.1,127.0.0.1', port: east.members.map(({ pgPort }) => pgPort).join(',') }
    const dcs = { postgresql, standby_cluster: source, partner_site: source }
    west = await Cluster.create({ ...common, scope: 'west', purpose: 'west', members: ['west1'], dcs })
    partner = west.member('west1')
    await partner.start()
    const setting = `partner_site={host: 127.0.0.1, port: ${partner.pgPort}}`
    assertSucceeded(await ctl(east, ['edit-config', '--force', '--set', setting]))
    await until('the west runs', LIMIT_MS, () => partner.sql('SELECT'))
  })
  after(() => Promise.all([east, west].map((cluster) => cluster?.destroy())))

  const pgCtl = async (...words: string[]): Promise<void> =>
    assertSucceeded(await run(west, join(west.programs.postgresBin, 'pg_ctl'), ['-D', partner.dataDir, ...words]))

  function healthyPrimary(): Promise<Member> {
    return until('the east has a primary, and both standbys vote', LIMIT_MS, async () => {
      const primary = await east.leader()
      const voters = await primary?.sql("SELECT FROM pg_stat_replication WHERE sync_state = 'quorum'")
      const { quorum } = JSON.parse((await east.store.get(east.key('sync'))) ?? '{}')
      return voters?.length === 2 && quorum === 1 && primary
    })
  }

  function statusShows(wanted: string): Promise<{ text: string; ways: { action: string }[] }> {
    return until(`status fails with ${wanted}`, LIMIT_MS, async () => {
      const { code, stdout } = await ctl(east, ['status', '--json'])
      return code !== 0 && JSON.parse(stdout).problems.find(({ reason }: { reason: string }) => reason === wanted)
    })
  }

  /** Takes the DCS away until the primary has stepped down. The built-in Raft loses its majority with the hosts of both standbys. */
  async function resumesAfterOutage(outageMs: number, label: string): Promise<void> {
    const primary = await healthyPrimary()
    const others = east.members.filter((member) => member !== primary)
    await Promise.all(others.map((member) => member.killHost()))
    const isDown = async (): Promise<boolean> => (await east.leader()) === null
    await Promise.all([sleep(outageMs), until('the primary steps down', LIMIT_MS, isDown)])
    await Promise.all(others.map((member) => member.start()))
    const since = performance.now()
    await until('a commit succeeds', LIMIT_MS, async () =>
      (await east.leader())?.sql('SELECT txid_current(), pg_logical_emit_message(true, $1, $1)', ['x']),
    )
    process.stdout.write(`${label}: commits resume after ${Math.ceil((performance.now() - since) / 100) / 10} s\n`)
  }

  told(
    'opens after a DCS outage beside a partner that was already failing, and status has warned of a restart',
    async () => {
      await partner.stop(LIMIT_MS)
      await pgCtl('start', '-l', join(partner.folder, 'by-hand.log'), '-o', '-c hot_standby=off')
      try {
        assert.match(
          (await statusShows('site_would_close')).text,
          /stay closed after a restart.*not accepting|starting up/,
        )
        await resumesAfterOutage(28_000, 'failing partner')
        await statusShows('partner_in_doubt')
      } finally {
        await pgCtl('stop', '-m', 'fast')
        await partner.start()
      }
    },
  )

  told('opens after a DCS outage during a drill', async () => {
    await until('the west leads', LIMIT_MS, async () => (await partner.report())?.role === 'standby_leader')
    // Without the command, nothing says that this is a drill.
    assertSucceeded(await ctl(west, ['edit-config', '--force', '--set', 'standby_cluster=null']))
    await west.writable(LIMIT_MS)
    // The east keeps its clients. Without a write, both sites would leave this timeline at one LSN, and their histories would show no takeover.
    await (await healthyPrimary()).sql('CREATE TABLE during_the_drill ()')
    await statusShows('site_would_close')
    await resumesAfterOutage(25_000, 'drill')
  })

  told(
    'stays closed after a restart during that drill, and is first advised to check which site is production',
    async () => {
      await healthyPrimary()
      await Promise.all(east.members.map((member) => member.killHost()))
      await Promise.all(east.members.map((member) => member.start()))
      await until('each member is closed', LIMIT_MS, async () => {
        const reports = await Promise.all(east.members.map((member) => member.rest('GET', '/patroni')))
        return reports.every((report) => /site_(held|replaced)/.test(JSON.stringify(report)))
      })
      const { stdout } = await ctl(east, ['status', '--json'])
      const closed = JSON.parse(stdout).problems.find(({ code }: { code: string }) => /site_(held|replaced)/.test(code))
      assert.match(closed.text, /this site stays closed.*its partner/)
      assert.deepEqual([closed.ways[0].command, closed.ways[0].loses, await east.leader()], [null, null, null])
    },
  )
})
