import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { ManualClock } from '../../api/testing/clocks.ts'
import { primarySeen, replicaSeen, settingsFrom, viewOf } from '../../api/testing/fake-agent.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { exitCode } from '../../diagnostics/status/exit-code.ts'
import { readState } from '../../diagnostics/status/reading/read-state.ts'
import { readReport } from '../../diagnostics/status/reading/report.ts'
import { otherSiteDocument } from '../../diagnostics/status/sites/other-site-report.ts'
import { type ClusterState, clusterStateOf } from '../../diagnostics/status/state.ts'
import type { SiteAnswer } from '../../ports/other-site.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { OtherSite } from './other-site.ts'

const DATA = '7412345678901234567'
const PARTNER = { host: 'a,b', primary_slot_name: 'other_site' }
const STANDBY = { standby_cluster: { host: 'a,b' } }
const SILENT = { kind: 'silent', reason: 'no connection in time' } as const
const NOTHING = { database: null, plugin: null, confirmedFlushLsn: null, xmin: null, catalogXmin: null }

type Heard = Extract<SiteAnswer, { readonly lsn: number }>
type Said = Partial<Heard> | Omit<Exclude<SiteAnswer, Heard>, 'address'>

/** Simulates the leader of the site `here`, and the two servers `a` and `b` of the other site, which is called `there`. */
class Sites {
  readonly clock = new ManualClock()
  config: JsonObject
  isLeader = true
  primaryLsn = 1_000_000
  standbyLsn = 1_000_000
  bytesPerSecond = 0
  /** Whether PostgreSQL shows a replication connection between the sites. It still does for a minute after the other site is lost silently. */
  showsStream = true
  receives = true
  archives = true
  a: Said
  b: Said = { kind: 'standby' }
  asked: readonly string[] = []
  /** What the HA cycle has found to keep this site closed after a restart. */
  closure: string | null = null
  wakes = 0
  readonly #site: OtherSite

