/* The entry of `matriarchctl`: parses the command line, loads the configuration, runs the command, and turns errors into exit codes. */

import { localTimestamp } from '../cluster/text/timestamp.ts'
import { parseBool } from '../cluster/text/values.ts'
import type { ConfigFiles } from '../config/files.ts'
import type { Log } from '../ports/log.ts'
import { withRouterFile } from './application-host/configuration.ts'
import { relayedStores } from './application-host/relayed-store.ts'
import type { Given } from './cli/command.ts'
import { flag, text } from './cli/command.ts'
import { commandHelp, programHelp, usageLine } from './cli/help.ts'
import { parseOptions, readArguments } from './cli/parse.ts'
import { COMMANDS } from './commands.ts'
import { type CtlConfiguration, loadConfiguration } from './configuration/configuration.ts'
import { Aborted, messageOf, SetupError, shownError, UsageError } from './errors.ts'
import type { MemberApi, RaftGroup, Session, Stores } from './session.ts'
import { printSeconds } from './term/time-text.ts'

/** The tool's environment: the parts of a session that do not depend on the configuration. */
export interface CtlEnvironment
  extends Pick<Session, 'program' | 'version' | 'terminal' | 'tools' | 'clock' | 'random' | 'signal' | 'sql'> {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly platform: NodeJS.Platform
  readonly home: string
  /** Tests supply this in place of the real file system. */
  readonly files?: ConfigFiles
  stores(config: CtlConfiguration, log: Log): Stores
  members(config: CtlConfiguration): MemberApi
  raft(config: CtlConfiguration, log: Log): RaftGroup
}

export const GLOBAL_OPTIONS = {
  configFile: text(
    '--config-file, -c',
    'Configuration file or directory; without it that of the agent on this machine [env: PATRONICTL_CONFIG_FILE]',
  ),
  dcsUrl: text('--dcs-url, --dcs, -d', 'URL of a DCS to use instead of the configured one [env: DCS_URL]'),
  observer: text('--observer', 'For status and doctor on a Patroni cluster: ask this `matriarch observe`', 'URL'),
  insecure: flag(
    '-k, --insecure',
    'Do not verify the TLS certificates of members; with a client certificate, skip only the check of the host name',
  ),
  strict: flag(
    '--strict',
    'Exit with 3 when a server refused or the outcome is unknown. This is the default, except under the name patronictl or with MATRIARCHCTL_STRICT=off',
  ),
} as const

export const DESCRIPTION = 'Shows and operates PostgreSQL clusters led by Matriarch or Patroni.'
/** The exit code if a server has refused, or the outcome is unknown. */
const REFUSED = 3

/** Runs one command line and returns the exit code. Every error is handled here (spec ctl.md 1.2). */
export async function runProgram(world: CtlEnvironment, argv: readonly string[]): Promise<number> {
  const { terminal, program } = world
  // A usage error refers to the whole program until the command is known.
  let errorContext: ErrorContext = { usage: usageLine(program, null, {}), help: `${program} --help`, foundFile: null }
  try {
    const global = parseOptions(GLOBAL_OPTIONS, argv, true)
    const [name, ...rest] = global.operands
    if (global.help || name === undefined) {
      terminal.write(
        programHelp(errorContext.usage, DESCRIPTION, GLOBAL_OPTIONS, (command) => COMMANDS[command]?.summary ?? ''),
      )
      return 0
    }
    const entry = Object.hasOwn(COMMANDS, name) ? COMMANDS[name] : undefined
    if (!entry) throw new UsageError(`No such command '${name}'.`)
    const options = withEnvironment(global.options, world)
    const config = await loadConfiguration({ ...options, ...world })
    const { default: command } = await entry.load()
    const usage = usageLine(program, name, command.arguments)
    errorContext = { usage, help: `${program} ${name} --help`, foundFile: config.foundFile }
    const given = parseOptions(command.options, rest, false)
    if (given.help) {
      terminal.write(commandHelp(usage, command.description, command.options))
      return 0
    }
    const args = readArguments(command.arguments, given.operands)
    const cluster = typeof args['cluster'] === 'string' ? args['cluster'] : null
    // Some commands also work on an application's host. If the configuration names no cluster, they use the file of `matriarch router` instead.
    const effectiveConfig = entry.takesRouterFile
      ? await withRouterFile(config, { ...options, ...world }, cluster)
      : config
    errorContext = { ...errorContext, foundFile: effectiveConfig.foundFile }
    let hasRefusal = false
    let exitCode = 0
    const session = openSession(world, effectiveConfig, options.insecure, {
      recordFailure: () => {
        hasRefusal = true
      },
      exitWith: (code) => {
        exitCode = code
      },
    })
    await command.run(session, args, given.options)
    return exitCode === 0 && hasRefusal && options.strict ? REFUSED : exitCode
  } catch (error) {
    return reportError(world, errorContext, error)
  }
}

