import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { after, before, test } from 'node:test'
import type { TestMember } from '../../../test/support/member.ts'
import { follow, Herd } from '../../../test/support/pair.ts'
import { leaveRoot, postgresBinDir } from '../../../test/support/postgres.ts'
import { recordedLog } from '../../../test/support/server.ts'
import type { CloneProgress } from '../../ports/control.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { moveDataDirectoryAside } from '../data-change/move-aside.ts'
import { removeDataDirectory } from '../data-change/remove.ts'
import { exists } from '../files.ts'

const never = new AbortController().signal
const herd = new Herd()
let scripts: string
let source: TestMember

before(async () => {
  await leaveRoot()
  scripts = await mkdtemp('/tmp/mt-clone-')
  source = await herd.primary('node-1')
})
after(async () => {
  await herd.removeAll()
  await rm(scripts, { recursive: true, force: true })
})

async function script(name: string, body: string): Promise<string> {
  const path = join(scripts, name)
  await writeFile(path, `#!/bin/sh\n${body}\n`, { mode: 0o755 })
  return path
}

const NOBODY = { username: 'nobody', password: 'x', options: {} } as const

const noteOf = (member: TestMember): string => join(member.root, '.data.unfinished')

test('5.2 the replica methods are tried in the configured order, each with its options, until one succeeds', async () => {
  const seen = join(scripts, 'seen')
  const bad = await script('bad', 'exit 3')
  const own = await script(
    'own',
    `for a in "$@"; do echo "$a"; done > ${seen}\nfor a in "$@"; do case $a in --datadir=*) D=\${a#--datadir=};; --connstring=*) C=\${a#--connstring=};; esac; done
exec ${await postgresBinDir()}/pg_basebackup -D "$D" -d "$C" -c fast --no-sync`,
  )
  const member = await herd.member('node-2', {
    postgresql: {
      createReplicaMethods: ['bad', 'my', 'basebackup'],
      methodSections: {
        bad: { command: bad },
        my: { command: `${own} 'first word'`, threshold_megabytes: 10240, no_leader: 1, 'dashed-key': true },
      },
    },
  })
  assert.ok(await member.copies.make({ source: source.upstream }, never), member.log.lines.join('\n'))
  assert.deepEqual((await readFile(seen, 'utf8')).trim().split('\n'), [
    'first word',
    '--threshold_megabytes=10240',
    '--no_leader=1',
    '--dashed-key=True',
    '--scope=demo',
    '--role=replica',
    `--datadir=${member.dataDir}`,
    `--connstring=dbname=postgres user=replicator host=127.0.0.1 port=${source.port}`,
  ])
  assert.ok(member.log.lines.includes(`ERROR Replica method bad made no usable copy: ${bad} exited with code=3`))
  assert.ok(member.log.lines.includes('INFO replica has been created using my'))
  assert.equal(member.postgres.state, 'stopped')
  assert.ok(!(await exists(noteOf(member))))
  await follow(member, source)
})

test('a copy from another site is compressed from PostgreSQL 15 on, and is repeated without that if the source lacks zstd', async () => {
  const [binDir, calls] = [await postgresBinDir(), join(scripts, 'calls')]
  const isPossible = Number(await readFile(join(source.dataDir, 'PG_VERSION'), 'utf8')) >= 15
  const { upstream } = source
  assert.ok(upstream.kind === 'member')
  const refusal = 'pg_basebackup: error: ERROR:  this build does not support compression with ZSTD'
  const cases = [
    { site: 'west', expected: ['--compress=server-zstd:1'] },
    { site: 'west', lacksZstd: true, expected: ['--compress=server-zstd:1', 'plain'] },
    { site: 'west', basebackup: { compress: 'none' }, expected: ['--compress=none'] },
    { site: 'east', expected: ['plain'] },
  ]
  for (const [i, { site, lacksZstd, basebackup, expected }] of cases.entries()) {
    await writeFile(calls, '')
    const wrapper = await script(
      'counting_basebackup',
      `how=plain; for a; do case $a in --compress*) how=$a;; esac; done; echo $how >> ${calls}
${lacksZstd ? `[ $how = plain ] || { echo '${refusal}' >&2; exit 1; }` : ''}
exec ${binDir}/pg_basebackup "$@" -c fast`,
    )
    const member = await herd.member(`far-${i}`, {
      site: 'east',
      postgresql: { binName: { pg_basebackup: relative(binDir, wrapper) }, basebackup: basebackup ?? [] },
    })
    const far = { ...upstream, member: { ...upstream.member, data: { ...upstream.member.data, site } } }
    assert.ok(await member.copies.make({ source: far }, never), member.log.lines.join('\n'))
    assert.deepEqual((await readFile(calls, 'utf8')).trim().split('\n'), isPossible ? expected : ['plain'])
    if (i === 0) await follow(member, source)
  }
})

