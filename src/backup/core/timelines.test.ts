import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { withInServiceTime } from '../../cluster/wal/pitr-reason.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Backup } from './repository.ts'
import { backupsLeadingTo, type TimelineFacts, timelineAt } from './timelines.ts'

const at = (hour: number): number => Date.UTC(2026, 11, 17, hour)
const NEWEST = Number.POSITIVE_INFINITY
const failover = (from: number): string => `${from}\t0/${from}000\tno recovery target specified\n`
const pitr = (from: number, hour: number): string => `${from}\t0/${from}000\tbefore 2026-12-17 ${hour}:00:00.5+00\n`

function backup(on: number, hour: number, stopLsn = 1): Backup {
  const times = { startMs: at(hour) - 1000, stopMs: at(hour) }
  const place = { timeline: timeline(on), stopLsn: stopLsn as Lsn }
  return { label: `b${hour}`, type: 'full', bytes: 1, storedBytes: 1, hasErrors: false, test: null, ...times, ...place }
}

function archive(files: Record<number, string>, backups = [backup(1, 9)], live: number | null = null): TimelineFacts {
  const histories = new Map(Object.entries(files).map(([id, text]) => [timeline(Number(id)), text]))
  return { histories, backups, live: live === null ? null : timeline(live) }
}

const chosen = (facts: TimelineFacts, hours: readonly number[]): unknown[] =>
  hours.map((hour) => timelineAt(facts, hour === NEWEST ? hour : at(hour)))

test('if there were only failovers, a recovery to any time follows the newest timeline, even if the archive lacks a timeline number in between', () => {
  assert.deepEqual(chosen(archive({}), [10, NEWEST]), [1, 1])
  assert.deepEqual(chosen(archive({ 2: failover(1), 4: failover(1) + failover(2) }), [10, NEWEST]), [4, 4])
})

test('a recovery to a given time follows the history that the cluster was on at that time', () => {
  // The cluster fails over. At 14:00 it is restored to the state of 11:00, and then fails over again. At 18:00 it is restored to the state of 13:00,
  // which is on the timeline that the first restore had abandoned.
  const first = withInServiceTime(pitr(1, 11), at(14))
  const second = withInServiceTime(failover(1) + pitr(2, 13), at(18))
  const facts = archive({ 2: failover(1), 3: first, 4: first + failover(3), 5: second })
  assert.deepEqual(chosen(facts, [10, 12, 13, 15, 17, 19, NEWEST]), [2, 2, 2, 4, 4, 5, 5])
})

test('a timeline that began with a restore to the end of an abandoned timeline is chosen only for times after that restore, unlike the timeline of a failover', () => {
  const facts = archive({ 2: withInServiceTime(pitr(1, 11), at(14)), 3: withInServiceTime(failover(1), at(18)) })
  assert.deepEqual(chosen(facts, [12, 15, 19]), [1, 2, 3])
})

test('if it was not recorded when a PITR was made, the backups before and after it bound that time, and for a target between them the user must choose the timeline', () => {
  const facts = archive({ 2: pitr(1, 11) }, [backup(1, 9), backup(1, 13), backup(2, 16)])
  assert.deepEqual(chosen(facts, [10, 12, 17, NEWEST]), [1, 1, 2, 2])
  assert.match(String(timelineAt(facts, at(15))), /--timeline 2 for the data after that recovery, or --timeline 1 for/)
})

test('if the archive has a timeline from a PITR that the cluster is not on, the user must choose the timeline for any target after that PITR', () => {
  const facts = archive({ 2: withInServiceTime(pitr(1, 11), at(14)) }, [backup(1, 9)], 1)
  assert.equal(timelineAt(facts, at(12)), 1)
  for (const found of chosen(facts, [15, NEWEST])) assert.match(String(found), /^timeline 2 began with a recovery/)
})

test('a timeline without a history file is chosen only for times after its first backup', () => {
  assert.deepEqual(chosen(archive({}, [backup(1, 9), backup(3, 12)]), [10, 13]), [1, 3])
})

test('a backup can be recovered onto a timeline only if it belongs to that timeline, or to an ancestor and ended before the fork', () => {
  const backups = [backup(1, 9), backup(1, 12, 0x1001), backup(2, 13), backup(3, 15)]
  const facts = archive({ 2: failover(1), 3: pitr(1, 11) }, backups)
  const labels = (id: number): string[] => backupsLeadingTo(facts, timeline(id)).map(({ label }) => label)
  assert.deepEqual(labels(3), ['b9', 'b15'])
  assert.deepEqual(labels(1), ['b9', 'b12'])
  assert.deepEqual(backupsLeadingTo({ ...facts, backups: backups.slice(1, 3) }, timeline(3)), [])
})

test("if a PITR went back to before a failover, a backup that was made between the PITR's target and that failover cannot be recovered onto the new timeline", () => {
  const backups = [backup(1, 8, 0x100), backup(1, 9, 0x900)]
  const facts = archive({ 3: `${failover(1)}2\t0/800\tbefore 2026-12-17 08:30:00+00\n` }, backups)
  assert.deepEqual(backupsLeadingTo(facts, timeline(3)), backups.slice(0, 1))
})
