/*
 * The operator does not read a backup repository itself. This file parses the leader's report on it, and summarizes that for the cluster's status.
 */

import { read } from '../../../cluster/text/schema.ts'
import { inOneLine } from '../../../cluster/text/values.ts'
import { gapText, isoMoment, parseWindow, type RecoveryWindow } from '../../../cluster/wal/recovery-window.ts'
import { BACKUP_REPORT } from '../agent-answers.ts'
import type { BackupSummary } from '../kinds/status.ts'
import { inManifestTerms } from '../manifest-terms.ts'

/** The leader's agent reports this about its repository. Times come from its clock, in the format of `printMoment`; a missing time is empty. */
export interface Report {
  readonly kind: 'report'
  readonly readAt: string
  /** The leader is running backup work now. */
  readonly isBusy: boolean
  readonly failure: string | null
  /** The state of WAL archiving, such as `working`. It is empty if it is not known yet. */
  readonly archiving: string
  /** Identifies the series of backups in the repository that the report lists, and their major version. */
  readonly series: { readonly id: string; readonly version: string }
  readonly restorableFrom: string
  /** The newest gap in the WAL archive. */
  readonly gap: string | null
  /** It is `null` if the leader has not checked the WAL archive, or cannot. */
  readonly window: RecoveryWindow | null
  /** The oldest comes first. Backups of a cluster whose repository this one has taken over are left out. */
  readonly backups: readonly StoredBackup[]
}

type StoredBackup = {
  readonly label: string
  readonly type: string
  readonly startedAt: string
  readonly finishedAt: string
  readonly bytes: number
  readonly hasErrors: boolean
}

export type ReportOutcome =
  | Report
  /** The cluster makes no backups, and waiting does not change that. */
  | { readonly kind: 'refused'; readonly reason: string }
  | { readonly kind: 'unknown'; readonly reason: string }

const REASON_MAX = 500

/** Reads the answer to `GET /backups`. */
export function parseReport(document: unknown): ReportOutcome {
  const answer = read(BACKUP_REPORT, document)
  if (!answer) return { kind: 'unknown', reason: 'the leader is changing' }
  const { asked_at: readAt, archiving, series } = answer
  const failure = inOneLine(inManifestTerms(answer.failure?.reason ?? ''), REASON_MAX) || null
  if (readAt === '') return { kind: 'unknown', reason: failure ?? 'the leader has not read the repository yet' }
  const window = parseWindow(answer.recovery_window)
  const gap = window?.gaps.at(-1)
  return {
    kind: 'report',
    readAt,
    isBusy: answer.running !== null,
    failure,
    // The state `working` counts only once a file is archived, because an archiver that hangs on its first file has that state too.
    archiving: archiving?.state === 'working' && archiving.last_archived_at === null ? '' : (archiving?.state ?? ''),
    series,
    restorableFrom: answer.restorable_from,
    gap: gap ? gapText(gap) : null,
    window: window?.unknown === null ? window : null,
    backups: answer.backups
      .filter((one) => !one.is_inherited)
      .map(({ label, type, started_at, finished_at, size, has_errors }) => ({
        label,
        type,
        startedAt: started_at,
        finishedAt: finished_at,
        bytes: size,
        hasErrors: has_errors,
      })),
  }
}

/**
 * Returns a merge patch for the cluster's `status.backup`. Without a report, the last known backup stays there.
 */
export function backupSummary(report: ReportOutcome): BackupSummary {
  if (report.kind !== 'report') return { problem: report.reason }
  const last = report.backups.findLast(({ hasErrors }) => !hasErrors)
  const isArchiving = report.archiving === '' || report.archiving === 'working'
  const newest = report.window?.intervals.at(-1)
  return {
    last: last?.label ?? null,
    lastFinishedAt: last?.finishedAt ?? null,
    restorableFrom: report.restorableFrom || null,
    archiving: report.archiving || null,
    recoveryWindow: report.window && {
      from: isoMoment(newest?.fromMs ?? null),
      until: isoMoment(newest?.untilMs ?? null),
      isOpen: newest?.isOpen === true,
    },
    problem: report.failure ?? (isArchiving ? report.gap : `the archiving of WAL is ${report.archiving}`),
  }
}
