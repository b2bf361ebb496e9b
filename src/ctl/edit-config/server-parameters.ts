import { errorText } from '../../cluster/text/error-text.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { resultWithin } from '../poll.ts'
import type { Session } from '../session.ts'
import { leaderServer } from '../upgrade/leader-server.ts'
import type { ServerParameter } from './config-findings.ts'

/** The wait is short, because the change may be the remedy for a leader that hangs. */
const ANSWER_MS = 5000

/**
 * Asks the leader's PostgreSQL which parameters it has, because minor releases and custom builds add some that no built-in list can know.
 * @returns those of `names` that the server has; none, with a warning, if it cannot be asked
 */
export async function parametersOfLeader(
  session: Session,
  cluster: string,
  group: Group,
  names: readonly string[],
): Promise<readonly ServerParameter[]> {
  // Every parameter name matches this pattern, and such names need no escaping in SQL.
  const possible = names.filter((name) => /^\w+$/.test(name))
  if (possible.length === 0) return []
  try {
    return await ask(session, cluster, group, possible)
  } catch (error) {
    session.log.warning(`The leader could not be asked whether it has ${possible.join(', ')}: ${errorText(error)}`)
    return []
  }
}

async function ask(
  session: Session,
  cluster: string,
  group: Group,
  names: readonly string[],
): Promise<ServerParameter[]> {
  // `current_setting` decides whether a parameter exists, because pg_settings hides some parameters.
  const sql = `SELECT n, (SELECT context FROM pg_catalog.pg_settings WHERE pg_catalog.lower(name) = pg_catalog.lower(n))
    FROM pg_catalog.unnest(ARRAY['${names.join("', '")}']) n WHERE pg_catalog.current_setting(n, true) IS NOT NULL`
  const server = leaderServer(session, cluster, group)
  const rows = await resultWithin(session, ANSWER_MS, () => server.rows('postgres', sql)).finally(() => server.close())
  if (rows === null) throw new CtlError(`no answer within ${ANSWER_MS / 1000} s`)
  return rows.flatMap(([name, context]) => (name ? [{ name, isReadOnly: context === 'internal' }] : []))
}
