// Single faults that stop writes or fill a disk: the first item of status names each, and doing what that item says heals the cluster.
import assert from 'node:assert/strict'
import { closeSync, mkdirSync, openSync, readdirSync, rmSync, statfsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { command as shell } from '../../harness/shell.ts'
import { until } from '../../harness/wait.ts'
import { FAULT_MS, healed, namesFirst, readStatus, runPrinted } from '../../support/single-faults.ts'
import { DISK_MB, freeMb, onSmallDisks, STEP_MB, withoutLoopDevices, writeStep } from '../../support/small-disks.ts'
import { withLogs } from '../../support/story.ts'

const OPTIONS = { timeout: 8 * FAULT_MS }
const ON_DISKS = { ...OPTIONS, skip: withoutLoopDevices }

const besideData = ({ dataDir }: Member): string => join(dirname(dataDir), 'other')

test('status names the cause of an outage in a cluster of two servers in strict mode', OPTIONS, async (t) => {
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'pair',
    members: ['n1', 'n2'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 3 },
    purpose: 'single-faults',
    storeOutages: true,
    dcs: { synchronous_mode: true },
  })
  t.after(() => cluster.destroy())
  await cluster.bootstrap(2 * FAULT_MS)
  const logged = (error: unknown): never => {
    throw withLogs(error, cluster)
  }

  await t.test(
    'when the only standby is stopped, status says that commits wait, and the command that it prints lets them succeed',
    async () => {
      const [, standby] = await healed(cluster)
      await runPrinted(cluster, 'matriarchctl edit-config --set synchronous_mode_strict=true')
      await standby.stop(FAULT_MS)
      const first = /^(n2: has not answered|.*no synchronous standby).*synchronous_mode_strict=false/
      const { text } = await namesFirst(cluster, first, /COMMITS WAIT/).catch(logged)
      await runPrinted(cluster, /^ +(?:on [^$]+ )?\$ (matriarchctl edit-config.*)$/m.exec(text)?.[1] ?? '')
      await until('a commit succeeds', FAULT_MS, () => cluster.member('n1').sql('SELECT txid_current()'))
      await standby.start()
      await healed(cluster).catch(logged)
    },
  )

  await t.test(
    'when the DCS is down, status says that there is no primary, and to restore access to the DCS',
    async () => {
      cluster.store.freeze()
      try {
        await namesFirst(cluster, /^n1 has heard nothing from the DCS.*Restore access/, /NO PRIMARY/).catch(logged)
      } finally {
        cluster.store.thaw()
      }
      await healed(cluster).catch(logged)
    },
  )
})

test('status names the cause when a disk runs out of space or inodes', ON_DISKS, (t) =>
  onSmallDisks(
    {
      dcs: { synchronous_mode: false, primary_start_timeout: 3600, fast_failover: false },
      // This is PostgreSQL's default. With the harness's `mmap`, each restart needs an inode, so the crash loop can end in a failed start and a failover.
      localParameters: { dynamic_shared_memory_type: 'posix' },
    },
    async (cluster) => {
      await t.test('when other files fill the disk of a replica, status says to make room there', async () => {
        const [, replica] = await healed(cluster)
        // This is retried, because PostgreSQL or the agent may write a WAL segment between the reading of the free space and `fallocate`.
        await until('the disk is filled', FAULT_MS, async () => {
          rmSync(besideData(replica), { force: true })
          await shell(['fallocate', '-l', `${Math.floor(freeMb(replica)) - 8}M`, besideData(replica)])
          return true
        })
        try {
          await namesFirst(cluster, new RegExp(`^${replica.name}: the disk of its data directory is .*full: make room`))
        } finally {
          rmSync(besideData(replica))
        }
        await healed(cluster)
      })

      await t.test(
        "when other files use up the inodes of the primary, status names that as the cause of PostgreSQL's repeated crashes",
        async () => {
          const [leader] = await healed(cluster)
          const folder = besideData(leader)
          mkdirSync(folder)
          for (let i = 0, left = statfsSync(folder).ffree; i < left; i++) closeSync(openSync(join(folder, `${i}`), 'w'))
          try {
            await namesFirst(cluster, new RegExp(`^${leader.name}: .*no free inodes: move other files`), /NOT WRITABLE/)
            await until('status names the crash loop', 2 * FAULT_MS, async () => {
              // PostgreSQL panics when it needs a new WAL segment.
              for (let i = 0; i < 5; i++) await leader.sql('SELECT txid_current(), pg_switch_wal()').catch(() => null)
              const { text } = await readStatus(cluster)
              if (!text.includes('crash loop')) throw new Error(text)
              return true
            })
            await namesFirst(cluster, new RegExp(`^${leader.name}: .*no free inodes.*Consequences.*crash loop`))
          } finally {
            rmSync(folder, { recursive: true })
          }
          await healed(cluster)
        },
      )
    },
  ),
)

test(
  'when a read-only archive fills the disk of the primary, status names the archive as the cause, and after its repair the archive has no gap',
  ON_DISKS,
  () => {
    // The path is relative to the data directory, which is the working directory whether PostgreSQL or the agent runs these commands.
    const file = '../../../archive/%f'
    const parameters = { archive_mode: 'on', archive_command: `cp %p ${file}`, restore_command: `cp ${file} %p` }
    return onSmallDisks({ parameters }, async (cluster) => {
      const archive = join(cluster.folder, 'archive')
      mkdirSync(archive, { mode: 0o555 })
      const leader = await cluster.writable(FAULT_MS)
      await assert.rejects(async () => {
        for (let written = 0; written < 2 * DISK_MB; written += STEP_MB) await writeStep(leader, 50)
      })
      await until('another member leads', FAULT_MS, async () => (await cluster.writable(FAULT_MS)) !== leader)
      await namesFirst(
        cluster,
        /^(\w+: )?WAL is not archived.*Permission denied.*Repair the archive.*Consequences.*the disk of its data has/,
      )
      // The screen has room only for the headlines of the consequences.
      assert.match((await ctl(cluster, ['status', '--json'])).stdout, /the archiver retains \d+ MB of WAL/)
      assert.doesNotMatch((await readStatus(cluster)).text, /Lower\s+max_wal_size|take\s+a\s+new\s+backup/)
      giveTo(serverUser(), archive)
      await shell(['chmod', '755', archive])
      // Healing takes longer here: the former primary pauses between its attempts to archive its WAL, and the new primary pauses between its
      // checks of whether that WAL has arrived in the archive.
      await cluster.healthy(2 * FAULT_MS)
      await healed(cluster)
      const names = readdirSync(archive).filter((name) => /^[0-9A-F]{24}$/.test(name))
      const numbers = new Set(names.map((name) => Number.parseInt(name.slice(16), 16)))
      assert.ok(numbers.size > DISK_MB / 2 / 16 && numbers.size === Math.max(...numbers), `a gap: ${names.join()}`)
    })
  },
)
