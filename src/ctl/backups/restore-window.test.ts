import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Backup, Repository } from '../../backup/core/repository.ts'
import type { ArchiveFiles, BackupTool } from '../../backup/tools/port.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Session } from '../session.ts'
import { checkRecoveryWindow } from './restore-window.ts'

const name = (number: number): string => `00000001000000000000000${number}`

test('a segment that a running leader has yet to archive neither cuts a restore short nor refuses it', async (t) => {
  const start = { segment: name(2), lsn: lsn(2 * 2 ** 24) }
  const place = { timeline: timeline(1), start, stopLsn: lsn(start.lsn + 200), startMs: 0, stopMs: 0 }
  const backup: Backup = { label: 'b', type: 'full', bytes: 1, storedBytes: 1, hasErrors: false, test: null, ...place }
  const archive: ArchiveFiles = {
    async list(_location, onFile) {
      for (const number of [2, 3, 5]) onFile({ name: `${name(number)}.lz4`, bytes: 9, archivedMs: 10_000 })
      return { kind: 'done', output: '' }
    },
    segment: async () => ({ kind: 'failed', reason: 'not needed' }),
  }
  const check = (atMs: number | null, unarchived: string | undefined) =>
    checkRecoveryWindow({ terminal: { showsProgress: false }, signal: t.signal } as Session, {
      tool: { archive } as BackupTool,
      repository: { backups: [backup] } as unknown as Repository,
      histories: new Map(),
      atMs,
      followed: timeline(1),
      present: null,
      unarchived,
      host: { binDir: '', dataDir: null },
    })
  for (const atMs of [null, 20_000])
    assert.deepEqual(await check(atMs, name(4)), { backups: [backup], shortfall: null })
  for (const unarchived of [undefined, name(6)])
    assert.match((await check(null, unarchived)).shortfall ?? '', /0004 is missing/)
})
