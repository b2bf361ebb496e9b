import assert from 'node:assert/strict'
import { closeSync, mkdirSync, openSync, rmSync, statfsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { until } from '../../harness/wait.ts'
import { DISK_LIMIT_MS, onSmallDisks, withoutLoopDevices } from '../../support/small-disks.ts'

const OPTIONS = { timeout: 4 * DISK_LIMIT_MS, skip: withoutLoopDevices }

// Fast failover is turned off here, because it would replace the primary at its first slow crash recovery, before the crashes repeat.
test(
  'a primary that crashes again and again because its disk has no free inodes is replaced by a failover, and rejoins once inodes are freed',
  OPTIONS,
  (t) =>
    onSmallDisks({ dcs: { fast_failover: false } }, async (cluster) => {
      const old = await cluster.healthy(DISK_LIMIT_MS)
      await old.sql('CREATE TABLE kept AS SELECT 1 AS one')
      const folder = join(dirname(old.dataDir), 'other')
      mkdirSync(folder)
      for (let i = 0, left = statfsSync(folder).ffree; i < left; i++) closeSync(openSync(join(folder, `${i}`), 'w'))
      const since = Date.now()
      await until('it fails over', DISK_LIMIT_MS, async () => {
        // A checkpoint panics when it cannot create a file. The crash frees the few inodes that recovery needs.
        await old.sql('CHECKPOINT').catch(() => null)
        return /Failing over: .* crashed at least \d+ times .*(inodes|No space left)/.test(old.logSince())
      })
      const next = await cluster.writable(DISK_LIMIT_MS, { otherThan: old })
      t.diagnostic(`${next.name} takes writes ${Date.now() - since} ms after the last inode was taken`)
      assert.equal((await next.sql('SELECT one FROM kept')).length, 1)
      rmSync(folder, { recursive: true })
      assert.equal((await cluster.healthy(DISK_LIMIT_MS)).name, next.name)
    }),
)
