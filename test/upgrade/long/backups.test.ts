import assert from 'node:assert/strict'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import type { Cluster } from '../../harness/cluster.ts'
import { ctl, run } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { freePorts } from '../../harness/ports.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { Session } from '../../harness/sql.ts'
import { readyForUpgrade } from '../../harness/upgrade/scene.ts'
import { until } from '../../harness/wait.ts'
import { withoutPgBackRest } from '../../support/pgbackrest.ts'
import { ends, LIMIT_MS, NEWER, nothingIsLost, stories } from '../scene.ts'

const skip = withoutPgBackRest(NEWER.binDir)

/** Writes the leader's data directory into the pgBackRest configuration. All members run on this host, and so share that one file. */
function pointAt({ folder }: Cluster, scope: string, { name, dataDir }: Member): void {
  const repository = join(folder, 'repository')
  mkdirSync(repository, { recursive: true })
  giveTo(serverUser(), repository)
  const lines = [
    '[global]',
    `repo1-path=${repository}`,
    `lock-path=${join(repository, name)}`,
    'log-level-file=off',
    'start-fast=y',
    'compress-type=none',
  ]
  writeFileSync(join(folder, `${scope}.conf`), [...lines, `[${scope}]`, `pg1-path=${dataDir}`, ''].join('\n'))
}

/** Sets up backups as the manual says. WAL is not archived while the file `stall` exists. */
async function setUpBackups(
  cluster: Cluster,
  scope: string,
  leader: Member,
  members: readonly Member[],
): Promise<void> {
  pointAt(cluster, scope, leader)
  const command = `pgbackrest --config=${join(cluster.folder, `${scope}.conf`)}`
  const parameters = {
    archive_mode: 'on',
    archive_command: `test ! -e ${join(cluster.folder, 'stall')} && ${command} --stanza=${scope} archive-push %p`,
  }
  await leader.rest('PATCH', '/config', { postgresql: { parameters } }, LIMIT_MS)
  for (const member of members)
    await until(`${member.name} archives`, LIMIT_MS, async () => {
      await member.rest('POST', '/restart', { restart_pending: true }, LIMIT_MS)
      return (await member.sql('SHOW archive_mode').catch(() => []))[0]?.['archive_mode'] === 'on'
    })
  await leader.rest('PATCH', '/config', { backup: { command, full: 'sunday 02:00' } }, LIMIT_MS)
}

async function hasFullBackup(cluster: Cluster, scope: string): Promise<void> {
  await until('a backup is complete', 2 * LIMIT_MS, () =>
    existsSync(join(cluster.folder, 'repository/backup', scope, 'latest')),
  )
  await until('it is listed', LIMIT_MS, async () => (await ctl(cluster, ['backups', scope])).stdout.includes('| full '))
}

if (skip)
  test('the tests of backups across an upgrade, which are skipped because pgBackRest is not available', {
    skip,
  }, () => {})
else {
  describe('backups in a logical upgrade', withSecondCluster)
  describe('backups in an in-place upgrade', inPlace)
}

function withSecondCluster(): void {
  const told = stories({ members: ['db1', 'db2'], dcs: { synchronous_mode: true, maximum_lag_on_failover: 1e9 } })

  told('when a failover interrupts a backup, the new leader takes a full backup', async ({ cluster }) => {
    const [leader, replica] = [cluster.member('db1'), cluster.member('db2')]
    const stall = join(cluster.folder, 'stall')
    writeFileSync(stall, '')
    await setUpBackups(cluster, 'orders', leader, cluster.members)
    const running = "SELECT FROM pg_stat_activity WHERE application_name = 'pgBackRest [backup]'"
    await until('a backup runs', LIMIT_MS, async () => (await leader.sql(running)).length > 0)
    await until('the replica can take over', LIMIT_MS, async () => (await replica.rest('GET', '/sync'))?.status === 200)
    await leader.killHost()
    pointAt(cluster, 'orders', replica)
    rmSync(stall)
    await hasFullBackup(cluster, 'orders')
    await leader.start()
    assert.equal(await cluster.healthy(LIMIT_MS), replica)
  })

  told(
    'upgrade switch warns that the new cluster has no backups, and upgrade finish gives no warning once backups are set up there',
    async (scene) => {
      const { cluster, newer } = scene
      const scope = `orders-${NEWER.major}`
      await newer.follow()
      await ends(newer.upgrade('switch', '--limit', '8'), 0, /orders has backups and orders-\d+ has none/)
      const leader = await newer.leader()
      await setUpBackups(cluster, scope, leader, [leader])
      await hasFullBackup(cluster, scope)
      const { code, stderr } = await newer.upgrade('finish')
      assert.deepEqual([code, stderr], [0, ''])
      await nothingIsLost(scene)
    },
  )
}

