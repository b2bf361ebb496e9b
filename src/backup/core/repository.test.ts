import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseBackupPlan } from '../../cluster/settings/backup-plan.ts'
import { dueBackup, dueTest, repositoryMismatch } from './due.ts'
import { parseRepository } from './pgbackrest-repository.ts'
import { backupBefore, type Repository } from './repository.ts'
import { backupFor, databaseFor } from './restorable.ts'

/** The fixtures have the form that pgBackRest 2.45 prints. */
const database = { id: 2, 'repo-key': 1, 'system-id': 'ID', version: '15' }
const entry = (label: string, type: string, start: string, more: object = {}) => ({
  archive: { start: '000000010000000000000002', stop: '00000003000000000000000A' },
  database: { id: 2, 'repo-key': 1 },
  error: false,
  info: { delta: 22992558, repository: { delta: 2811755, size: 2811755 }, size: 22992558 },
  label,
  timestamp: { start: Date.parse(start) / 1000, stop: Date.parse(start) / 1000 + 10 },
  type,
  ...more,
})
function read(...backup: readonly object[]): Repository {
  const status = { code: 0, lock: { backup: { held: false } }, message: 'ok' }
  const text = JSON.stringify([{ backup, db: [{ ...database, id: 1 }, database], name: 'orders', status }])
  const found = parseRepository(text.replaceAll('"ID"', '7720399824455700627'))
  assert.ok(found)
  return found
}
const FULL = entry('20261213-020000F', 'full', '2026-12-13T02:00:01Z')
const INCREMENTAL = entry('20261213-020000F_20261217-020000I', 'incr', '2026-12-17T02:00:00Z')

test("parsing pgBackRest's info keeps all digits of the system identifier, and leaves out the backups of an earlier database in the stanza", () => {
  const old = entry('old', 'full', '2026-01-01T00:00:00Z', { database: { id: 1 } })
  const tested = { ...INCREMENTAL, annotation: { 'matriarch-test': '1797545667 ok' } }
  const { database, backups, problem } = read(old, FULL, tested)
  assert.deepEqual(database, { systemIdentifier: '7720399824455700627', version: '15' })
  assert.equal(problem, null)
  assert.deepEqual(
    backups.map(({ type, timeline, bytes, test }) => [type, timeline, bytes, test]),
    [
      ['full', 3, 22992558, null],
      ['incremental', 3, 22992558, { atMs: 1797545667000, problem: null }],
    ],
  )
  const missing = '[{"backup":[],"db":[],"name":"x","status":{"code":1,"message":"missing stanza path"}}]'
  assert.deepEqual(parseRepository(missing), { backups: [], database: null, problem: null })
  for (const text of ['', '{}', '[]', '[5]', 'ERROR']) assert.equal(parseRepository(text), null, text)
})

test('a listing of pgBackRest that cannot be read is no empty repository, and one damaged backup costs only itself', () => {
  const damaged = { ...FULL, timestamp: { start: '2026-12-13', stop: '2026-12-13' } }
  for (const stanza of [
    {},
    { db: [database] },
    { db: [database], backup: { [FULL.label]: FULL } },
    { db: [database], backup: [damaged] },
    { db: ['15'], backup: [FULL] },
  ])
    assert.equal(parseRepository(JSON.stringify([stanza])), null, JSON.stringify(stanza))
  assert.deepEqual(read(damaged, INCREMENTAL).backups, read(INCREMENTAL).backups)
})

test('the backups from before a major upgrade are listed if their PostgreSQL version is asked for', () => {
  const old = entry('old', 'full', '2026-01-01T00:00:00Z', { database: { id: 1 } })
  const older = { id: 1, version: '13', 'system-id': 'OLD' }
  const text = JSON.stringify([
    { backup: [old, FULL], db: [older, database, { ...older, id: 3 }, { ...database, id: 4 }] },
  ])
  assert.deepEqual(
    parseRepository(text, '13')?.backups.map(({ label }) => label),
    ['old'],
  )
  assert.equal(parseRepository(text, '14')?.database?.version, '15')
  assert.equal(parseRepository(text)?.databaseId, '4')
})

