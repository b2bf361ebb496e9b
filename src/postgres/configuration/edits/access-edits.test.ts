import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { printAccessFile } from '../files/layout.ts'
import { ManagedFiles } from '../files/managed-files.ts'
import { AccessEdits } from './access-edits.ts'

test("default rules, an adopted server's rules and added comments in pg_hba.conf are not reported as edits by hand; reordered rules are, even after a rewind has replaced the file", async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'access-'))
  t.after(() => rm(directory, { recursive: true }))
  const path = join(directory, 'pg_hba.conf')
  const rules = ['local all all peer', 'local all bob reject']
  const [own, reordered] = [printAccessFile(rules), printAccessFile(rules.toReversed())]
  const edits = new AccessEdits(new ManagedFiles({} as ConstructorParameters<typeof ManagedFiles>[0]))
  for (const [text, isRunning, edit] of [
    ['local all postgres peer\n', false, null],
    [`${own}# reviewed\n`, true, null],
    [reordered, true, reordered],
    [own, false, reordered],
    [own, true, null],
  ] as const) {
    await writeFile(path, text)
    assert.equal(await edits.findEdit(path, own, isRunning), edit, text)
  }
  await writeFile(path, 'local   all   all   peer # from before the adoption\n')
  await writeFile(`${path}.replaced`, '')
  await edits.findEdit(path, null, true)
  await edits.saveEditBeforeWrite(path, own)
  assert.deepEqual(await edits.overwrittenEdits(), [])
})
