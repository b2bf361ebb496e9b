// A cluster after `backups --setup`. A script in front of pgBackRest can hold up PostgreSQL's calls of restore_command.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { historyFileName, timeline } from '../../../src/cluster/wal/timeline.ts'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { folderIn, onOwnHost } from '../../support/own-host.ts'
import { withoutPgBackRest } from '../../support/pgbackrest.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 120_000
const HANG_IN_PROMOTION = '[ ! -e matriarch.promotion ] || sleep 3600'

let cluster: Cluster
let hold: string

async function run(...args: readonly string[]): Promise<void> {
  const { code, stdout, stderr } = await ctl(cluster, args, { stdin: 'y\n', limitMs: LIMIT_MS })
  assert.equal(code, 0, stdout + stderr)
}

/** From now on, PostgreSQL's own calls first run this shell line. The agent's calls have another target than `pg_wal/RECOVERY…`. */
const beforeRestoring = (line: string): void => writeFileSync(hold, line)

const valueOn = async (member: Member, sql: string): Promise<unknown> =>
  Object.values((await member.sql(sql))[0] ?? {})[0]

/** Commits a row without waiting for a standby, and returns when the archive has it. */
async function archiveRow(primary: Member, id: number): Promise<void> {
  await primary.sql(`DO $$ BEGIN SET LOCAL synchronous_commit = local; INSERT INTO marks VALUES (${id}); END $$`)
  const segment = await valueOn(primary, 'SELECT pg_walfile_name(pg_switch_wal() - 1)')
  const status = join(primary.dataDir, 'pg_wal/archive_status')
  await until('the segment is archived', LIMIT_MS, async () => !existsSync(join(status, `${String(segment)}.ready`)))
}

const hasRow = (member: Member, id: number): Promise<unknown> =>
  until(`${member.name} has row ${id}`, LIMIT_MS, () => valueOn(member, `SELECT true FROM marks WHERE id = ${id}`))

const timelineOf = async (primary: Member): Promise<number> =>
  Number.parseInt(String(await valueOn(primary, 'SELECT pg_walfile_name(pg_current_wal_lsn())')).slice(0, 8), 16)

/** Waits for a commit that a standby has confirmed. */
const commitsOn = (primary: Member): Promise<unknown> =>
  until(`${primary.name} commits`, LIMIT_MS, () => primary.sql('INSERT INTO marks VALUES (0)'))

/** Waits until both standbys are in the quorum. @returns the primary and a standby */
async function whole(): Promise<readonly [Member, Member]> {
  const primary = await cluster.healthy(LIMIT_MS)
  await until('both standbys vote', LIMIT_MS, async () =>
    (await cluster.rows()).every(({ role }) => role === 'leader' || role === 'quorum_standby'),
  )
  return [primary, cluster.members.find((one) => one !== primary) ?? assert.fail()]
}

before(async () => {
  assert.equal(withoutPgBackRest(process.env['PGBIN']), false)
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    scope: 'shortcuts',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 20, loopWait: 2, retryTimeout: 5 },
    purpose: 'shortcuts',
    // A hanging restore_command is not given up in these tests, so only a shortcut gets past it.
    dcs: { synchronous_mode: 'quorum', synchronous_mode_strict: true, restore_command_timeout: 3600 },
  })
  const bin = folderIn(cluster, 'bin')
  hold = join(bin, 'hold')
  beforeRestoring(':')
  const real = execFileSync('sh', ['-c', 'command -v pgbackrest'], { encoding: 'utf8' }).trim()
  writeFileSync(
    join(bin, 'pgbackrest'),
    `#!/bin/sh\ncase "$*" in *pg_wal/RECOVERY*) . ${hold} ;; esac\nexec ${real} "$@"\n`,
    { mode: 0o755 },
  )
  for (const member of cluster.members)
    onOwnHost(cluster, member).addEnvironment({ PATH: `${bin}:${process.env['PATH']}` })
  await cluster.bootstrap(LIMIT_MS)
  const [primary] = await whole()
  await primary.sql('CREATE TABLE marks (id int)')
  await run('backups', '--setup', folderIn(cluster, 'repository'), '--config-dir', folderIn(cluster, 'etc-n1'))
})
after(() => cluster?.destroy())

const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 2 * LIMIT_MS)

