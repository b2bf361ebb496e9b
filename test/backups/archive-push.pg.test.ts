// Asynchronous archiving with the file that `backups --setup` writes. A stale acknowledgement is planted where pgBackRest would leave one.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { commandWith, configFileIn, configText, type Storage } from '../../src/backup/core/storage.ts'
import { writeStorage } from '../../src/backup/storage/file.ts'
import { pgBackRest } from '../../src/backup/tools/pgbackrest.ts'
import type { Config } from '../../src/config/types.ts'
import type { Log } from '../../src/ports/log.ts'
import { killArchivePushes } from '../../src/postgres/processes/killed-processes.ts'
import { processIds, titleOf } from '../../src/postgres/processes/process-table.ts'
import { Commands } from '../../src/postgres/tools/command-runner.ts'
import { archiveReadySegments, readySegments } from '../../src/postgres/wal/archive.ts'
import { systemClock } from '../../src/system/clock.ts'
import { until } from '../harness/wait.ts'
import { withoutPgBackRest } from '../support/pgbackrest.ts'
import { leaveRoot, newCluster, postgresBinDir } from '../support/postgres.ts'

const skip = withoutPgBackRest(await postgresBinDir())
const LIMIT_MS = 60_000

test('asynchronous archiving leaves no gap', { skip, timeout: 300_000 }, async (t) => {
  await leaveRoot()
  const cluster = await newCluster()
  const { root, dataDir, socketDir, binDir } = cluster
  t.after(async () => {
    killArchivePushes(dataDir)
    await cluster.remove()
  })
  const [stanza, wal] = ['s', join(dataDir, 'pg_wal')]
  const file = configFileIn(root, stanza)
  const source = { dataDir, socketDir, port: String(cluster.port), user: 'postgres', password: null }
  const storageIn = (name: string): Storage => ({ path: join(root, name), s3: null, passphrase: null, salt: name })
  const createStanza = async (): Promise<void> =>
    assert.equal((await pgBackRest(commandWith(file), stanza).createStanza?.(source, t.signal))?.kind, 'done')
  const useRepository = async (name: string): Promise<void> => {
    mkdirSync(storageIn(name).path)
    await writeStorage(file, storageIn(name), { stanza, dataDir, retention: null, runDir: join(root, 'none') })
    await createStanza()
  }
  const spool = (): string => join(/^spool-path=(.*)$/m.exec(readFileSync(file, 'utf8'))?.[1] ?? '', 'archive/s/out')
  const has = (repository: string, segment: string): boolean =>
    readdirSync(storageIn(repository).path, { recursive: true }).some((path) => path.includes(`/${segment}-`))
  const finishSegment = async (): Promise<string> => {
    await cluster.sql("SELECT pg_create_restore_point('some WAL')")
    return cluster.sql('SELECT pg_walfile_name(pg_switch_wal() - 1)')
  }
  const archived = async (segment: string): Promise<string> => {
    await until(`${segment} counts as archived`, LIMIT_MS, async () => !(await readySegments(wal)).includes(segment))
    return segment
  }
  const detached = (): readonly number[] =>
    processIds().filter((pid) => titleOf(pid).includes('archive-push:async') && titleOf(pid).includes(dataDir))
  const acknowledgeCurrentSegment = async (): Promise<string> => {
    await until('no push runs', LIMIT_MS, async () => detached().length === 0)
    const segment = await cluster.sql("SELECT pg_walfile_name(pg_create_restore_point('some WAL'))")
    mkdirSync(spool(), { recursive: true })
    writeFileSync(join(spool(), `${segment}.ok`), '')
    return segment
  }
  const crash = (): void => void execFileSync(join(binDir, 'pg_ctl'), ['-D', dataDir, '-m', 'immediate', 'stop'])

  const push = `${commandWith(file).join(' ')} --stanza=${stanza} archive-push "%p"`
  await cluster.configure(`archive_mode = on\narchive_command = '${push}'\n`)
  await cluster.start()
  await useRepository('one')

  await t.test('the spool is in use, and pgBackRest trusts what it finds there', async () => {
    const first = await archived(await finishSegment())
    assert.ok(has('one', first) && existsSync(join(spool(), `${first}.ok`)))
    const planted = await acknowledgeCurrentSegment()
    assert.equal(await archived(await finishSegment()), planted)
    assert.equal(has('one', planted), false)
  })

  await t.test('an acknowledgement does not survive a start of the server', async () => {
    const planted = await acknowledgeCurrentSegment()
    crash()
    await cluster.start()
    await archived(await finishSegment())
    assert.ok(has('one', planted))
  })

  await t.test('an acknowledgement does not count for another repository', async () => {
    const planted = await acknowledgeCurrentSegment()
    await useRepository('two')
    assert.equal(await archived(await finishSegment()), planted)
    assert.ok(has('two', planted))
  })

  await t.test('a base backup has no acknowledgement', async () => {
    const copy = await cluster.standby()
    assert.ok(existsSync(spool()))
    assert.equal(existsSync(spool().replace(dataDir, copy.dataDir)), false)
    await archived(await finishSegment())
  })

  await t.test('the agent ends the push that a crashed server has left, and archives without the spool', async () => {
    await until('no push runs', LIMIT_MS, async () => detached().length === 0)
    // A push hangs while it opens this pipe.
    const info = join(storageIn('two').path, 'archive/s/archive.info')
    renameSync(info, `${info}.aside`)
    execFileSync('mkfifo', [info])
    const segment = await finishSegment()
    await until(
      'a push hangs',
      LIMIT_MS,
      async () => existsSync(join(root, 'pgbackrest-locks/archive-push')) && detached().length > 0,
    )
    crash()
    assert.equal(detached().length, 1)
    rmSync(info)
    renameSync(`${info}.aside`, info)
    writeFileSync(join(spool(), `${segment}.ok`), '')
    const postgresql = { dataDir, configDir: dataDir, configBaseName: 'postgresql', binDir, binName: {} }
    const config = (): Config => ({ postgresql }) as Config
    const log = { warning: (text: string) => t.diagnostic(text) } as Log
    assert.ok(await archiveReadySegments({ config, commands: new Commands(config, systemClock), log }, t.signal))
    assert.ok(has('two', segment))
    await until('no push runs', LIMIT_MS, async () => detached().length === 0)
    await cluster.start()
  })

  await t.test('archiving needs no room beside the configuration, if the user has a directory in memory', async (t) => {
    const runDir = mkdtempSync('/dev/shm/matriarch-run-')
    const locks = join(root, 'pgbackrest-locks')
    t.after(() => {
      for (const path of [runDir, locks]) rmSync(path, { recursive: true })
    })
    const write = async (runDir: string): Promise<string> => {
      await writeStorage(file, storageIn('two'), { stanza, dataDir, retention: null, runDir })
      return /^lock-path=(.*)\/archive-push$/m.exec(readFileSync(file, 'utf8'))?.[1] ?? ''
    }
    await until('no push runs', LIMIT_MS, async () => (await readySegments(wal)).length + detached().length === 0)
    chmodSync(runDir, 0o777)
    assert.deepEqual([await write(runDir), await write(join(runDir, 'missing'))], [locks, locks])
    chmodSync(runDir, 0o775)
    assert.ok((await write(runDir)).startsWith(runDir))
    // As on a full disk, no lock file can be written there.
    rmSync(locks, { recursive: true })
    writeFileSync(locks, '')
    assert.ok(has('two', await archived(await finishSegment())))
    await until('no push runs', LIMIT_MS, async () => detached().length === 0)
  })

  await t.test('archiving goes on with the file that release 5.6 writes after a rollback', async () => {
    const planted = await acknowledgeCurrentSegment()
    const host = {
      stanza,
      dataDir,
      caFile: '',
      lockDir: join(root, 'pgbackrest-locks'),
      retention: null,
      restoreProcesses: 4,
    }
    writeFileSync(file, configText(storageIn('two'), host))
    await archived(await finishSegment())
    assert.ok(has('two', planted))
  })
})
