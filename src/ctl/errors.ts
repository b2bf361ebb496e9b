import { errorText } from '../cluster/text/error-text.ts'

/** What the user did, asked for or configured cannot work. It is printed as `Error: <message>`, with exit code 1 (spec ctl.md 1.2). */
export class CtlError extends Error {}

/** An error that the tool's configuration may have caused, by naming another DCS, cluster or host than the user means. */
export class SetupError extends CtlError {}

/** The input ended at a prompt, or the user pressed Ctrl-C. It is printed as `Aborted!`, with exit code 1. */
export class Aborted extends Error {}

/** The command line itself is wrong. It is printed below the usage line, with exit code 2. */
export class UsageError extends Error {}

export function messageOf(error: unknown): string {
  const lines = errorText(error)
    .split('\n')
    .map((line) => line.trim())
  return lines.filter((line) => line !== '').join(' ')
}

/** The text after `Error:`. Only our own messages keep their lines. */
export function shownError(error: unknown): string {
  return error instanceof CtlError ? error.message : messageOf(error)
}

/** Ends a command that has not changed anything yet, because of an error of a library. */
export function failUnchanged(error: unknown): never {
  throw new CtlError(`Nothing was changed: ${errorText(error)}`)
}
