import assert from 'node:assert/strict'
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { PasswordFile } from '../connection/password-file.ts'
import { parametersFrom } from './parameters.ts'
import { putRecoveryFiles } from './recovery-files.ts'

test('a server that may be promoted by hand gets a standby.signal only in place of a recovery.signal', async (t) => {
  const dataDir = await mkdtemp(join(tmpdir(), 'matriarch-recovery-files-'))
  t.after(() => rm(dataDir, { recursive: true }))
  const standby = { values: parametersFrom({ standby_mode: 'on' }), primaryConninfo: null }
  const put = (): Promise<void> => putRecoveryFiles(standby, dataDir, 150000, {} as PasswordFile, true)
  await put()
  assert.deepEqual(await readdir(dataDir), [])
  await writeFile(join(dataDir, 'recovery.signal'), '')
  await put()
  assert.deepEqual(await readdir(dataDir), ['standby.signal'])
})
