/*
 * `pg_stat_archiver` shows that `archive_command` fails, but not why. This finds the command's own error text, and removes secrets from it, so that
 * it can be shown as a problem of the member.
 */
import { inOneLine } from '../../cluster/text/values.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import { readServerLog } from '../server-log/log-files.ts'

/** The longest error text. A problem has at most 300 characters, including the words that introduce the error. */
const ERROR_MAX = 210
/**
 * The least time between two reads of the log, if the error is known (`found`) or not (`missing`), and between two trial runs, each of which writes
 * to the repository.
 */
const PAUSE_MS = { found: 60_000, missing: 5000, trial: 60_000 }

const FAILURE = /\bLOG: {2}(?:\w{5}: )?archive command failed/
/**
 * Matches log lines that archive_command did not print: PostgreSQL's own with their continuations, and the agent's. They may quote statements, and
 * are never published.
 */
const NOT_OF_COMMAND = /\b[A-Z]{3,9}\d?: {2}|^\t|^\{|^[\d-]+ [\d:]+,\d+ [A-Z]+: /

/** What `archive_command` printed before its last failure in a piece of the server log. */
export function archiveErrorIn(log: string): string | null {
  const lines = log.split('\n')
  const end = lines.findLastIndex((line) => FAILURE.test(line))
  const start = lines.slice(0, Math.max(0, end)).findLastIndex((line) => NOT_OF_COMMAND.test(line)) + 1
  const printed = lines.slice(start, Math.max(0, end)).join(' ')
  const error = printed.slice(Math.max(0, printed.indexOf('ERROR'))).replace(/\s+/g, ' ')
  return withoutSecrets(error)
}

/** The error is published in the DCS, and may quote credentials, a signed URL or a line of a configuration file. */
function withoutSecrets(error: string): string | null {
  const masked = error
    .replace(/((?:pass|secret|token|signature|credential|authorization|key|at line \d)[\w-]*\s*[=:]).*/i, '$1***')
    .replace(/:\/\/[^/@\s]*@/g, '://***@')
  return inOneLine(shortened(masked.trim()), ERROR_MAX) || null
}

/** Shortens a long error by dropping pgBackRest's closing hints, and then its middle. The end is kept, because the cause comes after long paths. */
function shortened(error: string): string {
  if (error.length <= ERROR_MAX) return error
  const bare = error.replace(/ (?:HINT|INFO): .*/, '')
  return bare.length <= ERROR_MAX ? bare : `${bare.slice(0, ERROR_MAX / 2)}…${bare.slice(1 - ERROR_MAX / 2)}`
}

/**
 * Removes all hexadecimal digits, and with them timestamps, process IDs and temporary names. The result only serves to compare two errors. Otherwise
 * each attempt would be a new problem in the DCS and in the journal.
 */
function withoutNumbers(error: string): string {
  return error.replace(/[\da-f]+/gi, '')
}

/**
 * Reads the error of a failing `archive_command` from the server log, or else gets it from a trial run of the backup tool. The HA cycle does not
 * wait for either.
 */
export class ArchiveErrorFinder {
  /** Makes a trial run of the backup tool for this file, and returns its error, or `null`. */
  readonly #trial: (file: string) => Promise<string | null>
  #triedAt: Instant = LONG_AGO
  #last: { readonly file: string; readonly error: string | null } | null = null
  #readAt: Instant = LONG_AGO
  #isReading = false

  constructor(trial: (file: string) => Promise<string | null>) {
    this.#trial = trial
  }

  /** @returns what is known so far about the attempts to archive `file` */
  errorFor(file: string, dataDir: string, now: Instant): string | null {
    const known = this.#last?.file === file ? this.#last.error : null
    if (this.#isReading || elapsedMs(this.#readAt, now) < PAUSE_MS[known ? 'found' : 'missing']) return known
    this.#isReading = true
    this.#readAt = now
    void this.#find(file, dataDir, now).then((error) => {
      const hasChanged = error !== null && (known === null || withoutNumbers(error) !== withoutNumbers(known))
      this.#last = { file, error: hasChanged ? error : known }
      this.#isReading = false
    })
    return known
  }

  async #find(file: string, dataDir: string, now: Instant): Promise<string | null> {
    const logged = await readArchiveError(dataDir)
    if (logged !== null || elapsedMs(this.#triedAt, now) < PAUSE_MS.trial) return logged
    this.#triedAt = now
    return withoutSecrets((await this.#trial(file).catch(() => null)) ?? '')
  }
}

async function readArchiveError(dataDir: string): Promise<string | null> {
  const found = await readServerLog(dataDir, 'self', ['stderr']).catch(String)
  return typeof found === 'string' ? null : archiveErrorIn(found.log)
}
