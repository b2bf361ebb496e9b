/*
 * Splits a piece of PostgreSQL's log into messages. The piece may begin or end in the middle of one, and users' statements in it may imitate any
 * line. Invariant: only the primary message of a record is returned, never a statement, a detail or a context.
 */
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { SEVERITY } from './translated-log.ts'

/** The values of `log_destination` that write a file. */
export type LogFormat = 'stderr' | 'csvlog' | 'jsonlog'

export interface LogRecord {
  /** `null` unless it is FATAL or PANIC, in any language. */
  readonly fatal: string | null
  readonly message: string
  /** The kind of process, such as `walreceiver`. It is `null` in plain text, and before PostgreSQL 13. */
  readonly backend: string | null
}

/** Only the start of a line or a message is looked at, which bounds the time that a pattern can take. */
const HEAD_MAX = 2000
const IS_FATAL = new RegExp(`(?<!\\w)(?:${SEVERITY})$`)

export function logRecords(log: string, format: LogFormat): readonly LogRecord[] {
  return { stderr: plainRecords, csvlog: csvRecords, jsonlog: jsonRecords }[format](log)
}

function recordOf(severityText: string, message: string, backend: string | null): readonly LogRecord[] {
  const fatal = IS_FATAL.exec(severityText.slice(-40))?.[0] ?? null
  return fatal !== null || /(?<!\w)LOG$/.test(severityText)
    ? [{ fatal, message: message.slice(0, HEAD_MAX), backend }]
    : []
}

/** A record goes on in the lines that begin with a tab. Its severity stands before the first colon that two spaces follow. */
function plainRecords(log: string): readonly LogRecord[] {
  return log.split(/\n(?!\t)/).flatMap((record) => {
    const [, severityText, message] = /^(?!\t)(.*?): {2}(?:[\dA-Z]{5}: )?([^]*)/.exec(record.slice(0, HEAD_MAX)) ?? []
    return severityText === undefined || message === undefined ? [] : recordOf(severityText, message, null)
  })
}

const CSV_FIELD = '(?:"(?:[^"]|"")*"|[^",\\n]*),'
/** Inside a quoted statement every quote is doubled, so no text there can imitate the single quote that opens the message. */
const CSV_RECORD = new RegExp(
  String.raw`^\d{4}-\d\d-\d\d (?:${CSV_FIELD}){11}([^",\n]+),\w{5},"((?!")(?:[^"]|"")*)",(?:(?:${CSV_FIELD}){9}"([^"]*)")?`,
)

function csvRecords(log: string): readonly LogRecord[] {
  return log.split(/\n(?=\d{4}-\d\d-\d\d )/).flatMap((record) => {
    const [, severityText, message = '', backend = null] = CSV_RECORD.exec(record.slice(0, HEAD_MAX)) ?? []
    return severityText === undefined ? [] : recordOf(severityText, message.replaceAll('""', '"'), backend)
  })
}

const JsonLine = s.lazy(() => s.object({ error_severity: s.text, message: s.text, backend_type: s.orNull(s.text) }))

function jsonRecords(log: string): readonly LogRecord[] {
  return log.split('\n').flatMap((line) => {
    const record = line.startsWith('{') ? s.read(JsonLine, parseJson(line)) : null
    return record ? recordOf(record.error_severity, record.message, record.backend_type) : []
  })
}

/** Makes a message fit to be published in the DCS. It may quote a connection string or a `restore_command`. */
export function redactLogMessage(message: string, max: number): string {
  const redacted = message
    .replace(/(password\w*\s*=).*/is, '$1***')
    .replace(/:\/\/[^/@\s]*@/g, '://***@')
    .replace(/(invalid connection string syntax).*/s, '$1')
  return inOneLine(redacted.replace(/[\s\p{Cf}]+/gu, ' ').trim(), max)
}
