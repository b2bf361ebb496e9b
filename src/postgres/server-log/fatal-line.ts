import { type LogFormat, logRecords, redactLogMessage } from './records.ts'
import { HARMLESS_TRANSLATED } from './translated-log.ts'

const LINE_MAX = 240

/** These end a session or the WAL receiver, not the server. */
const HARMLESS =
  /the database system is |terminating |connect to the primary|WAL stream|libpqwalreceiver|authentication failed|no pg_hba.conf entry|too many clients/

const PORT_IN_USE =
  "Its port is in use: ss -ltnp shows by whom. If it is the distribution's postgresql.service, stop and disable that"

/** The FATAL line itself does not say why the sockets could not be made. */
function isPortInUse(message: string, log: string): boolean {
  if (/^lock file .*\.s\.PGSQL\.\d+\.lock.* already exists/.test(message)) return true
  return message.startsWith('could not create any TCP/IP sockets') && log.includes('Address already in use')
}

/** The last FATAL or PANIC message in a piece of PostgreSQL's log that can have ended the server. */
export function fatalLine(log: string, format: LogFormat = 'stderr'): string | null {
  for (const { fatal, message, backend } of logRecords(log, format).toReversed()) {
    const endsSession = backend === 'client backend' && fatal === 'FATAL'
    if (fatal === null || endsSession || HARMLESS.test(message) || HARMLESS_TRANSLATED.test(message)) continue
    const advice = isPortInUse(message, log) ? `. ${PORT_IN_USE}` : ''
    return redactLogMessage(`${fatal}: ${message.split('\n')[0]}${advice}`, LINE_MAX)
  }
  return null
}