type GlobalOptions = Given<typeof GLOBAL_OPTIONS>

/** A value on the command line overrides its variable, and an empty variable counts as unset. */
function withEnvironment(options: GlobalOptions, { env, program }: CtlEnvironment): GlobalOptions {
  return {
    configFile: options.configFile ?? (env['PATRONICTL_CONFIG_FILE'] || null),
    dcsUrl: options.dcsUrl ?? (env['DCS_URL'] || null),
    observer: options.observer,
    insecure: options.insecure,
    // Scripts for patronictl expect 0 after a refusal (spec ctl.md 1.2).
    strict: options.strict || (parseBool(env['MATRIARCHCTL_STRICT']) ?? program !== 'patronictl'),
  }
}

/** Builds the `Session`, which holds all that a command may use. Through `outcome` the command reports a refusal or sets the exit code. */
function openSession(
  world: CtlEnvironment,
  config: CtlConfiguration,
  insecure: boolean,
  outcome: Pick<Session, 'recordFailure' | 'exitWith'>,
): Session {
  const { terminal, clock } = world
  const log = ctlLog(
    logLevel(world.env),
    () => clock.wallMs(),
    (line) => terminal.writeError(line),
  )
  let stores: Stores | null = null
  let members: MemberApi | null = null
  let raft: RaftGroup | null = null
  return {
    ...world,
    config,
    log,
    ...outcome,
    async withConfigFile(configFile) {
      // The `PATRONI_*` variables are dropped, because they would override the other cluster's file with this cluster's scope and DCS.
      const env = Object.fromEntries(Object.entries(world.env).filter(([name]) => !name.startsWith('PATRONI_')))
      const other = await loadConfiguration({ ...world, env, configFile, dcsUrl: null, insecure })
      return openSession(world, other, insecure, outcome)
    },
    // The clients are opened on first use, because `version` runs without any DCS.
    get stores() {
      const { router, scope, agentUrls } = config
      // The router's file gives no access to the DCS, so the keys are then read through the members' REST APIs.
      if (router && scope !== null) stores ??= relayedStores(this, { scope, agentUrls })
      if (!stores) log.debug(`The DCS is ${config.store.kind ?? 'not configured'}, named by ${config.storeOrigin}`)
      stores ??= world.stores(config, log)
      return stores
    },
    get members() {
      members ??= world.members(config)
      return members
    },
    get raft() {
      raft ??= world.raft(config, log)
      return raft
    },
  }
}

/** What an error message may have to name. */
interface ErrorContext {
  readonly usage: string
  readonly help: string
  /** The configuration file, if the tool found it by itself. */
  readonly foundFile: string | null
}

/** Prints the error, and returns the exit code: 2 for a wrong command line, and 1 for anything else. */
function reportError(world: CtlEnvironment, errorContext: ErrorContext, error: unknown): number {
  const { terminal } = world
  if (error instanceof UsageError) {
    terminal.writeError(`${errorContext.usage}\nTry '${errorContext.help}' for help.\n\nError: ${error.message}\n`)
    return 2
  }
  if (error instanceof Aborted) terminal.writeError('Aborted!\n')
  else {
    terminal.writeError(`Error: ${shownError(error)}\n`)
    if (error instanceof SetupError && errorContext.foundFile !== null)
      terminal.writeError(`The configuration was read from ${errorContext.foundFile}.\n`)
  }
  return 1
}

const LEVELS = { DEBUG: 10, INFO: 20, WARNING: 30, WARN: 30, ERROR: 40, CRITICAL: 50, FATAL: 50, NOTSET: 0 } as const

/** Returns the log level from the first of these variables that is set. The default is WARNING (spec ctl.md 1.4). */
function logLevel(env: Readonly<Record<string, string | undefined>>): number {
  const name = env['PATRONI_LOG_LEVEL'] || env['PATRONI_LOGLEVEL'] || env['LOGLEVEL'] || 'WARNING'
  const known: Readonly<Record<string, number>> = LEVELS
  return known[name.toUpperCase()] ?? (/^\d+$/.test(name) ? Number(name) : LEVELS.WARNING)
}

/** Lines on standard error: `2030-05-01 10:14:36,139 - WARNING - message`. */
function ctlLog(level: number, wallMs: () => number, writeError: (text: string) => void): Log {
  const line = (name: keyof typeof LEVELS, text: string): void => {
    if (LEVELS[name] < level) return
    const now = wallMs()
    const millis = Math.floor(localTimestamp(now).microsecond / 1000)
    writeError(`${printSeconds(now)},${String(millis).padStart(3, '0')} - ${name} - ${text}\n`)
  }
  return {
    debug: (text) => line('DEBUG', text),
    info: (text) => line('INFO', text),
    warning: (text) => line('WARNING', text),
    error: (text, cause) => line('ERROR', cause === undefined ? text : `${text}: ${messageOf(cause)}`),
    critical: (text) => line('CRITICAL', text),
  }
}
