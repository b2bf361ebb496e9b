/*
 * pgBackRest archives several WAL files at once only in its asynchronous mode. A detached process then pushes all files that PostgreSQL has marked
 * as ready, and leaves an acknowledgement for each in a spool directory. `archive_command` trusts any acknowledgement with the file's name.
 *
 * Invariant: an acknowledgement is seen only by the server run and the repository that it was written for. So the spool is a temporary file of the
 * server, which PostgreSQL deletes at each start and which no backup or rewind copies. Other data, or another history, need such a start, whoever
 * makes it. The name of the spool changes with the repository.
 *
 * `archive-push-queue-max` is never set, because it drops WAL.
 */

export interface ArchivingHost {
  readonly dataDir: string
  /** The lock directory of pgBackRest's other commands. */
  readonly lockDir: string
  readonly processors: number
}

/** The section of pgBackRest's configuration file that applies only to archiving, so that `restore_command` stays synchronous. */
export const ARCHIVE_PUSH_SECTION = 'global:archive-push'

const PROCESSES_MAX = 4
/** A process spends much of its time waiting for the repository. */
const PROCESSES_PER_PROCESSOR = 2

/** @param repositoryId differs between any two repositories that one run of the server may archive to */
export function archivePushOptions(
  { dataDir, lockDir, processors }: ArchivingHost,
  repositoryId: string,
): Readonly<Record<string, string>> {
  return {
    'archive-async': 'y',
    'process-max': String(Math.min(PROCESSES_MAX, PROCESSES_PER_PROCESSOR * processors)),
    'spool-path': `${dataDir.replace(/\/+$/, '')}/base/pgsql_tmp/pgsql_tmp.spool-${repositoryId}`,
    // With a shared lock, stanza-create and stanza-upgrade would fail while WAL is being archived.
    'lock-path': `${lockDir}/archive-push`,
  }
}
