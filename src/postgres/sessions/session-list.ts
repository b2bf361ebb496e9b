/*
 * Reads `pg_stat_activity` for the list of sessions that a DBA can view, without the agent's own connections and without passwords in the statements.
 */
import { withoutPasswords } from '../../cluster/text/without-passwords.ts'
import { type Session, type SessionList, UNMEASURED } from '../../ports/activity.ts'
import { type SqlRow, textColumn } from '../connection/sql.ts'

const QUERY_LENGTH_MAX = 300
const LISTED_MAX = 100

/**
 * The sessions, and the processes without a database. The query looks up blocking sessions only for a limited number of sessions that wait for a
 * lock: each call of pg_blocking_pids() stops the lock manager for a moment.
 */
export const SESSIONS = `SELECT *, CASE WHEN wait_type = 'Lock' THEN pg_catalog.pg_blocking_pids(pid) ELSE '{}' END AS blocked_by,
  (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity WHERE datid IS NOT NULL) AS connections,
  (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity WHERE datid IS NOT NULL AND state = 'active') AS active,
  pg_catalog.current_setting('max_connections') AS connections_max
FROM (SELECT 1 AS one) AS always LEFT JOIN (SELECT pid, datid IS NULL AS is_background, backend_type, datname, usename, application_name, pg_catalog.host(client_addr) AS client, state, wait_event_type AS wait_type, wait_event,
    1000 * extract(epoch FROM pg_catalog.clock_timestamp() - CASE state WHEN 'active' THEN query_start ELSE state_change END) AS for_ms,
    1000 * extract(epoch FROM pg_catalog.clock_timestamp() - xact_start) AS transaction_ms,
    pg_catalog.left(query, ${QUERY_LENGTH_MAX}) AS query, query <> pg_catalog.left(query, ${QUERY_LENGTH_MAX}) AS is_query_cut
  FROM pg_catalog.pg_stat_activity WHERE (datid IS NOT NULL OR backend_type <> 'client backend') AND pid <> pg_catalog.pg_backend_pid()
    AND coalesce(application_name, '') NOT IN ('Patroni heartbeat', 'Patroni restapi', 'Patroni wal')
    AND coalesce(application_name, '') NOT LIKE 'Patroni guard %'
  ORDER BY is_background DESC, xact_start NULLS LAST, state_change DESC LIMIT ${2 * LISTED_MAX}) AS seen ON true`

export function readSessions(rows: readonly SqlRow[]): SessionList {
  // The query always returns a row. Its counts include its own session, which is subtracted.
  const [first = {}] = rows
  const listed = (isBackground: boolean): readonly SqlRow[] =>
    rows.filter((row) => row['is_background'] === isBackground).slice(0, LISTED_MAX)
  return {
    connections: numberOf(first, 'connections') - 1,
    connectionsMax: numberOf(first, 'connections_max'),
    active: numberOf(first, 'active') - 1,
    sessions: listed(false).map(readSession),
    background: listed(true).map((row) => ({
      pid: numberOf(row, 'pid'),
      type: textColumn(row, 'backend_type'),
      ...UNMEASURED,
    })),
  }
}

function readSession(row: SqlRow): Session {
  const waitType = textColumn(row, 'wait_type')
  // A session that waits for its client is idle.
  const waits = waitType !== '' && waitType !== 'Client' && waitType !== 'Activity'
  const blockers = row['blocked_by']
  return {
    pid: numberOf(row, 'pid'),
    database: textColumn(row, 'datname'),
    user: textColumn(row, 'usename'),
    application: textColumn(row, 'application_name'),
    client: textColumn(row, 'client'),
    state: textColumn(row, 'state') || 'background',
    forMs: Math.max(0, Math.round(numberOf(row, 'for_ms'))),
    transactionMs: textColumn(row, 'transaction_ms') === '' ? null : Math.round(numberOf(row, 'transaction_ms')),
    waitsFor: waits ? `${waitType}: ${textColumn(row, 'wait_event')}` : null,
    blockedBy: [...new Set(textForm(blockers).match(/\d+/g)?.map(Number))],
    query: withoutPasswords(textColumn(row, 'query')),
    isQueryCut: row['is_query_cut'] === true,
    ...UNMEASURED,
  }
}

/** The connection delivers an array either as a list or as PostgreSQL's text. */
function textForm(value: unknown): string {
  return Array.isArray(value) ? value.join(' ') : typeof value === 'string' ? value : ''
}

function numberOf(row: SqlRow, name: string): number {
  return Number(textColumn(row, name)) || 0
}
