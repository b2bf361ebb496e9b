// Commands that replace a data directory, in a cluster with postgresql.wal_dir.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { run } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { backupFile, shareRepository, withoutPgBackRest } from '../../support/pgbackrest.ts'
import { story } from '../../support/story.ts'
import { addWalDisk, onWalDisk, walOf } from '../../support/wal-disks.ts'

const LIMIT_MS = 120_000
const BIN = process.env['PGBIN'] ?? ''

describe('with the WAL on a disk of its own', { skip: withoutPgBackRest(BIN) }, () => {
  let cluster: Cluster
  let leader: Member
  let replica: Member
  const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 4 * LIMIT_MS)

  async function on(member: Member, ...words: string[]): Promise<string> {
    const options = { limitMs: LIMIT_MS, env: { PGBACKREST_CONFIG: backupFile(member.folder) } }
    const { stdout, stderr } = await run(cluster, cluster.programs.ctl, ['-c', member.configFile, ...words], options)
    return stdout + stderr
  }

  function has(member: Member, ids: string): Promise<unknown> {
    const sql = "SELECT string_agg(id::text, ' ' ORDER BY id) AS ids FROM kept"
    return until(`${member.name} has ${ids}`, LIMIT_MS, async () => {
      return (await member.sql(sql).catch(() => []))[0]?.['ids'] === ids
    })
  }

  const hasOnlyItsOwn = (member: Member): Promise<unknown> =>
    until('the replaced WAL is deleted', LIMIT_MS, () => onWalDisk(member).join() === walOf(member))

  before(async () => {
    cluster = await Cluster.create({
      checkout: process.cwd(),
      scope: 'orders',
      members: ['n1', 'n2'],
      timing: { ttl: 20, loopWait: 1, retryTimeout: 8 },
      purpose: 'wal-dir',
      placeOf: (_name, folder) => ({ env: { PGBACKREST_CONFIG: backupFile(folder) } }),
    })
    shareRepository(cluster)
    cluster.members.forEach(addWalDisk)
    await cluster.bootstrap(LIMIT_MS)
    leader = await cluster.healthy(LIMIT_MS)
    replica = cluster.member(leader.name === 'n1' ? 'n2' : 'n1')
    await leader.sql('CREATE TABLE kept AS SELECT 1 AS id')
  })
  after(() => cluster?.destroy())

  told(
    'reinit gives the replica a new WAL directory, and the old WAL directory is deleted once the replica streams',
    async () => {
      const old = walOf(replica)
      assert.match(await on(leader, 'reinit', 'orders', replica.name, '--force', '--wait'), /Success/)
      await cluster.healthy(LIMIT_MS)
      await has(replica, '1')
      assert.notEqual(walOf(replica), old)
      await hasOnlyItsOwn(replica)
    },
  )

  told(
    'matriarchctl restore keeps the WAL directory of the data directory that it replaces, including the last commit before the restore',
    async () => {
      await leader.rest('PATCH', '/config', { backup: { full: 'sunday 02:00' } })
      await until('there is a backup', LIMIT_MS, async () => /\| full /.test(await on(leader, 'backups')))
      await leader.sql('INSERT INTO kept SELECT 2 FROM pg_sleep(2)')
      const [{ at } = {}] = await leader.sql("SELECT to_char(clock_timestamp(), 'YYYY-MM-DD HH24:MI:SS.USOF') AS at")
      const [{ xid, lsn } = {}] = await leader.sql(
        'INSERT INTO kept VALUES (3) RETURNING xmin::text AS xid, pg_current_wal_flush_lsn()::text AS lsn',
      )
      const old = walOf(leader)
      assert.match(
        await on(leader, 'restore', 'orders', '--at', String(at), '--force'),
        /^Success: orders is as it was/m,
      )
      await cluster.healthy(LIMIT_MS)
      await leader.sql('INSERT INTO kept VALUES (4)')
      for (const member of cluster.members) await has(member, '1 2 4')
      assert.equal(walOf(leader, `${leader.dataDir}.before-restore`), old)
      assert.deepEqual(onWalDisk(leader), [old, walOf(leader)].sort())
      const args = [
        `--path=${old}`,
        `--start=${String(lsn)}`,
        `--xid=${String(xid)}`,
        '--rmgr=Transaction',
        '--limit=1',
      ]
      assert.match(execFileSync(join(BIN, 'pg_waldump'), args, { encoding: 'utf8' }), /desc: COMMIT/)
      walOf(replica)
    },
  )
})
