import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { beforeRestoreDir, completeSwap, restoreStagingDir, swapBack, swapIn, swapObstacle } from './swap.ts'

const ACCEPTED = 'postgresql.parameters.accepted'

test('restored data replace the old data but keep the present configuration files, and the history file of their new timeline is marked for archiving', async (t) => {
  const dataDir = place(t)
  await swapIn(dataDir, 0)
  assert.equal(readFileSync(join(dataDir, 'PG_VERSION'), 'utf8'), 'restored')
  assert.equal(readFileSync(join(dataDir, 'postgresql.conf'), 'utf8'), 'of today')
  assert.ok(!existsSync(join(dataDir, ACCEPTED)), 'a failed start does not fall back to the parameters of the backup')
  const status = join(dataDir, 'pg_wal/archive_status')
  assert.ok(existsSync(join(status, '0000000A.history.ready')), 'the archive gets the history of the new timeline')
  assert.ok(!existsSync(join(status, '00000009.history.ready')), 'that one came from the archive')
  assert.equal(await swapBack(dataDir), true)
  assert.equal(readFileSync(join(dataDir, 'PG_VERSION'), 'utf8'), 'old')
  assert.ok(existsSync(restoreStagingDir(dataDir)) && !existsSync(beforeRestoreDir(dataDir)))
})

test('the leftovers of an interrupted or earlier restore are reported with the remedy', async (t) => {
  const dataDir = place(t)
  assert.match(
    (await swapObstacle(dataDir)) ?? '',
    /data\.restored is left from a restore that was interrupted.*rm -r /,
  )
  await swapIn(dataDir, 0)
  assert.match((await swapObstacle(dataDir)) ?? '', /data\.before-restore is there from an earlier restore/)
  rmSync(beforeRestoreDir(dataDir), { recursive: true })
  assert.equal(await swapObstacle(dataDir), null)
})

test('if putting restored data in place was interrupted after the old data were moved aside, it is completed, but if they were not moved yet, they stay in place', async (t) => {
  const dataDir = place(t)
  const content = (): string => readFileSync(join(dataDir, 'PG_VERSION'), 'utf8')
  assert.deepEqual([await completeSwap(dataDir), content()], [false, 'old'])
  renameSync(dataDir, beforeRestoreDir(dataDir))
  assert.deepEqual([await completeSwap(dataDir), content()], [true, 'restored'])
  assert.equal(await completeSwap(dataDir), true)
})

function place(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-swap-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const dataDir = join(folder, 'data')
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
  write(join(dataDir, 'PG_VERSION'), 'old')
  write(join(dataDir, 'postgresql.conf'), 'of today')
  const restored = restoreStagingDir(dataDir)
  write(join(restored, 'PG_VERSION'), 'restored')
  write(join(restored, 'postgresql.conf'), 'of the backup')
  write(join(restored, ACCEPTED), 'of the backup')
  mkdirSync(join(restored, 'pg_wal/archive_status'), { recursive: true })
  for (const name of ['00000009.history', '0000000A.history', '0000000A0000000000000005'])
    write(join(restored, 'pg_wal', name), '')
  return dataDir
}
