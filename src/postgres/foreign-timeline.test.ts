import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { lsn } from '../cluster/lsn.ts'
import { timeline } from '../cluster/timeline.ts'
import { removeForeignTimeline } from './foreign-timeline.ts'

test('the history of a copy that went its own way is removed, that of the next failover is not', async (t) => {
  const dataDir = await mkdtemp(join(tmpdir(), 'mt-timeline-'))
  t.after(() => rm(dataDir, { recursive: true }))
  const wal = join(dataDir, 'pg_wal')
  await mkdir(wal)
  const history = (name: string, leftAt: string) =>
    writeFile(
      join(wal, name),
      `1\t0/3000000\tno recovery target specified\n2\t${leftAt}\tno recovery target specified\n`,
    )
  await history('00000002.history', '0/3000000')
  await history('00000003.history', '0/5000000')
  const here = {
    checkpointTimeline: timeline(2),
    checkpointLsn: lsn(0x4000000),
    minRecoveryTimeline: null,
    minRecoveryLsn: null,
  }
  assert.equal(await removeForeignTimeline(dataDir, timeline(2), here), null, 'it was left after the checkpoint')
  const beyond = { ...here, checkpointLsn: lsn(0x6000000) }
  assert.equal(
    await removeForeignTimeline(dataDir, timeline(3), beyond),
    null,
    'the leader is on it: this is for pg_rewind',
  )
  assert.equal(await removeForeignTimeline(dataDir, timeline(2), beyond), '00000003.history')
  assert.deepEqual(await readdir(wal), ['00000002.history'])
  await history('00000003.history', '0/5000000')
  const rewound = { ...here, minRecoveryTimeline: timeline(2), minRecoveryLsn: lsn(0x6000000) }
  assert.equal(await removeForeignTimeline(dataDir, timeline(2), rewound), '00000003.history')
})
