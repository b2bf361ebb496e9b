import assert from 'node:assert/strict'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach } from 'node:test'
import { run } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { signalAll } from '../../harness/processes.ts'
import { until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { ArchiveCluster, LIMIT_MS, problemOf } from '../../support/archive-cluster.ts'
import { story } from '../../support/story.ts'

let site: ArchiveCluster
beforeEach(async () => {
  site = await ArchiveCluster.start()
})
afterEach(() => site?.cluster.destroy())
const told = (title: string, tell: () => Promise<void>): void => story(title, () => site.cluster, tell, 400_000)

const HANGS = 'sleep 3600'
const FAILS = 'exit 128'
const FOREIGN_HISTORY = '1\t0/1000000\tno recovery target specified\n'

async function timelineOf(primary: Member): Promise<number> {
  const [row] = await primary.sql('SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8) AS id')
  return Number.parseInt(String(row?.['id']), 16)
}

async function loseHost(old: Member): Promise<Member> {
  await old.killHost()
  return site.cluster.writable(LIMIT_MS, { otherThan: old })
}

for (const [fault, line, words] of [
  ['hangs', HANGS, /restore_command \(sleep\) does not answer/],
  ['exits with 128', FAILS, /restore_command fails with an exit code above 125/],
] as const)
  told(
    `while restore_command ${fault}, a failover loses no commit, although the standbys have WAL left to replay and one of them crashes`,
    async () => {
      const [old, one, other] = await site.whole()
      const writer = await Writer.start(site.cluster, { everyMs: 50 })
      try {
        site.before('archive', line)
        site.before('restore', line)
        for (const standby of [one, other]) await standby.sql('SELECT pg_wal_replay_pause()')
        await old.sql('CREATE TABLE bulk AS SELECT repeat(md5(i::text), 30) FROM generate_series(1, 80000) i')
        await old.killHost()
        await one.sql('SELECT pg_wal_replay_resume()')
        other.killPostmaster()
        const next = await site.cluster.writable(LIMIT_MS, { otherThan: old })
        await until('a commit is confirmed by a standby', LIMIT_MS, () => writer.firstWrite(next.name, 0))
        assert.deepEqual(await next.sql('SELECT count(*)::int AS rows FROM bulk'), [{ rows: 80_000 }])
        assert.match((await problemOf(next, 'restore_hangs')) ?? '', words)
      } finally {
        await writer.stop()
      }
      assert.deepEqual((await writer.account()).lost, [])
      for (const member of [one, other]) assert.doesNotMatch(member.logSince(), /could not restore file/)
    },
  )

told(
  'if restore_command fails and only the archive has the last commits of the lost primary, the promotion waits until they can be restored',
  async () => {
    const { cluster } = site
    const [old, next, other] = await site.whole()
    await old.rest('PATCH', '/config', {
      synchronous_mode: false,
      fast_failover: false,
      maximum_lag_on_failover: 2 ** 30,
    })
    await other.stop(LIMIT_MS)
    await until('commits wait for no standby', LIMIT_MS, async () => {
      const [row] = await old.sql('SHOW synchronous_standby_names')
      return row?.['synchronous_standby_names'] === ''
    })
    const [sender] = await old.sql('SELECT pid FROM pg_stat_replication WHERE application_name = $1', [next.name])
    signalAll([Number(sender?.['pid'])], 'SIGSTOP')
    await old.sql('CREATE TABLE only_archived AS SELECT 1 AS id')
    const [end] = await old.sql(
      `SELECT pg_walfile_name(lsn) AS file, (lsn - '0/0')::float8 AS lsn FROM pg_switch_wal() lsn`,
    )
    await until('the segment is archived and its position published', LIMIT_MS, async () => {
      const status = JSON.parse((await cluster.store.get(cluster.key('status'))) ?? '{}') as { optime?: number }
      return existsSync(join(site.archive, String(end?.['file']))) && (status.optime ?? 0) >= Number(end?.['lsn'])
    })
    site.before('restore', FAILS)
    await old.killHost()
    const failures = (): number => next.logSince().split('restore_command exited with 128').length
    await until('the promotion is requested', LIMIT_MS, () => next.logSince().includes('promoted self'))
    const before = failures()
    await until('twice restore_command_timeout has passed', LIMIT_MS, () => failures() > before + 6)
    assert.equal((await next.rest('GET', '/primary?writable=true'))?.status, 503)
    site.before('restore', ':')
    assert.equal(await cluster.writable(LIMIT_MS), next)
    assert.deepEqual(await next.sql('SELECT id FROM only_archived'), [{ id: 1 }])
  },
)

told(
  'a promotion while restore_command hangs skips the ID of a foreign timeline that the standbys saw in the archive earlier',
  async () => {
    const [old, ...standbys] = await site.whole()
    const asked = (member: Member): string => join(member.dataDir, 'asked')
    writeFileSync(join(site.archive, '00000002.history'), FOREIGN_HISTORY)
    site.before('restore', '[ ! -d base/pgsql_tmp/matriarch_00000003.history ] || : > asked')
    await until('the standbys have looked beyond it', LIMIT_MS, () => standbys.every((one) => existsSync(asked(one))))
    site.before('restore', HANGS)
    assert.equal(await timelineOf(await loseHost(old)), 3)
  },
)

told(
  'if a promotion could not read the archive and chose the ID of a foreign timeline, the collision is reported until the archived history file is replaced',
  async () => {
    const [old] = await site.whole()
    site.before('restore', HANGS)
    const foreign = join(site.archive, '00000002.history')
    const next = await loseHost(old)
    assert.equal(await timelineOf(next), 2)
    await until('the history is archived', LIMIT_MS, () => existsSync(foreign))
    rmSync(foreign)
    writeFileSync(foreign, FOREIGN_HISTORY)
    site.before('restore', ':')
    const text = await until('it is reported', LIMIT_MS, () => problemOf(next, 'timeline_collision'))
    assert.match(text, /another server has archived its own timeline 2/)
    writeFileSync(foreign, readFileSync(join(next.dataDir, 'pg_wal', '00000002.history')))
    await until('the report ends', LIMIT_MS, async () => (await problemOf(next, 'timeline_collision')) === null)
  },
)

told('a PITR to the latest timeline gets past a timeline ID that a promotion has skipped', async () => {
  const { cluster, archive } = site
  const [old, ...standbys] = await site.whole()
  const copy = join(cluster.folder, 'copy')
  const program = (name: string): string => join(cluster.programs.postgresBin, name)
  const { authentication } = old.config['postgresql'] as { authentication: Record<string, Record<string, string>> }
  const { username = '', password = '' } = authentication['replication'] ?? {}
  const source = ['-h', '127.0.0.1', '-p', String(old.pgPort), '-U', username, '-c', 'fast', '--no-sync', '-D', copy]
  const copied = await run(cluster, program('pg_basebackup'), source, { env: { PGPASSWORD: password } })
  assert.equal(copied.code, 0, copied.stderr)
  const passed = join(archive, '00000002.history')
  writeFileSync(passed, FOREIGN_HISTORY)
  site.before('restore', '[ ! -d base/pgsql_tmp/matriarch_00000003.history ] || : > asked')
  await until('the standbys have seen it', LIMIT_MS, () =>
    standbys.every((one) => existsSync(join(one.dataDir, 'asked'))),
  )
  rmSync(passed)
  const next = await loseHost(old)
  assert.equal(await timelineOf(next), 3)
  const [last] = await writeSegments(next, 1)
  await until('it is archived', LIMIT_MS, () => existsSync(join(archive, String(last))))
  writeFileSync(join(copy, 'postgresql.conf'), `restore_command = 'cp ${archive}/%f %p'\n`)
  await until('the archive has a file for timeline 2', LIMIT_MS, () => existsSync(passed)).catch(() => null)
  writeFileSync(join(copy, 'recovery.signal'), '')
  const options = `-c listen_addresses= -k ${copy} -c hot_standby=off -c dynamic_shared_memory_type=mmap`
  const log = join(copy, 'log')
  await run(cluster, program('pg_ctl'), ['-D', copy, '-l', log, '-o', options, '-W', 'start'])
  try {
    await until(
      'its recovery ends',
      LIMIT_MS,
      () => existsSync(log) && /ready to accept|FATAL/.test(readFileSync(log, 'utf8')),
    )
  } finally {
    await run(cluster, program('pg_ctl'), ['-D', copy, '-m', 'immediate', 'stop'])
  }
  assert.match(readFileSync(log, 'utf8'), new RegExp(`restored log file "${last}"`))
})

/** Makes the primary finish `count` WAL segments. @returns their names */
async function writeSegments(primary: Member, count: number): Promise<readonly string[]> {
  const names: string[] = []
  await primary.sql('CREATE TABLE IF NOT EXISTS marks (id int)')
  while (names.length < count) {
    await primary.sql('INSERT INTO marks VALUES (1)')
    names.push(String((await primary.sql('SELECT pg_walfile_name(pg_switch_wal()) AS name'))[0]?.['name']))
  }
  await primary.sql('INSERT INTO marks VALUES (1)')
  return names
}

async function archivedAfterRepair(keeper: Member, names: readonly string[]): Promise<void> {
  await until('the gap is reported', LIMIT_MS, () => problemOf(keeper, 'wal_not_archived'))
  site.before('archive', ':')
  await until('the report ends', LIMIT_MS, async () => (await problemOf(keeper, 'wal_not_archived')) === null)
  for (const name of names) assert.ok(existsSync(join(site.archive, name)), name)
}

told(
  'after a switchover the former primary archives its backlog of WAL, also after a restart of its host',
  async () => {
    const [old, next] = await site.whole()
    site.before('archive', 'exit 1')
    const names = await writeSegments(old, 3)
    await old.rest('POST', '/switchover', { leader: old.name, candidate: next.name }, LIMIT_MS)
    await site.cluster.writable(LIMIT_MS, { otherThan: old })
    await site.whole()
    await old.killHost()
    for (const name of names) rmSync(join(old.dataDir, 'pg_wal', name), { force: true })
    await old.start()
    await archivedAfterRepair(old, names)
  },
)

told('the new primary archives the WAL that the lost primary had not archived', async () => {
  const [old] = await site.whole()
  await writeSegments(old, 1)
  site.before('archive', 'exit 1')
  const names = await writeSegments(old, 3)
  await archivedAfterRepair(await loseHost(old), names)
  for (const name of names)
    assert.ok(readFileSync(join(site.archive, name)).equals(readFileSync(join(old.dataDir, 'pg_wal', name))), name)
  await site.whole()
  await until('its own copies are seen in the archive', LIMIT_MS, async () => {
    const own = old.logSince().includes(`The archive has WAL segment ${names.at(-1)} now`)
    return own && (await problemOf(old, 'wal_not_archived')) === null
  })
})

told(
  'a gap in the archive that the new primary cannot fill is reported until the former primary has filled it',
  async () => {
    const [old, ...standbys] = await site.whole()
    site.before('archive', 'exit 1')
    const names = await writeSegments(old, 3)
    const oldest = String(names[0])
    for (const { dataDir } of standbys) {
      const mark = (name?: string): string => join(dataDir, 'pg_wal', 'archive_status', `${name}.done`)
      await until('the standby has all', LIMIT_MS, () => existsSync(mark(names.at(-1))))
      // The segment is removed, as a restartpoint would remove it.
      for (const path of [mark(oldest), join(dataDir, 'pg_wal', oldest)]) rmSync(path)
    }
    const next = await loseHost(old)
    site.before('archive', ':')
    await until('the rest is archived', LIMIT_MS, () => existsSync(join(site.archive, String(names.at(-1)))))
    await next.stop(LIMIT_MS)
    await next.start()
    const text = await until('the gap is reported', LIMIT_MS, () => problemOf(next, 'wal_not_archived'))
    assert.match(text, new RegExp(`the archive may lack ${oldest}.*take a new backup`))
    await old.start()
    await archivedAfterRepair(next, names)
  },
)
