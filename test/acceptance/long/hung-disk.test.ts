import assert from 'node:assert/strict'
import { test } from 'node:test'
import { armedPrimary } from '../../harness/fast-failover.ts'
import { sleep, until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { DISK_LIMIT_MS, onSmallDisks, withoutLoopDevices } from '../../support/small-disks.ts'

const OPTIONS = { skip: withoutLoopDevices, timeout: 5 * DISK_LIMIT_MS }
/** Dynamic shared memory is preallocated. The harness otherwise keeps it in the data directory, where a frozen disk would stop every query. */
const PARAMETERS = { fsync: 'on', min_dynamic_shared_memory: '16MB' }
const QUICK = { dcs: { primary_stall_timeout: 5, loop_wait: 10 }, parameters: PARAMETERS }

test(
  'with primary_stall_timeout 5, repeated disk freezes of 2 s cause no failover, and a lasting freeze causes a failover that loses no commit',
  OPTIONS,
  () =>
    onSmallDisks(QUICK, async (cluster, diskOf) => {
      const primary = await armedPrimary(cluster, DISK_LIMIT_MS)
      const postmaster = primary.postmasterPid()
      const writer = await Writer.start(cluster, { everyMs: 50 })
      try {
        // The disk is frozen for 2 s at a time, for about 25 s in all, which is five times `primary_stall_timeout`.
        for (let i = 0; i < 12; i++) {
          const thaw = await diskOf(primary).freeze()
          await sleep(2000)
          await thaw()
          await sleep(50)
        }
        assert.equal(await armedPrimary(cluster, DISK_LIMIT_MS), primary)
        assert.equal(primary.postmasterPid(), postmaster)
        const thaw = await diskOf(primary).freeze()
        try {
          await until('another member acknowledges a commit', DISK_LIMIT_MS, () =>
            writer.acknowledged.some(({ node }) => node !== primary.name),
          )
        } finally {
          await thaw()
        }
        const seconds = Number(
          /Failing over: PostgreSQL has made no progress for (\d+) s/.exec(primary.logSince())?.[1],
        )
        assert.ok(seconds >= 5 && seconds < 20, `the short timeout decides, not that of other stalls: ${seconds} s`)
      } finally {
        await writer.stop()
      }
      await cluster.healthy(DISK_LIMIT_MS)
      assert.deepEqual((await writer.account()).lost, [])
    }),
)
