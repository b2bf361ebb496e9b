import assert from 'node:assert/strict'
import { existsSync, mkdirSync, statfsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { Cluster } from '../harness/cluster.ts'
import { Disk } from '../harness/disk.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { giveTo, serverUser } from '../harness/server-user.ts'
import { Session } from '../harness/sql.ts'
import { sleep } from '../harness/wait.ts'
import { quickStartSettings } from './quick-start-settings.ts'
import { withLogs } from './story.ts'

export const DISK_MB = 400
export const DISK_LIMIT_MS = 120_000
export const withoutLoopDevices =
  (process.getuid?.() !== 0 || !existsSync('/dev/loop-control')) && 'needs root and loop devices'

interface SmallDisks {
  readonly members?: readonly string[]
  readonly dcs?: ConfigDocument
  readonly parameters?: ConfigDocument
  /** These go into each member's file, and so override those of the dynamic configuration. */
  readonly localParameters?: ConfigDocument
  /** Each disk also holds its member's Raft log. */
  readonly hasRaftLogs?: boolean
}

/**
 * Runs `use` with the quick start's cluster, in which each data directory has a file system of its own. The WAL settings and
 * `loop_wait` are scaled to these disks, which fill within ten seconds.
 */
export async function onSmallDisks(
  { members = ['n1', 'n2', 'n3'], dcs, parameters, localParameters = {}, hasRaftLogs }: SmallDisks,
  use: (cluster: Cluster, diskOf: (member: Member) => Disk) => Promise<void>,
): Promise<void> {
  const small = { shared_buffers: '16MB', max_wal_size: '64MB', min_wal_size: '32MB', wal_keep_size: '32MB' }
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    scope: 'disks',
    members,
    timing: { ttl: 30, loopWait: 2, retryTimeout: 10 },
    purpose: 'disks',
    parameters: localParameters,
    dcs: { ...quickStartSettings({ ...small, ...parameters }), ...dcs },
    placeOf: (_, folder) => ({ dataDir: join(folder, 'disk', 'data') }),
  })
  const disks: Disk[] = []
  try {
    for (const { dataDir, folder } of cluster.members) {
      mkdirSync(dirname(dataDir), { recursive: true })
      disks.push(await Disk.mount(dirname(dataDir), DISK_MB))
      giveTo(serverUser(), dirname(dataDir), folder)
    }
    for (const member of hasRaftLogs ? cluster.members : []) {
      Object.assign(member.config['raft'] as object, { data_dir: dirname(member.dataDir) })
      member.writeConfig()
    }
    await cluster.bootstrap(DISK_LIMIT_MS)
    await use(cluster, (member) => disks[cluster.members.indexOf(member)] ?? assert.fail(`${member.name} has no disk`))
  } catch (error) {
    throw withLogs(error, cluster)
  } finally {
    await cluster.kill()
    for (const disk of disks) await disk.close()
    await cluster.destroy()
  }
}

export function freeMb({ dataDir }: Member): number {
  const { bavail, bsize } = statfsSync(dirname(dataDir))
  return (bavail * bsize) / 2 ** 20
}

export const STEP_MB = 4
/** The session that `writeStep` reuses on each member, until that server stops. */
const sessions = new WeakMap<Member, Session>()

/** Commits `STEP_MB` of WAL that takes no room in tables. @throws if the commit fails */
export async function writeStep(primary: Member, pauseMs = 100): Promise<void> {
  const known = sessions.get(primary)
  const session = known?.isOpen ? known : await Session.open(primary.server, DISK_LIMIT_MS)
  sessions.set(primary, session)
  const sql = `SELECT pg_logical_emit_message(true, 'filler', repeat('x', ${STEP_MB * 2 ** 20})), txid_current()`
  await session.query(sql, [], DISK_LIMIT_MS)
  await sleep(pauseMs)
}

/** Writes this much WAL. No write may fail, and no running member may run out of space. @returns the least free MB seen */
export async function writeWal(cluster: Cluster, primary: Member, mb: number): Promise<number> {
  const running = cluster.members.filter(({ isRunning }) => isRunning)
  let least = DISK_MB
  for (let written = 0; written < mb; written += STEP_MB) {
    await writeStep(primary)
    least = Math.min(least, ...running.map(freeMb))
  }
  for (const member of running) assert.doesNotMatch(member.logSince(), /No space left|PANIC/, member.name)
  return least
}
