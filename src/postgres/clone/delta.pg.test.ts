import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cp, link, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { Herd } from '../../../test/support/pair.ts'
import { withoutPgBackRest } from '../../../test/support/pgbackrest.ts'
import { leaveRoot, newCluster, postgresBinDir } from '../../../test/support/postgres.ts'
import { exists } from '../files.ts'

const skip = withoutPgBackRest(await postgresBinDir())

test('the replica method of backups --setup reuses the large files of data that it replaces, if they are right', {
  skip,
}, async (t) => {
  await leaveRoot()
  const [cluster, herd] = [await newCluster(), new Herd()]
  t.after(() => Promise.all([cluster.remove(), herd.removeAll()]))
  const { root, dataDir } = cluster
  await cluster.start()
  const files: string[] = []
  for (const table of ['same', 'damaged', 'linked']) {
    await cluster.sql(`CREATE TABLE ${table} AS SELECT generate_series(1, 100000)`)
    files.push(await cluster.sql(`SELECT pg_relation_filepath('${table}')`))
  }
  const [same = '', damaged = '', linked = ''] = files
  execFileSync(join(cluster.binDir, 'pg_ctl'), ['-D', dataDir, 'stop'])
  const file = join(root, 'pgbackrest.conf')
  const command = `pgbackrest --config=${file}`
  const member = await herd.member('node-2', {
    dynamic: { backup: { command, storage_id: 'a' } },
    postgresql: {
      createReplicaMethods: ['pgbackrest'],
      methodSections: { pgbackrest: { command: `${command} --stanza=s restore`, no_params: true, no_leader: true } },
    },
  })
  await writeFile(
    file,
    `[global]\nrepo1-path=${root}/repo\nlock-path=${root}/lock\nlog-level-file=off\ncompress-type=lz4\nrepo1-bundle=y\n[s]\npg1-path=${member.dataDir}\n`,
  )
  for (const verb of ['stanza-create', 'backup'])
    execFileSync('pgbackrest', [`--config=${file}`, '--stanza=s', `--pg1-path=${dataDir}`, '--no-online', verb])
  // The restore can succeed only if it does not fetch this file.
  await rm(join(root, 'repo/backup/s/latest/pg_data', `${same}.lz4`))
  await cp(dataDir, member.dataDir, { recursive: true, preserveTimestamps: true })
  for (const name of [damaged, linked]) await writeFile(join(member.dataDir, name), 'wrong', { flag: 'r+' })
  await link(join(member.dataDir, linked), join(root, 'before-upgrade'))
  for (const name of ['postmaster.pid', 'base/1/99999']) await writeFile(join(member.dataDir, name), Buffer.alloc(3e6))

  assert.ok(await member.copies.make({ source: null }, t.signal), member.log.lines.join('\n'))
  for (const name of files)
    assert.ok((await readFile(join(member.dataDir, name))).equals(await readFile(join(dataDir, name))), name)
  assert.equal(await exists(join(member.dataDir, 'base/1/99999')), false)
  assert.equal((await readFile(join(root, 'before-upgrade'), 'latin1')).slice(0, 5), 'wrong')
})
