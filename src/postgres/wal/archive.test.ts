import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { Config } from '../../config/types.ts'
import type { Log } from '../../ports/log.ts'
import { systemClock } from '../../system/clock.ts'
import { Commands } from '../tools/command-runner.ts'
import { archiveReadySegments, archiveSegmentCopy, archiveStatusPath, readySegments } from './archive.ts'

const SEGMENT = '000000010000000000000003'
const ARCHIVED = '../archive/%f'

/** A data directory with one segment that waits to be archived. In place of `postgres -C`, a script prints the two settings. */
async function waiting(t: TestContext, command: string) {
  const root = await mkdtemp(join(tmpdir(), 'matriarch-archive-'))
  t.after(() => rm(root, { recursive: true }))
  const [dataDir, archive, scratch] = [join(root, 'data'), join(root, 'archive'), join(root, 'scratch')]
  const wal = join(dataDir, 'pg_wal')
  for (const folder of [join(wal, 'archive_status'), archive, scratch]) await mkdir(folder, { recursive: true })
  await writeFile(join(wal, SEGMENT), 'old WAL')
  await writeFile(archiveStatusPath(wal, SEGMENT, 'ready'), '')
  await writeFile(join(root, 'archive_mode'), 'on')
  await writeFile(join(root, 'archive_command'), command)
  await writeFile(join(root, 'postgres'), `#!/bin/sh\ncat "${root}/$4"`, { mode: 0o755 })
  const postgresql = { dataDir, configDir: dataDir, configBaseName: 'postgresql', binDir: root, binName: {} }
  const config = (): Config => ({ postgresql }) as Config
  const context = {
    config,
    commands: new Commands(config, systemClock),
    log: { warning: (text: string) => t.diagnostic(text) } as Log,
  }
  return { context, root, wal, archive, scratch }
}

test('archive_command runs in the data directory, as under PostgreSQL', async (t) => {
  const { context, wal, archive } = await waiting(t, `cp %p ${ARCHIVED}`)
  assert.equal(await archiveReadySegments(context, t.signal), true)
  assert.equal(await readFile(join(archive, SEGMENT), 'utf8'), 'old WAL')
  assert.deepEqual(await readySegments(wal), [])
})

test('once archive_command fails for a segment, no newer segment is archived', async (t) => {
  const { context, wal, archive } = await waiting(t, `test %f != ${SEGMENT} && cp %p ${ARCHIVED}`)
  const [older, newer] = ['000000010000000000000002', '000000010000000000000004']
  for (const name of [newer, older]) {
    await writeFile(join(wal, name), '')
    await writeFile(archiveStatusPath(wal, name, 'ready'), '')
  }
  assert.equal(await archiveReadySegments(context, t.signal), false)
  assert.deepEqual([await readdir(archive), await readySegments(wal)], [[older], [SEGMENT, newer]])
})

test('a segment that a standby recycles while archive_command reads it is archived with its original content', async (t) => {
  const recycle = `mv pg_wal/%f pg_wal/next && printf new 1<>pg_wal/next`
  const command = `exec 3<%p && ${recycle} && cat <&3 >${ARCHIVED}`
  const { context, root, archive, scratch } = await waiting(t, command)
  const places = [join(root, 'missing'), scratch]
  assert.equal(
    await archiveSegmentCopy(context, command, SEGMENT, t.signal, { places, mayReadInPlace: () => true }),
    null,
  )
  assert.equal(await readFile(join(archive, SEGMENT), 'utf8'), 'old WAL')
  assert.deepEqual(await readdir(scratch), [])
})

test('a segment that has lost its .ready file while it was copied is not archived', async (t) => {
  const { context, wal, archive, scratch } = await waiting(t, '')
  await rm(archiveStatusPath(wal, SEGMENT, 'ready'))
  const how = { places: [scratch], mayReadInPlace: () => true }
  assert.match(
    String(await archiveSegmentCopy(context, `cp %p ${ARCHIVED}`, SEGMENT, t.signal, how)),
    /no longer waits/,
  )
  assert.deepEqual(await readdir(archive), [])
})

test('without room for a temporary copy of a segment, archiving fails, unless the option mayReadInPlace lets archive_command read the segment straight from pg_wal', async (t) => {
  const { context, root, archive } = await waiting(t, '')
  const attempt = (may: boolean): Promise<string | null> =>
    archiveSegmentCopy(context, `cp %p ${ARCHIVED}`, SEGMENT, t.signal, {
      places: [join(root, 'missing')],
      mayReadInPlace: () => may,
    })
  assert.match(String(await attempt(false)), /cannot be copied.*ENOENT/)
  assert.deepEqual(await readdir(archive), [])
  assert.equal(await attempt(true), null)
  assert.deepEqual(await readdir(archive), [SEGMENT])
})
