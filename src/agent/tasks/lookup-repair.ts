import { ROUTER_LOGIN } from '../../cluster/connections/router-login.ts'
import { FIND_LEAKY_LOOKUP, installLookupSql } from '../../cluster/connections/router-lookup.ts'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { isLeader } from '../../ha/lease/lease.ts'
import type { Ha } from '../../ha/world.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Insight } from '../../ports/insight.ts'
import type { Job, TaskOutcome } from '../../ports/scheduler.ts'
import { failureText, queryOnce, type SqlOutcome } from '../../postgres/connection/sql.ts'
import { lookupFaults } from '../../postgres/monitoring/latent-faults.ts'
import type { SqlSessions } from '../../postgres/sessions/sql-sessions.ts'

const LIMIT_MS = 10_000
/** A promotion leaves no session of a writer, and a router opens one only on demand. PgBouncer keeps an idle one this long. */
const RECONNECT_MS = 600_000
const ACTIVITY = { method: 'GET', endpoint: 'activity', needsCredentials: true, maxBodyBytes: 1_000_000 } as const

const HAS_LOOKUP_ROLE = `SELECT FROM pg_roles WHERE rolname = '${ROUTER_LOGIN.role}'`

/** On the primary, replaces the routers' lookup function of 5.6, which returned the secrets of some privileged roles. */
export function lookupRepair(ha: Ha, sql: SqlSessions, askMember: Insight['ask']): Job {
  const failed = (outcome: Exclude<SqlOutcome, { kind: 'rows' }>): TaskOutcome => {
    ha.log.warning(`Could not check or replace ${ROUTER_LOGIN.function}: ${failureText(outcome)}`)
    return { failed: true }
  }
  /** A router's readers have sessions only there. A silent member does not keep the leak open. */
  const usersOfStandbys = async (signal: AbortSignal): Promise<readonly string[]> => {
    const urls =
      ha.memory.store.view?.members.flatMap(({ name, data }) => (name !== ha.name && data.apiUrl) || []) ?? []
    const replies = await withBudget(ha.clock, LIMIT_MS, signal, (budget) =>
      Promise.all(urls.map((url) => askMember(url, ACTIVITY, budget))),
    )
    return replies.flatMap((reply) => (reply.kind === 'answered' ? networkUsers(reply.body) : []))
  }
  const run = async (signal: AbortSignal): Promise<TaskOutcome> => {
    const role = await sql.query(HAS_LOOKUP_ROLE, [], signal)
    if (role.kind !== 'rows' || role.rows.length === 0) return { failed: role.kind !== 'rows' }
    const options = '-c synchronous_commit=local -c session_replication_role=replica'
    const keywords = { ...sql.superuserKeywords, dbname: ROUTER_LOGIN.database, options }
    const ask = (text: string): Promise<SqlOutcome> =>
      queryOnce({ connector: sql.connector, clock: ha.clock }, keywords, { sql: text, limitMs: LIMIT_MS }, signal)
    const leaky = await ask(FIND_LEAKY_LOOKUP)
    if (leaky.kind !== 'rows') return failed(leaky)
    if (leaky.rows.length === 0) return {}
    const replaced = await ask(installLookupSql(await usersOfStandbys(signal)))
    if (replaced.kind !== 'rows') return failed(replaced)
    ha.log.info(`Replaced ${ROUTER_LOGIN.function}, so that it leaves out privileged roles`)
    for (const { text, todo } of await lookupFaults(ask)) ha.log.warning(`Checkup: ${text}. ${todo}`)
    return {}
  }
  let wasStandbyAt: Instant | null = null
  const mayRepair = (): boolean => {
    if (sql.lastObserved?.inRecovery) wasStandbyAt = ha.clock.now()
    if (wasStandbyAt !== null && elapsedMs(wasStandbyAt, ha.clock.now()) < RECONNECT_MS) return false
    return isLeader(ha) && !ha.memory.settings.paused && sql.lastObserved?.inRecovery === false
  }
  return { key: () => (mayRepair() ? 'primary' : null), run }
}

/** The part of `GET /activity` that names users. `SessionList` would cut the list, and alter a name with control characters. */
const Logins = s.lazy(() =>
  s.object({ sessions: s.object({ sessions: s.listOf(s.object({ client: s.nonEmptyText, user: s.text })) }) }),
)

/** The users of the sessions that do not come over a Unix socket. */
function networkUsers(activity: string): readonly string[] {
  return s.read(Logins, parseJson(activity))?.sessions.sessions.map(({ user }) => user) ?? []
}
