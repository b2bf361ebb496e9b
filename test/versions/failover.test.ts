// A cluster with the settings of `matriarch init` and the default timing. ./check runs this file on each supported major version of PostgreSQL.
import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import { cutReplication } from '../harness/divergence.ts'
import { armedPrimary } from '../harness/fast-failover.ts'
import { reigns } from '../harness/ledger.ts'
import { DEFAULT_REPLICATION, type Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { assertLeads, assertNoBug, assertNothingLost } from '../support/looks.ts'
import { quickStartSettings } from '../support/quick-start-settings.ts'
import { story } from '../support/story.ts'
import { allVote, backElsewhere, whileWriting } from '../support/writing.ts'

const LIMIT_MS = 100_000

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 3 * LIMIT_MS)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    scope: 'versions',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 30, loopWait: 10, retryTimeout: 10 },
    purpose: 'versions',
    dcs: { ...DEFAULT_REPLICATION, ...quickStartSettings() },
  })
})

after(() => cluster?.destroy())

/** @returns the primary, once it commits by quorum, protects the waits of its sessions, and has fast failover */
async function protectedPrimary(): Promise<Member> {
  await allVote(cluster, LIMIT_MS)
  const primary = await armedPrimary(cluster, LIMIT_MS)
  const loaded = "SELECT WHERE current_setting('session_preload_libraries') ~ 'matriarch_commit_wait'"
  await until('new sessions load the library', LIMIT_MS, async () => (await primary.sql(loaded)).length === 1)
  await assertLeads(cluster, primary)
  return primary
}

told('three new members form a cluster with quorum commit and fast failover', async () => {
  await cluster.bootstrap(LIMIT_MS)
  await protectedPrimary()
})

told('a failover loses no commit, and the former primary is rewound and rejoins', async () => {
  const old = await protectedPrimary()
  const divergeAndFail = async (): Promise<void> => {
    cutReplication(cluster, old)
    await old.sql('SET synchronous_commit = local; CREATE TABLE only_here AS SELECT generate_series(1, 1000) AS id')
    await old.killHost()
  }
  const { writer } = await whileWriting(cluster, divergeAndFail, backElsewhere(old.name, LIMIT_MS))
  const next = await cluster.writable(LIMIT_MS, { otherThan: old })
  assert.deepEqual(reigns(writer.acknowledged, 0), [old.name, next.name])
  assertNothingLost(await writer.account())

  const logFrom = old.logSize()
  await old.start()
  assert.equal(await protectedPrimary(), next)
  assert.match(old.logSince(logFrom), new RegExp(`running pg_rewind from ${next.name}`))
  assert.deepEqual(await old.sql("SELECT to_regclass('only_here') AS gone"), [{ gone: null }])

  const switchBack = () => ctl(cluster, ['switchover', '--candidate', old.name, '--force'], { limitMs: LIMIT_MS })
  const back = await whileWriting(cluster, switchBack, backElsewhere(next.name, LIMIT_MS))
  assert.equal(back.result.code, 0, back.result.stdout + back.result.stderr)
  assert.equal(await cluster.healthy(LIMIT_MS), old)
  assertNothingLost(await back.writer.account())
  assertNoBug(cluster)
})