test('5.3 a running base backup reports the copied and the total bytes', async () => {
  const member = await herd.member('node-6', { postgresql: { basebackup: [{ 'max-rate': '8M' }] } })
  const seen: CloneProgress[] = []
  const end = new AbortController()
  const looking = (async () => {
    while (!end.signal.aborted) {
      if (member.copies.progress) seen.push(member.copies.progress)
      await new Promise((r) => setTimeout(r, 50))
    }
  })()
  assert.ok(await member.copies.make({ source: source.upstream }, never), member.log.lines.join('\n'))
  end.abort()
  await looking
  assert.equal(member.copies.progress, null)
  const totals = new Set(seen.map(({ totalBytes }) => totalBytes))
  assert.ok((seen.at(-1)?.totalBytes ?? 0) > 1_000_000, [...totals].join(' '))
  assert.ok(seen.some(({ doneBytes, totalBytes }) => doneBytes > 0 && totalBytes !== null && doneBytes < totalBytes))
})

test('if a replica method restores another cluster or another major version, the next method is tried', async () => {
  const where =
    'for a in "$@"; do case $a in --datadir=*) D=${a#--datadir=};; --connstring=*) C=${a#--connstring=};; esac; done'
  const older = await script('older', `${where}\nmkdir -p "$D"; echo 9.4 > "$D/PG_VERSION"`)
  const foreign = await script(
    'foreign',
    `${where}\n${await postgresBinDir()}/pg_basebackup -D "$D" -d "$C" -c fast --no-sync &&
printf 12345678 | dd of="$D/global/pg_control" conv=notrunc status=none`,
  )
  const member = await herd.member('node-9', {
    postgresql: {
      createReplicaMethods: ['older', 'foreign', 'basebackup'],
      methodSections: { older: { command: older }, foreign: { command: foreign } },
    },
  })
  const systemIdentifier = (await source.dataDirectory.controlData(never))?.systemIdentifier ?? null
  assert.ok(await member.copies.make({ source: source.upstream, systemIdentifier }, never), member.log.lines.join('\n'))
  const errors = member.log.lines.filter((line) => line.startsWith('ERROR'))
  assert.match(errors[0] ?? '', /has made a copy for PostgreSQL 9.4, and PostgreSQL [\d.]+ runs here/)
  assert.match(errors[1] ?? '', /has made a copy of another cluster/)
  assert.equal(errors.length, 2, errors.join('\n'))
  await follow(member, source)
})

test('5.2 without a source server only replica methods with no_leader are run, and the files of a failed method are removed unless it has keep_data', async () => {
  const half = await script(
    'half',
    'for a in "$@"; do case $a in --datadir=*) D=${a#--datadir=};; esac; done\nmkdir -p $D; echo x > $D/half; exit 1',
  )
  const seen = join(scripts, 'never')
  const other = await script('other', `touch ${seen}`)
  const sections = { half: { command: half, no_leader: true }, other: { command: other } }
  const member = await herd.member('node-3', {
    postgresql: { createReplicaMethods: ['other', 'half', 'basebackup'], methodSections: sections },
  })
  assert.equal(await member.copies.make({ source: null }, never), false)
  assert.ok(!(await exists(seen)))
  assert.ok(!(await exists(member.dataDir)))
  member.change({
    postgresql: {
      createReplicaMethods: ['half'],
      methodSections: {
        half: { command: `${half} --datadir=${member.dataDir}`, no_leader: 1, keep_data: 1, no_params: 1 },
      },
    },
  })
  assert.equal(await member.copies.make({ source: null }, never), false)
  assert.ok(await exists(join(member.dataDir, 'half')))
  assert.ok(await exists(noteOf(member)), 'the files that it leaves must not be started')
  assert.equal(await member.copies.make({ source: null }, never), false)
  assert.ok(member.log.lines.includes('INFO keep_data is set, so the replica method starts from the existing files'))
})

test('5.4 a base backup that is cancelled leaves neither a data directory nor a marker', async () => {
  const slow = await script('slow_basebackup', 'mkdir -p ${1#--pgdata=}; echo x > ${1#--pgdata=}/part; sleep 30')
  const binDir = await postgresBinDir()
  const member = await herd.member('node-4', {
    postgresql: { binName: { pg_basebackup: relative(binDir, slow) } },
  })
  const cancelled = new AbortController()
  const cloning = member.copies.make({ source: source.upstream }, cancelled.signal)
  for (let i = 0; i < 200 && !(await exists(join(member.dataDir, 'part'))); i++)
    await new Promise((r) => setTimeout(r, 20))
  assert.ok(await exists(noteOf(member)), 'a killed agent would leave it')
  cancelled.abort()
  assert.equal(await cloning, false)
  assert.ok(!(await exists(member.dataDir)))
  assert.ok(!(await exists(noteOf(member))))
})

