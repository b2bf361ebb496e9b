import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { appendFile, mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { withoutPgBackRest } from '../../test/support/pgbackrest.ts'
import { leaveRoot, newCluster, postgresBinDir } from '../../test/support/postgres.ts'
import { systemClock } from '../../test/support/real.ts'
import { quoteIdentifier } from '../cluster/text/sql.ts'
import { type CopyServer, queryCopy, stopCopy, withSocketFolder } from '../pg-tools/copy.ts'
import { pollUntil } from '../ports/clock.ts'
import { type CopyRequest, makeCopy, removeCopy } from './make-copy.ts'
import { pgBackRest } from './tools/pgbackrest.ts'

const skip = withoutPgBackRest(await postgresBinDir())
const ODD_NAME = `-a "b" host=c, 'é' $(d) %f\\`

test('copies are made from a repository of pgBackRest', { skip }, async (t) => {
  await leaveRoot()
  const cluster = await newCluster()
  t.after(() => cluster.remove())
  const { root, dataDir, socketDir, binDir } = cluster
  const { signal } = t
  const file = join(root, 'pgbackrest.conf')
  await writeFile(
    file,
    `[global]\nrepo1-path=${root}/repo\nlock-path=${root}/lock\nspool-path=${root}/spool\nlog-level-file=off\ncompress-type=lz4\nrepo1-bundle=y\n`,
  )
  const command = ['pgbackrest', `--config=${file}`]
  await cluster.configure(
    `archive_mode = on\narchive_command = '${command.join(' ')} --pg1-path=${dataDir} --stanza=s archive-push %p'\n`,
  )
  await cluster.start()
  const source = { dataDir, socketDir, port: String(cluster.port), user: 'postgres', password: null }
  const live: CopyServer = { ...source, binDir, listen: '', accessFile: null, logFile: '' }
  const ask = async (server: CopyServer, database: string, sql: string): Promise<string> => {
    const answer = await queryCopy(server, 'postgres', sql, signal, null, database)
    return 'rows' in answer ? answer.rows.join() : 'unusable'
  }
  const databases = ['postgres', ODD_NAME, 'other']
  const inEach = async (sql: string): Promise<void> => {
    for (const name of databases) assert.notEqual(await ask(live, name, sql), 'unusable')
  }
  for (const name of databases.slice(1)) await cluster.sql(`CREATE DATABASE ${quoteIdentifier(name)}`)
  await inEach('CREATE TABLE public.t AS SELECT 1 AS id')
  const tool = pgBackRest(command, 's')
  assert.equal((await tool.createStanza?.(source, signal))?.kind, 'done')
  assert.equal((await tool.backup('full', source, signal)).kind, 'done')
  await inEach('INSERT INTO public.t VALUES (2)')
  await cluster.sql("SELECT pg_switch_wal(); SELECT pg_create_restore_point('early')")
  let last = ''
  for (const id of [3, 4, 5]) {
    await cluster.sql(`INSERT INTO public.t VALUES (${id})`)
    last = await cluster.sql('SELECT pg_walfile_name(pg_switch_wal())')
  }
  const isArchived = async (): Promise<boolean> =>
    (await cluster.sql('SELECT last_archived_wal FROM pg_stat_archiver')) === last
  assert.ok(await pollUntil(systemClock, { everyMs: 100, limitMs: 120_000, signal }, isArchived))
  const listing = await tool.list(signal)
  const backup = listing.kind === 'read' && listing.repository.backups[0]
  assert.ok(backup)

  /** Resolves to the reason for a failure, or to what `look` finds in the running copy. */
  const inCopy = <T>(wanted: Partial<CopyRequest>, look: (place: CopyServer) => Promise<T>): Promise<T | string> =>
    withSocketFolder(async (folder) => {
      const into = join(root, 'a 100% copy')
      const place = { ...live, dataDir: into, socketDir: folder, logFile: join(root, 'copy.log') }
      const member = { dataDir, superuser: 'postgres', password: null }
      const request = { tool, backup, timeline: undefined, place, member, onProgress() {} }
      const made = await makeCopy({ ...request, until: { kind: 'newest' }, ...wanted }, systemClock, signal)
      if (made.kind === 'failed') return made.reason
      try {
        return await look(place)
      } finally {
        await stopCopy(place, 'immediate')
        await removeCopy(place)
      }
    })
  const rows = (place: CopyServer): Promise<string[]> =>
    Promise.all(databases.map((name) => ask(place, name, 'SELECT id FROM public.t ORDER BY id')))

  await t.test('only the named database and the built-in ones are restored, whatever its name is', async () => {
    assert.deepEqual(await inCopy({ databases: [ODD_NAME, 'postgres'] }, rows), ['1,2,3,4,5', '1,2', 'unusable'])
  })

  await t.test('if only postgres is named, all databases that are not built in are left out', async () => {
    assert.deepEqual(await inCopy({ databases: ['postgres'] }, rows), ['1,2,3,4,5', 'unusable', 'unusable'])
  })

  await t.test('a database that the backup lacks is refused', async () => {
    assert.match(String(await inCopy({ databases: ['typo'] }, rows)), /'typo' does not exist in the backup .*leave out/)
  })

  await t.test("WAL is fetched ahead, never from the members' spool, and no process or spool is left", async () => {
    await appendFile(file, 'archive-async=y\nlog-level-console=info\nlog-level-stderr=info\n')
    const [archive = ''] = await readdir(join(root, 'repo/archive/s'))
    const archived = await readdir(join(root, 'repo/archive/s', archive, last.slice(0, 16)))
    await mkdir(join(root, 'spool/archive/s/in'), { recursive: true })
    for (const name of archived) await writeFile(join(root, 'spool/archive/s/in', name.slice(0, 24)), 'stale')
    const found = await inCopy({ until: { kind: 'name', name: 'early' } }, async (place) => {
      assert.equal(spawnSync('pgrep', ['-f', `lock-path=${place.dataDir}`]).status, 1)
      assert.equal(existsSync(join(place.dataDir, 'pg_wal/.prefetch')), false)
      assert.match(await readFile(place.logFile, 'utf8'), /found \w{24} in the archive asynchronously/)
      return rows(place)
    })
    assert.deepEqual(found, ['1,2', '1,2', '1,2'])
  })
})

test(
  "the processes of a restore are backup.processes, else those of pgBackRest's file, else at least four",
  { skip },
  (t) =>
    withSocketFolder(async (folder) => {
      const [file, words] = [join(folder, 'pgbackrest.conf'), join(folder, 'words')]
      const script = `case $2 in help) exec pgbackrest --config=${file} "$@";; esac; printf '%s\\n' "$@" > ${words}`
      const given = async (options: string, processes?: number): Promise<number> => {
        await writeFile(file, `[global]\n${options}\n`)
        const tool = pgBackRest(['sh', '-c', script, 'sh'], 's', undefined, processes)
        await tool.restore({ into: folder, backup: { label: 'b' }, until: { kind: 'newest' } }, t.signal)
        return Number(/^--process-max=(\d+)$/m.exec(await readFile(words, 'utf8'))?.[1] ?? 0)
      }
      assert.equal(await given('process-max=32', 2), 2)
      assert.equal(await given('process-max=32'), 0)
      assert.ok((await given('')) >= 4)
    }),
)
