import assert from 'node:assert/strict'
import { test } from 'node:test'
import { statusMatches } from '../harness/cdc.ts'
import type { Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import {
  DISK_LIMIT_MS,
  DISK_MB,
  onSmallDisks,
  STEP_MB,
  withoutLoopDevices,
  writeStep,
  writeWal,
} from '../support/small-disks.ts'

test(
  'the WAL that the slot of a lost replica retains is reported and then given up, so that it fills the disk of neither the primary nor the other standby',
  {
    skip: withoutLoopDevices,
    timeout: 4 * DISK_LIMIT_MS,
  },
  () =>
    onSmallDisks({}, async (cluster) => {
      const primary = await cluster.healthy(DISK_LIMIT_MS)
      const [kept, lost] = cluster.members.filter((one) => one !== primary) as [Member, Member]
      await lost.killHost()
      let writtenMb = 0
      await until('the primary warns', DISK_LIMIT_MS, async () => {
        await writeStep(primary)
        writtenMb += STEP_MB
        return (await primary.rest('GET', '/patroni'))?.text.includes(`WAL retained by slot ${lost.name}`)
      })
      await statusMatches(cluster, new RegExp(`slot ${lost.name} retains \\d+ MB of WAL`))
      await writeWal(cluster, primary, DISK_MB - writtenMb)
      assert.match(primary.logSince(), new RegExp(`Gave up replication slot '${lost.name}'`))
      assert.ok(!primary.logSince().includes(`Gave up replication slot '${kept.name}'`))
      await statusMatches(cluster, new RegExp(`stopped retaining WAL for slot ${lost.name}`))
      assert.equal(await cluster.healthy(DISK_LIMIT_MS), primary)
    }),
)
