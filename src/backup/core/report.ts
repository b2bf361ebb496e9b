import { progressDocument, type WorkProgress } from '../../cluster/reports/work-progress.ts'
import type { BackupPlan } from '../../cluster/settings/backup-plan.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Archiving } from '../../cluster/wal/archiving.ts'
import { isoMoment, type RecoveryWindow, windowDocument } from '../../cluster/wal/recovery-window.ts'
import type { BackupWork } from '../../ports/backups.ts'
import { type Due, dueBackup, type WalVerdict } from './due.ts'
import type { Backup, Repository } from './repository.ts'

/** The last backup or restore test that a user requested from this agent, and its result. */
export interface RequestedWork {
  readonly work: BackupWork
  readonly state: 'running' | 'done' | 'failed'
  readonly reason: string | null
}

/** `look` is the REST API's word for the listing of the repository, with the checks that precede any backup. */
export type Work = BackupWork | 'look'

export interface Failure {
  readonly work: Work
  readonly atMs: number
  readonly reason: string
}

export interface ReportFacts {
  /** The cluster's name in the backup repository. */
  readonly stanza: string
  readonly plan: BackupPlan
  /** This member makes the backups. */
  readonly leads: boolean
  readonly nowMs: number
  /** It is `null` until the repository has been read. */
  readonly repository: Repository | null
  readonly listedMs: number | null
  /** The backup or restore test that runs now. */
  readonly running: { readonly work: BackupWork; readonly sinceMs: number } | null
  readonly progress: WorkProgress | null
  readonly requested: RequestedWork | null
  readonly failure: Failure | null
  readonly archiving: Archiving | null
  /** It is `null` if this member does not check the archive, or has not checked it yet. */
  readonly window: RecoveryWindow | null
  /** Which backups the archived WAL makes restorable; `null`: unknown. */
  readonly wal: WalVerdict | null
}

/** The report lists only this many backups. It keeps the newest, because users look for those. */
const SHOWN_MAX = 200

/** Builds the document of `GET /backups`. Times are ISO 8601 in UTC. */
export function backupReport(facts: ReportFacts): JsonObject {
  const { plan, repository, running, failure, archiving, listedMs, nowMs, window, wal } = facts
  const backups = repository?.backups ?? []
  const due = repository ? dueBackup(plan, repository, nowMs, wal) : null
  const oldest = backups[0]
  const progress = facts.progress && { progress: progressDocument(facts.progress) }
  return {
    tool: plan.tool,
    stanza: facts.stanza,
    makes_backups: facts.leads,
    asked_at: isoMoment(listedMs),
    running: running ? { work: running.work, since: isoMoment(running.sinceMs), ...progress } : null,
    ...(facts.requested && { requested: { ...facts.requested } }),
    failure: failure ? { work: failure.work, at: isoMoment(failure.atMs), reason: failure.reason } : null,
    due: due ? nextBackupDocument(due) : null,
    archiving: archiving ? { state: archiving.state, last_archived_at: isoMoment(archiving.lastArchivedMs) } : null,
    series: repository && seriesOf(repository),
    // The Kubernetes operator treats every backup before this time as expired. So the time is that of the oldest backup, even if it cannot be
    // restored.
    restorable_from: isoMoment(oldest?.stopMs ?? null),
    recovery_window: window && windowDocument(window),
    backups: backups.slice(-SHOWN_MAX).map((one) => backupDocument(one, wal)),
    ...(repository?.earlier && { earlier_backups: earlierDocuments(repository.earlier) }),
  }
}

/** Describes the backups from before a major upgrade or its rollback. The agent does not check their WAL archives. */
function earlierDocuments(earlier: readonly Repository[]): readonly JsonObject[] {
  return earlier
    .flatMap((database) => database.backups.map((backup) => ({ database, backup })))
    .sort((one, other) => one.backup.stopMs - other.backup.stopMs)
    .slice(-SHOWN_MAX)
    .map(({ database, backup }) => ({ ...backupDocument(backup, null), series: seriesOf(database) }))
}

function backupDocument(one: Backup, wal: WalVerdict | null): JsonObject {
  return {
    label: one.label,
    type: one.type,
    started_at: isoMoment(one.startMs),
    finished_at: isoMoment(one.stopMs),
    size: one.bytes,
    stored_size: one.storedBytes,
    timeline: one.timeline,
    has_errors: one.hasErrors,
    ...(one.isInherited && { is_inherited: true }),
    is_restorable: wal ? wal.restorable.has(one.label) : null,
    test: one.test ? { at: isoMoment(one.test.atMs), problem: one.test.problem } : null,
  }
}

/** A series is the set of backups of one system identifier and major version. A major upgrade or its rollback begins a new one. */
function seriesOf({ database, databaseId = '1' }: Repository): JsonObject | null {
  return database && { id: `${database.systemIdentifier}-${databaseId}`, version: database.version }
}

/** The backup that is due now, with the time since which it is, or else the next one of the schedule. */
function nextBackupDocument(due: Due): JsonObject {
  return due.kind === 'backup'
    ? { type: due.type, at: isoMoment(due.sinceMs), is_due: true }
    : { type: due.next.type, at: isoMoment(due.next.atMs), is_due: false }
}
