import type { ServerAddress } from '../../cluster/partner-site.ts'
import {
  parseSiteNote,
  printSiteNote,
  SITE_SESSION,
  type SiteNote,
  siteStatement,
} from '../../cluster/site-promotion.ts'
import { joinHostPort } from '../../cluster/text/host-port.ts'
import { isObject, parseJson } from '../../cluster/text/json.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { type Instant, later } from '../../cluster/time.ts'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import { budgetOf } from '../../ports/clock.ts'
import type { SiteAnswer, SiteServers, SiteSql } from '../../ports/other-site.ts'
import { isLoginRefused, isServerError } from '../connection/connection.ts'
import { rewindUser, userKeywords } from '../connection/credentials.ts'
import { failureText, queryOnce, type SqlConnection, type SqlOutcome, textColumn } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'

const ANSWER_LIMIT_MS = 3000
/** The pause after a refused login, because each one is a line in the other server's log. */
const AFTER_REFUSAL_MS = 10_000
const NAME_MAX = 63
const REASON_MAX = 200
/** With the keepalives, the other server ends a session that a cut link has left behind. */
const OPTIONS = '-c statement_timeout=2000 -c tcp_keepalives_idle=30 -c tcp_keepalives_interval=10'
const SERVER_STATE_SQL = `SELECT pg_catalog.pg_is_in_recovery() AS in_recovery, system_identifier::text,
  pg_catalog.current_setting('cluster_name') AS cluster, pg_catalog.current_setting('server_version_num') AS version,
  CASE WHEN pg_catalog.pg_is_in_recovery()
    THEN GREATEST(pg_catalog.pg_last_wal_receive_lsn(), pg_catalog.pg_last_wal_replay_lsn())
    ELSE pg_catalog.pg_current_wal_flush_lsn() END::text AS lsn,
  pg_catalog.set_config('application_name', $1, false)
FROM pg_catalog.pg_control_system()`

interface KeptConnection {
  readonly connection: SqlConnection
  refusal: { readonly answer: SiteAnswer; readonly until: Instant } | null
}

/**
 * Asks the servers of `partner_site`, the cluster in the other data center, for their role and WAL position. It keeps its connections, because the
 * other site's agents take each new session for the activity of a client.
 */
export class OtherSiteServers implements SiteServers {
  readonly #context: Pick<Context, 'config' | 'connector' | 'clock'>
  readonly #connections = new Map<string, KeptConnection>()

  constructor(context: Pick<Context, 'config' | 'connector' | 'clock'>) {
    this.#context = context
  }

