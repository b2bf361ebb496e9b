import type { BackupToolName } from '../cluster/settings/backup-plan.ts'
import { printTimestamp, utcTimestamp } from '../cluster/text/timestamp.ts'

/** The exit status for a file that the archive does not have. */
export const NO_SUCH_WAL: Readonly<Record<BackupToolName, number>> = { pgbackrest: 1, 'wal-g': 74 }

/** Prints a time in the form that `recovery_target_time` takes. */
export function recoveryTime(atMs: number): string {
  const seconds = printTimestamp(utcTimestamp(Math.floor(atMs)), ' ').slice(0, 19)
  return `${seconds}.${String(Math.floor(atMs) % 1000).padStart(3, '0')}+00`
}

/** Escapes a value for use between quotes in a configuration file of PostgreSQL. */
export function escapeSetting(value: string): string {
  return value.replace(/['\\]/g, '$&$&')
}

/** Lines for a configuration file of PostgreSQL. */
export function printSettings(settings: Readonly<Record<string, string>>): string {
  return Object.entries(settings)
    .map(([name, value]) => `${name} = '${escapeSetting(value)}'\n`)
    .join('')
}

interface RestoreCommandOptions {
  /**
   * A damaged segment that the command reports as missing, on any timeline, so that recovery ends before it. PostgreSQL reads ahead, and would
   * otherwise fail at that segment even with an earlier target.
   */
  readonly stopBefore?: string | undefined
  /** pgBackRest's options for fetching ahead. If that delivers no segment, the repository is asked directly, so a spool never ends a recovery. */
  readonly prefetch?: readonly string[] | undefined
}

/**
 * Builds a `restore_command` that makes recovery fail when the repository fails. PostgreSQL treats every exit status up to 125 as the end of the
 * archive, and would then open a copy that lacks the rest of the WAL.
 * @param command the words that start the tool
 */
export function strictRestoreCommand(
  tool: BackupToolName,
  command: readonly string[],
  stanza: string,
  { stopBefore, prefetch }: RestoreCommandOptions = {},
): string {
  const words = tool === 'wal-g' ? [...command, 'wal-fetch'] : [...command, `--stanza=${stanza}`, 'archive-get']
  const stop = stopBefore === undefined ? '' : `case %f in ????????${stopBefore.slice(8, 24)}) exit 1;; esac; `
  // The words are written only once, because before version 16 PostgreSQL cuts the command off at 1,023 bytes.
  const fetch = prefetch
    ? `set -- ${quoted(words)} %f "%p"; case %f in *.history) ;; *) "$@" ${quoted(prefetch)} && exit 0;; esac; "$@" --no-archive-async`
    : `${quoted(words)} %f "%p"`
  return `${stop}${fetch} || { [ $? -eq ${NO_SUCH_WAL[tool]} ] && exit 1; exit 128; }`
}

function quoted(words: readonly string[]): string {
  return words
    .map((word) => (/^[\w./=-]+$/.test(word) ? word : `"${word.replace(/["$`\\]/g, '\\$&').replaceAll('%', '%%')}"`))
    .join(' ')
}