test('5.4 the next agent removes the unfinished copy of a killed agent once there is a leader', async () => {
  const member = await herd.member('node-5')
  await mkdir(member.dataDir)
  await writeFile(join(member.dataDir, 'PG_VERSION'), '15\n')
  await writeFile(noteOf(member), JSON.stringify({ kind: 'copy', data_dir: member.dataDir }))
  await member.adopt()
  await member.recovery.startGuard.cleanUp('leader')
  assert.ok(!(await exists(member.dataDir)))
  assert.ok(!(await exists(noteOf(member))))
})

test('5.3 what a killed base backup left in tablespaces and in the WAL directory does not block the next base backup', async () => {
  const [there, here, wal] = ['there', 'here', 'wal-here'].map((name) => join(scripts, name)) as [
    string,
    string,
    string,
  ]
  await mkdir(there)
  await source.ask(`CREATE TABLESPACE elsewhere LOCATION '${there}'`)
  await source.ask('CREATE TABLE public.elsewhere (i int) TABLESPACE elsewhere')
  // This WAL is left over from a data directory that no longer exists.
  await mkdir(join(wal, 'archive_status'), { recursive: true })
  for (const name of ['000000010000000000000001', 'pgsql_tmp.matriarch_reserve']) await writeFile(join(wal, name), '')
  const dies = await script(
    'dying_basebackup',
    `if [ ! -e ${scripts}/died ]; then touch ${scripts}/died; mkdir -p ${here}/PG_15_202209061/5; echo x > ${here}/PG_15_202209061/5/1; cp $(dirname $DATA)/.data.unfinished ${scripts}/note; kill -9 $$; fi
exec ${await postgresBinDir()}/pg_basebackup "$@"`.replace('$DATA', '${1#--pgdata=}'),
  )
  const member = await herd.member('node-10', {
    postgresql: {
      binName: { pg_basebackup: relative(await postgresBinDir(), dies) },
      basebackup: [{ checkpoint: 'fast' }, 'no-sync', { 'tablespace-mapping': `${there}=${here}` }, { waldir: wal }],
    },
  })
  assert.ok(await member.copies.make({ source: source.upstream }, never), member.log.lines.join('\n'))
  assert.ok(await exists(join(scripts, 'died')))
  assert.deepEqual(JSON.parse(await readFile(join(scripts, 'note'), 'utf8')).places, [here, wal])
  assert.ok(await exists(join(`${wal}.failed`, '000000010000000000000001')), 'WAL is never deleted: it may be the last')
  assert.ok(!(await exists(join(here, 'PG_15_202209061', '5', '1'))))
  await source.ask('DROP TABLE public.elsewhere')
  await source.ask('DROP TABLESPACE elsewhere')
})

test("5.4 after an agent was killed during a copy, the next agent cleans only the tablespace directories that the copy's marker lists, and removes only PostgreSQL's files from them", async () => {
  const member = await herd.member('node-11')
  const [ours, others] = [join(scripts, 'ours'), join(scripts, 'others')]
  for (const place of [ours, others]) await mkdir(join(place, 'PG_15_202209061', '5'), { recursive: true })
  await writeFile(join(ours, 'notes.txt'), 'of the administrator')
  await writeFile(noteOf(member), JSON.stringify({ kind: 'copy', data_dir: member.dataDir, places: [ours] }))
  await member.adopt()
  await member.recovery.startGuard.cleanUp('leader')
  assert.deepEqual(await readdir(ours), ['notes.txt'])
  assert.deepEqual(await readdir(others), ['PG_15_202209061'])
})

/** A data directory with WAL and one tablespace elsewhere. */
async function linked(
  name: string,
): Promise<{ readonly dataDir: string; readonly wal: string; readonly space: string }> {
  const root = join(scripts, name)
  const [dataDir, wal, space] = ['data', 'wal', 'space'].map((one) => join(root, one)) as [string, string, string]
  for (const directory of [join(dataDir, 'pg_tblspc'), join(dataDir, 'global'), wal, space])
    await mkdir(directory, { recursive: true })
  await writeFile(join(wal, 'segment'), '')
  await writeFile(join(space, 'table'), '')
  await symlink(wal, join(dataDir, 'pg_wal'))
  await symlink(space, join(dataDir, 'pg_tblspc', '16384'))
  return { dataDir, wal, space }
}

