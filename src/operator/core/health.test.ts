import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type MemberProblem, PROBLEM_CODES } from '../../cluster/reports/member-problem.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { read } from '../../cluster/text/schema.ts'
import { backupSummary, parseReport } from './backups/report.ts'
import { statusEvents } from './events.ts'
import { changedHealthConditions, firstFailureMessage, type HealthFacts, healthConditions } from './health.ts'
import { CLUSTER_STATUS, newCondition } from './kinds/status.ts'

const AT = '2026-12-17T01:00:00Z'

function summary(more: JsonObject = {}, label = 'first'): JsonObject {
  const recovery_window = { intervals: [{ from: AT, until: null, is_open: true }], gaps: [], unknown: null }
  const backups = [{ label, finished_at: AT }]
  const archiving = { state: 'working' }
  return backupSummary(parseReport({ makes_backups: true, asked_at: AT, archiving, recovery_window, backups, ...more }))
}

function facts(codes: readonly MemberProblem['code'][] = [], isCurrent = true): HealthFacts {
  const leader = { name: 'shop-0', isCurrent, isEnding: false, problems: codes.map((code) => ({ code, text: code })) }
  return { leader, pods: [leader], configuration: { backup: {} } }
}

/** Returns the status of the conditions for archiving, the last backup, the recovery window and other problems, in this order. */
const states = (given: HealthFacts, backup: JsonObject): string =>
  healthConditions(given, { backup })
    .map(({ status }) => status)
    .join(' ')

test('each problem that an agent can report makes a condition false, but the note about ignored settings does not', () => {
  assert.equal(states(facts(), summary()), 'True True True True')
  for (const code of PROBLEM_CODES)
    for (const configuration of [{ backup: {} }, {}, null]) {
      const unmet = healthConditions({ ...facts([code]), configuration }, { backup: summary() }).filter(
        ({ status }) => status === 'False',
      )
      const messages = unmet.filter(({ reason }) => reason !== 'WindowClosed').map(({ message }) => message)
      assert.deepEqual(messages, code === 'setting_ignored' ? [] : [`shop-0: ${code}`])
    }
})

test("failing archiving makes the recovery window's condition false too, while an archive gap or a failed backup affects only its own condition", () => {
  assert.equal(states(facts(['archive_fails']), summary()), 'False True False True')
  assert.equal(states(facts(['archive_gap']), summary()), 'True True False True')
  assert.equal(states(facts(['backup_fails']), summary()), 'True False True True')
  const recovery_window = { intervals: [{ from: AT, until: AT, is_open: false }], gaps: [], unknown: null }
  const [, , window] = healthConditions(facts(), { backup: summary({ recovery_window }) })
  assert.deepEqual([window?.status, window?.message], ['False', `PITR reaches no moment after ${AT}`])
})

test('a backup condition is Unknown if the backup report lacks its data, and those for archiving and the recovery window also if there is no leader', () => {
  assert.equal(states(facts(), {}), 'Unknown Unknown Unknown True')
  assert.equal(states(facts(), summary({ archiving: null, recovery_window: null })), 'Unknown True Unknown True')
  assert.equal(states(facts(), summary({ recovery_window: { unknown: 'no listing' } })), 'True True Unknown True')
  assert.equal(states({ ...facts(), leader: null }, summary()), 'Unknown True Unknown True')
})

test("a backup failure on a leader whose pod may still lack the repository's variables makes a condition false only if a backup was made before", () => {
  assert.equal(states(facts(['backup_fails'], false), {}), 'Unknown Unknown Unknown True')
  assert.equal(states(facts(['backup_fails'], false), summary()), 'True False True True')
})

test('a cluster without backups, and a standby cluster, have no backup conditions', () => {
  for (const configuration of [{}, { backup: {}, standby_cluster: { host: 'source' } }])
    assert.equal(states({ ...facts(), configuration }, summary()), 'True')
})

test('a failure, the end of a failure and a new backup each cause an Event, and a failure that persists causes no further one', () => {
  let before: JsonObject = { PostgresClusterStatus: 'Running' }
  const events = (given: HealthFacts, backup = summary()): string => {
    const now = { ...before, conditions: healthConditions(given, { backup }).map((one) => ({ ...one })) }
    const told = statusEvents(before, now, null).map(({ type, reason }) => `${type} ${reason}`)
    before = now
    return told.join(', ')
  }
  assert.equal(events(facts(), {}), '')
  assert.equal(events(facts()), 'Normal ArchivingWorks, Normal BackupCompleted, Normal WindowOpen')
  assert.equal(events(facts(['archive_fails'])), 'Warning ArchivingFailed, Warning WindowClosed')
  assert.equal(events(facts(['archive_fails', 'archive_fails'])), '')
  assert.equal(events(facts(['disk_full'])), 'Normal ArchivingWorks, Normal WindowOpen, Warning MemberProblem')
  assert.equal(events(facts(), summary({}, 'second')), 'Normal BackupCompleted, Normal ProblemFree')
})

test('the archiving condition of a new primary is Unknown until it has archived a file', () => {
  const archiving = (last_archived_at: string | null): JsonObject => ({
    archiving: { state: 'working', last_archived_at },
  })
  assert.equal(states(facts(), summary(archiving(null))), 'Unknown True True True')
  assert.equal(states(facts(), summary(archiving(AT))), 'True True True True')
})

