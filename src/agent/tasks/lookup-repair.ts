import { isPrivilegedRoleSql } from '../../cluster/connections/privileged-roles.ts'
import { CREATE_LOOKUP, ROUTER_LOGIN } from '../../cluster/connections/router-login.ts'
import { isLeader } from '../../ha/lease/lease.ts'
import type { Ha } from '../../ha/world.ts'
import type { Job, TaskOutcome } from '../../ports/scheduler.ts'
import { failureText, queryOnce, type SqlOutcome, textColumn } from '../../postgres/connection/sql.ts'
import type { SqlSessions } from '../../postgres/connection/sql-sessions.ts'

/** The SHA-256 of the function's body in Matriarch 5.6. A function that the user has changed is left alone. */
const LEAKY_BODY = '431f279269790217fe41315628b8ae6b256bcfb1799ecc08be63ea9bac3ad200'
const LIMIT_MS = 10_000

const HAS_LOOKUP_ROLE = `SELECT FROM pg_roles WHERE rolname = '${ROUTER_LOGIN.role}'`
const IS_LEAKY = `SELECT FROM pg_proc WHERE oid = to_regprocedure('${ROUTER_LOGIN.function}(text)')
  AND encode(sha256(convert_to(prosrc, 'UTF8')), 'hex') = '${LEAKY_BODY}'`
const LEAKED_ROLES = `SELECT usename FROM pg_roles r, ${ROUTER_LOGIN.function}(r.rolname)
  WHERE ${isPrivilegedRoleSql('r.oid')} ORDER BY 1`

/** On the primary, replaces the routers' lookup function of 5.6, which returned the secrets of some privileged roles. */
export function lookupRepair(ha: Ha, sql: SqlSessions): Job {
  const failed = (outcome: Exclude<SqlOutcome, { kind: 'rows' }>): TaskOutcome => {
    ha.log.warning(`Could not check or replace ${ROUTER_LOGIN.function}: ${failureText(outcome)}`)
    return { failed: true }
  }
  const run = async (signal: AbortSignal): Promise<TaskOutcome> => {
    const role = await sql.query(HAS_LOOKUP_ROLE, [], signal)
    if (role.kind !== 'rows' || role.rows.length === 0) return { failed: role.kind !== 'rows' }
    const options = '-c synchronous_commit=local -c session_replication_role=replica'
    const keywords = { ...sql.superuserKeywords, dbname: ROUTER_LOGIN.database, options }
    const ask = (text: string): Promise<SqlOutcome> =>
      queryOnce({ connector: sql.connector, clock: ha.clock }, keywords, { sql: text, limitMs: LIMIT_MS }, signal)
    const leaky = await ask(IS_LEAKY)
    if (leaky.kind !== 'rows') return failed(leaky)
    if (leaky.rows.length === 0) return {}
    const leaked = await ask(LEAKED_ROLES)
    if (leaked.kind !== 'rows') return failed(leaked)
    const replaced = await ask(CREATE_LOOKUP)
    if (replaced.kind !== 'rows') return failed(replaced)
    ha.log.info(`Replaced ${ROUTER_LOGIN.function}, so that it returns no secret of a privileged role`)
    const roles = leaked.rows.map((row) => textColumn(row, 'usename'))
    if (roles.length > 0)
      ha.log.warning(
        `The routers no longer look up these privileged roles: ${roles.join(', ')}. ` +
          `To admit one, add the line "ROLE" "PASSWORD" to PgBouncer's auth_file`,
      )
    return {}
  }
  const mayRepair = (): boolean => isLeader(ha) && !ha.memory.settings.paused && sql.lastObserved?.inRecovery === false
  return { key: () => (mayRepair() ? 'primary' : null), run }
}
