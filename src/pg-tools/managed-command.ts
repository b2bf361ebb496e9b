import { ARCHIVE_GUARD } from './copy-mark.ts'

const OF_SETUP = /^pgbackrest --config=\S+\/pgbackrest-(\S+)\.conf --stanza=\1 archive-(?:push|get %f) "%p"$/

/**
 * Whether `backups --setup` or the container image has written this `archive_command` or `restore_command`. The agent knows what such a command
 * does, and may tune its use. Any other is the user's choice.
 */
export function isManagedCommand(command: string): boolean {
  return OF_SETUP.test(command) || ARCHIVE_GUARD.test(command)
}

/**
 * pgBackRest bundles the files up to this size. It reads a bundle in one request, but needs another for each file that a delta restore skips in it.
 * So a delta restore begins with larger files only.
 */
export const BUNDLED_BYTES = 2 * 2 ** 20
