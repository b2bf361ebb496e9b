import assert from 'node:assert/strict'
import { existsSync, readdirSync, rmSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import { after, describe } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { type RunOptions, run } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { stepOf } from '../../installation/documents.ts'
import { assertNoBug } from '../../support/looks.ts'
import { backupFile, shareRepository, withoutPgBackRest } from '../../support/pgbackrest.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 120_000
const STORY_MS = 480_000
const RESTORE = (stepOf('docs/disaster-recovery.md', '2. Restore')[0] ?? '').replace(/^.*matriarchctl /, '').trim()

for (const store of ['raft', 'etcd3'] as const)
  describe(`all hosts of a cluster whose DCS is ${store} are lost`, {
    skip: withoutPgBackRest(process.env['PGBIN']),
  }, () => {
    let cluster: Cluster
    after(() => cluster?.destroy())

    async function on(member: Member, words: string, options: RunOptions = {}): Promise<string> {
      const env = { PGBACKREST_CONFIG: backupFile(member.folder) }
      const args = ['-c', member.configFile, ...words.split(' ')]
      const { stdout, stderr } = await run(cluster, cluster.programs.ctl, args, { limitMs: LIMIT_MS, env, ...options })
      return (stdout + stderr).replace(/\s+/g, ' ')
    }

    async function archived(primary: Member, id: number): Promise<void> {
      await primary.sql('INSERT INTO kept VALUES ($1)', [id])
      const [{ name } = {}] = await primary.sql('SELECT pg_walfile_name(pg_switch_wal()) AS name')
      const isThere = 'SELECT FROM pg_stat_archiver WHERE last_archived_wal >= $1 AND length(last_archived_wal) = 24'
      await until('the row is archived', LIMIT_MS, async () => (await primary.sql(isThere, [name])).length === 1)
    }

    /** Simulates the loss of all hosts: the members are left as they would be on new hosts with new configuration files. */
    async function loseAll(password: string): Promise<void> {
      await Promise.all(cluster.members.map((member) => member.killHost()))
      for (const member of cluster.members) {
        rmSync(member.dataDir, { recursive: true, force: true })
        const { authentication } = member.config['postgresql'] as { authentication: Record<string, object> }
        for (const [kind, user] of Object.entries(authentication)) authentication[kind] = { ...user, password }
        member.writeConfig()
      }
      if (store === 'raft') {
        const { data_dir: folder } = cluster.member('n1').config['raft'] as { data_dir: string }
        for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true })
      } else
        await until('the keys expire', LIMIT_MS, async () => !/\| n\d/.test(await on(cluster.member('n1'), 'list')))
    }

    /** Runs `work` while a file in the archive keeps changing, as if unreachable hosts of the old cluster were still archiving. */
    async function whileArchiving(work: () => Promise<string>): Promise<string> {
      const archive = join(cluster.folder, 'repository/archive')
      const segment = readdirSync(archive, { recursive: true, encoding: 'utf8' }).find((name) =>
        /[0-9A-F]{24}-/.test(name),
      )
      let seconds = Date.now() / 1000
      const timer = setInterval(() => utimesSync(join(archive, String(segment)), ++seconds, seconds), 100)
      return work().finally(() => {
        clearInterval(timer)
        utimesSync(join(archive, String(segment)), new Date(), new Date())
      })
    }

    async function tell(): Promise<void> {
      cluster = await Cluster.create({
        checkout: process.cwd(),
        scope: 'orders',
        members: ['n1', 'n2', 'n3'],
        timing: { ttl: 20, loopWait: 1, retryTimeout: 8 },
        store,
        purpose: 'recover',
        dcs: { synchronous_mode: 'quorum', synchronous_mode_strict: true },
        placeOf: (_name, folder) => ({ env: { PGBACKREST_CONFIG: backupFile(folder) } }),
      })
      shareRepository(cluster)
      for (const member of cluster.members) await member.start()
      const primary = await cluster.healthy(LIMIT_MS)
      await primary.sql('CREATE TABLE kept (id int)')
      await primary.sql("ALTER SYSTEM SET work_mem = '7MB'")
      await primary.rest('PATCH', '/config', { max_timelines_history: 77, backup: { full: 'sunday 02:00' } })
      await until('there is a backup', LIMIT_MS, async () => /\| full /.test(await on(primary, 'backups')))
      await archived(primary, 1)
      const [first, second] = [cluster.member('n2'), cluster.member('n3')]
      assert.match(await on(first, RESTORE), /Nothing was changed: .* is not empty/)
      await second.killHost()
      rmSync(second.dataDir, { recursive: true })
      assert.match(await on(second, RESTORE), /Nothing was changed: (n\d runs and has data|the DCS still has keys)/)

      await loseAll('second')
      await on(first, RESTORE, { killAt: /The last transaction/ })
      assert.ok(!existsSync(first.dataDir))
      assert.match(
        await whileArchiving(() => on(first, `${RESTORE} --force`)),
        /Nothing was changed: the repository got WAL/,
      )
      assert.ok(!existsSync(first.dataDir))
      assert.match(await on(first, RESTORE, { stdin: 'orders\n' }), /The last transaction in it: 20.*Success/)
      await first.start()
      await archived(await cluster.writable(LIMIT_MS), 2)
      assert.deepEqual(await first.sql('SHOW work_mem'), [{ work_mem: '7MB' }])

      // The restored cluster's own WAL must be restorable too.
      await loseAll('third')
      assert.match(await on(second, `${RESTORE} --force`), /Success/)
      await second.start()
      await cluster.writable(LIMIT_MS)
      for (const member of cluster.members) if (member !== second) await member.start()
      assert.equal(await cluster.healthy(LIMIT_MS), second)
      assert.deepEqual(await first.sql('TABLE kept ORDER BY id'), [{ id: 1 }, { id: 2 }])
      await until('strict mode is in force', LIMIT_MS, async () => !/suspended/.test(await on(second, 'show-config')))
      assert.match(await on(second, 'show-config'), /max_timelines_history: 77.*synchronous_mode_strict: true/)
      assertNoBug(cluster)
    }

    story(
      'recover --from-backup restores the rows and the dynamic configuration, and does so again when the restored cluster is lost too',
      () => cluster,
      tell,
      STORY_MS,
    )
  })
