// The part of the check before a major upgrade that restores the cluster's schema into a temporary server of the new version. It finds incompatible
// objects while the cluster still runs, rather than in the middle of pg_upgrade.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { sessionOptions } from '../../cluster/connections/session-settings.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { writeFile } from '../../files/write.ts'
import { withSocketFolder } from '../../pg-tools/copy.ts'
import { printSettings } from '../../pg-tools/recovery-settings.ts'
import { runTool, type ToolOutcome } from '../../pg-tools/tool.ts'
import { type PrivateServer, withPrivateServer } from '../copy/private-server.ts'
import type { SchemaTrial, TrialError } from '../core/facts.ts'
import { type Login, loginArguments, loginEnvironment, quotedConninfo } from '../login.ts'
import { ICU_VERSION, OWN_PREFIX } from './inspect.ts'
import { forTemporaryServer, type Settings } from './server-settings.ts'
import type { Installation } from './target.ts'

const STEP_LIMIT_MS = 600_000
/** Matches the line with the error. The last line would not do, because PostgreSQL's programs print a hint after their error. */
const REASON_AT = /\b(?:ERROR|FATAL)\b|: error: /
/** These errors may be due to the folder of the trial restore itself, and do not show that the upgrade would fail. */
const ENVIRONMENT_ERROR = /No space left|quota exceeded|Read-only file system|could not create directory/
const ERRORS_MAX = 5
const MESSAGE_MAX = 200
const PORT = '5432'
const TRIAL_USER = `${OWN_PREFIX}_trial`
const INITDB_OPTIONS = ['-U', TRIAL_USER, '-A', 'trust', '-N', '-E', 'UTF8', '--locale=C']
const BINARY_UPGRADE_MODE = '-b'
/**
 * The settings of the dump's session on the running cluster. `major: 0` stands for an unknown version, for which `event_triggers` cannot be turned
 * off. The role `replica` keeps event triggers from firing instead.
 */
const DUMP_SESSION = sessionOptions({ major: 0, isSuperuser: true }, { session_replication_role: 'replica' })
const DUMP_OPTIONS = [
  '--schema-only',
  '--binary-upgrade',
  '--quote-all-identifiers',
  '--lock-wait-timeout=5000',
  '--no-tablespaces',
  '--no-publications',
  '--no-subscriptions',
]

export interface TrialOptions {
  /** The libraries that the cluster preloads. Some extensions cannot be loaded later. */
  readonly libraries?: Settings
  /** The folder for the data of the empty server. The default is a temporary folder. */
  readonly workDir?: string
}

/**
 * Restores the schema of all databases, without any row, into an empty server of the new version. That finds problems which no fixed list
 * covers, such as removed functions or options that the new release does not have yet. It needs no more disk space than an empty server.
 *
 * The dump and the server use the binary upgrade mode of pg_upgrade. A plain dump would install the newest version of each extension in place
 * of the objects that the cluster has. It would then find errors that pg_upgrade does not meet, and miss others.
 */
export async function trySchema(
  source: Login,
  databases: readonly string[],
  { binDir }: Installation,
  signal: AbortSignal,
  { libraries = {}, workDir }: TrialOptions = {},
): Promise<SchemaTrial> {
  if (process.geteuid?.() === 0)
    return { kind: 'impossible', reason: 'PostgreSQL does not run as root. Run this as the user of the server' }
  return withSocketFolder(async (socketDir) => {
    const dataDir = join(workDir ?? socketDir, 'trial')
    const place = { binDir, dataDir, socketDir, port: PORT, logFile: join(socketDir, 'log') }
    const server = new TrialServer(source, place, signal)
    const initialized = await server.run('initdb', '-D', dataDir, ...INITDB_OPTIONS)
    if (initialized.kind === 'failed') {
      const { reason, wasStopped } = initialized
      return wasStopped || ENVIRONMENT_ERROR.test(reason)
        ? impossible(reason)
        : { kind: 'impossible', reason, isInitdbBroken: true }
    }
    const settings = { ...(await forTemporaryServer(libraries, place, signal)), fsync: 'off', shared_buffers: '32MB' }
    await writeFile(join(dataDir, 'postgresql.auto.conf'), printSettings(settings))
    const withRoles = await server.whileRunning('', () => server.restoreRoles())
    const trial =
      withRoles.kind === 'tried'
        ? await server.whileRunning(BINARY_UPGRADE_MODE, () => server.restoreDatabases(databases, withRoles.icuVersion))
        : withRoles
    await rm(dataDir, { recursive: true, force: true })
    return trial
  })
}

