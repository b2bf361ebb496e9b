import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { type Instant, later } from '../../cluster/time.ts'
import { takeBaseCopy } from './base-copy.ts'

/** Takes a copy with a pg_basebackup that fails the given number of times. */
async function copyAfter(failures: number): Promise<string | null> {
  const folder = await mkdtemp(join(tmpdir(), 'matriarch-base-copy-'))
  const script = `#!/bin/sh\necho >> "$0.tries"\n[ $(wc -l < "$0.tries") -gt ${failures} ] && exit\necho starting up, sslmode $PGSSLMODE >&2\nexit 1\n`
  let now = 0 as Instant
  const clock = {
    now: () => now,
    async sleep(ms: number) {
      now = later(now, ms)
    },
  }
  try {
    await writeFile(join(folder, 'pg_basebackup'), script, { mode: 0o755 })
    const from = {
      host: '127.0.0.1',
      port: '5432',
      user: 'replicator',
      password: null,
      security: { sslmode: 'verify-full' },
    }
    return await takeBaseCopy(from, { binDir: folder, dataDir: folder }, clock, new AbortController().signal)
  } finally {
    await rm(folder, { recursive: true })
  }
}

test('pg_basebackup is retried for a limited time while the source server is starting up', async () => {
  assert.equal(await copyAfter(2), null)
  assert.match((await copyAfter(100)) ?? '', /starting up/)
})

test("pg_basebackup gets the replication user's sslmode", async () => {
  assert.match((await copyAfter(100)) ?? '', /sslmode verify-full/)
})