test('archiving that fails before the first backup raises no alarm, unless that backup fails', () => {
  assert.equal(states(facts(['archive_fails', 'archive_gap']), {}), 'Unknown Unknown Unknown True')
  assert.equal(states(facts(['archive_fails', 'backup_fails']), {}), 'False False Unknown True')
  assert.equal(states(facts(['foreign_timeline']), {}), 'Unknown Unknown False True')
})

test('when a backup failure ends, no Event announces a backup that is older than the failure', () => {
  const backup = summary()
  const now = { backup, conditions: healthConditions(facts(), { backup }).map((one) => ({ ...one })) }
  const announces = (lastTransitionTime: string): boolean => {
    const conditions = [{ ...newCondition('LastBackupSucceeded', 'False', 'BackupFailed', ''), lastTransitionTime }]
    return changedHealthConditions({ conditions }, now).some(({ reason }) => reason === 'BackupCompleted')
  }
  assert.deepEqual([announces('2026-12-17T02:00:00Z'), announces('2026-12-17T00:00:00Z')], [false, true])
  const after = (...conditions: readonly JsonObject[]): boolean =>
    changedHealthConditions(read(CLUSTER_STATUS, { conditions }) ?? {}, now).some(
      ({ reason }) => reason === 'BackupCompleted',
    )
  const [type, later] = ['LastBackupSucceeded', '2026-12-18T00:00:00Z']
  assert.equal(after(), false, 'an operator that had no such condition')
  assert.equal(after({ type, status: 'Unknown', lastTransitionTime: later }), false)
  assert.equal(after({ type, status: 'True', message: `backup deleted was completed at ${later}` }), false)
})

test("status.backup shows neither a backup of the repository's previous cluster nor advice that is meant for installations on hosts", () => {
  const { last, problem } = summary({
    backups: [{ label: 'of another cluster', finished_at: AT, is_inherited: true }],
    failure: { reason: 'set backup.stanza and archive_command to one of your own' },
  })
  assert.deepEqual([last, problem], [null, 'set spec.backup.path to one of your own'])
})

test('a clone that waits to take over the repository gives that wait as its reason, and not the failing archive_command', () => {
  const wait = `this cluster is a copy, and the repository is another cluster's: The takeover waits until ${AT}`
  const reasonWith = (text: string, ...reasons: 'copy_refused'[]): string => {
    const problems = [
      { code: 'archive_fails', text: 'archive_command fails' },
      { code: 'backup_fails', text, reasons },
    ] as const
    const pods = [{ name: 'shop-0', isCurrent: true, isEnding: false, problems }]
    return String(firstFailureMessage(healthConditions({ pods }, {}), pods))
  }
  assert.equal(
    reasonWith(wait, 'copy_refused'),
    `shop-0: ${wait}. A copy needs a spec.backup.path of its own, or spec.backup.takeOver`,
  )
  assert.equal(reasonWith('a full backup has failed'), 'shop-0: archive_command fails')
})

test("an agent's advice is reworded to name fields of the manifest instead of agent settings", () => {
  const text = 'set backup.stanza and archive_command to one of your own'
  const pods = [
    { name: 'shop-0', isCurrent: true, isEnding: false, problems: [{ code: 'backup_fails', text }] },
  ] as const
  assert.equal(healthConditions({ pods }, {})[0]?.message, 'shop-0: set spec.backup.path to one of your own')
})

test('the crash of a backend is a Warning event, even while an older problem persists', () => {
  const statusWith = (...codes: MemberProblem['code'][]): JsonObject => ({
    conditions: healthConditions(facts(codes), {}).map((one) => ({ ...one })),
  })
  for (const standing of [[], ['wal_retained']] as const)
    assert.deepEqual(
      statusEvents(statusWith(...standing), statusWith(...standing, 'backend_crashed'), null).map(
        ({ type, reason }) => `${type} ${reason}`,
      ),
      ['Warning BackendCrashed'],
    )
})

test('the crash of a backend changes neither the status nor the reason of ProblemFree', () => {
  const problemFree = (...codes: MemberProblem['code'][]) =>
    healthConditions(facts(codes), {}).find(({ type }) => type === 'ProblemFree')
  assert.deepEqual(problemFree('backend_crashed'), problemFree())
  assert.deepEqual(problemFree('disk_full', 'backend_crashed'), problemFree('disk_full'))
  assert.equal(problemFree('disk_full')?.reason, 'MemberProblem')
})

test('a missing router is no problem if it belonged to a pooler that was removed from the manifest, and any other missing router is one', () => {
  const missing = (router: string, pooler: object | null): string => {
    const problems = [{ code: 'router_fails', text: `start matriarch router on ${router}` }] as const
    return states(
      { pods: [{ name: 'shop-0', isCurrent: true, isEnding: false, problems }], manifest: { spec: { pooler } } },
      {},
    )
  }
  assert.deepEqual(
    [missing('shop-pooler-x', null), missing('shop-pooler-x', {}), missing('app1', null)],
    ['True', 'False', 'False'],
  )
})