function inPlace(): void {
  const told = stories({ members: ['db1', 'db2'], dcs: { synchronous_mode: true, synchronous_mode_strict: true } })

  told(
    'matriarchctl clone can restore earlier backups after the upgrade and after its rollback; both steps suspend synchronous_mode_strict, which is in force again at the end',
    async (scene) => {
      const { cluster, newer, clients } = scene
      const [leader, kept] = [cluster.member('db1'), cluster.member('db2')]
      await setUpBackups(cluster, 'orders', leader, cluster.members)
      await hasFullBackup(cluster, 'orders')
      await leader.sql('CREATE TABLE marks (id int)')
      const old = await markedMoment(leader, 1)
      await readyForUpgrade(cluster)
      await ends(newer.inPlace(), 0, /synchronous_mode_strict is suspended/)
      await clients.goOn(LIMIT_MS)
      await hasEarlierBackups(cluster, 1)
      assert.deepEqual(await marksAt(cluster, old), [{ id: 1 }])
      const next = await markedMoment(leader, 2)
      const restore = ['-c', leader.configFile, 'restore', 'orders', '--at', old, '--force']
      await ends(run(cluster, cluster.programs.ctl, restore), 1, /from before a major upgrade.*matriarchctl clone/)

      pointAt(cluster, 'orders', kept)
      await ends(newer.upgrade('back', '--force'), 0, /synchronous_mode_strict is suspended[^]*is back on/)
      await clients.goOn(LIMIT_MS)
      await hasEarlierBackups(cluster, 2)
      assert.deepEqual(await marksAt(cluster, old), [{ id: 1 }])
      assert.deepEqual(await marksAt(cluster, next, '--bin-dir', NEWER.binDir), [{ id: 1 }, { id: 2 }])
      await until('strict mode is in force again', LIMIT_MS, async () => {
        return (await kept.rest('GET', '/config'))?.text.includes('strict_mode_suspended') === false
      })
    },
  )
}

/** Inserts a row into `marks`. @returns a time for a PITR, covered by the archive, at which that row was the newest */
async function markedMoment(leader: Member, id: number): Promise<string> {
  // The sleep puts the moment clearly after the last backup, whose end is recorded only in whole seconds.
  await leader.sql(`INSERT INTO marks SELECT ${id} FROM pg_sleep(2)`)
  const [row] = await leader.sql("SELECT to_char(clock_timestamp(), 'YYYY-MM-DD HH24:MI:SS.USOF') AS now")
  await leader.sql('INSERT INTO marks VALUES (0)')
  await leader.sql('DELETE FROM marks WHERE id = 0')
  assert.equal((await leader.rest('POST', '/backups', { work: 'archive' }, LIMIT_MS))?.status, 200)
  return String(row?.['now'])
}

async function hasEarlierBackups(cluster: Cluster, count: number): Promise<void> {
  await until('the present database has a backup, and the earlier ones are listed', 2 * LIMIT_MS, async () => {
    const { stdout } = await ctl(cluster, ['backups', 'orders', '--format', 'json'])
    const { backups, earlier_backups: earlier } = JSON.parse(stdout || '{}') as Record<string, unknown[] | undefined>
    return backups?.length === 1 && earlier?.length === count
  })
}

async function marksAt(cluster: Cluster, at: string, ...options: readonly string[]): Promise<unknown> {
  const host = cluster.member('db1')
  const [port = 0] = await freePorts(1)
  const into = join(host.folder, `copy-${port}`)
  const words = ['-c', host.configFile, 'clone', '--at', at, '--into', into, '--port', String(port), ...options]
  await ends(run(cluster, cluster.programs.ctl, words, { limitMs: LIMIT_MS }), 0, /it runs\. sudo -u \w+ psql -h /)
  const copy = await Session.open({ ...host.server, port }, LIMIT_MS)
  const rows = await copy.query('SELECT id FROM marks ORDER BY id', [], LIMIT_MS)
  copy.destroy()
  await run(cluster, join(cluster.programs.postgresBin, 'pg_ctl'), ['-D', into, '-m', 'immediate', 'stop'])
  return rows
}