told('a switchover waits for no call of restore_command, and the archive gets the WAL of both primaries', async () => {
  const [old, next] = await whole()
  await archiveRow(old, 1)
  beforeRestoring(HANG_IN_PROMOTION)
  await run('switchover', '--candidate', next.name, '--force')
  await commitsOn(next)
  await whole()
  await archiveRow(next, 2)
  const stored = readdirSync(join(cluster.folder, 'repository/archive'), { recursive: true, encoding: 'utf8' })
  const numbers = new Set(
    stored
      .flatMap((path) => /\/[0-9A-F]{16}([0-9A-F]{8})-/.exec(path)?.[1] ?? [])
      .map((hex) => Number.parseInt(hex, 16)),
  )
  assert.equal(numbers.size, Math.max(...numbers) - Math.min(...numbers) + 1)
})

told('a replica that returns streams its WAL, although the archive has it too', async () => {
  const [primary, replica] = await whole()
  await replica.stop(LIMIT_MS)
  for (const id of [10, 11, 12]) await archiveRow(primary, id)
  beforeRestoring('sleep 3600')
  await replica.start()
  await hasRow(replica, 12)
})

told('a replica that returns takes its WAL from the archive if the leader answers no connection', async () => {
  const [primary, replica] = await whole()
  beforeRestoring(':')
  await replica.stop(LIMIT_MS)
  for (const id of [15, 16]) await archiveRow(primary, id)
  // After a failover the replica would get the rows from the new leader.
  await run('edit-config', '--force', '--set', 'primary_stall_timeout=0')
  const postmaster = primary.postmasterPid() ?? assert.fail()
  process.kill(postmaster, 'SIGSTOP')
  try {
    await replica.start()
    await hasRow(replica, 16)
  } finally {
    process.kill(postmaster, 'SIGCONT')
  }
  await run('edit-config', '--force', '--set', 'primary_stall_timeout=null')
})

told('a failover waits for no call of restore_command if the archive has nothing newer', async () => {
  const [old] = await whole()
  beforeRestoring(HANG_IN_PROMOTION)
  await old.killHost()
  await commitsOn(await cluster.writable(LIMIT_MS, { otherThan: old }))
  beforeRestoring(':')
  await cluster.revive()
})

told('a switchover passes over a timeline that another server has archived just before', async () => {
  beforeRestoring(':')
  const [old, next] = await whole()
  const own = await timelineOf(old)
  const archive = join(cluster.folder, 'repository/archive/shortcuts')
  const folder = readdirSync(archive).find((name) => /^[\d.]+-\d+$/.test(name)) ?? assert.fail('the archive is empty')
  writeFileSync(
    join(archive, folder, historyFileName(timeline(own + 1))),
    `${own}\t0/1000000\tno recovery target specified\n`,
  )
  await run('switchover', '--candidate', next.name, '--force')
  await commitsOn(next)
  assert.equal(await timelineOf(next), own + 2)
  await until('all follow', LIMIT_MS, async () => (await cluster.rows()).every((row) => row.timeline === own + 2))
})

told('a failover keeps a commit that only the archive has', async () => {
  const [old] = await whole()
  await commitsOn(old)
  // Only the promotion gets an answer from the archive.
  beforeRestoring('[ -e matriarch.promotion ] || exit 1')
  for (const { pid } of await old.sql('SELECT pid FROM pg_stat_replication')) process.kill(Number(pid), 'SIGSTOP')
  await archiveRow(old, 20)
  await old.killHost()
  const next = await cluster.writable(LIMIT_MS, { otherThan: old })
  assert.equal(await valueOn(next, 'SELECT true FROM marks WHERE id = 20'), true)
  beforeRestoring(':')
  await cluster.revive()
})

told('a replica whose WAL the leader has removed takes it from the archive', async () => {
  const [primary, replica] = await whole()
  await replica.stop(LIMIT_MS)
  await archiveRow(primary, 30)
  const needed = String(await valueOn(primary, 'SELECT pg_walfile_name(pg_current_wal_insert_lsn())'))
  await run('edit-config', '--force', '--set', 'postgresql.use_slots=false', '--pg', 'wal_keep_size=16MB')
  await until('the leader has removed that WAL', LIMIT_MS, async () => {
    await primary.sql('SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT active')
    await archiveRow(primary, 31)
    await primary.sql('CHECKPOINT')
    return !existsSync(join(primary.dataDir, 'pg_wal', needed))
  })
  await archiveRow(primary, 32)
  const from = replica.logSize()
  await replica.start()
  await hasRow(replica, 32)
  assert.match(replica.logSince(from), new RegExp(`restored log file "${needed}" from archive`))
})
