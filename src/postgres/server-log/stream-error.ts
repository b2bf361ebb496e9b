// PostgreSQL says only in its log why a standby cannot stream. This file picks that error from the log records, so that the member can report it.

import { type LogRecord, redactLogMessage } from './records.ts'

/** A problem has at most 300 characters, including the words that introduce the error. */
const ERROR_MAX = 250

/**
 * The errors with which a WAL receiver ends, from PostgreSQL 12 to 19. Plain text does not say which process has written a line, so an error is
 * recognized by how it begins.
 */
const RECEIVER_ERROR = new RegExp(
  `^(?:${[
    '(?:streaming replication receiver ".*" )?could not connect to the primary server',
    'could not (?:start WAL streaming|receive data from WAL stream|send data to WAL stream|send end-of-streaming)',
    'could not receive (?:database system identifier|timeline history file)',
    'could not (?:create replication slot|clear search path)',
    'could not (?:write to|close) (?:log|WAL) segment',
    'could not (?:write to|create|open|fsync) file "pg_wal/',
    '(?:could not (?:load library|access file)|incompatible library) "[^"]*libpqwalreceiver',
    'database system identifier differs',
    'highest timeline \\d+ of the primary',
    'primary reported unexpected timeline',
    'invalid (?:response from primary server|connection string syntax)',
    'error (?:while shutting down streaming COPY|reading result of streaming command)',
    'terminating walreceiver due to timeout',
  ].join('|')})`,
)

/** The startup process and the postmaster log these at level LOG, although they keep the standby from streaming. */
const OTHER_PROCESS_ERROR =
  /^(?:new timeline \d+ (?:forked off|is not a child)|could not fork "?(?:WAL receiver|walreceiver))/

/** The errors before one of these messages belong to another connection, another upstream or another run of the server. */
const FRESH_START =
  /^(?:(?:re)?started (?:streaming WAL|WAL streaming)|parameter "primary_(?:conninfo|slot_name)" changed|entering standby mode|starting PostgreSQL )/

/** The startup process ends the WAL receiver in this way, for example after a reload. The message names no cause. */
const WAS_ENDED = /^terminating walreceiver process /

/** Why the last attempt of a standby to stream has failed, or `null` if these records do not tell. */
export function streamErrorIn(records: readonly LogRecord[]): string | null {
  for (const { fatal, message, backend } of records.toReversed()) {
    if (backend === 'client backend' || WAS_ENDED.test(message)) continue
    if (fatal === null && FRESH_START.test(message)) return null
    const isCause =
      fatal === null ? OTHER_PROCESS_ERROR.test(message) : backend === 'walreceiver' || RECEIVER_ERROR.test(message)
    if (isCause) return redactLogMessage(`${fatal ?? 'LOG'}: ${withoutHints(message)}`, ERROR_MAX)
  }
  return null
}

/** libpq adds lines with hints, and tries a second time without TLS. Of those lines, only another error of the server is kept. */
function withoutHints(message: string): string {
  const [first = '', ...later] = message.split('\n')
  const second = later.map((line) => /FATAL: {2}.*/.exec(line)?.[0]).find((one) => one && !first.includes(one))
  return second ? `${first}; then ${second}` : first
}
