import assert from 'node:assert/strict'
import { chmod, mkdir, open, readdir, rmdir, writeFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { after, before, test } from 'node:test'
import type { TestMember } from '../../../test/support/member.ts'
import { Herd } from '../../../test/support/pair.ts'
import { leaveRoot, postgresBinDir } from '../../../test/support/postgres.ts'

const never = new AbortController().signal
const herd = new Herd()
let source: TestMember
let other: TestMember

before(async () => {
  await leaveRoot()
  source = await herd.primary('node-1')
  other = await herd.primary('node-2')
})
after(() => herd.removeAll())

const fate = (of: TestMember) => of.copies.fateOfOldData({ source: source.upstream, mayHoldRealData: false }, never)

/** Asks what a new copy would do with the old data, while their directory cannot be renamed, as if it were a mount point. */
async function fateWhileFixed(of: TestMember): Promise<string> {
  await chmod(of.root, 0o500)
  try {
    return JSON.stringify(await fate(of))
  } finally {
    await chmod(of.root, 0o700)
  }
}

test('a primary reports old_data_kept as long as a .replaced directory with its old data exists', async () => {
  const old = `${other.dataDir}.replaced-20200101T000000000Z`
  const reported = async (): Promise<string> => {
    const seen = await other.sql.observeNow(never)
    assert.ok(seen.kind === 'observed')
    await other.copies.replacement.afterCycle(seen.observation, true)
    return other.problems.list.find(({ code }) => code === 'old_data_kept')?.text ?? ''
  }
  await mkdir(old)
  assert.ok((await reported()).includes(old))
  await rmdir(old)
  assert.equal(await reported(), '')
})

test('data with another system identifier than the source are not rewound, and are not deleted for a new copy', async () => {
  assert.match(JSON.stringify(await other.recovery.rewind(source.upstream, never)), /postponed.*system identifier/)
  assert.deepEqual(await fate(other), { kind: 'kept' })
  assert.match(await fateWhileFixed(other), /refused.*may be the real data/)
})

test('if a new copy fills the disk, the old data that were set aside are deleted to make room, but only after a trial base backup has succeeded', async () => {
  const replica = await herd.member('node-4')
  assert.ok(await replica.copies.make({ source: source.upstream }, never))
  const [binDir, tool] = [await postgresBinDir(), join(replica.root, 'pg_basebackup')]
  const script = `#!/bin/sh
cd ${replica.root}
if [ "$1" = --target=blackhole ]; then
  mkdir tried && exit 1
elif [ -d data.replaced-* ]; then
  echo 'pg_basebackup: error: could not write to file "log/big": No space left on device' >&2
  echo 'pg_basebackup: error: background process terminated unexpectedly' >&2
  exit 1
fi
exec ${binDir}/pg_basebackup "$@"`
  await writeFile(tool, script, { mode: 0o755 })
  replica.change({ postgresql: { binName: { pg_basebackup: relative(binDir, tool) } } })
  await replica.copies.setOldDataAside('replaced')
  assert.equal(await replica.copies.make({ source: source.upstream }, never), false, 'the first trial has failed')
  assert.ok(await replica.copies.make({ source: source.upstream }, never), replica.log.lines.join('\n'))
  assert.deepEqual(
    (await readdir(replica.root)).filter((name) => name.startsWith('data')),
    ['data'],
  )
})

test('old data that cannot be set aside may be overwritten by a new copy, but not if a trial base backup finds a checksum error in the source', async () => {
  await source.ask('CREATE TABLE public.damaged AS SELECT generate_series(1, 1000) AS id')
  const replica = await herd.replicaOf(source, 'node-3', { postgresql: { pgpass: join(source.root, 'pgpass-3') } })
  assert.deepEqual(await fate(replica), { kind: 'replaced' })
  assert.match(await fateWhileFixed(replica), /overwritten/)
  const path = String(await source.ask("SELECT pg_relation_filepath('public.damaged')"))
  const file = await open(join(source.dataDir, path), 'r+')
  await file.write('damage', 4000)
  await file.close()
  assert.match(await fateWhileFixed(replica), /refused.*trial base backup.*checksum/)
})
