import { analyseRecording } from '../checker.ts'
import type { Attempt, Outcome, Recording } from '../record.ts'
import { type Circumstances, type Report, reportOf } from '../report.ts'

/** One attempt every 100 ms, from `from` to `to`, each of which takes 1 ms. */
export function steadily(target: string | null, from: number, to: number, outcome: (at: number) => Outcome): Attempt[] {
  return Array.from({ length: (to - from) / 100 + 1 }, (_, i) => from + i * 100).map((at) => ({
    ...outcome(at),
    target,
    sentAt: at - 1,
    at,
  }))
}

/** Builds the outcomes of commits that `server` acknowledges. A row's number is the time of its attempt, plus `offset`. */
export const commitsOn =
  (server: string, offset = 0) =>
  (at: number): Outcome => ({ kind: 'acknowledged', seq: at + offset, server })
export const follows =
  (server: string) =>
  (at: number): Outcome => ({ kind: 'standby', newest: { server, sentAt: at - 10 } })
export const silent = (): Outcome => ({ kind: 'failed', error: 'no answer within 2 s', isAnswer: false })

/** db1 is lost at 2 s, db2 takes over at 6 s, db3 follows it at 7 s, and db1 at 9 s. */
export const FAILOVER: readonly Attempt[] = [
  ...steadily('db1', 100, 2000, commitsOn('1/a')),
  ...steadily('db1', 4000, 8900, silent),
  ...steadily('db1', 9000, 12_000, follows('2/b')),
  ...steadily('db2', 100, 5900, follows('1/a')),
  ...steadily('db2', 6000, 12_000, commitsOn('2/b')),
  ...steadily('db3', 100, 6900, follows('1/a')),
  ...steadily('db3', 7000, 12_000, follows('2/b')),
]

/** By default the final primary has every acknowledged row but those in `without`. */
export function recorded(
  attempts: readonly Attempt[],
  more: Partial<Recording> = {},
  without: readonly number[] = [],
): Recording {
  const rows = attempts.flatMap((one) => (one.kind === 'acknowledged' && !without.includes(one.seq) ? [one.seq] : []))
  return {
    attempts: attempts.toSorted((a, b) => a.at - b.at),
    readyAt: 1000,
    causedAt: null,
    endedAt: 12_010,
    expected: ['db1', 'db2', 'db3'],
    local: null,
    final: { kind: 'read', member: 'db2', rows: new Set(rows) },
    ...more,
  }
}

export function reported(recording: Recording, more: Partial<Circumstances> = {}): Report {
  const circumstances: Circumstances = {
    cluster: 'orders',
    startedAt: '2030-05-01T10:14:36.139Z',
    durationMs: recording.endedAt,
    version: '5.4.0',
    fault: 'manual',
    ending: 'healed',
    replication: 'quorum',
    synchronousCommit: 'on',
    applicationAddress: null,
    forecast: null,
    takeover: null,
    unhealthyAtStart: [],
    mishaps: [],
    finalRows: { member: 'db2', unreadBecause: null },
    events: [],
    limits: { outageMs: null, lost: 0, recoveryMs: null },
    ...more,
  }
  return reportOf(circumstances, analyseRecording(recording))
}
