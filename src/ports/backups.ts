import type { JsonObject } from '../cluster/text/json.ts'
import type { RecoveryWindow } from '../cluster/wal/recovery-window.ts'
import type { Budget } from './clock.ts'
import type { RequestAnswer } from './request-answer.ts'

export type BackupWork = 'full' | 'incremental' | 'test'

/** The REST server reports and requests backups through this interface. */
export interface BackupApi {
  /** Installs and describes the settings of the backup repository. */
  readonly storage?: BackupStorageApi | undefined
  /** Returns the document of `GET /backups`, or `null` if the cluster has no section `backup`. It waits only a few seconds for fresh data. */
  report(budget: Budget): Promise<JsonObject | null>
  /** Starts the work at once, in the background. */
  begin(work: BackupWork): RequestAnswer
  /** Makes PostgreSQL archive all WAL written so far, and waits until it has, because a restore to this moment needs that WAL. */
  archive(budget: Budget): Promise<RequestAnswer>
  /** Returns the figures for the metrics, or `null` if another member makes the backups. */
  figures(): BackupFigures | null
}

export interface BackupFigures {
  /**
   * Seconds since the last backup ended, or `null` if there is none. A backup that failed its restore test does not count. `fullAgeSeconds` is
   * the same for full backups.
   */
  readonly ageSeconds: number | null
  readonly fullAgeSeconds: number | null
  /** Seconds since the last restore test that passed. */
  readonly testAgeSeconds: number | null
  /** This many attempts have failed since the agent started. */
  readonly failures: number
  /** `null`: not checked yet. */
  readonly window?: RecoveryWindow | null
}

/**
 * The member's part in `matriarchctl backups --setup`. The storage settings say where the backup repository is, and may hold secrets. `isGuarded`
 * means that the REST server demands a password or a client certificate; without that, no secret is accepted or given out. A method that refuses
 * returns its reason as a string.
 */
export interface BackupStorageApi {
  /** Describes what this member has installed, without any secret. */
  state(signal: AbortSignal): Promise<JsonObject | string>
  /** Returns the storage settings with that ID, including their secrets, for a member that lacks them. */
  share(id: string, isGuarded: boolean): JsonObject | string
  /** Runs one step of the storage check, which changes no configuration. */
  runSetupStep(request: JsonObject, isGuarded: boolean, signal: AbortSignal): Promise<JsonObject | string>
}
