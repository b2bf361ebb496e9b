import assert from 'node:assert/strict'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { until } from '../../harness/wait.ts'
import { withoutPgBackRest } from '../../support/pgbackrest.ts'
import { ends, LIMIT_MS, NEWER, nothingIsLost, stories } from '../scene.ts'

const skip = withoutPgBackRest(NEWER.binDir)

/** All members share this host, so the file of pgBackRest names the data of the one that leads. */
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

/** As the manual says. WAL is not archived while the file `stall` exists. */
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

if (skip) test('backups across an upgrade', { skip }, () => {})
else {
  const told = stories({ members: ['db1', 'db2'], dcs: { synchronous_mode: true, maximum_lag_on_failover: 1e9 } })

  told('a failover interrupts a backup: the new leader makes it', async ({ cluster }) => {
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

  told('switch warns that the new cluster has no backups; once they are set up, finish does not', async (scene) => {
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
  })
}