test('5.6 removing a data directory removes what its links point to; a data directory that is itself a link is only unlinked', async () => {
  const { dataDir, wal, space } = await linked('remove')
  await removeDataDirectory(dataDir, recordedLog())
  for (const path of [dataDir, wal, space]) assert.ok(!(await exists(path)), path)
  const target = join(scripts, 'target')
  await mkdir(target)
  await symlink(target, dataDir)
  await removeDataDirectory(dataDir, recordedLog())
  assert.ok(!(await exists(dataDir)))
  assert.ok(await exists(target))
  await removeDataDirectory(dataDir, recordedLog())
})

test('5.6 a data directory that is renamed to .failed keeps its WAL and tablespaces, and replaces an older .failed directory', async () => {
  const { dataDir, wal, space } = await linked('move')
  await mkdir(`${dataDir}.failed`)
  await writeFile(join(`${dataDir}.failed`, 'old'), '')
  await mkdir(`${wal}.failed`)
  await moveDataDirectoryAside(dataDir, recordedLog())
  for (const path of [dataDir, wal, space]) assert.ok(!(await exists(path)), path)
  assert.ok(await exists(join(`${dataDir}.failed`, 'pg_wal', 'segment')))
  assert.ok(await exists(join(`${dataDir}.failed`, 'pg_tblspc', '16384', 'table')))
  assert.ok(!(await exists(join(`${dataDir}.failed`, 'old'))))
  await rename(`${dataDir}.failed`, dataDir)
})

test('the check before a new copy reports a source that is unreachable, has no address or refuses the replication login; a custom replica method needs no such login, and one with no_leader needs no source', async () => {
  const member = await herd.member('node-8', {})
  const elsewhere = await herd.member('node-9', { postgresql: { createReplicaMethods: ['own'] } })
  const obstacle = (of: TestMember, upstream: Upstream, basebackupOnly = false): Promise<string | null> =>
    of.copies.obstacle({ source: upstream, basebackupOnly }, never)
  assert.equal(await obstacle(member, source.upstream), null)

  assert.ok(source.upstream.kind === 'member')
  const { member: original } = source.upstream
  const at = (connUrl: string | null): Upstream => ({
    kind: 'member',
    member: { ...original, data: { ...original.data, connUrl } },
  })
  assert.match((await obstacle(member, at('postgres://127.0.0.1:1/postgres'))) ?? '', /ECONNREFUSED/)
  assert.match((await obstacle(elsewhere, at('postgres://127.0.0.1:1/postgres'))) ?? '', /ECONNREFUSED/)
  assert.equal(await obstacle(member, at(null)), 'the source has no address')

  // A member that may not open a replication connection can still get a copy by a custom replica method.
  member.change({ postgresql: { replication: NOBODY } })
  elsewhere.change({ postgresql: { replication: NOBODY, createReplicaMethods: ['own'] } })
  assert.match((await obstacle(member, source.upstream)) ?? '', /nobody/)
  assert.equal(await obstacle(elsewhere, source.upstream), null)
  assert.match((await obstacle(elsewhere, source.upstream, true)) ?? '', /nobody/)

  const needsNobody = { createReplicaMethods: ['own'], methodSections: { own: { no_leader: true } } }
  const alone = await herd.member('node-10', { postgresql: needsNobody })
  assert.equal(await obstacle(alone, at('postgres://127.0.0.1:1/postgres')), null)
})

test("a copy on the same host as its source fails, and leaves the source's tablespace directory untouched, if both would use that directory", async () => {
  const place = join(scripts, 'shared')
  await mkdir(place)
  await source.ask(`CREATE TABLESPACE shared LOCATION '${place}'`)
  const entries = await readdir(place)
  const member = await herd.member('node-20')
  assert.equal(await member.copies.make({ source: source.upstream }, never), false)
  assert.deepEqual([await readdir(place), await exists(`${place}.failed`)], [entries, false])
  await source.ask('DROP TABLESPACE shared')
})

test('a base backup whose source is lost is not repeated, so that the next attempt can choose another source', async () => {
  const attempts = join(scripts, 'attempts')
  const failing = await script('lost_basebackup', `echo attempt >> ${attempts}; exit 1`)
  const binName = { pg_basebackup: relative(await postgresBinDir(), failing) }
  const member = await herd.member('node-lost-1', { postgresql: { binName } })
  const lost = await herd.member('node-lost-2')
  assert.equal(await member.copies.make({ source: lost.upstream }, never), false)
  assert.equal(await readFile(attempts, 'utf8'), 'attempt\n')
})