test('after a major upgrade and its rollback, earlier backups can still be chosen by time or label, but a new backup is due as if there were none', () => {
  const db = ['15', '17', '15'].map((version, i) => ({
    id: i + 1,
    'repo-key': 1,
    'system-id': Number(version),
    version,
  }))
  const backup = [1, 2, 3].map((id) =>
    entry(`of ${id}`, 'full', `2026-12-1${id}T02:00:00Z`, { database: { id, 'repo-key': 1 } }),
  )
  const parse = (count: number): Repository =>
    parseRepository(JSON.stringify([{ backup: backup.slice(0, count), db }])) ?? assert.fail()
  const archive = (at: string | null, label: string | null = null) =>
    databaseFor(parse(3), at === null ? null : Date.parse(`2026-12-${at}T12:00:00Z`), label).walFolders?.[0]?.id
  assert.deepEqual(
    ['10', '11', '12', '13', null].map((day) => archive(day)),
    ['15-1', '15-1', '17-2', '15-3', '15-3'],
  )
  assert.equal(archive(null, 'of 2'), '17-2')
  const plan = parseBackupPlan({ full: 'every 9999 weeks', test_restore: 'daily 06:00' }) ?? assert.fail()
  const nowMs = Date.parse('2026-12-13T00:00:00Z')
  assert.equal(dueBackup(plan, parse(2), nowMs).kind, 'backup')
  assert.equal(dueTest(plan, parse(2), nowMs), null)
  assert.match(
    JSON.stringify(backupFor(parse(2), null, 'orders')),
    /since its last change of major version.*clone --at/,
  )
})

test('whether a backup or a restore test is due depends only on the schedule and on what the repository holds', () => {
  const plan = parseBackupPlan({ full: 'sunday 02:00', incremental: 'daily 02:00', test_restore: 'daily 06:00' })
  assert.ok(plan)
  const due = (repository: Repository, now: string) => {
    const found = dueBackup(plan, repository, Date.parse(now))
    return found.kind === 'backup' ? found.type : new Date(found.next.atMs).toISOString()
  }
  assert.equal(due(read(), '2026-12-17T12:00:00Z'), 'full', 'the first one is made at once')
  assert.equal(due(read(FULL), '2026-12-13T03:00:00Z'), '2026-12-14T02:00:00.000Z')
  assert.equal(due(read(FULL), '2026-12-17T02:00:00Z'), 'incremental')
  assert.equal(due(read(FULL, INCREMENTAL), '2026-12-17T02:00:11Z'), '2026-12-18T02:00:00.000Z', 'no second one')
  assert.equal(due(read(FULL, INCREMENTAL), '2026-12-20T02:00:00Z'), 'full')
  const label = (repository: Repository, now: string) => dueTest(plan, repository, Date.parse(now))?.label
  assert.equal(label(read(FULL, INCREMENTAL), '2026-12-17T07:00:00Z'), INCREMENTAL.label)
  const test = { annotation: { 'matriarch-test': `${Date.parse('2026-12-17T06:01:00Z') / 1000} ok` } }
  assert.equal(label(read({ ...FULL, ...test }, INCREMENTAL), '2026-12-17T07:00:00Z'), undefined)
})

test('a restore to a time needs a backup that was complete by then and has no errors', () => {
  const { backups } = read(FULL, INCREMENTAL, entry('bad', 'incr', '2026-12-17T03:00:00Z', { error: true }))
  const label = (at: string) => backupBefore(backups, Date.parse(at))?.label
  assert.equal(label('2026-12-13T02:00:05Z'), undefined)
  assert.equal(label('2026-12-17T02:00:09Z'), FULL.label)
  assert.equal(label('2026-12-17T02:00:10Z'), FULL.label, 'the other one ended some time in that second')
  assert.equal(label('2026-12-17T12:00:00Z'), INCREMENTAL.label)
  const damaged = { ...INCREMENTAL, annotation: { 'matriarch-test': '1797545667 invalid page' } }
  assert.equal(backupBefore(read(FULL, damaged).backups, Number.POSITIVE_INFINITY)?.label, FULL.label)
})

test('a stanza of another version or another cluster is reported with the remedy', () => {
  const server = { systemIdentifier: '7720399824455700627', major: '15' }
  const tool = { name: 'pgbackrest', stanza: 'orders' } as const
  assert.match(
    repositoryMismatch(read(), { ...server, major: '17' }, { ...tool, name: 'wal-g' }) ?? '',
    /a prefix of its own/,
  )
  assert.equal(repositoryMismatch(read(), server, tool), null)
  assert.match(repositoryMismatch(read(), { ...server, major: '17' }, tool) ?? '', /--stanza=orders stanza-upgrade/)
  const command = ['env', 'KEY=secret', 'pgbackrest', '--config=/var/lib/o.conf']
  assert.match(
    repositoryMismatch(read(), { ...server, major: '18' }, { ...tool, command }) ?? '',
    /needs pgBackRest 2.55 or later.*: pgbackrest --config=\/var\/lib\/o.conf --no-online --stanza=orders stanza-upgrade$/,
  )
  assert.match(
    repositoryMismatch(read(), { ...server, systemIdentifier: '7' }, tool) ?? '',
    /belongs to another cluster/,
  )
})
