import assert from 'node:assert/strict'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Backup } from '../core/repository.ts'
import { WalG } from './wal-g.ts'

const REPOSITORY = { backups: [{ timeline: timeline(1) } as Backup], database: null, problem: null }

/** A stand-in for `wal-g wal-fetch NAME PATH`, which exits with 74 for a file that the archive lacks. */
const walG = (cases: string): WalG => new WalG(['sh', '-c', `case $1 in ${cases} *) exit 74;; esac`], 'orders')

test('history files are also found after a skipped timeline number', async (t) => {
  const found = await walG('*2.history|*4.history) echo $1 > $2;;').histories(REPOSITORY, null, t.signal)
  const expected = [2, 4].map((id) => [id, `0000000${id}.history\n`] as const)
  assert.deepEqual(found, new Map(expected))
})

test('an archive that cannot be read is not mistaken for one with a single timeline', async (t) => {
  const found = await walG('*2.history) echo ERROR: access denied >&2; exit 1;;').histories(REPOSITORY, null, t.signal)
  assert.equal(found, 'ERROR: access denied')
})

test('backups that cannot be read are no empty repository, unlike those of WAL-E, which have no details', async (t) => {
  const list = (names: string, error: string) => {
    const script = `case "$0 $*" in "backup-list --json") echo '${names}';; *) echo "ERROR: ${error}" >&2; exit 1;; esac`
    return new WalG(['sh', '-c', script], 'orders').list(t.signal)
  }
  const names = '[{"backup_name":"base_000000010000000000000002"}]'
  assert.deepEqual(await list(names, 'access denied'), { kind: 'unknown', reason: 'ERROR: access denied' })
  assert.equal((await list('name modified', 'access denied')).kind, 'unknown')
  assert.deepEqual(await list(names, "object 'metadata.json' not found in storage"), {
    kind: 'read',
    repository: { backups: [], database: null, problem: null, isShared: false },
  })
})

test('a restore creates pg_wal if the backup lacks it, because WAL-G leaves out a pg_wal that is a symbolic link', async (t) => {
  const into = await mkdtemp(join(tmpdir(), 'matriarch-wal-g-'))
  t.after(() => rm(into, { recursive: true }))
  const outcome = await new WalG(['true'], 'orders').fetch({ label: 'base_1' }, into, t.signal)
  assert.equal(outcome.kind, 'done')
  assert.deepEqual(await readdir(join(into, 'pg_wal')), ['archive_status'])
})
