import type { JsonObject } from '../cluster/text/json.ts'
import type { RecoveryWindow } from '../cluster/wal/recovery-window.ts'
import type { BackupStorageApi } from './backup-storage.ts'
import type { Budget } from './clock.ts'
import type { RequestAnswer } from './request-answer.ts'

export type BackupWork = 'full' | 'incremental' | 'test'

/** The REST server reports and requests backups through this interface. */
export interface BackupApi {
  readonly storage?: BackupStorageApi | undefined
  /** Returns the document of `GET /backups`, as fresh as a few seconds allow, or `null` if the cluster has no section `backup`. */
  report(budget: Budget): Promise<JsonObject | null>
  /** Starts the work at once, in the background. */
  begin(work: BackupWork): RequestAnswer
  /** Has all WAL written so far archived, and waits for that, because a restore to this moment needs it. */
  archive(budget: Budget): Promise<RequestAnswer>
  /** Returns the figures for the metrics, or `null` if another member makes the backups. */
  figures(): BackupFigures | null
}

export interface BackupFigures {
  /** Seconds since the last backup, and the last full backup, ended. One that failed a test restore does not count. `null` if there is none. */
  readonly ageSeconds: number | null
  readonly fullAgeSeconds: number | null
  /** Seconds since the last good test restore. */
  readonly testAgeSeconds: number | null
  /** This many attempts have failed since the agent started. */
  readonly failures: number
  /** `null`: not checked yet. */
  readonly window?: RecoveryWindow | null
}
