// Fast failover while a member is away. The voters consent only if a failover would help, and a primary that returns first resumes.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Cluster, type ClusterOptions } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { EtcdStore } from '../../harness/etcd-store.ts'
import { armedPrimary } from '../../harness/fast-failover.ts'
import { longestGap } from '../../harness/ledger.ts'
import type { Member } from '../../harness/member.ts'
import { isStopped, processTree, signalAll } from '../../harness/processes.ts'
import { sleep, until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { assertNoBug, assertNothingLost } from '../../support/looks.ts'
import { withLogs } from '../../support/story.ts'
import { writesGoOn } from '../../support/writing.ts'

/** The ttl is so long that a test would time out if it had to wait for the DCS lease to expire. */
const TIMING = { ttl: 120, loopWait: 10, retryTimeout: 10 }
const LIMIT_MS = 60_000
const NAMES = ['n1', 'n2', 'n3']
const HOSTS = NAMES.map((_, i) => ({ address: `127.0.0.${i + 2}`, namespace: null }))
const QUORUM = { synchronous_mode: 'quorum', fast_failover: true }
const STRICT = { ...QUORUM, synchronous_mode_strict: true }
const ETCD_ON_HOSTS: Partial<ClusterOptions> = {
  storeHosts: HOSTS,
  placeOf: (name) => ({ host: HOSTS[NAMES.indexOf(name)] ?? assert.fail() }),
}

interface Scene {
  readonly cluster: Cluster
  readonly primary: Member
  readonly spare: Member
  /** Runs the event under writes, and reports for how long commits stopped. */
  readonly measure: (what: string, event: () => Promise<void>) => Promise<void>
}

async function play(t: TestContext, options: Partial<ClusterOptions>, story: (scene: Scene) => Promise<void>) {
  const base = { checkout: process.cwd(), scope: 'away', purpose: 'member-off', members: NAMES, timing: TIMING }
  const cluster = await Cluster.create({ ...base, storeOutages: true, ...options })
  t.after(() => cluster.destroy())
  try {
    for (const member of cluster.members) {
      // A connection to any loopback address comes from 127.0.0.1.
      const { pg_hba } = member.config['postgresql'] as { pg_hba: string[] }
      pg_hba.push('host replication all 127.0.0.0/8 md5', 'host all all 127.0.0.0/8 md5')
      member.writeConfig()
    }
    await cluster.bootstrap(LIMIT_MS)
    await inQuorum(await cluster.healthy(LIMIT_MS), cluster.members.length - 1)
    const primary = await armedPrimary(cluster, LIMIT_MS)
    const spare = cluster.members.findLast((one) => one !== primary) ?? assert.fail()
    const writer = await Writer.start(cluster, { everyMs: 50 })
    const measure: Scene['measure'] = async (what, event) => {
      await writesGoOn(writer, LIMIT_MS)
      const since = performance.now()
      await event()
      await sleep(100)
      await writesGoOn(writer, LIMIT_MS)
      await sleep(1500)
      t.diagnostic(`${what}: commits stopped for ${Math.round(longestGap(writer.acknowledged, since).ms)} ms`)
    }
    try {
      await story({ cluster, primary, spare, measure })
    } finally {
      await writer.stop()
    }
    assertNothingLost(await writer.account())
    assertNoBug(cluster)
  } catch (error) {
    throw withLogs(error, cluster)
  }
}

function inQuorum(primary: Member, standbys: number): Promise<unknown> {
  return until(`the sync key names ${standbys} standbys`, LIMIT_MS, async () => {
    const answer = await primary.rest('GET', '/cluster')
    return (answer?.text.match(/quorum_standby/g) ?? []).length === standbys
  })
}

/** The etcd server on the member's host, if each host has one. */
const etcdOf = (cluster: Cluster, { name }: Member) =>
  cluster.store instanceof EtcdStore && cluster.stores.length > 1 ? cluster.stores[NAMES.indexOf(name)] : undefined

for (const [layout, options] of [
  ['Raft, strict', { store: 'raft', dcs: STRICT }],
  ['etcd on the hosts, not strict', { ...ETCD_ON_HOSTS, dcs: QUORUM }],
] as const)
  test(`with a member off, a paused primary resumes without a restart, and a lost one is replaced when that member is back: ${layout}`, (t) =>
    play(t, options, async ({ cluster, primary, spare, measure }) => {
      const postmaster = primary.postmasterPid()
      spare.freezeHost()
      etcdOf(cluster, spare)?.freeze()
      await inQuorum(primary, 1)
      const other = cluster.members.find((one) => one !== primary && one !== spare) ?? assert.fail()
      const isArmed = (): boolean =>
        primary
          .logSince()
          .match(/Fast failover is .*/g)
          ?.at(-1) === `Fast failover is active, voters: ${other.name}`
      for (const ms of [3000, 8000]) {
        await until('it is armed', LIMIT_MS, isArmed)
        await measure(`a pause of ${ms} ms`, async () => {
          const processes = [primary.agentPid, postmaster].flatMap((pid) => processTree(pid ?? assert.fail()))
          signalAll(processes, 'SIGSTOP')
          etcdOf(cluster, primary)?.freeze()
          await sleep(ms)
          etcdOf(cluster, primary)?.thaw()
          signalAll(processes, 'SIGCONT')
        })
        assert.equal(primary.postmasterPid(), postmaster)
      }
      assert.match(other.logSince(), /but a failover would not help now/)
      await until('it is armed', LIMIT_MS, isArmed)
      await spare.killHost()
      await measure('a loss while the member boots', async () => {
        primary.freezeHost()
        etcdOf(cluster, primary)?.freeze()
        etcdOf(cluster, spare)?.thaw()
        await spare.start()
      })
      assert.match(other.logSince(), /revoked the leader key/)
      await primary.killHost()
    }))

test('with two members, commits go on at once after the loss of the standby, and after a stall of etcd at the same time', (t) =>
  play(t, { members: ['n1', 'n2'], dcs: QUORUM }, async ({ cluster, primary, spare, measure }) => {
    const postmaster = primary.postmasterPid() ?? assert.fail()
    await measure('the standby is lost', async () => spare.freezeHost())
    await spare.killHost()
    await spare.start()
    await inQuorum(primary, 1)
    await armedPrimary(cluster, LIMIT_MS)
    await measure('the standby is lost, and etcd stalls for 8000 ms', async () => {
      spare.freezeHost()
      cluster.store.freeze()
      await Promise.all([sleep(8000), until('PostgreSQL is suspended', LIMIT_MS, () => isStopped(postmaster))])
      cluster.store.thaw()
    })
    assert.equal(primary.postmasterPid(), postmaster)
    await spare.killHost()
  }))

test('a WAL receiver that hangs holds commits for seconds, its standby is taken back at once, and a slow one is named in status', (t) =>
  play(t, { members: ['n1', 'n2'], dcs: QUORUM }, async ({ cluster, primary, spare, measure }) => {
    const pid = Number((await spare.sql('SELECT pid FROM pg_stat_wal_receiver'))[0]?.['pid'])
    await measure('the WAL receiver hangs', async () => signalAll([pid], 'SIGSTOP'))
    const since = performance.now()
    signalAll([pid], 'SIGCONT')
    await inQuorum(primary, 1)
    t.diagnostic(`it was back in the sync key after ${Math.round(performance.now() - since)} ms`)

    const named = new AbortController()
    const throttle = async (): Promise<void> => {
      for (; !named.signal.aborted; await sleep(10)) {
        signalAll([pid], 'SIGSTOP')
        await sleep(500)
        signalAll([pid], 'SIGCONT')
      }
    }
    const bulk = "SELECT pg_logical_emit_message(true, 'bulk', repeat('x', 200 * 1024 * 1024))"
    const work = Promise.all([throttle(), primary.sql(bulk, [], 2 * LIMIT_MS)])
    await until('status names it', LIMIT_MS, async () =>
      /standby n\d takes WAL too slowly/.test((await ctl(cluster, ['status'])).stdout.replace(/\s+/g, ' ')),
    ).finally(() => named.abort())
    await work
  }))
