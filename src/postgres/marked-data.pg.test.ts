import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import type { TestMember } from '../../test/support/member.ts'
import { Herd } from '../../test/support/pair.ts'
import { leaveRoot, postgresBinDir } from '../../test/support/postgres.ts'
import { exists } from './files.ts'

const never = new AbortController().signal
const herd = new Herd()
let member: TestMember
let marker: string
/** The text of the marker that was written for the copy in the directory `copy`. An earlier base backup is in the directory `backup`. */
let ofCopy: string

async function shell(line: string): Promise<void> {
  const env = { ...process.env, PATH: `${await postgresBinDir()}:${process.env['PATH']}` }
  await promisify(execFile)('sh', ['-ec', line], { cwd: member.root, env })
}

before(async () => {
  await leaveRoot()
  const source = await herd.primary('node-1', {
    bootstrap: { initdb: [{ locale: 'C' }, { 'wal-segsize': '1' }, 'no-sync'] },
  })
  await source.ask('CREATE TABLE public.t AS SELECT generate_series(1, 20)')
  member = await herd.member('node-2')
  marker = join(member.root, '.data.unfinished')
  const [binDir, tool] = [await postgresBinDir(), join(member.root, 'pg_basebackup')]
  await writeFile(tool, `#!/bin/sh\ncp ${marker} ${marker}.seen\nexec ${binDir}/pg_basebackup "$@"`, { mode: 0o755 })
  member.change({ postgresql: { binName: { pg_basebackup: relative(binDir, tool) } } })
  for (const name of ['backup', 'copy']) {
    assert.ok(await member.copies.make({ source: source.upstream }, never), member.log.lines.join('\n'))
    await shell(`mv data ${name}`)
  }
  ofCopy = await readFile(`${marker}.seen`, 'utf8')
  await source.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  await shell(`cp -a ${source.dataDir} cold`)
})
after(() => herd.removeAll())

const ofRelease52 = (work: object): string => JSON.stringify({ ...work, data_dir: member.dataDir })
const REWIND = { kind: 'rewind', fingerprint: 'before', timeline: 2, boot: 'an earlier one' }
const CHECK_BY_HAND = 'pg_ctl -D data -l log -o "-c listen_addresses= -k $PWD" start; pg_ctl -D data stop'

/**
 * Writes the marker, fills the data directory by the shell `commands`, and tries to start it as a primary.
 * @returns the number of rows in the test table; `null`: the agent has refused the start
 */
async function rowsAfter(markerText: string, commands: string): Promise<unknown> {
  await writeFile(marker, markerText, { mode: 0o600 })
  await shell(`[ ! -e data ] || mv data "$(mktemp -d -p .)"; ${commands}`)
  const outcome = await member.lifecycle.start({ timeoutMs: null, role: 'primary', callback: false }, never)
  assert.ok(await exists(join(member.dataDir, 'global', 'pg_control')), 'the data stay where they are')
  assert.equal(await exists(marker), outcome === 'failed')
  if (outcome === 'failed') return null
  const rows = await member.ask('SELECT count(*)::int FROM public.t')
  await member.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
  return rows
}

test('if a DBA replaces an interrupted copy with a backup or with the old data, the server starts although the marker of that copy is still there', async () => {
  for (const commands of ['cp -a backup data', 'cp -a cold data', `cp -a backup data; ${CHECK_BY_HAND}`])
    assert.equal(await rowsAfter(ofCopy, commands), 20, commands)
})

test('data restored from a backup start although release 5.2 has left the marker of an unfinished copy or rewind', async () => {
  for (const work of [{ kind: 'copy', places: [] }, REWIND])
    assert.equal(await rowsAfter(ofRelease52(work), `cp -a backup data; ${CHECK_BY_HAND}`), 20, work.kind)
  assert.equal(await rowsAfter(ofRelease52(REWIND), 'cp -a backup data'), 20)
})

test('the data of an unfinished copy or rewind do not start, even after they were moved to another disk or started by hand', async () => {
  for (const commands of ['cp -a copy data', `cp -a copy data; ${CHECK_BY_HAND}`])
    assert.equal(await rowsAfter(ofCopy, commands), null, commands)
  assert.equal(await rowsAfter(ofRelease52({ kind: 'copy', places: [] }), 'cp -a copy data'), null)
  const halfRewound = `cp -a cold data; cp -p ${marker} data/matriarch.unfinished; ${CHECK_BY_HAND}`
  assert.equal(await rowsAfter(ofRelease52(REWIND), halfRewound), null)
})

test('if release 5.2 has left the marker of an unfinished copy and there is no leader, a data directory fresh from initdb is cleared away, but one that has been used is not', async () => {
  assert.equal(await rowsAfter(ofRelease52({ kind: 'copy' }), 'cp -a cold data'), null)
  assert.equal(await member.recovery.startGuard.cleanUp('none'), 'copy')
  await rm(member.dataDir, { recursive: true })
  await shell('initdb --no-sync --locale=C data')
  assert.equal(await member.recovery.startGuard.cleanUp('none'), null)
  assert.equal(await exists(member.dataDir), false)
})

test('a requested restart of data with the marker of an unfinished rewind fails and leaves them in place, although the member followed a leader before', async () => {
  const { upstream } = await herd.member('node-3')
  await shell('rm -rf data; cp -a backup data')
  await member.lifecycle.follow({ upstream, role: 'replica', timeoutMs: null, reload: false }, never)
  await member.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
  await writeFile(marker, ofRelease52(REWIND), { mode: 0o600 })
  assert.equal(await member.lifecycle.restart({ timeoutMs: null }, never), 'failed')
  assert.ok(await exists(join(member.dataDir, 'global', 'pg_control')))
})