  ask(servers: readonly ServerAddress[], signal: AbortSignal, note?: SiteNote): Promise<readonly SiteAnswer[]> {
    const name = note ? printSiteNote(note) : SITE_SESSION
    const wanted = new Map(servers.map((server) => [joinHostPort(server.host, server.port), server]))
    this.close([...this.#connections.keys()].filter((address) => !wanted.has(address)))
    return Promise.all([...wanted].map(([address, server]) => this.#askOne(address, server, name, signal)))
  }

  close(addresses: readonly string[] = [...this.#connections.keys()]): void {
    for (const address of addresses) {
      this.#connections.get(address)?.connection.close()
      this.#connections.delete(address)
    }
  }

  async #askOne(address: string, server: ServerAddress, name: string, signal: AbortSignal): Promise<SiteAnswer> {
    const { clock } = this.#context
    const kept = this.#connections.get(address) ?? { connection: connect(this.#context, server), refusal: null }
    this.#connections.set(address, kept)
    if (kept.refusal && clock.now() < kept.refusal.until) return kept.refusal.answer
    const outcome = await kept.connection.query(SERVER_STATE_SQL, [name], budgetOf(clock, ANSWER_LIMIT_MS, signal))
    const answer = readSiteAnswer(address, outcome)
    const isRefused = outcome.kind === 'error' || isLoginRefused(outcome)
    kept.refusal = isRefused ? { answer, until: later(clock.now(), AFTER_REFUSAL_MS) } : null
    return answer
  }
}

function connect(
  { config, connector }: Pick<Context, 'config' | 'connector'>,
  { host, port }: ServerAddress,
): SqlConnection {
  return connector.connection(() => ({
    ...userKeywords(rewindUser(config())),
    host,
    port,
    dbname: config().postgresql.database,
    application_name: SITE_SESSION,
    options: OPTIONS,
  }))
}

/** Only a primary is believed, because the agent of a standby may have been down since before a promotion. */
const STATEMENT_SQL = `SELECT system_identifier::text,
  pg_catalog.convert_from(pg_catalog.pg_read_binary_file('patroni.dynamic.json'), 'UTF8') AS saved
FROM pg_catalog.pg_control_system() WHERE NOT pg_catalog.pg_is_in_recovery()`
/** Any client can choose its `application_name`, so only the agents' own user counts. A session that a cut link has left behind is too old. */
const NOTES_SQL = `SELECT application_name FROM pg_catalog.pg_stat_activity
WHERE usename = COALESCE($1::name, CURRENT_USER) AND application_name LIKE '${SITE_SESSION} %'
  AND COALESCE(state_change > pg_catalog.now() - interval '8 s', true) ORDER BY state_change DESC`

export function siteSql(
  context: Pick<Context, 'config' | 'connector' | 'clock'>,
  sql: Pick<SqlSessions, 'superuserKeywords'>,
): SiteSql {
  return {
    async statementOf(server, budget) {
      const connection = connect(context, server)
      const outcome = await connection.query(STATEMENT_SQL, [], budget).finally(() => connection.close())
      const row = (outcome.kind === 'rows' && outcome.rows[0]) || {}
      const [document, system] = [parseJson(textColumn(row, 'saved')), textColumn(row, 'system_identifier')]
      return isObject(document) && /^-?\d{1,20}$/.test(system) ? siteStatement(document, unsigned(system), true) : null
    },
    async notes(signal) {
      const parameters = [rewindUser(context.config()).username || null]
      const keywords = { ...sql.superuserKeywords, application_name: SITE_SESSION }
      const outcome = await queryOnce(
        context,
        keywords,
        { sql: NOTES_SQL, parameters, limitMs: ANSWER_LIMIT_MS },
        signal,
      )
      const rows = outcome.kind === 'rows' ? outcome.rows : []
      return rows.flatMap((row) => parseSiteNote(textColumn(row, 'application_name')) ?? [])
    },
  }
}

/** pg_control_system() shows as signed what pg_controldata prints as unsigned. */
const unsigned = (systemIdentifier: string): string => BigInt.asUintN(64, BigInt(systemIdentifier)).toString()

export function readSiteAnswer(address: string, outcome: SqlOutcome): SiteAnswer {
  if (outcome.kind !== 'rows') {
    const reason = inOneLine(failureText(outcome), REASON_MAX)
    // The server has also answered if this client broke off the login over TLS or a password. Such a failure has no SQLSTATE.
    const hasAnswered = isServerError(outcome) || /certificate|SSL|password/i.test(reason)
    return { address, kind: hasAnswered ? 'refused' : 'silent', reason }
  }
  const row = outcome.rows[0] ?? {}
  const [systemIdentifier, version] = [textColumn(row, 'system_identifier'), textColumn(row, 'version')]
  const [lsn, inRecovery] = [parseLsn(row['lsn']), row['in_recovery']]
  if (
    lsn === null ||
    typeof inRecovery !== 'boolean' ||
    !/^-?\d{1,20}$/.test(systemIdentifier) ||
    !/^\d{5,7}$/.test(version)
  )
    return { address, kind: 'refused', reason: 'its answer cannot be understood' }
  return {
    address,
    kind: inRecovery ? 'standby' : 'primary',
    cluster: inOneLine(textColumn(row, 'cluster'), NAME_MAX) || null,
    systemIdentifier: unsigned(systemIdentifier),
    major: Math.floor(Number(version) / 10_000),
    lsn,
  }
}
