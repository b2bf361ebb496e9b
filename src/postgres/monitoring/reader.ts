import { sessionOptions } from '../../cluster/connections/session-settings.ts'
import type { Config } from '../../config/types.ts'
import { budgetOf, type Clock } from '../../ports/clock.ts'
import type { ServerReader } from '../../ports/observer.ts'
import { firstStartFaults } from '../configuration/edits/first-start.ts'
import { sqlConnector } from '../connection/connection.ts'
import { userKeywords } from '../connection/credentials.ts'
import { configuredListening, localAddress } from '../connection/local-address.ts'
import type { SqlOutcome } from '../connection/sql.ts'
import { failureText, queryOnce, type SqlConnector } from '../connection/sql.ts'
import { CommitSettingsReader, commitSettingsQuery } from '../sessions/commit-settings.ts'
import { observationQuery, readObservation } from '../sessions/observation.ts'
import { readSessions, SESSIONS } from '../sessions/session-list.ts'
import { checkServer } from './checkup.ts'
import { latentFaults } from './latent-faults.ts'

const LIMIT_MS = 2500
/**
 * A substitute for `pg_file_settings`, which `pg_monitor` may not read. It suffices because these sessions override none of the settings that
 * they ask for.
 */
const FILE_SETTINGS = `(SELECT * FROM pg_catalog.pg_settings WHERE source = 'configuration file')`

/**
 * Returns the session options that the agent would use as a superuser on PostgreSQL 11. They are reused here because any role may set them, and they
 * do not hide the server's `synchronous_commit`.
 */
function optionsFor(timeoutMs: number): string {
  const target = { major: 11, isSuperuser: true, inherits: ['default_transaction_read_only', 'DateStyle'] }
  return sessionOptions(target, { statement_timeout: String(timeoutMs) })
}

/**
 * Reads a server that no agent of Matriarch manages, for `matriarch observe` and for the checks before a migration from Patroni. It runs only the
 * agent's monitoring queries, and needs no more than `pg_monitor`.
 */
export function serverReader(config: () => Config, clock: Clock): ServerReader {
  const plain = sqlConnector(clock)
  const keywords = (): Readonly<Record<string, string>> => ({
    ...userKeywords(config().postgresql.superuser),
    ...localAddress(config(), configuredListening(config()), null).superuser,
    dbname: config().postgresql.database,
    application_name: 'Matriarch observer',
    options: optionsFor(2000),
  })
  const mainConnection = plain.connection(keywords)
  // The checkup's own session options are replaced, because they set a parameter that only a superuser may set.
  const connector: SqlConnector = {
    connection: (given) =>
      plain.connection({ ...(typeof given === 'function' ? given() : given), options: optionsFor(10_000) }),
  }
  const ask = (sql: string, signal: AbortSignal): Promise<SqlOutcome> =>
    mainConnection.query(sql, [], budgetOf(clock, LIMIT_MS, signal))
  return {
    async connect(signal) {
      const failure = await mainConnection.open(budgetOf(clock, LIMIT_MS, signal))
      if (failure === null) return null
      return { reason: failureText(failure), isDown: failure.kind === 'unreachable' && failure.noListener === true }
    },
    async observeNow(signal) {
      const [at, budget] = [clock.now(), budgetOf(clock, LIMIT_MS, signal)]
      const outcome =
        (await mainConnection.open(budget)) ??
        (await mainConnection.query(observationQuery(mainConnection.serverVersion), [], budget))
      if (outcome.kind !== 'rows') return { kind: 'unreachable', reason: failureText(outcome) }
      // The last argument has the numbers of sessions and transactions that are the agent's own.
      const observation = readObservation(outcome.rows[0] ?? {}, at, { sessions: 0, transactions: 0 })
      return observation
        ? { kind: 'observed', observation }
        : { kind: 'unreachable', reason: 'the answer of the server cannot be understood' }
    },
    async commitSettings(signal) {
      const outcome = await ask(commitSettingsQuery(FILE_SETTINGS), signal)
      return outcome.kind === 'rows' ? new CommitSettingsReader().read(outcome.rows[0]) : null
    },
    async sessions(signal) {
      const outcome = await queryOnce(
        { connector: plain, clock },
        keywords(),
        { sql: SESSIONS, limitMs: LIMIT_MS },
        signal,
      )
      return outcome.kind === 'rows' ? readSessions(outcome.rows) : null
    },
    async checkup(signal) {
      const outcome = await checkServer({ connector, superuserKeywords: keywords() }, clock, signal)
      return typeof outcome === 'string' ? outcome : outcome.found
    },
    async latentFaults(settings, signal) {
      const faults = await latentFaults(config(), (sql) => ask(sql, signal))
      return [...(await firstStartFaults(config(), settings)), ...faults]
    },
    close: () => mainConnection.close(),
  }
}
