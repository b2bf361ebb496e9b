import assert from 'node:assert/strict'
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { setForeignTimelinesAside } from './foreign-timeline.ts'

const HISTORY = ['00000002.history']
const WITH_WAL = [...HISTORY, '000000020000000000000005']
const early = {
  checkpointTimeline: timeline(1),
  checkpointLsn: lsn(0x4000000),
  minRecoveryTimeline: null,
  minRecoveryLsn: null,
}
const late = { ...early, checkpointLsn: lsn(0x5000000) }
const replayedOn = (id: number) => ({ ...early, minRecoveryTimeline: timeline(id), minRecoveryLsn: lsn(0x6000000) })

for (const [what, files, limit, control, stays] of [
  ['the cluster itself has reached that timeline', WITH_WAL, 2, late, true],
  ['the server has already replayed WAL of that timeline', HISTORY, 1, replayedOn(2), true],
  [
    'pg_wal has segments of that timeline that the server could replay, which may hold commits',
    WITH_WAL,
    1,
    early,
    true,
  ],
  ['the cluster has not reached that timeline, and pg_wal has no segment of it', HISTORY, 1, early, false],
  [
    "the cluster has not reached that timeline, and it forks before the server's last checkpoint",
    WITH_WAL,
    1,
    late,
    false,
  ],
  [
    "the cluster has not reached that timeline, and it forks before the server's minimum recovery point",
    WITH_WAL,
    1,
    replayedOn(1),
    false,
  ],
] as const)
  test(`the files of a later timeline in pg_wal ${stays ? 'stay' : 'are set aside'} if ${what}`, async (t) => {
    const wal = await mkdtemp(join(tmpdir(), 'mt-timeline-'))
    t.after(() => rm(wal, { recursive: true }))
    for (const name of files) await writeFile(join(wal, name), '1\t0/5000000\tno recovery target specified\n')
    assert.deepEqual(await setForeignTimelinesAside(wal, limit, control), stays ? [] : HISTORY)
    assert.deepEqual(
      (await readdir(wal)).sort(),
      files.map((name) => (stays ? name : `${name}.foreign`)),
    )
  })
