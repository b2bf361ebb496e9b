import type { JsonObject } from '../cluster/text/json.ts'
import type { RecoveryWindow } from '../cluster/wal/recovery-window.ts'
import type { BackupStorageApi } from './backup-storage.ts'
import type { Budget } from './clock.ts'
import type { RequestAnswer } from './request-answer.ts'

export type BackupWork = 'full' | 'incremental' | 'test'

/** What the REST server tells of backups, and may ask for. */
export interface BackupApi {
  readonly storage?: BackupStorageApi | undefined
  /** The document of `GET /backups`, as fresh as can be had within seconds; `null`: the cluster has no section `backup`. */
  report(budget: Budget): Promise<JsonObject | null>
  /** Begins it at once, beside everything else. */
  begin(work: BackupWork): RequestAnswer
  /** Has all that was written until now put into the archive, and waits for it: a restore to this moment needs it. */
  archive(budget: Budget): Promise<RequestAnswer>
  /** For the metrics of the member that makes the backups; `null`: another one does. */
  figures(): BackupFigures | null
}

export interface BackupFigures {
  /** Seconds since the last backup of any kind, and the last full one, that failed no test was finished; `null`: there is none. */
  readonly ageSeconds: number | null
  readonly fullAgeSeconds: number | null
  /** Seconds since the last good test restore. */
  readonly testAgeSeconds: number | null
  /** Attempts that failed since this agent began. */
  readonly failures: number
  /** `null`: not checked yet. */
  readonly window?: RecoveryWindow | null
}
