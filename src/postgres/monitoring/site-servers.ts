import type { ServerAddress } from '../../cluster/partner-site.ts'
import { joinHostPort } from '../../cluster/text/host-port.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { type Instant, later } from '../../cluster/time.ts'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import { budgetOf } from '../../ports/clock.ts'
import type { SiteAnswer, SiteServers } from '../../ports/other-site.ts'
import { isLoginRefused, isServerError } from '../connection/connection.ts'
import { rewindUser, userKeywords } from '../connection/credentials.ts'
import { failureText, type SqlConnection, type SqlOutcome, textColumn } from '../connection/sql.ts'
import type { Context } from '../context.ts'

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
    ELSE pg_catalog.pg_current_wal_flush_lsn() END::text AS lsn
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

  ask(servers: readonly ServerAddress[], signal: AbortSignal): Promise<readonly SiteAnswer[]> {
    const wanted = new Map(servers.map((server) => [joinHostPort(server.host, server.port), server]))
    this.close([...this.#connections.keys()].filter((address) => !wanted.has(address)))
    return Promise.all([...wanted].map(([address, server]) => this.#askOne(address, server, signal)))
  }

  close(addresses: readonly string[] = [...this.#connections.keys()]): void {
    for (const address of addresses) {
      this.#connections.get(address)?.connection.close()
      this.#connections.delete(address)
    }
  }

  async #askOne(address: string, server: ServerAddress, signal: AbortSignal): Promise<SiteAnswer> {
    const { clock } = this.#context
    const kept = this.#connections.get(address) ?? { connection: this.#connect(server), refusal: null }
    this.#connections.set(address, kept)
    if (kept.refusal && clock.now() < kept.refusal.until) return kept.refusal.answer
    const outcome = await kept.connection.query(SERVER_STATE_SQL, [], budgetOf(clock, ANSWER_LIMIT_MS, signal))
    const answer = readSiteAnswer(address, outcome)
    const isRefused = outcome.kind === 'error' || isLoginRefused(outcome)
    kept.refusal = isRefused ? { answer, until: later(clock.now(), AFTER_REFUSAL_MS) } : null
    return answer
  }

  #connect({ host, port }: ServerAddress): SqlConnection {
    const { config, connector } = this.#context
    return connector.connection(() => ({
      ...userKeywords(rewindUser(config())),
      host,
      port,
      dbname: config().postgresql.database,
      // No release of the agent counts a session as a client if its application_name begins with "Patroni".
      application_name: 'Patroni other site',
      options: OPTIONS,
    }))
  }
}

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
    // pg_control_system() shows as signed what pg_controldata prints as unsigned.
    systemIdentifier: BigInt.asUintN(64, BigInt(systemIdentifier)).toString(),
    major: Math.floor(Number(version) / 10_000),
    lsn,
  }
}
