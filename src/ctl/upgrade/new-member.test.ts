import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { takeCopyFolder } from './new-member.ts'

const root = mkdtempSync(join(tmpdir(), 'copy-folder-'))
after(() => rmSync(root, { recursive: true, force: true }))

test("a DBA's backup that is named DATA_DIR.copy stays, and the upgrade's copy is refused", () => {
  const dataDir = join(root, 'backed-up')
  mkdirSync(`${dataDir}.copy`)
  writeFileSync(`${dataDir}.copy/PG_VERSION`, '15\n')
  assert.throws(() => takeCopyFolder(dataDir), /backed-up\.copy, but that holds other files, such as PG_VERSION/)
  assert.equal(readFileSync(`${dataDir}.copy/PG_VERSION`, 'utf8'), '15\n')
})

test('what a killed copy has left is deleted before the next one', () => {
  const dataDir = join(root, 'killed')
  const places = Object.values(takeCopyFolder(dataDir))
  for (const place of places) mkdirSync(join(place, 'base'), { recursive: true })
  takeCopyFolder(dataDir)
  assert.deepEqual(places.map(existsSync), [false, false])
})
