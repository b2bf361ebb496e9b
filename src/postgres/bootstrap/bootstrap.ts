import type { Member } from '../../cluster/keys/member.ts'
import { type JsonObject } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { foundingConfig } from '../../config/replication-choice.ts'
import type { Config } from '../../config/types.ts'
import { markNewCluster } from '../../pg-tools/copy-mark.ts'
import { budgetOf } from '../../ports/clock.ts'
import type { Bootstrap } from '../../ports/postgres-data.ts'
import type { ServerConfiguration } from '../../ports/postgres-settings.ts'
import { ownAddresses } from '../../system/own-addresses.ts'
import type { Configuration } from '../configuration/configuration.ts'
import type { ConfigurationFiles } from '../configuration/configuration-files.ts'
import { printConninfo, withoutSecrets } from '../connection/conninfo.ts'
import { failureText, type SqlConnection, type SqlOutcome, textColumn } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import { syncData } from '../data-change/sync-data.ts'
import { errorText } from '../files.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import { withUnfinishedMarker } from '../marked-data.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import type { StartGuard } from '../rewind/start-guard.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import { commandWords } from '../tools/shell-words.ts'
import { setUpCitus } from './citus.ts'
import { customArguments, customBootstrapOf, customMethod } from './custom.ts'
import { runInitdb } from './initdb.ts'
import { bootstrapRefusal } from './refusal.ts'
import { type PasswordEncoder, type RoleStatements, replicaUserStatements, superuserStatements } from './roles.ts'
import { isHashed, knownSecret, md5Secret, scramSecret } from './scram.ts'

interface BootstrapParts extends Context {
  readonly server: WatchedServer
  /** Keeps the marker that says that the new database still lacks its roles. */
  readonly guard: Pick<StartGuard, 'bootstrap'>
  readonly sql: SqlSessions
  readonly lifecycle: Lifecycle
  readonly files: ConfigurationFiles
  readonly configuration: Configuration
}

const ROLE_LIMIT_MS = 60_000
/**
 * The sessions of the user's `post_bootstrap` script get only these two settings from the agent, and otherwise keep their defaults, as with Patroni.
 */
const SCRIPT_OPTIONS = '-c synchronous_commit=local -c statement_timeout=0'

/**
 * Makes the first database of a new cluster. `create` runs initdb or a custom bootstrap script, and starts the server. `finish` creates the roles and
 * runs `post_bootstrap`. Until then the data carry a marker of unfinished work, so that no later agent takes them for a complete database.
 */
export class ClusterBootstrap implements Bootstrap {
  readonly #parts: BootstrapParts
  #isCustom = false

  constructor(parts: BootstrapParts) {
    this.#parts = parts
  }

  isConfigured(): boolean {
    return this.#parts.config().bootstrap !== null
  }

  listedMembers(): readonly string[] | null {
    return this.#parts.config().bootstrap?.members ?? null
  }

  foundingConfig(dynamic: JsonObject, members: readonly Member[]): JsonObject {
    return foundingConfig(
      this.#parts.config(),
      dynamic,
      members.map(({ data }) => data),
    )
  }

