import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { findPostgres } from './installed-postgres.ts'

test('the newest PostgreSQL in the directories that distributions use is chosen, unless PATH has a postgres program', () => {
  const root = mkdtempSync(join(tmpdir(), 'installed-'))
  try {
    const places = [{ folder: root, version: /^(\d+)$/ }]
    assert.equal(findPostgres('', places), null)
    for (const version of ['9', '15', '16', 'common']) mkdirSync(join(root, version, 'bin'), { recursive: true })
    for (const version of ['9', '15', 'common'])
      writeFileSync(join(root, version, 'bin', 'postgres'), '', { mode: 0o755 })
    assert.equal(findPostgres('/nowhere', places), join(root, '15', 'bin'))
    assert.equal(findPostgres(`/nowhere:${join(root, '9', 'bin')}`, places), '')
  } finally {
    rmSync(root, { recursive: true })
  }
})
