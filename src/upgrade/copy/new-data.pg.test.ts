import assert from 'node:assert/strict'
import { appendFile, chmod, mkdir, readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { leaveRoot, newCluster } from '../../../test/support/postgres.ts'
import { systemClock } from '../../system/clock.ts'
import { copyAccessFiles, makeNewData } from './new-data.ts'

test("the copy that is made for a logical upgrade writes no history file into the old cluster's archive, and gets the old cluster's pg_hba.conf and group access", async (t) => {
  await leaveRoot()
  const cluster = await newCluster()
  t.after(() => cluster.remove())
  const { root, binDir } = cluster
  const [archive, dataDir] = [join(root, 'archive'), join(root, 'new')]
  await mkdir(archive)
  const bySystem = `archive_mode = on\narchive_command = 'touch ${archive}/%f'\n`
  await appendFile(join(cluster.dataDir, 'postgresql.auto.conf'), bySystem)
  await appendFile(join(cluster.dataDir, 'pg_hba.conf'), 'host all intruder all reject\n')
  await chmod(cluster.dataDir, 0o750)
  await cluster.start()
  const from = { host: '127.0.0.1', port: String(cluster.port), user: 'postgres', password: "it's" }
  const major = Number.parseInt(await cluster.sql('SHOW server_version'), 10)
  const reported: string[] = []
  const made = await makeNewData(
    {
      from,
      old: { binDir },
      target: { binDir, major, release: '' },
      user: 'postgres',
      dataDir,
      workDir: join(root, 'work'),
      logDir: join(root, 'logs'),
      position: async () => {
        const lsn = await cluster.sql('SELECT pg_current_wal_lsn()')
        await cluster.sql('CREATE TABLE later ()')
        return { lsn, primary: from }
      },
      finish: async () => null,
      reindexes: false,
      onStep: () => {},
      onProgress: (step, amount) => reported.push(amount ? `${step} ${amount.doneBytes}/${amount.totalBytes}` : step),
    },
    systemClock,
    AbortSignal.timeout(300_000),
  )
  assert.equal(made.kind, 'made', JSON.stringify(made))
  assert.match(
    reported.join('\n'),
    /^copy (\d{8})\/\1\nrecovery$.*^pg_upgrade restores the schema$.*^pg_upgrade links the data files$.*^pg_upgrade after "Sync/ms,
  )
  assert.doesNotMatch((await readdir(archive)).join(), /history/)
  await copyAccessFiles({ rows: async (_database, sql) => [[await cluster.sql(sql)]] }, dataDir)
  assert.match(await readFile(join(dataDir, 'pg_hba.conf'), 'utf8'), /intruder/)
  assert.equal((await stat(dataDir)).mode & 0o777, 0o750)
})
