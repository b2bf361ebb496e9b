import type { Amount } from '../../cluster/reports/work-progress.ts'
import type { BackupToolName, Retention } from '../../cluster/settings/backup-plan.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { sessionEnvironmentOf } from '../../pg-tools/session-environment.ts'
import type { ToolOutcome } from '../../pg-tools/tool.ts'
import type { Backup, BackupType, Repository } from '../core/repository.ts'
import type { RecoveryPoint } from '../core/restorable.ts'
import type { Histories } from '../core/timelines.ts'
import type { ArchivedFile } from '../core/wal-archive.ts'

/** The server that is backed up. The tool connects through its socket, as the agent's user. */
export interface BackupSource {
  readonly dataDir: string
  readonly port: string
  /** If it is `null`, the tool uses its default. */
  readonly socketDir: string | null
  readonly user: string
  readonly password: string | null
}

export type RepositoryOutcome<Read extends Repository = Repository> =
  | { readonly kind: 'read'; readonly repository: Read }
  | { readonly kind: 'unknown'; readonly reason: string }

/** How far the archive is replayed: to a time, to an LSN or restore point, to its end, or only until the backup is consistent. */
export type RecoveryEnd =
  | { readonly kind: 'moment'; readonly atMs: number }
  | RecoveryPoint
  | { readonly kind: 'newest' | 'consistent' }

/** The fields by which a tool finds one backup. */
export type WhichBackup = Pick<Backup, 'label' | 'onlyRepository' | 'gapAt'>

export interface RestoreRequest {
  readonly into: string
  readonly backup: WhichBackup & Partial<Pick<Backup, 'stopMs'>>
  readonly until: RecoveryEnd
  /** PostgreSQL's `recovery_target_timeline`. The default is the latest timeline. */
  readonly timeline?: Timeline | 'current' | undefined
  /** Only these databases and the built-in ones are fetched. The others cannot be opened in the copy. Without any, all are fetched. */
  readonly databases?: readonly string[] | undefined
  /** The data directory of a member on this host, whose files may spare a download. It is only read. */
  readonly liveDir?: string | undefined
  /** Nobody waits for a restore test, so it runs at a low priority and fetches no WAL ahead. */
  readonly isTest?: true
}

/** `elsewhere` means that the repository has its own host, and that only that host makes backups. */
export type BackupOutcome = ToolOutcome | { readonly kind: 'elsewhere' }

/** `refused` means that the tool cannot safely restore the backup here. Nothing was written, and the backup may be good. */
export type RestoreOutcome = ToolOutcome | { readonly kind: 'refused'; readonly reason: string }

export interface LeaderFiles {
  readonly dataDir: string
  readonly timeline: Timeline
}

/** `walFolders` names the folders that hold the cluster's WAL in pgBackRest's repositories. WAL-G does not need it. */
type WalLocation = Pick<Repository, 'walFolders'>

/** Reads the WAL archive of a repository. Nothing here writes to it. */
export interface ArchiveFiles {
  list(location: WalLocation, onFile: (file: ArchivedFile) => void, signal: AbortSignal): Promise<ToolOutcome>
  /**
   * Fetches the segment `name` into `folder`.
   * @param dataDir the data directory of a member on this host, without which pgBackRest delivers no segment
   */
  segment(
    location: WalLocation,
    request: { readonly name: string; readonly folder: string; readonly dataDir: string | null },
    signal: AbortSignal,
  ): Promise<ToolOutcome>
}

/**
 * A cluster that was copied from a backup has the system identifier of its original, so the backup tool cannot keep it
 * from writing into the original's repository. So the repository lists the IDs of the copies that may write to it, its
 * writers (core/writers.ts). Each entry is a file that the tool mistakes neither for WAL nor for a backup.
 */
export interface WriterFiles {
  /** This command prints the IDs of the writers among other text. */
  readonly listCommand: readonly string[]
  /** @returns the IDs of the writers, or the reason why they cannot be read */
  list(signal: AbortSignal): Promise<readonly string[] | string>
  /** With pgBackRest, the stanza must exist first. */
  add(id: string, signal: AbortSignal): Promise<ToolOutcome>
}

/** The common interface of the backup tools, pgBackRest and WAL-G, as the scheduler and the commands use them. */
export interface BackupTool {
  readonly name: BackupToolName
  /** The name of the cluster in the repository. WAL-G has one cluster for each prefix, so there the name appears only in messages. */
  readonly stanza: string
  /** The command by which a user runs the tool. Messages that give advice quote it. */
  readonly command?: readonly string[]
  /** Lists the WAL archive, and fetches single segments from it. */
  readonly archive: ArchiveFiles
  /** The files in the repository that record which cluster writes to it. */
  readonly writers: WriterFiles
  /** @param major selects the backups from before an upgrade, if one repository has several versions */
  list(signal: AbortSignal, major?: string): Promise<RepositoryOutcome>
  /**
   * Returns the timeline history files of the archive, or the reason why they cannot be read.
   * @param live the timeline of the cluster, if it is known
   */
  histories(repository: Repository, live: Timeline | null, signal: AbortSignal): Promise<Histories | string>
  /**
   * Archives those history files of the leader that belong to a backup's timeline and that the archive lacks. PostgreSQL archives a history file
   * only at the promotion, which may have happened before the repository was set up. A restore without that file begins a timeline that has no
   * ancestors.
   */
  completeHistories?(repository: Repository, leader: LeaderFiles, signal: AbortSignal): Promise<ToolOutcome>
  /**
   * Prepares the repository for this cluster, or with `upgrade` for its new major version. A tool whose repository needs no preparation does not have
   * this method.
   */
  createStanza?(source: BackupSource, signal: AbortSignal, how?: 'create' | 'upgrade'): Promise<ToolOutcome>
  backup(
    type: BackupType,
    source: BackupSource,
    signal: AbortSignal,
    onAmount?: (amount: Amount) => void,
  ): Promise<BackupOutcome>
  /** Deletes old backups and their WAL. A tool that does this by its own settings does not have this method. */
  expire?(retention: Retention, nowMs: number, signal: AbortSignal): Promise<ToolOutcome>
  /**
   * Restores only the files of the backup, with its tablespaces in their old places. It is meant for a host that has no other data of the
   * cluster.
   */
  fetch(backup: WhichBackup, into: string, signal: AbortSignal): Promise<ToolOutcome>
  /** Restores into an empty or missing directory. A server that is started on it ends recovery by itself and archives nothing. */
  restore(request: RestoreRequest, signal: AbortSignal): Promise<RestoreOutcome>
  /** Stores the result of a restore test with the backup. */
  recordTest(backup: WhichBackup, test: NonNullable<Backup['test']>, signal: AbortSignal): Promise<ToolOutcome>
}

/** The time limit for a query of the repository. */
export const REPOSITORY_QUERY_LIMIT_MS = 60_000
/** The time limit for making or restoring a backup. */
export const TRANSFER_LIMIT_MS = 7 * 86_400_000
export const DONE: ToolOutcome = { kind: 'done', output: '' }
export const NOT_UNDERSTOOD = 'its answer cannot be understood'
/** With these options pgBackRest prints only its result, and its errors on stderr. */
export const PGBACKREST_QUIET = ['--log-level-console=off', '--log-level-stderr=warn'] as const

/** The password goes into the environment, because other users can read the arguments of a process. */
export async function loginEnvironment({ dataDir, password }: BackupSource): Promise<Readonly<Record<string, string>>> {
  return { ...(password !== null && { PGPASSWORD: password }), ...(await sessionEnvironmentOf(dataDir)) }
}
