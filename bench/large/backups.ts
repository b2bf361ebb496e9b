// Archiving, backups and restores, each beside pgBackRest by hand.
import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Member } from '../../test/harness/member.ts'
import { removeTree } from '../../test/harness/remove-tree.ts'
import { until } from '../../test/harness/wait.ts'
import { backlogMb, checkRows, DATABASES, writeWal } from './data.ts'
import { REPOSITORY } from './object-store.ts'
import { execute, expect, flushDisk, LIMIT_MS, psql, psqlCommand, startServer, stopServer, timed } from './programs.ts'
import { type Stage, suspend, waitingWal } from './stage.ts'
import type { Turn } from './task.ts'

/** The WAL between a backup and the recovery target, as a share of the database. */
export const CHANGED_SHARE = 0.02

/** The archiver is suspended while the backlog grows. Both tools then archive the same segments, each into a repository of its own. */
export async function archiveBacklog({ stage, primary, measure }: Turn): Promise<void> {
  const host = stage.hostOf(primary)
  const [tool, repository] = await ownRepository(stage, primary)
  const resume = await suspend(primary, 'archiver')
  try {
    await writeWal(primary, backlogMb(stage.seed))
    await primary.sql('SELECT pg_switch_wal()')
    const segments = await waitingWal(primary)
    const sums = await execute(['sha1sum', ...segments], { cwd: join(primary.dataDir, 'pg_wal') })
    // pgBackRest names a segment by its checksum.
    const checkArchive = async (path: string): Promise<void> => {
      const listed = await execute(
        [...stage.store.pgBackRest(primary, stage.cluster.scope, path), 'repo-ls', '--recurse', 'archive'],
        host,
      )
      const missing = sums.split('\n').filter((line) => !listed.includes(line.split('  ').toReversed().join('-')))
      expect('the list of segments that the archive lacks', missing.join(), '')
    }
    await flushDisk()
    await measure('by-hand', async () => {
      const loop = `for name; do ${tool.join(' ')} archive-push pg_wal/$name || exit; done`
      const ms = await timed(() => execute(['sh', '-c', loop, 'sh', ...segments], { ...host, cwd: primary.dataDir }))
      await checkArchive(repository)
      return { ms, segments: segments.length }
    })
    await measure('agent', async () => {
      const last = join(primary.dataDir, 'pg_wal/archive_status', `${segments.at(-1)}.ready`)
      resume()
      const ms = await timed(() => until('the backlog is archived', LIMIT_MS, () => !existsSync(last)))
      await checkArchive(REPOSITORY)
      return { ms, segments: segments.length }
    })
  } finally {
    resume()
  }
}

async function ownRepository(stage: Stage, primary: Member): Promise<readonly [readonly string[], string]> {
  const repository = `/${randomUUID()}`
  const tool = stage.store.pgBackRest(primary, stage.cluster.scope, repository)
  await execute([...tool, 'stanza-create'], stage.hostOf(primary))
  return [tool, repository]
}

export async function backUp({ stage, primary, measure }: Turn): Promise<void> {
  const checkSize = (bytes = 0): void =>
    expect('whether the backup has all data', String(bytes > 0.99 * stage.seed.bytes), 'true')
  const [tool] = await ownRepository(stage, primary)
  await measure('by-hand', async () => {
    const ms = await timed(() =>
      execute([...tool, '--type=full', '--no-archive-check', 'backup'], stage.hostOf(primary)),
    )
    const info = await execute([...tool, '--output=json', 'info'], stage.hostOf(primary))
    checkSize((JSON.parse(info) as { backup: { info: { size: number } }[] }[])[0]?.backup[0]?.info.size)
    return { ms }
  })
  await stage.settle()
  await measure('agent', async () => {
    const known = (await stage.backupsOf(primary)).map(({ label }) => label)
    const ms = await timed(() => stage.ctl(primary, ['backups', '--make', 'full', '--wait']))
    checkSize((await stage.backupsOf(primary)).find((one) => !known.includes(one.label) && !one.has_errors)?.size)
    return { ms }
  })
}

/** A recovery target, and the check that a server has stopped there. */
interface Target {
  readonly lsn: string
  readonly check: (dataDir: string) => Promise<void>
}

