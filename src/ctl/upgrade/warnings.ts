/** Warns of what a major upgrade by logical replication does not carry to the other cluster, so that the user can set it up there. */

import { DISCARDS_WAL } from '../../cluster/wal/archiving.ts'
import { notCarriedOver, type Setup } from '../../upgrade/core/left-behind.ts'
import type { UpgradeRecord } from '../../upgrade/core/record.ts'
import { USER_SCHEMA } from '../../upgrade/following/definitions.ts'
import { MAINTENANCE_DATABASE, queryValue, type Server, ServerRefused } from '../../upgrade/server.ts'
import { readGroup } from '../dcs/reading.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'
import { type LeaderServer, leaderServer } from './leader-server.ts'

const NAMES_MAX = 10

/** Warns of backups, slots and settings that the old cluster has and the new one lacks. The old cluster's servers need not be running. */
export async function warnOfSetup(session: Session, scope: string, { peer }: UpgradeRecord): Promise<void> {
  const { config, log } = session
  const [old, next] = [await setupOf(session, scope), await setupOf(session, peer)]
  for (const warning of notCarriedOver(old, next, config.scope === scope ? config.document : {})) log.warning(warning)
}

/** Reads how a cluster is set up. `server` is `null` if its leader cannot be queried. */
async function setupOf(session: Session, scope: string): Promise<Setup> {
  const group = await readGroup(session, scope)
  const ask = async (): Promise<Setup['server']> => leaderServer(session, scope, group).closeAfter(serverSetup)
  const server = await ask().catch((error: unknown) => {
    if (error instanceof ServerRefused || error instanceof CtlError) return null
    throw error
  })
  return { scope, dynamic: group.view.config?.document ?? {}, hasBackups: Boolean(group.settings.backup), server }
}

async function serverSetup(server: Server): Promise<Setup['server']> {
  const archivesWal = `SELECT 1 WHERE current_setting('archive_mode') <> 'off' AND NOT ${DISCARDS_WAL}`
  const archiving = await server.rows(MAINTENANCE_DATABASE, archivesWal)
  const rows = await server.rows(MAINTENANCE_DATABASE, 'SELECT lower(name), sourcefile FROM pg_file_settings')
  return {
    archives: archiving.length > 0,
    parameters: rows.map(([name]) => String(name)),
    byAlterSystem: rows.filter(([, file]) => file?.endsWith('postgresql.auto.conf')).map(([name]) => String(name)),
  }
}

/** Warns of pg_cron jobs whose `cron.job.nodeport` is still the port of `source`, the cluster that clients leave. */
export async function warnOfJobs(
  { log }: Pick<Session, 'log'>,
  source: LeaderServer,
  next: LeaderServer,
): Promise<void> {
  const [from, to] = [Number(source.login.port), Number(next.login.port)]
  // With background workers, pg_cron opens no connections, so the port does not matter.
  const sql = `SELECT current_setting('cron.database_name', true) WHERE current_setting('cron.use_background_workers', true) = 'off'`
  const database = await queryValue(source, sql)
  if (!database || from === to) return
  // An error is ignored, because pg_cron's library can be loaded although the extension or its database does not exist.
  const jobs = await source
    .rows(database, `SELECT jobid FROM cron.job WHERE nodeport = ${from} LIMIT 1`)
    .catch(() => [])
  if (jobs.length > 0)
    log.warning(
      `${database}: pg_cron jobs connect to the cluster that clients leave. After the cutover: UPDATE cron.job SET nodeport = ${to} WHERE nodeport = ${from}`,
    )
}

/** Warns of materialized views and unlogged tables, which are not replicated. @param source the cluster that clients leave */
export async function warnOfContents(
  { log }: Pick<Session, 'log'>,
  source: Server,
  { slots }: UpgradeRecord,
): Promise<void> {
  const sql = `SELECT relkind, count(*), array_to_string((array_agg(class.oid::regclass ORDER BY relname))[:${NAMES_MAX}], ', ')
    FROM pg_class AS class JOIN pg_namespace AS schema ON schema.oid = relnamespace
    WHERE (relkind = 'm' OR relkind = 'r' AND relpersistence = 'u') AND ${USER_SCHEMA} GROUP BY 1`
  for (const database of Object.keys(slots))
    for (const [kind, count, names] of await source.rows(database, sql)) {
      const what =
        kind === 'm'
          ? 'Materialized views are not replicated. Refresh'
          : 'Unlogged tables are not replicated. Empty or refill'
      log.warning(
        `${database}: ${what} ${names}${Number(count) > NAMES_MAX ? ` and ${Number(count) - NAMES_MAX} more` : ''}`,
      )
    }
}