  constructor(config: JsonObject = {}) {
    this.config = { partner_site: PARTNER, ...config }
    this.a = { kind: config['standby_cluster'] ? 'primary' : 'standby' }
    const memory = (): object => ({
      settings: settingsFrom(this.config),
      store: { dynamicConfig: this.config, lastLeaderView: null },
      lease: { until: this.isLeader ? Number.POSITIVE_INFINITY : 0 },
      bootstrap: { systemIdentifier: DATA },
      partner: { watch: this.closure === null ? null : { closure: { reason: this.closure, since: 0 } } },
    })
    const ha = {
      clock: this.clock,
      wake: () => this.wakes++,
      identity: () => ({ apiUrl: 'https://here1:8008/patroni' }),
      sql: { serverVersion: 170_004, observeNow: async () => ({ kind: 'observed', observation: this.#observation() }) },
      get memory() {
        return memory()
      },
    } as unknown as ConstructorParameters<typeof OtherSite>[0]
    this.#site = new OtherSite(ha, {
      ask: async (servers, signal) => {
        this.asked = servers.map(({ host }) => host)
        const answers = [this.#answer('a:5432', this.a), this.#answer('b:5432', this.b)]
        if (answers.some(({ kind }) => kind === 'silent')) await this.clock.sleep(3000, signal)
        return answers
      },
    })
    void this.#runTask()
  }

  async #runTask(): Promise<never> {
    const { signal } = new AbortController()
    for (;;) await this.clock.sleep((await this.#site.job.run(signal))?.repeatMs ?? 10_000, signal)
  }

  #answer(address: string, said: Said): SiteAnswer {
    if ('reason' in said) return { address, ...said }
    const lsn = said.kind === 'primary' ? this.primaryLsn : this.standbyLsn
    return { address, kind: 'standby', cluster: 'there', systemIdentifier: DATA, major: 17, lsn, ...said }
  }

  #observation(): Observation {
    const received = lsn(this.standbyLsn)
    if (this.config['standby_cluster'])
      return replicaSeen({
        receivedLsn: received,
        replayedLsn: received,
        ...(!this.showsStream && { walReceiver: null }),
      })
    const sender = { pid: 1, applicationName: 'there1', userName: null, clientAddr: 'a', slotName: 'other_site' }
    const positions = { writeLsn: received, flushLsn: received, replayLsn: received }
    const slot = { name: 'other_site', type: 'physical', failover: false, synced: false } as const
    return primarySeen({
      primaryLsn: lsn(this.primaryLsn),
      walSenders: this.showsStream
        ? [{ ...sender, ...positions, state: 'streaming', syncState: 'async', syncPriority: 0 }]
        : [],
      slots: [{ ...slot, ...NOTHING, active: this.showsStream, restartLsn: received }],
      archiver: { isOn: this.archives, archivedCount: 0, lastArchived: null, lastFailed: null, segmentBytes: 2 ** 24 },
    })
  }

  /** Lets time pass, and returns the cluster's state as `status` would get it from this leader. */
  async after(seconds: number): Promise<ClusterState> {
    for (let i = 0; i < seconds; i++) {
      this.primaryLsn += this.bytesPerSecond
      if (this.receives) this.standbyLsn = this.primaryLsn
      await this.clock.advance(1000)
    }
    const report = this.#site.report()
    const isStandby = Boolean(this.config['standby_cluster'])
    const document = {
      state: 'running',
      role: isStandby ? 'standby_leader' : 'primary',
      xlog: isStandby ? { received_location: this.standbyLsn } : { location: this.primaryLsn },
      replication_state: isStandby && this.showsStream ? 'streaming' : null,
      dashboard: { holds_lock: true, without_wal_ms: seconds * 1000, other_site: report && otherSiteDocument(report) },
    }
    const state = clusterStateOf({
      at: 0,
      reporter: 'n1',
      scope: 'here',
      view: viewOf({ initialize: DATA, leader: 'n1', config: this.config }),
      settings: settingsFrom({ ...this.config, expect_redundancy: false }),
      storeHeardMsAgo: 0,
      members: [{ name: 'n1', apiUrl: null, report: readReport(document), silentBecause: null, silentForMs: null }],
      candidates: [],
      standbysOf: () => [],
      silentLeaderRole: null,
    })
    return readState(JSON.parse(JSON.stringify(state))) ?? assert.fail()
  }

  loseOtherSite(): void {
    this.a = SILENT
    this.b = SILENT
    this.receives = false
  }
}

const reasons = ({ problems }: ClusterState): readonly string[] => problems.map(({ reason }) => reason)

test('each site shows the role and the leader of the other, and reports no lag while the primary is idle', async () => {
  const [primary, standby] = [await new Sites().after(120), await new Sites(STANDBY).after(120)]
  assert.equal(primary.otherSite?.text, 'Other site there: standby, led by there1; it is 0 s and 0 B behind.')
  assert.equal(standby.otherSite?.text, 'Other site there: primary, led by a:5432; this site is 0 s and 0 B behind.')
  assert.deepEqual([reasons(primary), reasons(standby)], [[], []])
})

test('only the leader of a cluster with partner_site queries the other site', async () => {
  const ordinary = new Sites({ ...STANDBY, partner_site: null })
  assert.deepEqual([(await ordinary.after(5)).otherSite, ordinary.asked], [undefined, []])
  const sites = new Sites()
  await sites.after(5)
  sites.isLeader = false
  assert.deepEqual([(await sites.after(5)).otherSite?.role, sites.asked], ['unknown', []])
})

for (const [site, config] of [
  ['primary', {}],
  ['standby', STANDBY],
] as const)
  describe(`in the ${site} site`, () => {
    test("the standby site's lag is reported as the age and the size of the WAL that it lacks, with a warning if it has received none for a minute", async () => {
      const sites = new Sites(config)
      await sites.after(30)
      Object.assign(sites, { bytesPerSecond: 1000, receives: false })
      const early = await sites.after(30)
      assert.deepEqual([early.otherSite?.lag, reasons(early)], [{ bytes: 30_000, ms: 27_000, bound: null }, []])
      assert.deepEqual(reasons(await sites.after(40)), ['site_gets_no_wal'])
      sites.receives = true
      assert.deepEqual(reasons(await sites.after(4)), [])
    })

    test('a standby site that does not stream causes one warning, even if the primary is idle', async () => {
      const sites = new Sites(config)
      sites.showsStream = false
      assert.deepEqual(reasons(await sites.after(70)), ['site_gets_no_wal'])
    })

    test('a failover in the other site raises no alarm', async () => {
      const sites = new Sites(config)
      const leader = sites.a
      await sites.after(10)
      Object.assign(sites, {
        a: SILENT,
        receives: false,
        showsStream: false,
        bytesPerSecond: site === 'primary' ? 1000 : 0,
      })
      assert.deepEqual(reasons(await sites.after(45)), [])
      Object.assign(sites, { b: leader, receives: true, showsStream: true })
      assert.deepEqual(reasons(await sites.after(50)), [])
    })

    test('if the other site refuses the login, or does not answer while WAL still streams, the problem says that it cannot be queried, not that it is lost', async () => {
      for (const a of [{ kind: 'refused', reason: 'password authentication failed' }, SILENT] as const) {
        const sites = new Sites(config)
        Object.assign(sites, { a, b: SILENT, bytesPerSecond: a === SILENT ? 1000 : 0 })
        const state = await sites.after(70)
        assert.deepEqual(reasons(state), ['other_site_unasked'])
        assert.ok(state.problems[0]?.text.endsWith(`(a:5432: ${a.reason})`))
      }
    })

    test('another system identifier in the other site is reported, and demote-cluster --rejoin is advised only if that site also runs another major version', async () => {
      const sites = new Sites(config)
      const foreign = { ...sites.a, systemIdentifier: '8' }
      Object.assign(sites, { a: { ...foreign, major: 18 }, b: SILENT, showsStream: false })
      const upgraded = await sites.after(70)
      assert.deepEqual([reasons(upgraded), upgraded.otherSite?.lag], [['other_site_foreign'], null])
      assert.match(upgraded.problems[0]?.text ?? '', /runs PostgreSQL 18 and has another system identifier/)
      const standby = site === 'standby' ? 'here' : 'there'
      assert.equal(upgraded.problems[0]?.ways[0]?.command, `matriarchctl demote-cluster ${standby} --rejoin`)
      sites.a = foreign
      assert.doesNotMatch(JSON.stringify((await sites.after(10)).problems), /rejoin|promote|network/)
    })
  })

test('the standby site reports within 30 s that the primary site has stopped answering, and lists its repair as the first remedy and a promotion as the second', async () => {
  for (let phase = 0; phase < 3; phase++) {
    const sites = new Sites(STANDBY)
    sites.bytesPerSecond = 1000
    await sites.after(10 + phase)
    sites.loseOtherSite()
    const state = await sites.after(24)
    assert.deepEqual([reasons(state), exitCode(state)], [['primary_site_silent'], 1])
    const [{ ways, command } = assert.fail()] = state.problems
    assert.deepEqual(
      ways.map((one) => [one.action, one.command, one.loses?.bytes]),
      [
        ['repair_site', null, undefined],
        ['promote_site', 'matriarchctl promote-cluster here', null],
      ],
    )
    assert.equal(command, null)
    assert.equal(state.otherSite?.text, 'Other site there: no answer; the lag is unknown.')
  }
})

test('when the primary site is lost, the WAL that the standby site is known to lack is reported as the least that a promotion would lose', async () => {
  const sites = new Sites(STANDBY)
  await sites.after(9)
  Object.assign(sites, { bytesPerSecond: 1000, receives: false })
  await sites.after(9)
  sites.loseOtherSite()
  const { loses } = (await sites.after(24)).problems[0]?.ways[1] ?? assert.fail()
  assert.deepEqual([loses?.bytes, loses?.bound], [9000, 'at_least'])
})

test('the standby site reports that the primary site has no primary after one minute, or after five minutes during a swap', async () => {
  const swap = { cluster_swap: { id: 'a', role: 'source', peer: 'there', phase: 'demoted' } }
  for (const [config, seconds] of [
    [STANDBY, 60],
    [{ ...STANDBY, ...swap }, 300],
  ] as const) {
    const sites = new Sites(config)
    Object.assign(sites, { a: { kind: 'standby' }, showsStream: false })
    assert.deepEqual(reasons(await sites.after(seconds - 2)), [])
    assert.deepEqual(reasons(await sites.after(6)), ['primary_site_leaderless'])
  }
})

test('the primary site warns of a silent standby site after a minute, and gives an upper bound for its lag', async () => {
  const sites = new Sites()
  await sites.after(9)
  sites.loseOtherSite()
  sites.bytesPerSecond = 1000
  assert.deepEqual(reasons(await sites.after(55)), [])
  const state = await sites.after(15)
  assert.deepEqual([reasons(state), exitCode(state)], [['standby_site_silent'], 1])
  assert.match(state.otherSite?.text ?? '', /^Other site there: no answer; it is at most 6\d s and 6\d kB behind/)
})

test('a site in a drill whose partner is silent says how to become production, and no other site does', async () => {
  const advises = async (kind: string) => {
    const sites = new Sites({ site_promotion: { number: 1, kind } })
    await sites.after(9)
    sites.loseOtherSite()
    return /promote-cluster \S+ --production/.test(JSON.stringify((await sites.after(70)).problems))
  }
  assert.deepEqual([await advises('drill'), await advises('production')], [true, false])
})

test('when the standby site is promoted, what it knew about the other site is discarded, and if that site is still a primary site, two primary sites are reported', async () => {
  const sites = new Sites(STANDBY)
  await sites.after(10)
  sites.config = { partner_site: PARTNER }
  assert.equal((await sites.after(0)).otherSite?.role, 'unknown')
  const state = await sites.after(20)
  assert.deepEqual([reasons(state), state.problems[0]?.command], [['two_primary_sites'], null])
})

test('if both sites are primary sites and their system identifiers differ, demote-cluster --rejoin is not advised, because the other site may have had a major upgrade', async () => {
  const sites = new Sites()
  sites.a = { kind: 'primary', systemIdentifier: '8', major: 18 }
  const state = await sites.after(20)
  assert.deepEqual(reasons(state), ['other_site_foreign'])
  assert.doesNotMatch(JSON.stringify(state.problems), /rejoin/)
})

test('missing backups make status exit with 1 only in a primary site that has partner_site.expect_backups, which a promotion sets', async () => {
  const told = async (config: JsonObject, archives = false): Promise<readonly (number | string)[]> => {
    const state = await Object.assign(new Sites(config), { archives }).after(5)
    return [exitCode(state), ...reasons(state)]
  }
  const expecting = (expect_backups: boolean): JsonObject => ({ partner_site: { ...PARTNER, expect_backups } })
  assert.deepEqual(await told(expecting(true)), [1, 'site_without_backups'])
  assert.deepEqual(await told({}), [0, 'site_without_backups'])
  for (const config of [expecting(false), { ...expecting(true), ...STANDBY }, { partner_site: null }])
    assert.deepEqual(await told(config), [0])
  assert.deepEqual(await told(expecting(true), true), [0])
})

test('status fails if a restart would keep this site closed, unless the site is kept open or a swap is under way', async () => {
  const closing = (config: JsonObject = {}): Sites =>
    Object.assign(new Sites(config), { closure: 'its partner a is full' })
  const [problem] = (await closing().after(20)).problems
  assert.deepEqual([problem?.reason, problem?.severity, problem?.command], ['site_would_close', 'warning', null])
  assert.match(problem?.text ?? '', /would stay closed after a restart.*a is full/)
  const swap = { id: '1', role: 'target', phase: 'promoted', peer: 'there' }
  const configs: JsonObject[] = [{ partner_site: { ...PARTNER, keep_open: true } }, { cluster_swap: swap }]
  for (const config of configs) assert.ok(!reasons(await closing(config).after(20)).includes('site_would_close'))
})

test('the HA cycle is woken once for each change in how a server of the other site answers', async () => {
  const sites = Object.assign(new Sites(), { closure: 'x' })
  await sites.after(20)
  sites.a = { kind: 'primary' }
  await sites.after(20)
  assert.equal(sites.wakes, 2)
})
