import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { buildRelease, lacksCommit, PREVIOUS_RELEASE } from '../../harness/checkouts.ts'
import { Cluster } from '../../harness/cluster.ts'
import { armedPrimary, replaceAgent } from '../../harness/fast-failover.ts'
import { dualWriteMs } from '../../harness/ledger.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { assertNoBug, assertNothingLost } from '../../support/looks.ts'
import { withLogs } from '../../support/story.ts'
import { backElsewhere, whileWriting } from '../../support/writing.ts'

/** The ttl is so long that a test would time out if its failover waited for the DCS lease to expire. */
const TIMING = { ttl: 120, loopWait: 2, retryTimeout: 20 }
const LIMIT_MS = 60_000

async function ready(cluster: Cluster): Promise<Member> {
  await until(
    'both replicas are in the quorum',
    LIMIT_MS,
    async () => (await cluster.rows()).filter(({ role }) => role === 'quorum_standby').length === 2,
  )
  return armedPrimary(cluster, LIMIT_MS)
}

async function lead(cluster: Cluster, candidate: Member): Promise<void> {
  const primary = await ready(cluster)
  if (primary === candidate) return
  const body = { leader: primary.name, candidate: candidate.name }
  const answer = await primary.rest('POST', '/switchover', body, LIMIT_MS)
  assert.equal(answer?.status, 200, answer?.text)
  assert.equal((await ready(cluster)).name, candidate.name)
}

async function loseHost(cluster: Cluster, old: Member): Promise<void> {
  await lead(cluster, old)
  const freeze = async (): Promise<void> => (await ready(cluster)).freezeHost()
  const { writer, since } = await whileWriting(cluster, freeze, backElsewhere(old.name, LIMIT_MS))
  const next = await cluster.writable(LIMIT_MS, { otherThan: old })
  assert.equal(dualWriteMs(writer.acknowledged, old.name, next.name, since), 0)
  await old.killHost()
  await old.start()
  assertNothingLost(await writer.account())
}

async function upgrade(cluster: Cluster, member: Member): Promise<void> {
  await ready(cluster)
  const [agent, postmaster] = [member.agentPid, member.postmasterPid()]
  member.useAgent([cluster.programs.agent, '{cfg}'])
  await replaceAgent(member)
  await ready(cluster)
  assert.notEqual(member.agentPid, agent)
  assert.equal(member.postmasterPid(), postmaster)
}

async function upgradeThroughFailovers(cluster: Cluster): Promise<void> {
  const release = join(cluster.folder, 'release')
  await buildRelease(PREVIOUS_RELEASE, release)
  for (const member of cluster.members) member.useAgent([join(release, 'bin/matriarch'), '{cfg}'])
  await cluster.bootstrap(LIMIT_MS)
  const [upgraded = assert.fail(), released = assert.fail()] = cluster.members

  await lead(cluster, upgraded)
  await upgrade(cluster, upgraded)
  await loseHost(cluster, upgraded)

  await lead(cluster, released)
  await loseHost(cluster, released)

  for (const member of cluster.members) if (member !== upgraded) await upgrade(cluster, member)
  assertNoBug(cluster)
}

test('fast failover works during a rolling upgrade from the last release, whether the lost primary runs that release or the current build', {
  skip: lacksCommit(PREVIOUS_RELEASE),
}, async (t) => {
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    scope: 'mixed',
    members: ['n1', 'n2', 'n3'],
    timing: TIMING,
    purpose: 'release',
    dcs: { synchronous_mode: 'quorum', fast_failover: true, fast_failover_timeout: 3 },
  })
  t.after(() => cluster.destroy())
  await upgradeThroughFailovers(cluster).catch((error: unknown) => {
    throw withLogs(error, cluster)
  })
})
