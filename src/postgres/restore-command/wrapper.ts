import type { ServerVersion } from '../version.ts'

/**
 * PostgreSQL waits for `restore_command` without limit, shuts down when it is killed or exits with a code above 125, and reads a changed
 * one only at a start before version 14. So a standby's command runs inside a line of shell.
 *
 * Invariant: the line says "no such file" (exit code 1) in the command's place only while the file
 * `matriarch.no-archive.<pid of the startup process>` exists. Otherwise it passes an exit code of up to 125 on, and repeats a command that
 * has a higher one: a broken archive then looks like one that hangs, and never like the end of the WAL.
 * The line needs neither the agent nor a script, and a copy of that file means nothing to another server.
 */
export const SKIP_FILE = 'matriarch.no-archive.'
/** What the line runs between two attempts. */
export const RETRY_PAUSE = 'sleep 1'

const IS_WANTED = `[ ! -e ${SKIP_FILE}$PPID ]`
/** bash ignores the SIGQUIT of an immediate shutdown. */
const HEAD = `; trap "exit 131" QUIT; while kill -0 $PPID && ${IS_WANTED}; do (eval '`
/** `exit` keeps the subshell alive beside the command: it can be killed even where the command hangs in the kernel. */
const TAIL = `'; exit); set -- $?; ${IS_WANTED} || break; [ $1 -gt 125 ] || exit $1; echo restore_command exited with $1 >&2; ${RETRY_PAUSE}; done; exit 1`
const QUOTE = `'"'"'`
/** Older versions cut a command off at 1024 bytes, with the names filled in. */
const OLD_BYTES_MAX = 900

export function wrapped(command: string, version: ServerVersion): string {
  if (command.trim() === '' || version < 120000) return command
  const line = `: %f${HEAD}${unwrapped(command).replaceAll("'", QUOTE)}${TAIL}`
  return version < 140000 && Buffer.byteLength(line) > OLD_BYTES_MAX ? command : line
}

/** The command as the user wrote it. */
export function unwrapped(command: string): string {
  const head = `: %f${HEAD}`
  if (!command.startsWith(head) || !command.endsWith(TAIL)) return command
  return command.slice(head.length, -TAIL.length).replaceAll(QUOTE, "'")
}

/** @param line what a shell was given to run @returns the file that it fetches; `null`: it is not the wrapper */
export function wrappedFile(line: string): string | null {
  const file = /^: ([\w.]+)/.exec(line)?.[1]
  return file !== undefined && line.startsWith(`: ${file}${HEAD}`) ? file : null
}