  refusal(isStandbyCluster: boolean): string | null {
    return bootstrapRefusal(this.#parts.config(), isStandbyCluster)
  }

  async create(signal: AbortSignal): Promise<boolean> {
    const { files, lifecycle } = this.#parts
    const config = this.#parts.config()
    const method = customMethod(config)
    this.#isCustom = method !== null
    const make = (): Promise<boolean> =>
      method ? this.#makeByScript(method, config, signal) : this.#makeByInitdb(config, signal)
    if (!(await this.#createUnderMarker(make))) return false
    await files.appendBootstrapHba(config.bootstrap?.pgHba ?? [])
    await files.backupConfiguration()
    if (method) files.beginCustomBootstrap(customBootstrapOf(method))
    // initdb's parameters become the last good ones, so that the first start has something to fall back to.
    else await files.lastGood.recordInitdb(signal)
    const start = { timeoutMs: null, callback: false, customBootstrap: this.#isCustom }
    return (await lifecycle.start(start, signal)) !== 'failed'
  }

  async finish(signal: AbortSignal): Promise<boolean> {
    return (await this.#setUpRolesAndFinish(signal)) && this.#parts.guard.bootstrap.endSetup()
  }

  abandon(): Promise<void> {
    return this.#parts.guard.bootstrap.abandon(this.#parts.server.isAlive())
  }

  /**
   * On request, gives the superuser of a running database the configured password, as a bootstrap does. The other roles are left alone: this member's
   * configuration may be older than their passwords, and whoever can log in as the superuser can set them.
   * @returns what went wrong
   */
  async setSuperuserPassword(signal: AbortSignal): Promise<string | null> {
    const sql = this.#connectForRoles()
    try {
      const superuser = await superuserStatements(this.#parts.config(), await this.#passwordEncoder(sql, signal))
      if (superuser === null) return 'postgresql.authentication.superuser has no username or no password'
      const failure = await this.#ensureRole(sql, superuser, signal)
      if (failure === null) this.#parts.log.info(`On request, ${superuser.role} has been given the configured password`)
      return failure
    } finally {
      sql.close()
    }
  }

  #connectForRoles(): SqlConnection {
    const { connector, sql } = this.#parts
    // A restored database has no standby yet that could confirm a commit, and may have event triggers on GRANT, which must not fire.
    const options = '-c synchronous_commit=local -c session_replication_role=replica'
    return connector.connection({ ...sql.superuserKeywords, options })
  }

  async #setUpRolesAndFinish(signal: AbortSignal): Promise<boolean> {
    const { configuration, lifecycle } = this.#parts
    const config = this.#parts.config()
    const sql = this.#connectForRoles()
    try {
      const secret = await this.#passwordEncoder(sql, signal)
      const superuser = await superuserStatements(config, secret)
      if (superuser && (await this.#ensureRole(sql, superuser, signal)) !== null) return false
      if (!(await this.#runPostBootstrap(config, signal))) return false
      for (const role of await replicaUserStatements(config, secret))
        if ((await this.#ensureRole(sql, role, signal)) !== null) return false
    } finally {
      sql.close()
    }
    if (!this.#isCustom) return setUpCitus(this.#parts, signal)
    this.#isCustom = false
    // After a custom bootstrap the cluster's own configuration is applied by a reload, or else by a restart.
    if (await configuration.applyAfterBootstrap(signal)) return true
    return (await lifecycle.restart({ timeoutMs: null, callback: false }, signal)) !== 'failed'
  }

  /** Creates the data under the bootstrap marker, so that after a kill the next agent recognizes them as unfinished. */
  async #createUnderMarker(make: () => Promise<boolean>): Promise<boolean> {
    const { guard, log } = this.#parts
    try {
      if (!(await withUnfinishedMarker(this.#parts, { kind: 'copy', by: 'bootstrap' }, make))) return false
      await syncData(this.#parts)
      // The data are complete now, and the marker is changed to say that only their setup (the roles and `post_bootstrap`) is missing.
      await guard.bootstrap.beginSetup(!this.#isCustom)
      return true
    } catch (error) {
      log.error(errorText(error))
      return false
    }
  }

  async #makeByInitdb(config: Config, signal: AbortSignal): Promise<boolean> {
    const { commands, log, problems, server } = this.#parts
    server.setState('initializing new cluster')
    const failure = await runInitdb(config, commands, log, signal)
    if (failure === null) {
      // This writes a file of its own, apart from the marker of unfinished work. With WAL-G it keeps the new cluster from archiving until its
      // repository lists the cluster as a writer.
      await markNewCluster(config.postgresql.dataDir, 'initdb', config.postgresql.parameters)
      return true
    }
    server.setState('initdb failed')
    if (!signal.aborted) problems.report('cannot_start', { case: 'initdb_failed', error: failure })
    return false
  }

  async #makeByScript(method: JsonObject, config: Config, signal: AbortSignal): Promise<boolean> {
    const { commands, files, log, server } = this.#parts
    if (method['command'] === undefined) {
      const remedy = 'Add it, or set bootstrap.method: initdb for an empty database'
      log.error(`No cluster is created, because bootstrap.${config.bootstrap?.method}.command is missing. ${remedy}`)
      server.setState('custom bootstrap failed')
      return false
    }
    server.setState('running custom bootstrap script')
    const words = commandWords('Custom bootstrap script', textForm(method['command']), log)
    const argv = words && [...words, ...customArguments(method, config)]
    log.info(`Creating the cluster with the configured bootstrap command: ${argv?.join(' ') ?? ''}`)
    const result = argv && (await commands.run(argv, { inheritOutput: true, signal }))
    if (result?.code !== 0) {
      const reason =
        result?.failure === 'not-started'
          ? `${argv?.[0]} cannot be run (${result.stderr}). Check that it is executable and on the agent's PATH`
          : (result?.failure ?? `exit code ${result?.code ?? 'unknown'}`)
      log.error(`Custom bootstrap script failed: ${reason}`)
      server.setState('custom bootstrap failed')
      return false
    }
    await files.repairFilesAfterCopy()
    await files.writeBootstrapRecovery(customBootstrapOf(method))
    return true
  }

  #run(sql: SqlConnection, statement: string, signal: AbortSignal): Promise<SqlOutcome> {
    return sql.query(statement, [], budgetOf(this.#parts.clock, ROLE_LIMIT_MS, signal))
  }

  /** The log never shows the statement, because it contains a password. @returns why a statement has failed */
  async #ensureRole(sql: SqlConnection, wanted: RoleStatements, signal: AbortSignal): Promise<string | null> {
    for (const statement of wanted.statements) {
      const outcome = await this.#run(sql, statement, signal)
      if (outcome.kind === 'rows') continue
      const why = `${failureText(outcome)}${outcome.kind === 'error' ? ` (${outcome.sqlState})` : ''}`
      this.#parts.log.error(`Failed to create or alter role ${wanted.role}: ${why}`)
      return why
    }
    return null
  }

  /**
   * The agent hashes the passwords itself, so that no statement contains them in clear. A stored verifier that matches the
   * password is reused, because a PgBouncer may know only that verifier.
   */
  async #passwordEncoder(sql: SqlConnection, signal: AbortSignal): Promise<PasswordEncoder> {
    const question = `SELECT pg_catalog.current_setting('password_encryption') AS encryption`
    const outcome = await this.#run(sql, question, signal)
    if (outcome.kind === 'rows' && outcome.rows[0]?.['encryption'] === 'md5')
      return (password, role) => Promise.resolve(isHashed(password) ? password : md5Secret(role, password))
    const known = await this.#run(
      sql,
      "SELECT rolpassword AS secret FROM pg_authid WHERE rolpassword ~ '^SCRAM'",
      signal,
    )
    const secrets = known.kind === 'rows' ? known.rows.map((row) => textColumn(row, 'secret')) : []
    return async (password) => (await knownSecret(password, secrets)) ?? scramSecret(password)
  }

  async #runPostBootstrap(config: Config, signal: AbortSignal): Promise<boolean> {
    const { commands, files, log, passwordFile, sql } = this.#parts
    const command = config.bootstrap?.postBootstrap
    if (!command) return true
    const keywords = sql.superuserKeywords
    const words = commandWords('post_bootstrap', command, log)
    if (!words) return false
    const argv = [...words, printConninfo(withoutSecrets(keywords), files.majorVersion)]
    const withHost = { ...keywords, host: keywords['host'] || 'localhost' }
    const script = passwordFile.withTemporaryFile(withHost, (env) =>
      commands.run(argv, { env: { PGOPTIONS: SCRIPT_OPTIONS, ...env }, inheritOutput: true, signal }),
    )
    // Commits in a new cluster wait until it has the leader lock. If a commit of the script waits in spite of PGOPTIONS, the agent releases it.
    const { code, failure, stderr } = await releasingLocalCommits(this.#parts, script, signal)
    if (code === null)
      log.error(
        `The bootstrap fails, because its post_bootstrap script ${command} did not run to its end: ${failure ?? stderr}`,
      )
    else if (code !== 0)
      log.error(`The bootstrap fails, because its post_bootstrap script ${command} exited with ${code}`)
    return code === 0
  }
}

const POLL_MS = 250
const WAITING_COMMITS_SQL = `SELECT pid FROM pg_catalog.pg_stat_activity WHERE wait_event = 'SyncRep'
  AND (client_addr IS NULL OR client_addr = ANY($1::pg_catalog.inet[]) OR pg_catalog.now() - query_start > '30 s')`

interface Parts extends Pick<Context, 'clock' | 'log'> {
  readonly sql: SqlSessions
  readonly configuration: ServerConfiguration
}

/**
 * Awaits the `post_bootstrap` script, and keeps its commits from hanging. Commits in a new cluster wait until it has the leader lock. PGOPTIONS
 * exempts those of the script, but `sudo` or a JDBC driver ignores that variable, and the script would never end. So as soon as a commit from
 * this host waits, the agent clears `synchronous_standby_names` for all sessions. A script in a container connects from another address, so after
 * 30 s a waiting commit from any address has the same effect.
 */
async function releasingLocalCommits<T>(
  { clock, log, sql, configuration }: Parts,
  script: Promise<T>,
  signal: AbortSignal,
): Promise<T> {
  const ended = new AbortController()
  const release = async (): Promise<void> => {
    const localAddresses = ownAddresses()
    while (!ended.signal.aborted) {
      if ((await sql.rows(WAITING_COMMITS_SQL, [localAddresses], signal))?.length) {
        log.info('post_bootstrap may be waiting for a commit, so commits no longer wait for the leader lock')
        return configuration.setSynchronousStandbyNames(null, signal)
      }
      await clock.sleep(POLL_MS, ended.signal)
    }
  }
  const [result] = await Promise.all([script.finally(() => ended.abort()), release()])
  return result
}
