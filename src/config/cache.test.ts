import assert from 'node:assert/strict'
import { chmod, mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { cachePath, loadCache, saveCache } from './cache.ts'

async function withDirectory(body: (directory: string) => Promise<void>): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'config-cache-'))
  try {
    await body(directory)
  } finally {
    await rm(directory, { recursive: true })
  }
}

test('postgres 2.15 the cached dynamic configuration is loaded as it was saved, leaves no temporary file, and is readable by the group only if its directory is', () =>
  withDirectory(async (directory) => {
    const document = { ttl: 30, postgresql: { parameters: { a: 'é' } } }
    assert.deepEqual(await loadCache(directory), { kind: 'none' })
    assert.equal(await saveCache(directory, document), null)
    assert.deepEqual(await loadCache(directory), { kind: 'document', document })
    assert.deepEqual(await readdir(directory), ['patroni.dynamic.json'])
    assert.equal((await stat(cachePath(directory))).mode & 0o777, 0o600)
    await chmod(directory, 0o750)
    assert.equal(await saveCache(directory, {}), null)
    assert.equal((await stat(cachePath(directory))).mode & 0o777, 0o640)
  }))

test('5.5 a damaged cache of the dynamic configuration is reported and not used', () =>
  withDirectory(async (directory) => {
    for (const text of ['{"ttl":', '[]', '']) {
      await writeFile(cachePath(directory), text)
      const outcome = await loadCache(directory)
      assert.equal(outcome.kind, 'unreadable')
      assert.match(
        outcome.kind === 'unreadable' ? outcome.reason : '',
        /^The saved dynamic configuration .*dynamic\.json is ignored/,
      )
    }
  }))

test('5.5 a cache that cannot be saved gives a reason, not an exception', () =>
  withDirectory(async (directory) => {
    const missing = join(directory, 'missing')
    assert.match((await saveCache(missing, {})) ?? '', /^The dynamic configuration cannot be cached in /)
    assert.deepEqual(await loadCache(missing), { kind: 'none' })
  }))