/** The empty server of the new version, and the restores into it. */
class TrialServer {
  readonly #source: Login
  readonly #place: PrivateServer
  readonly #signal: AbortSignal
  readonly #login: readonly string[]

  constructor(source: Login, place: PrivateServer, signal: AbortSignal) {
    this.#source = source
    this.#place = place
    this.#signal = signal
    this.#login = loginArguments({ host: place.socketDir, port: place.port, user: TRIAL_USER })
  }

  run(program: string, ...args: readonly string[]): Promise<ToolOutcome> {
    const options = { limitMs: STEP_LIMIT_MS, signal: this.#signal, env: { LC_ALL: 'C' }, reasonAt: REASON_AT }
    return runTool([join(this.#place.binDir, program), ...args], options)
  }

  async whileRunning(flags: string, work: () => Promise<SchemaTrial>): Promise<SchemaTrial> {
    let trial = impossible('cancelled')
    const keepResult = async (): Promise<void> => {
      trial = await work()
    }
    const startFailure = await withPrivateServer(this.#place, this.#signal, keepResult, flags)
    return startFailure === null ? trial : impossible(startFailure)
  }

  /** The schema names the roles. Errors in the roles themselves say nothing about the upgrade, and are ignored. */
  async restoreRoles(): Promise<SchemaTrial> {
    const restored = await this.#dumpAndRestore('pg_dumpall', ['--roles-only', '--no-role-passwords'], 'postgres')
    if (restored.kind === 'failed') return impossible(restored.reason)
    const icu = await this.run('psql', '-XAt', ...this.#login, '-d', 'postgres', '-c', ICU_VERSION)
    return { kind: 'tried', errors: [], icuVersion: (icu.kind === 'done' && icu.output.trim()) || null }
  }

  async restoreDatabases(databases: readonly string[], icuVersion: string | null): Promise<SchemaTrial> {
    const errors: TrialError[] = []
    for (const database of databases) {
      await this.run('createdb', ...this.#login, 'trial')
      // The dump keeps the owners (no `--no-owner`), because an index expression runs with the privileges of its table's owner. A bare name of a
      // database could be mistaken for a connection string.
      const options = [...DUMP_OPTIONS, '-d', quotedConninfo({ dbname: database })]
      const restored = await this.#dumpAndRestore('pg_dump', options, 'trial')
      if (restored.kind === 'failed') return impossible(`${database}: ${restored.reason}`)
      errors.push(...messagesIn(restored.output).map((message) => ({ database, message })))
      const dropped = await this.run('dropdb', ...this.#login, 'trial')
      if (dropped.kind === 'failed') return impossible(dropped.reason)
    }
    return { kind: 'tried', errors, icuVersion }
  }

  /** Dumps from the running cluster, and restores that dump here. SQL errors of the restore are part of its output, and no failure. */
  async #dumpAndRestore(program: string, args: readonly string[], into: string): Promise<ToolOutcome> {
    const { binDir, socketDir } = this.#place
    const options = { limitMs: STEP_LIMIT_MS, signal: this.#signal }
    const file = join(socketDir, 'definitions.sql')
    const dump = [join(binDir, program), ...loginArguments(this.#source), ...args, '-f', file]
    const dumped = await runTool(dump, {
      ...options,
      env: { ...loginEnvironment(this.#source), PGOPTIONS: DUMP_SESSION },
    })
    if (dumped.kind === 'failed') return dumped
    const psql = [join(binDir, 'psql'), '-Xq', '-o', '/dev/null', ...this.#login, '-d', into, '-f', file]
    // psql goes on after an error and prints it on stderr. That is redirected, because only stdout is kept.
    const restored = await runTool(['sh', '-c', 'exec "$0" "$@" 2>&1', ...psql], options)
    await rm(file, { force: true })
    return restored
  }
}

function impossible(reason: string): SchemaTrial {
  return { kind: 'impossible', reason }
}

/** Keeps only the first errors, because one error often causes the following ones. */
function messagesIn(output: string): readonly string[] {
  const messages = output.split('\n').flatMap((line) => /\bERROR: {2}(.*)/.exec(line)?.[1] ?? [])
  return [...new Set(messages)].slice(0, ERRORS_MAX).map((message) => inOneLine(message, MESSAGE_MAX))
}
