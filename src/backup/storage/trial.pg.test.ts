import assert from 'node:assert/strict'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { withoutPgBackRest } from '../../../test/support/pgbackrest.ts'
import { leaveRoot, newCluster, postgresBinDir, type TestCluster } from '../../../test/support/postgres.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { commandWith, type Storage } from '../core/storage.ts'
import { pgBackRest } from '../tools/pgbackrest.ts'
import { writeStorage } from './file.ts'
import { type RepositoryTrial, tryRepository } from './trial.ts'

const skip = withoutPgBackRest(await postgresBinDir())

test('the storage check of a promoted site refuses a repository into which the former primary site has archived WAL from after the promotion', {
  skip,
  timeout: 180_000,
}, async (t) => {
  await leaveRoot()
  const east = await newCluster()
  t.after(() => east.remove())
  const { signal } = t
  const storage: Storage = { path: join(east.root, 'repository'), s3: null, passphrase: null, salt: 'salt' }
  const [file, stanza] = [join(east.root, 'pgbackrest.conf'), `lost-${process.pid}`]
  await mkdir(storage.path)
  const push = [...commandWith(file), `--stanza=${stanza}`, 'archive-push %p'].join(' ')
  await east.configure(`archive_mode = on\narchive_command = '${push}'\n`)
  await east.start()
  const trialOn = ({ root, dataDir, socketDir, port }: TestCluster, on: number): RepositoryTrial => {
    const source = { dataDir, socketDir, port: String(port), user: 'postgres', password: null }
    return {
      storage,
      file: join(root, 'pgbackrest.conf'),
      stanza,
      source,
      systemIdentifier: null,
      timeline: timeline(on),
    }
  }
  assert.equal(await tryRepository(trialOn(east, 1), 'create stanza', signal), null)
  await writeStorage(file, storage, { stanza, dataDir: east.dataDir, retention: null })
  const archiveSegment = async (): Promise<void> => {
    await east.sql("SELECT pg_create_restore_point('some WAL')")
    const name = await east.sql('SELECT pg_walfile_name(pg_switch_wal() - 1)')
    const isArchived = `SELECT last_archived_wal >= '${name}' FROM pg_stat_archiver`
    while ((await east.sql(isArchived)) !== 't') await sleep(100, undefined, { signal })
  }
  const backup = await pgBackRest(commandWith(file), stanza).backup('full', trialOn(east, 1).source, signal)
  assert.equal(backup.kind, 'done', JSON.stringify(backup))
  const west = await east.standby()
  await west.configure('archive_mode = off\n')
  await west.start()
  assert.equal(await west.sql('SELECT pg_promote()'), 't')
  assert.equal(await tryRepository(trialOn(west, 2), 'stanza may be missing', signal), null)

  await archiveSegment()
  await archiveSegment()
  const refusal = await tryRepository(trialOn(west, 2), 'stanza may be missing', signal)
  assert.match(refusal ?? '', /abandoned WAL.*timeline 1 goes on after the cluster left it.*new, empty location/)
  assert.equal(await tryRepository(trialOn(east, 1), 'stanza may be missing', signal), null)
})
