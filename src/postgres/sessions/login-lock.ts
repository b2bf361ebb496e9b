/*
 * Every login reads a few system catalogs. While a session holds an exclusive lock on one, or queues for it as VACUUM FULL does behind a long dump,
 * all new logins wait. The server is healthy, and open sessions go on.
 */

import { readFile } from 'node:fs/promises'
import { inOneLine } from '../../cluster/text/values.ts'
import { type LoginLock } from '../../ports/postgres-probes.ts'
import { type SqlRow, textColumn } from '../connection/sql.ts'

/** The catalogs that a login reads, with the fixed OIDs of each and of its indexes. A lookup by name could wait for the same lock. */
const CATALOGS: Readonly<Record<string, readonly number[]>> = {
  pg_authid: [1260, 2676, 2677],
  pg_database: [1262, 2671, 2672],
  pg_db_role_setting: [2964, 2965],
}
const NAME_MAX = 30
const HOLDERS_MAX = 3

/**
 * The sessions that hold or want the lock for which logins wait: the exclusive one first, and then the oldest. A process that is logging in is not
 * in `pg_stat_activity`, or from PostgreSQL 18 on has the state `starting`.
 */
export const LOGIN_LOCK = `WITH locks AS (
  SELECT l.database, l.relation, l.pid, l.granted, l.mode = 'AccessExclusiveLock' AS exclusive, a.backend_type, a.state, a.xact_start,
    a.application_name, l.pid IS NOT NULL AND (a.pid IS NULL OR a.state IS NOT DISTINCT FROM 'starting') AS is_login
  FROM pg_catalog.pg_lock_status() l LEFT JOIN pg_catalog.pg_stat_get_activity(NULL) a USING (pid)
  WHERE l.locktype = 'relation' AND l.relation < 16384)
SELECT relation::text, pid, granted, exclusive, backend_type, state, application_name FROM locks
WHERE (granted OR exclusive) AND NOT is_login AND (database, relation) = (SELECT database, relation FROM locks
  WHERE (is_login AND NOT granted) OR (exclusive AND relation IN (${Object.values(CATALOGS).flat().join(', ')}))
  ORDER BY relation LIMIT 1)
ORDER BY exclusive DESC, granted DESC, xact_start LIMIT 20`

/** Says who keeps logins waiting, without the text of any statement. @returns `null`: nobody does */
export function readLoginLock(rows: readonly SqlRow[]): LoginLock | null {
  const [first] = rows
  if (first?.['exclusive'] !== true) return null
  const [catalog = 'a system catalog'] = Object.entries(CATALOGS).flatMap(([name, oids]) =>
    oids.includes(Number(first['relation'])) ? [name] : [],
  )
  const blocker = blockerOf(first)
  if (first['granted'] === true)
    return { detail: `${sessionText(first)} holds an exclusive lock on ${catalog}`, ...blocker }
  const holders = rows.filter((row) => row['granted'] === true && row['pid'] !== first['pid'])
  const named = holders.slice(0, HOLDERS_MAX).map(sessionText).join(', ')
  const behind = holders.length === 0 ? '' : `, behind ${named}${holders.length > HOLDERS_MAX ? ' and others' : ''}`
  return { detail: `${sessionText(first)} waits for an exclusive lock on ${catalog}${behind}`, ...blocker }
}

/** Only a client's session may be ended. */
function blockerOf(row: SqlRow): Pick<LoginLock, 'blocker'> {
  const state = textColumn(row, 'state')
  if (row['backend_type'] !== 'client backend' || !(state === 'active' || state.startsWith('idle in transaction')))
    return {}
  return { blocker: { pid: Number(row['pid']), isActive: state === 'active' } }
}

function sessionText(row: SqlRow): string {
  if (row['pid'] === null) return 'a prepared transaction'
  const type = textColumn(row, 'backend_type')
  if (type === 'startup') return 'WAL replay'
  const application = inOneLine(textColumn(row, 'application_name'), NAME_MAX)
  const pid = Number(row['pid'])
  if (type !== 'client backend') return `process ${pid} (${type})`
  return `session ${pid} (${[textColumn(row, 'state'), application].filter(Boolean).join(', ')})`
}

/** A lock that only the process titles show. */
export const UNSEEN_LOCK: LoginLock = { detail: 'the agent has no session in which to see who holds it' }

/** Matches the process title of a login that waits for a lock. `[^:]` excludes the startup process, whose title is `postgres: startup waiting`. */
const WAITING_LOGIN = /[^:] (?:authentication|startup) waiting[\0 ]*$/
/** The kernel lists the newest children last, and the agent's own attempt to log in is among those. */
const TITLES_MAX = 100

/**
 * Whether the title of a new backend says that it waits for a lock. That is the only sign if the agent has no open session. The titles are read
 * asynchronously, because the read hangs for a process that is blocked on a disk.
 */
export async function hasWaitingLogin(postmaster: number): Promise<boolean> {
  const read = (path: string): Promise<string> => readFile(`/proc/${path}`, 'utf8').catch(() => '')
  const children = (await read(`${postmaster}/task/${postmaster}/children`)).match(/\d+/g) ?? []
  for (const pid of children.slice(-TITLES_MAX).toReversed())
    if (WAITING_LOGIN.test(await read(`${pid}/cmdline`))) return true
  return false
}
