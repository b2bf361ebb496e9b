import { ARCHIVE_GUARD } from './copy-mark.ts'
import { NO_SUCH_WAL } from './recovery-settings.ts'

const OF_SETUP = /^pgbackrest --config=\S+\/pgbackrest-(\S+)\.conf --stanza=\1 archive-(?:push|get %f) "%p"$/

/**
 * Whether `backups --setup` or the container image has written this `archive_command` or `restore_command`. The agent knows what such a command
 * does, and may tune its use. Any other is the user's choice.
 */
export function isManagedCommand(command: string): boolean {
  return OF_SETUP.test(command) || ARCHIVE_GUARD.test(command)
}

/**
 * Whether this answer of a managed `restore_command` proves that the archive lacks the file. Both tools have an exit
 * code for that. pgBackRest's also follows a warning that one of several repositories has failed, and the image's
 * guard fails with the same code, so it counts only without any output.
 */
export function provesAbsence(command: string, code: number, output: string): boolean {
  return command.includes(' archive-get ')
    ? code === NO_SUCH_WAL.pgbackrest && output === ''
    : code === NO_SUCH_WAL['wal-g']
}

/**
 * pgBackRest bundles the files up to this size. It reads a bundle in one request, but needs another for each file that a delta restore skips in it.
 * So a delta restore begins with larger files only.
 */
export const BUNDLED_BYTES = 2 * 2 ** 20
