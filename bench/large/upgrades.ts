// Both kinds of major upgrade, each beside `pg_upgrade --link` by hand.
import { join } from 'node:path'
import { postgresBin } from '../../test/harness/programs.ts'
import { newerPostgres } from '../../test/harness/upgrade/installation.ts'
import { NewVersion } from '../../test/harness/upgrade/new-version.ts'
import { readyForUpgrade } from '../../test/harness/upgrade/scene.ts'
import { slowly } from '../bench.ts'
import { withCopy } from './backups.ts'
import { checkRows, copyData, INITDB_OPTIONS } from './data.ts'
import { execute, expect, flushDisk, psql, startServer, stopServer, timed } from './programs.ts'
import type { Turn } from './task.ts'

const MAJOR = "SELECT current_setting('server_version_num')::int / 10000"

export async function upgradeInPlace(turn: Turn): Promise<void> {
  const { stage, primary, measure } = turn
  const { binDir, major } = newerPostgres()
  const [replica, kept = replica] = stage.standbysOf(primary)
  await readyForUpgrade(stage.cluster)
  await measure('agent', async () => {
    const before = stage.bytesTo(replica)
    const sees = async (what: string, sql: string): Promise<boolean> =>
      slowly(what, async () => (await primary.sql(`${sql} (${MAJOR}) = ${major}`)).length > 0)
    const [commandMs, leaderMs, ms] = await Promise.all([
      timed(() =>
        stage.ctl(primary, ['upgrade', 'in-place', '--to', major, '--bin-dir', binDir, '--keep', kept.name, '--force']),
      ),
      timed(() => sees('the leader has the new version', 'SELECT WHERE')),
      timed(() =>
        sees(
          'a replica streams',
          `SELECT FROM pg_stat_replication WHERE application_name = '${replica.name}' AND state = 'streaming' AND`,
        ),
      ),
    ])
    const replicaBytes = stage.bytesTo(replica) - before
    expect(`the version of ${replica.name}`, await psql(replica.dataDir, 'postgres', MAJOR), major)
    for (const { dataDir } of [primary, replica]) await checkRows(stage.seed, dataDir)
    return { ms, leaderMs, commandMs, replicaBytes }
  })
  await byHand(turn, async (old, upgraded) => {
    await copyData(stage.seed.dataDir, old)
    await flushDisk()
    return { leaderMs: await timed(() => upgradeByHand(old, upgraded)) }
  })
}

/** The time lasts until the new cluster has its replica, and the clients. */
export async function upgradeBeside(turn: Turn): Promise<void> {
  const { stage, primary, measure } = turn
  const { binDir, major } = newerPostgres()
  const newer = new NewVersion(stage.cluster, binDir, major)
  await readyForUpgrade(stage.cluster)
  await measure('agent', async () => {
    const followMs = await timed(() => newer.follow())
    await primary.sql("INSERT INTO marks VALUES ('before the cutover')")
    const switchMs = await timed(async () => {
      const { code, stdout, stderr } = await newer.upgrade('switch')
      if (code !== 0) throw new Error(`upgrade switch: ${stdout}${stderr}`)
    })
    const { dataDir } = await newer.leader()
    expect('the last commit', await psql(dataDir, 'postgres', 'TABLE marks'), 'before the cutover')
    await checkRows(stage.seed, dataDir)
    return { ms: followMs + switchMs, followMs, switchMs }
  })
  await newer.destroy()
  await byHand(turn, async (old, upgraded) => ({
    ms: await timed(async () => {
      await copyData(stage.seed.dataDir, old)
      await upgradeByHand(old, upgraded)
      await stopServer(upgraded)
      await copyData(upgraded, `${old}/replica`)
      await flushDisk()
      await startServer(upgraded, { binDir })
    }),
  }))
}

/** The cluster is ended first, because an upgrade is its last task. */
async function byHand(
  { stage, primary, measure }: Turn,
  work: (old: string, upgraded: string) => Promise<Record<string, number>>,
): Promise<void> {
  for (const member of stage.cluster.members) await member.destroy()
  await flushDisk()
  await withCopy(primary, (old) =>
    withCopy({ folder: stage.cluster.folder }, (upgraded) =>
      measure('by-hand', async () => {
        const figures = await work(old, upgraded)
        await checkRows(stage.seed, upgraded)
        return figures
      }),
    ),
  )
}

async function upgradeByHand(old: string, upgraded: string): Promise<void> {
  const { binDir } = newerPostgres()
  await execute([join(binDir, 'initdb'), ...INITDB_OPTIONS, upgraded])
  await execute([join(binDir, 'pg_upgrade'), '--link', '--jobs=4', '-b', postgresBin(), '-d', old, '-D', upgraded], {
    cwd: old,
  })
  await startServer(upgraded, { binDir })
}
