// The part of the check before a major upgrade that restores the cluster's schema into a temporary server of the new version. It finds incompatible
// objects while the cluster still runs, rather than in the middle of pg_upgrade.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { securityVariables } from '../../cluster/connections/libpq-security.ts'
import { sessionOptions } from '../../cluster/connections/session-settings.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { writeFile } from '../../files/write.ts'
import { withSocketFolder } from '../../pg-tools/copy.ts'
import { printSettings } from '../../pg-tools/recovery-settings.ts'
import { runTool, type ToolOutcome } from '../../pg-tools/tool.ts'
import { withPrivateServer } from '../copy/private-server.ts'
import type { SchemaTrial } from '../core/facts.ts'
import { ICU_VERSION, OWN_PREFIX } from './inspect.ts'
import { forTemporaryServer, type Settings } from './server-settings.ts'
import type { Installation } from './target.ts'

/** How PostgreSQL's client programs connect to the running cluster. */
export interface Login {
  readonly host: string
  readonly port: string
  readonly user: string
  /** If it is `null`, libpq finds the password by itself. */
  readonly password: string | null
  /** libpq's keywords for TLS and authentication. */
  readonly security?: Readonly<Record<string, string>>
}

const STEP_LIMIT_MS = 600_000
/** Matches the line with the error. The last line would not do, because PostgreSQL's programs print a hint after their error. */
const REASON_AT = /\b(?:ERROR|FATAL)\b|: error: /
/** These errors may be due to the folder or the time limit of the trial restore itself, and do not show that the upgrade would fail. */
const ENVIRONMENT_ERROR =
  /No space left|quota exceeded|Read-only file system|could not create directory|^cancelled|^no answer within/
const ERRORS_MAX = 5
const MESSAGE_MAX = 200
const PORT = '5432'
const TRIAL_USER = `${OWN_PREFIX}_trial`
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
    const trialServerArgs = ['-h', socketDir, '-p', PORT, '-U', TRIAL_USER, '-w']
    const run = (program: string, ...args: readonly string[]): Promise<ToolOutcome> =>
      runTool([join(binDir, program), ...args], {
        limitMs: STEP_LIMIT_MS,
        signal,
        env: { LC_ALL: 'C' },
        reasonAt: REASON_AT,
      })
    const initialized = await run(
      'initdb',
      '-D',
      dataDir,
      '-U',
      TRIAL_USER,
      '-A',
      'trust',
      '-N',
      '-E',
      'UTF8',
      '--locale=C',
    )
    // Unless the folder or the time limit is at fault, the initdb of the real upgrade would fail too (`isInitdbBroken`).
    if (initialized.kind === 'failed')
      return {
        kind: 'impossible',
        reason: initialized.reason,
        ...(!ENVIRONMENT_ERROR.test(initialized.reason) && { isInitdbBroken: true }),
      }
    const settings = { ...(await forTemporaryServer(libraries, place, signal)), fsync: 'off', shared_buffers: '32MB' }
    await writeFile(join(dataDir, 'postgresql.auto.conf'), printSettings(settings))
    // The server runs twice: normally for the roles, and then in binary upgrade mode (`-b`) for the databases. Both runs update `trial`.
    // `withPrivateServer` returns why the server does not start, or `null`, so the second run follows only a first that has started.
    let trial = impossible('cancelled')
    const startFailure =
      (await withPrivateServer(place, signal, async () => {
        // The roles are restored because the schema names them. Errors in the roles themselves say nothing about the upgrade, and are ignored.
        const roles = await dumpAndRestore(['pg_dumpall', '--roles-only', '--no-role-passwords'], 'postgres')
        if (typeof roles !== 'string') trial = impossible(roles.reason)
        else trial = { kind: 'tried', errors: [], icuVersion: await icuVersion() }
      })) ?? (await withPrivateServer(place, signal, tryDatabases, '-b'))
    await rm(dataDir, { recursive: true, force: true })
    return startFailure === null ? trial : impossible(startFailure)

    async function icuVersion(): Promise<string | null> {
      const result = await run('psql', '-XAt', ...trialServerArgs, '-d', 'postgres', '-c', ICU_VERSION)
      return (result.kind === 'done' && result.output.trim()) || null
    }

    async function tryDatabases(): Promise<void> {
      for (const database of databases) {
        if (trial.kind !== 'tried') return
        await run('createdb', ...trialServerArgs, 'trial')
        // The dump keeps the owners (no `--no-owner`), because an index expression runs with the privileges of its table's owner.
        const output = await dumpAndRestore(['pg_dump', ...DUMP_OPTIONS, '-d', dbnameArgument(database)], 'trial')
        trial =
          typeof output === 'string'
            ? { ...trial, errors: [...trial.errors, ...messagesIn(output).map((message) => ({ database, message }))] }
            : impossible(`${database}: ${output.reason}`)
        const dropped = await run('dropdb', ...trialServerArgs, 'trial')
        if (dropped.kind === 'failed' && trial.kind === 'tried') trial = impossible(dropped.reason)
      }
    }

    /**
     * Dumps from the running cluster, and restores that dump into the server of the new version.
     * @returns the output of the restore, which includes its SQL errors, or the reason why the dump or psql itself has failed
     */
    async function dumpAndRestore(
      [program = '', ...args]: readonly string[],
      into: string,
    ): Promise<string | { readonly reason: string }> {
      const file = join(socketDir, 'definitions.sql')
      const { host, port, user } = source
      const dump = [join(binDir, program), '-h', host, '-p', port, '-U', user, '-w', ...args, '-f', file]
      const env = { ...loginEnvironment(source), PGOPTIONS: DUMP_SESSION }
      const dumped = await runTool(dump, { limitMs: STEP_LIMIT_MS, signal, env })
      if (dumped.kind === 'failed') return dumped
      const psql = [join(binDir, 'psql'), '-Xq', '-o', '/dev/null', ...trialServerArgs, '-d', into, '-f', file]
      // psql goes on after an error and prints it on stderr. That is redirected, because only stdout is kept.
      const result = await runTool(['sh', '-c', 'exec "$0" "$@" 2>&1', ...psql], { limitMs: STEP_LIMIT_MS, signal })
      await rm(file, { force: true })
      return result.kind === 'done' ? result.output : result
    }
  })
}

/** Returns the database name as a quoted `dbname=`, because a bare name could be mistaken for a connection string. */
function dbnameArgument(database: string): string {
  return `dbname='${database.replaceAll(/[\\']/g, (character) => `\\${character}`)}'`
}

export function loginEnvironment({ password, security }: Login): Readonly<Record<string, string>> {
  return { LC_ALL: 'C', ...securityVariables(security), ...(password === null ? {} : { PGPASSWORD: password }) }
}

function impossible(reason: string): SchemaTrial {
  return { kind: 'impossible', reason }
}

/** Keeps only the first errors, because one error often causes the following ones. */
function messagesIn(output: string): readonly string[] {
  const messages = output.split('\n').flatMap((line) => /\bERROR: {2}(.*)/.exec(line)?.[1] ?? [])
  return [...new Set(messages)].slice(0, ERRORS_MAX).map((message) => inOneLine(message, MESSAGE_MAX))
}
