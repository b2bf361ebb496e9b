import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { systemClock as clock } from '../system/clock.ts'
import type { Backup } from './core/repository.ts'
import { testRestore } from './test-restore.ts'
import type { BackupTool } from './tools/port.ts'

test('without pg_amcheck no restore test is made, unless PostgreSQL is too old to have that program', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'test-restore-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const outcomeWith = (major: string) => {
    writeFileSync(join(folder, 'PG_VERSION'), `${major}\n`)
    const tool = { restore: async () => ({ kind: 'failed', reason: 'it was tried' }) } as unknown as BackupTool
    const source = { dataDir: folder, user: 'postgres' }
    const request = { tool, backup: { bytes: 0 } as Backup, source, binDir: folder, clock, onProgress: () => {} }
    return testRestore(request, t.signal)
  }
  assert.match(JSON.stringify(await outcomeWith('14')), /"not made".*no pg_amcheck .*postgresql-contrib/)
  assert.deepEqual(await outcomeWith('13'), { kind: 'bad', reason: 'it was tried' })
})