/** Writes some WAL, takes the target, and then commits a mistake. All of that is archived. */
async function targetBefore({ stage, primary }: Turn, mistake?: () => Promise<unknown>): Promise<Target> {
  const id = randomUUID()
  const mark = (name: string): Promise<unknown> => primary.sql('INSERT INTO marks VALUES ($1)', [`${id} ${name}`])
  await writeWal(primary, stage.seed.sizeMb * CHANGED_SHARE)
  await mark('before')
  const [position] = await primary.sql('SELECT pg_current_wal_insert_lsn() AS lsn')
  await mistake?.()
  await mark('after')
  await primary.sql('SELECT pg_switch_wal()')
  await stage.archived(primary)
  await flushDisk()
  const check = async (dataDir: string): Promise<void> => {
    expect(
      'the last commit',
      await psql(dataDir, 'postgres', `SELECT name FROM marks WHERE name LIKE '${id}%'`),
      `${id} before`,
    )
    await checkRows(stage.seed, dataDir)
  }
  return { lsn: String(position?.['lsn']), check }
}

/** Gives `work` the path for a copy, and removes the copy afterwards. */
export async function withCopy<T>(
  { folder }: Pick<Member, 'folder'>,
  work: (dataDir: string) => Promise<T>,
): Promise<T> {
  const dataDir = join(folder, `copy-${Math.round(performance.now())}`)
  try {
    return await work(dataDir)
  } finally {
    if (existsSync(join(dataDir, 'postmaster.pid'))) await stopServer(dataDir, 'immediate')
    await removeTree(dataDir)
    await flushDisk()
  }
}

function restoreByHand({ stage, primary, measure }: Turn, { lsn, check }: Target): Promise<void> {
  const host = stage.hostOf(primary)
  return withCopy(primary, (dataDir) =>
    measure('by-hand', async () => {
      const tool = stage.store.pgBackRest(primary, stage.cluster.scope, REPOSITORY, dataDir)
      const ms = await timed(async () => {
        await execute([...tool, '--type=lsn', `--target=${lsn}`, '--target-action=promote', 'restore'], host)
        const settings = [
          'port=5499',
          'synchronous_standby_names=',
          `hba_file=${dataDir}/pg_hba.conf`,
          `ident_file=${dataDir}/pg_ident.conf`,
        ]
        await startServer(dataDir, { settings }, host)
        await until(
          'the copy is promoted',
          LIMIT_MS,
          async () => (await psql(dataDir, 'postgres', 'SELECT pg_is_in_recovery()')) === 'f',
        )
      })
      await check(dataDir)
      return { ms }
    }),
  )
}

/** The time is that of the three commands. The script that they write is applied afterwards, as the check. */
export async function getTableBack(turn: Turn): Promise<void> {
  const { stage, primary, measure } = turn
  const [database] = DATABASES
  await restoreByHand(
    turn,
    await targetBefore(turn, () => psql(primary.dataDir, database, 'DROP TABLE customers CASCADE')),
  )
  await withCopy(primary, (copy) =>
    measure('agent', async () => {
      const [script, drop] = [`${copy}.sql`, new RegExp(`database ${database} .* LSN (\\S+) `)]
      let lsn = ''
      const findMs = await timed(async () => {
        lsn = drop.exec(await stage.ctl(primary, ['dropped-tables'], { enough: drop }))?.[1] ?? 'not listed'
      })
      const cloneMs = await timed(() =>
        stage.ctl(primary, ['clone', '--database', database, '--lsn', lsn, '--into', copy]),
      )
      const dumpMs = await timed(() =>
        stage.ctl(primary, ['dump-missing', '--from', copy, '-d', database, '-t', 'customers', '-o', script]),
      )
      const applyMs = await timed(() => execute([...psqlCommand(primary.dataDir, database), '-f', script]))
      await checkRows(stage.seed, primary.dataDir, [database])
      return { ms: findMs + cloneMs + dumpMs, findMs, cloneMs, dumpMs, applyMs }
    }),
  )
}

export async function clone(turn: Turn): Promise<void> {
  const { stage, primary, measure } = turn
  const target = await targetBefore(turn)
  await restoreByHand(turn, target)
  await withCopy(primary, (copy) =>
    measure('agent', async () => {
      const ms = await timed(() => stage.ctl(primary, ['clone', '--lsn', target.lsn, '--into', copy]))
      await target.check(copy)
      return { ms }
    }),
  )
}

export async function restore(turn: Turn): Promise<void> {
  const { stage, primary, measure } = turn
  const { lsn, check } = await targetBefore(turn)
  await measure('agent', async () => {
    const ms = await timed(() => stage.ctl(primary, ['restore', '--lsn', lsn, '--force']))
    for (const { dataDir } of [primary, stage.standbysOf(primary)[0]]) await check(dataDir)
    return { ms }
  })
  await removeTree(`${primary.dataDir}.before-restore`)
}
