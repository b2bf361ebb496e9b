import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { until } from '../../../test/support/real.ts'
import { MemberProblems } from '../../cluster/reports/member-problem.ts'
import type { Instant } from '../../cluster/time.ts'
import { archivingProblem } from '../../cluster/wal/archiving.ts'
import { pgBackRestCall, tryArchive, walGCall } from '../../pg-tools/archive-trial.ts'
import { ArchiveErrorFinder, archiveErrorIn } from './archive-error.ts'

const BEFORE = `2030-01-01 00:00:00.000 UTC [7] STATEMENT:  ALTER ROLE app
\tPASSWORD 'hidden'
`
const FAILED = `2030-01-01 00:00:01.000 UTC [9] LOG:  archive command failed with exit code 1
2030-01-01 00:00:01.000 UTC [9] DETAIL:  The failed archive command was: cp a b
`

test('only what archive_command has printed is taken from the log, without secrets', () => {
  const of = (printed: string): string | null => archiveErrorIn(BEFORE + printed + FAILED)
  assert.equal(of("cp: cannot create 'b': Permission denied\n"), "cp: cannot create 'b': Permission denied")
  assert.equal(
    of(
      'P00   INFO: archive-push command begin\nERROR: [103]: unable to find a valid repository:\n       repo1: denied\n',
    ),
    'ERROR: [103]: unable to find a valid repository: repo1: denied',
  )
  assert.equal(
    of('curl: 403 for https://u:p@s3/x?X-Amz-Signature=abc\n'),
    'curl: 403 for https://***@s3/x?X-Amz-Signature=***',
  )
  assert.equal(of('ERROR: bad repo1-cipher-pass=abc\n'), 'ERROR: bad repo1-cipher-pass=***')
  assert.equal(of(''), null)
  assert.equal(of('2030-01-01 00:00:00,500 INFO: no action\n'), null)
  assert.equal(archiveErrorIn(`${BEFORE}some other output\n`), null)
})

test('the error of archive_command is read from the file of the logging collector, and is not reported for another WAL file', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'matriarch-archive-error-'))
  t.after(() => rmSync(dataDir, { recursive: true }))
  writeFileSync(join(dataDir, 'current_logfiles'), 'stderr server.log\n')
  writeFileSync(join(dataDir, 'server.log'), `${BEFORE}no such bucket\n${FAILED}`)
  const [errors, now] = [new ArchiveErrorFinder(async () => 'of a trial'), 0 as Instant]
  await until('it is read', 30_000, async () => errors.errorFor('A', dataDir, now) === 'no such bucket')
  assert.equal(errors.errorFor('B', dataDir, now), null)
})

test('if no server log shows why archiving fails, the agent finds the error by a test write to the repository, at most once a minute, and masks secrets in it', async () => {
  let trials = 0
  const errors = new ArchiveErrorFinder(async () => `${'I'.repeat(++trials)} at line 3: abc`)
  const shows = (text: string, atMs: number): Promise<unknown> =>
    until(text, 30_000, async () => errors.errorFor('A', '/nonexistent', atMs as Instant) === text)
  await shows('I at line 3:***', 0)
  // For another WAL file the log is read again after a few seconds.
  for (let atMs = 6000; atMs < 60_000; atMs += 6000) {
    assert.equal(errors.errorFor('B', '/nonexistent', atMs as Instant), null)
    await setTimeout(5)
  }
  assert.equal(trials, 1)
  await shows('II at line 3:***', 120_000)
})

test('when a long error of archive_command is shortened, its cause is kept, whether that is at the end or before the hints', () => {
  const path = `/mnt/${'backups/'.repeat(12)}wal_005/000000010000000000000003.lz4.tmp`
  const published = (printed: string): string => {
    const file = '000000010000000000000003.00000028.backup'
    const archiving = {
      state: 'failing',
      file,
      lastArchivedMs: null,
      sinceMs: 0,
      waitingFiles: 1,
      waitingBytes: 1,
    } as const
    const problems = new MemberProblems()
    problems.report('archive_fails', archivingProblem(archiving, archiveErrorIn(`${printed}\n${FAILED}`)))
    return problems.list[0]?.text ?? ''
  }
  assert.match(
    published(`ERROR: cannot upload ${path}: open ${path}: permission denied`),
    /ERROR: cannot .*permission denied$/,
  )
  const hints = '\nHINT: has a stanza-create been performed?'.repeat(6)
  assert.match(
    published(`ERROR: [103]: unable to open '${path}': [13] Permission denied${hints}`),
    /\[13\] Permission denied/,
  )
})

test('the reported error of archive_command stays the same if only a random file name in it changes', async () => {
  const printed = ['open tmp.3fa9c1de: denied', 'open tmp.b07e44aa: denied', 'open tmp.b07e44aa: disk full']
  const errors = new ArchiveErrorFinder(async () => printed.shift() ?? null)
  const shown = new Set<string | null>()
  let atMs = 0
  await until('the third error is shown', 30_000, async () => {
    atMs += 60_000
    const error = errors.errorFor('A', '/nonexistent', atMs as Instant)
    shown.add(error)
    return error?.endsWith('disk full') === true
  })
  assert.deepEqual([...shown], [null, 'open tmp.3fa9c1de: denied', 'open tmp.b07e44aa: disk full'])
})

test('to find out why archiving with pgBackRest fails, the agent makes a test write only if archive_command is a plain call with --stanza and at most --config', () => {
  assert.deepEqual(pgBackRestCall('pgbackrest --config=/a.conf --stanza=s archive-push "%p"'), {
    words: ['pgbackrest', '--config=/a.conf', '--stanza=s'],
    stanza: 's',
  })
  assert.equal(pgBackRestCall('/usr/bin/pgbackrest archive-push --stanza=s %p')?.stanza, 's')
  for (const other of [
    '',
    'cp %p /archive/%f',
    'pgbackrest archive-push %p',
    'pgbackrest --stanza=s --repo1-path=/b archive-push %p',
    'envdir /e pgbackrest --stanza=s archive-push %p',
    'pgbackrest --stanza=s archive-push %p && cp %p /archive/%f',
  ])
    assert.equal(pgBackRestCall(other), null, other)
})

test('to find out why archiving with WAL-G fails, the agent makes a test write only if archive_command is a plain call, and uses the same envdir or --config', () => {
  assert.deepEqual(walGCall('envdir "/run/env" wal-g wal-push "%p"'), ['envdir', '/run/env', 'wal-g'])
  assert.deepEqual(walGCall('/bin/wal-g --config=/a.json  wal-push %p'), ['/bin/wal-g', '--config=/a.json'])
  for (const other of [
    'WALG_FILE_PREFIX=/b wal-g wal-push %p',
    'wal-g wal-push %p --config /b',
    'wal-g wal-push %p; true',
  ])
    assert.equal(walGCall(other), null, other)
})

test('if the test write with `wal-g st check write` fails, its error is reported, unless the installed WAL-G does not know that command', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-wal-g-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const tried = (script: string): Promise<string | null> => {
    writeFileSync(join(folder, 'wal-g'), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
    return tryArchive(`${folder}/wal-g wal-push %p`, { file: 'x', member: 'n1' }, new AbortController().signal)
  }
  assert.equal(
    await tried('echo "ERROR: $*: AccessDenied" >&2; exit 1'),
    'in a test write: ERROR: st check write: AccessDenied',
  )
  assert.equal(await tried('echo "Error: unknown command" >&2; exit 1'), null)
  assert.equal(await tried('exit 0'), null)
})
