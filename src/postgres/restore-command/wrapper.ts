/*
 * PostgreSQL waits for `restore_command` without limit, shuts down when it is killed or exits with a code above 125, and before version 14 reads a
 * changed one only at a start. So the agent wraps a standby's command in a line of shell, through which it can make a hanging archive be skipped, and
 * can keep the standby from following a foreign timeline in the archive.
 *
 * Invariant: for a WAL segment, the wrapper answers "no such file" (exit code 1) by itself only while the file `matriarch.no-archive.<pid of the
 * startup process>` exists. Otherwise it passes an exit code of up to 125 on, and repeats a command that has a higher one: a broken archive then
 * looks like one that hangs, and never like the end of the WAL.
 *
 * The wrapper needs neither the agent nor a script. It is in every snapshot of the standby, where it must hide no timeline.
 */
import { PLACEHOLDER_HISTORY } from '../../cluster/wal/timeline.ts'
import type { ServerVersion } from '../version.ts'

/** While this file exists, with the PID of the startup process appended to its name, the wrapper does not ask the archive. */
export const SKIP_FILE = 'matriarch.no-archive.'
/** What the wrapper runs between two attempts. */
export const RETRY_PAUSE = 'sleep 1'

/** Holds the highest timeline that may come from the archive (timeline-limit.ts). The wrapper obeys it only in a server that an agent manages. */
export const LIMIT_FILE = 'pg_wal/matriarch.timeline'
/**
 * The environment variable by which the wrapper recognizes a server that the agent has started. Unlike a file, it is not part of a copy of the data.
 */
export const MEMBER_VARIABLE = 'PG_HA'
/**
 * The agent makes this hard link to `postmaster.pid` so that the wrapper also recognizes a server that was already running. Every start creates that
 * file anew, so the link says nothing about a later server, in a copy or in place. Base backups and pg_rewind leave out a name with this prefix.
 */
export const MEMBER_LINK = 'pgsql_tmp.member'

/**
 * The part of the wrapper that enforces the timeline limit. It exits with code 1 for a history file that is already in pg_wal, and PostgreSQL then
 * reads the local file. It also exits with 1 for a history file above the limit.
 *
 * A promotion still has to learn which timeline IDs are in use. So during a promotion the wrapper does ask the archive for an ID above the limit,
 * and writes a placeholder history file if the archive has that ID. PostgreSQL then skips the ID, but cannot follow that timeline.
 */
const LIMIT = [
  // This shell code has few blanks, because every byte here is one less for the user's command before PostgreSQL 14.
  `;_f=%f;if [ "$${MEMBER_VARIABLE}" ]||[ ${MEMBER_LINK} -ef postmaster.pid ]`,
  // `*y` matches a history file. `_n` is the limit, and the file matriarch.promotion exists during a promotion.
  `then case $_f in *y)read _n 2>&-<${LIMIT_FILE}&&{ [ -e pg_wal/$_f ]&&exit 1`,
  `[ $((0x\${_f%%.*})) -gt "$_n" ]&&{ [ -e matriarch.promotion ]||exit 1`,
  `trap '[ $? = 0 ]&&{ echo "${PLACEHOLDER_HISTORY.trim()}">pg_wal/$_f;exit 1;}' 0;};};esac;fi`,
].join(';')
/**
 * Removes the `SKIP_FILE` in a point-in-time recovery, which it would end early. That file can come with a copy of the standby, and in a container
 * the copy's startup process may get the same PID.
 */
const NO_SKIP_IN_PITR = `; [ -e recovery.signal -a ! -e standby.signal ] && rm -f ${SKIP_FILE}$PPID`
/** The form of `LIMIT` in release 5.2, which `unwrapRestoreCommand` must still recognize. */
const LIMIT_OF_5_2 = [
  `; _f=%f; case $_f in *.history) if read _n 2>&- <${LIMIT_FILE}; then [ -e pg_wal/$_f ] && exit 1`,
  `if [ $((0x\${_f%%.*})) -gt "$_n" ]; then [ -e matriarch.promotion ] || exit 1`,
  `trap '[ $? != 0 ] || { echo "${PLACEHOLDER_HISTORY.trim()}" >pg_wal/$_f; exit 1; }' EXIT; fi; fi; esac`,
].join('; ')
const SKIP_FILE_ABSENT = `[ ! -e ${SKIP_FILE}$PPID ]`
/**
 * `HEAD` and `TAIL` enclose the user's command in the retry loop. It runs while the startup process (`$PPID`) lives and no `SKIP_FILE` exists. The
 * trap is needed because bash ignores the SIGQUIT of an immediate shutdown.
 */
const HEAD = `; trap "exit 131" QUIT; while kill -0 $PPID && ${SKIP_FILE_ABSENT}; do (eval '`
/** `exit` keeps the subshell from being replaced by the command. The subshell can then be killed even if the command hangs in the kernel. */
const TAIL = `'; exit); set -- $?; ${SKIP_FILE_ABSENT} || break; [ $1 -gt 125 ] || exit $1; echo restore_command exited with $1 >&2; ${RETRY_PAUSE}; done; exit 1`
/**
 * The wrapper's possible beginnings. If the command gets too long with one, the next shorter one is used. The last is that of release 5.1. The
 * leading `: %f` does nothing but show the file's name in the shell's command line, where `wrappedFile` reads it.
 */
const HEADS = [`: %f${LIMIT}${NO_SKIP_IN_PITR}${HEAD}`, `: %f${LIMIT}${HEAD}`, `: %f${HEAD}`]
const KNOWN_HEADS = [...HEADS, `: %f${LIMIT_OF_5_2}${HEAD}`]
/** A single quote inside a single-quoted shell string. */
const QUOTE = `'"'"'`
/** Versions before 14 cut a command off at 1024 bytes, with the names filled in. */
const OLD_BYTES_MAX = 1020
const LONGEST_NAME = '0'.repeat(24)

/** Wraps the user's command. Before PostgreSQL 14, a command that is too long even for the shortest wrapper stays unwrapped. */
export function wrapRestoreCommand(command: string, version: ServerVersion): string {
  if (command.trim() === '') return command
  const lines = HEADS.map((head) => `${head}${unwrapRestoreCommand(command).replaceAll("'", QUOTE)}${TAIL}`)
  const fits = (line: string): boolean => Buffer.byteLength(line.replace(/%[fpr]/g, LONGEST_NAME)) <= OLD_BYTES_MAX
  return lines.find((line) => version >= 140000 || fits(line)) ?? command
}

/** The command as the user wrote it. */
export function unwrapRestoreCommand(command: string): string {
  const head = KNOWN_HEADS.find((one) => command.startsWith(one))
  if (!head || !command.endsWith(TAIL)) return command
  return command.slice(head.length, -TAIL.length).replaceAll(QUOTE, "'")
}

/** @param line what a shell was given to run @returns the file that it fetches; `null`: it is not the wrapper */
export function wrappedFile(line: string): string | null {
  const file = /^: ([\w.]+)/.exec(line)?.[1]
  return file !== undefined && line.includes(HEAD) ? file : null
}
