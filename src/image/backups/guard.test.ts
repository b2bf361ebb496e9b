import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { tryArchive } from '../../pg-tools/archive-trial.ts'
import {
  carryMarkToUpgradedData,
  markAsCopy,
  markNewCluster,
  readCopyMark,
  recordRepositoryRefusal,
} from '../../pg-tools/copy-mark.ts'
import { withArchiveGuard } from './guard.ts'

test('the archive guard lets a copied database use the archive only if the repository lists it as a writer, and caches that permission per container and major version', async (t) => {
  const run = mkdtempSync(join(tmpdir(), 'guard-'))
  t.after(() => rmSync(run, { recursive: true }))
  const [data, listing] = [join(run, 'data'), join(run, 'listing')]
  const command = ['sh', '-c', `cat ${listing}`]
  const archive = withArchiveGuard(
    { tool: 'wal-g', command, files: [], folder: null, archiveCommand: 'echo pushed', restoreCommand: 'echo got' },
    'orders',
    { home: run, root: run, data, run },
  )
  const startContainer = (): void => {
    for (const { path, text } of archive.files) writeFileSync(path, text)
  }
  const results = (): string =>
    [archive.archiveCommand, archive.restoreCommand]
      .map((line) => spawnSync('sh', ['-c', line], { encoding: 'utf8' }))
      .map(({ stdout, status }) => stdout.trim() || status)
      .join()
  startContainer()
  assert.equal(results(), '1,1', 'there are no data')
  mkdirSync(join(data, 'global'), { recursive: true })
  for (const name of ['global/pg_control', 'PG_VERSION']) writeFileSync(join(data, name), '16\n')
  assert.equal(results(), 'pushed,got', 'they are no copy')

  await markAsCopy(data, 2)
  assert.equal(results(), '1,1', 'the repository does not answer')
  writeFileSync(listing, 'matriarch-writer-other\n')
  assert.equal(results(), '1,1')
  const trial = await tryArchive(archive.archiveCommand, { file: 'any', member: 'one' }, t.signal)
  assert.match(String(trial), /this cluster is a copy/)
  const { id } = (await readCopyMark(data)) ?? assert.fail()
  writeFileSync(listing, `matriarch-writer-${id}\n`)
  assert.equal(results(), 'pushed,got')
  rmSync(listing)
  assert.equal(results(), 'pushed,got', 'the answer is kept')

  writeFileSync(join(data, 'PG_VERSION'), '17\n')
  assert.equal(results(), '1,1', 'another version may have another place')
  writeFileSync(join(data, 'PG_VERSION'), '16\n')
  startContainer()
  assert.equal(results(), '1,1', 'so may another container')
  await carryMarkToUpgradedData(data, run)
  assert.deepEqual(await readCopyMark(run), { id, forkedAbove: 0 })
  await recordRepositoryRefusal(data, true)
  await carryMarkToUpgradedData(data, run)
  assert.ok((await readCopyMark(run))?.upgradedRefusedMs)
})

test('if archive_command has the guard script, a new standby cluster and a new database that uses WAL-G get the file matriarch.copy, which blocks archiving until the repository lists them as writers', async (t) => {
  const data = mkdtempSync(join(tmpdir(), 'guard-'))
  t.after(() => rmSync(data, { recursive: true }))
  const marked = async (
    origin: 'initdb' | 'standby',
    archive_command: string,
    archive_mode = 'on',
  ): Promise<string> => {
    rmSync(join(data, 'matriarch.copy'), { force: true })
    await markNewCluster(data, origin, { archive_command, archive_mode })
    const mark = await readCopyMark(data)
    return mark ? (mark.isStandby ? 'standby' : 'marked') : 'none'
  }
  const walG = 'sh /run/archive-guard && wal-g wal-push %p'
  assert.equal(await marked('initdb', walG), 'marked')
  assert.equal(await marked('initdb', 'sh /run/archive-guard && pgbackrest archive-push %p'), 'none')
  assert.equal(await marked('standby', walG), 'standby')
  assert.equal(await marked('standby', walG, 'always'), 'none')
  assert.equal(await marked('standby', 'wal-g wal-push %p'), 'none')
})
