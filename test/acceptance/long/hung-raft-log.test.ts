import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { Cluster } from '../../harness/cluster.ts'
import { armedPrimary } from '../../harness/fast-failover.ts'
import type { Member } from '../../harness/member.ts'
import { RaftGroup } from '../../harness/raft-group.ts'
import { sleep, until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { DISK_LIMIT_MS, onSmallDisks, withoutLoopDevices } from '../../support/small-disks.ts'

const OPTIONS = { skip: withoutLoopDevices, timeout: 5 * DISK_LIMIT_MS }
const PARAMETERS = { fsync: 'on', min_dynamic_shared_memory: '16MB' }

interface Scene {
  readonly cluster: Cluster
  readonly writer: Writer
  readonly whileFrozen: (members: readonly Member[], wait: () => Promise<unknown>) => Promise<void>
}

/** Plays on a cluster whose Raft logs lie on the data disks, as after `matriarch init`, and checks that no commit is lost. */
function play(failsafe: boolean, steps: (scene: Scene) => Promise<void>): Promise<void> {
  const dcs = { primary_stall_timeout: 5, loop_wait: 10, failsafe_mode: failsafe }
  return onSmallDisks({ dcs, parameters: PARAMETERS, hasRaftLogs: true }, async (cluster, diskOf) => {
    const writer = await Writer.start(cluster, { everyMs: 50 })
    const whileFrozen: Scene['whileFrozen'] = async (members, wait) => {
      const thaws = await Promise.all(members.map((member) => diskOf(member).freeze()))
      try {
        await wait()
      } finally {
        await Promise.all(thaws.map((thaw) => thaw()))
      }
    }
    try {
      await steps({ cluster, writer, whileFrozen })
    } finally {
      await writer.stop()
    }
    await cluster.healthy(DISK_LIMIT_MS)
    assert.deepEqual((await writer.account()).lost, [])
  })
}

async function failsOver(t: TestContext, { cluster, writer, whileFrozen }: Scene, leadsRaft: boolean): Promise<void> {
  await cluster.healthy(DISK_LIMIT_MS)
  const primary = await armedPrimary(cluster, DISK_LIMIT_MS)
  const raftLeader = cluster.members.find((member) => (member === primary) === leadsRaft)
  assert.ok(raftLeader && cluster.store instanceof RaftGroup)
  await cluster.store.leadFrom(raftLeader.config)
  const from = primary.logSize()
  await whileFrozen([primary], async () => {
    const since = performance.now()
    // The agent then hangs in a write of postgresql.conf.
    const change = { postgresql: { parameters: { work_mem: leadsRaft ? '5MB' : '6MB' } } }
    const standby = cluster.members.find((member) => member !== primary)
    assert.equal((await standby?.rest('PATCH', '/config', change, DISK_LIMIT_MS))?.status, 200)
    const first = await until('another member acknowledges a commit', DISK_LIMIT_MS, () =>
      writer.acknowledged.find(({ node, at }) => node !== primary.name && at > since),
    )
    t.diagnostic(`commits resumed after ${Math.round(first.at - since)} ms`)
  })
  assert.match(primary.logSince(from), /Failing over: PostgreSQL has made no progress[^]*Leader key released/)
}

test(
  'in failsafe mode, a primary that leads Raft hands its lock over when its disk hangs, and so does its successor',
  OPTIONS,
  (t) =>
    play(true, async (scene) => {
      await failsOver(t, scene, true)
      await failsOver(t, scene, false)
    }),
)

test(
  'short hangs and a hang of all disks cause no failover, and a disk that returns during a failover loses no commit',
  OPTIONS,
  () =>
    play(false, async ({ cluster, writer, whileFrozen }) => {
      const primary = await armedPrimary(cluster, DISK_LIMIT_MS)
      const postmaster = primary.postmasterPid()
      for (let i = 0; i < 10; i++) await whileFrozen([primary], () => sleep(2000)).then(() => sleep(50))
      await whileFrozen(cluster.members, () => sleep(9000))
      await sleep(5000)
      const since = performance.now()
      await until('the primary commits again', DISK_LIMIT_MS, () => writer.firstWrite(primary.name, since))
      assert.equal(await armedPrimary(cluster, DISK_LIMIT_MS), primary)
      assert.equal(primary.postmasterPid(), postmaster)
      await whileFrozen([primary], () =>
        until('the failover begins', DISK_LIMIT_MS, () => primary.logSince().includes('Failing over: PostgreSQL')),
      )
      await cluster.writable(DISK_LIMIT_MS, { otherThan: primary })
    }),
)
