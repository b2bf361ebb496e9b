/*
 * The entry point of the program `matriarch`. It dispatches the subcommands and options, or loads the configuration and runs the agent until it ends.
 */
import { existsSync } from 'node:fs'
import type { Timing } from '../cluster/settings/settings.ts'
import { errorText } from '../cluster/text/error-text.ts'
import { VERSION } from '../cluster/version.ts'
import { loadConfiguration } from '../config/configuration.ts'
import { effectiveConfig } from '../config/effective.ts'
import { readEnvironment } from '../config/environment.ts'
import type { LocalConfiguration } from '../config/local.ts'
import { isWitness } from '../config/sections/section-store.ts'
import type { Config, Problem } from '../config/types.ts'
import { systemClock } from '../system/clock.ts'
import { exitAfterOutput, exitOnClosedPipe } from '../system/exit.ts'
import { takePriority } from '../system/priority.ts'
import { type Arguments, readArguments, USAGE } from './arguments.ts'
import { assemble } from './assemble.ts'
import { minimumTimingOf } from './guard.ts'
import { initialDynamic } from './initial-dynamic.ts'
import { whyServerIsTooOld } from './installed-postgres.ts'
import { type ConfigOrigin, hostFacts, localOnlyConfig, logProblems, printProblems } from './settings-source.ts'
import { uncaughtErrorHandler } from './survival.ts'

/** The exit code if the agent ends while its log output hangs and the queue of log records is full. */
const LOG_IS_STUCK = 5

const AS_ROOT = `matriarch: PostgreSQL refuses to run as root, so the agent must not be root either.
Start it as the user that owns the data directory: sudo -u postgres matriarch FILE
`

/** At exit, the agent waits only this long for its standard output and error to be read, so that it ends even if nothing reads them. */
const OUTPUT_FLUSH_LIMIT_MS = 1000

async function main(argv: readonly string[]): Promise<void> {
  // `adopt` is always the subcommand. A configuration file of that name can be given as `./adopt`.
  if (argv[0] === 'adopt') {
    const { adopt } = await import('./adopt/adopt.ts')
    exitAfterOutput(await adopt(argv.slice(1)))
    return
  }
  if (isSubcommand('init', argv)) {
    const { init } = await import('./init/init.ts')
    exitAfterOutput(await init(argv.slice(1)))
    return
  }
  if (isSubcommand('observe', argv)) {
    const { observe } = await import('./observe.ts')
    exitAfterOutput(await observe(argv.slice(1)), OUTPUT_FLUSH_LIMIT_MS)
    return
  }
  const args = readArguments(argv)
  if (typeof args === 'string') {
    process.stderr.write(`${USAGE.split('\n')[0]}\nmatriarch: error: ${args}\n`)
    exitAfterOutput(2)
    return
  }
  const isService = args.mode === 'run' || args.mode === 'raft-controller'
  if (!isService) exitOnClosedPipe()
  exitAfterOutput(await perform(args), isService ? OUTPUT_FLUSH_LIMIT_MS : undefined)
}

/** The word can also name a configuration file. It is the subcommand if there is no such file, or if an agent would refuse the arguments. */
function isSubcommand(word: string, argv: readonly string[]): boolean {
  return argv[0] === word && (!existsSync(word) || typeof readArguments(argv) === 'string')
}

/** @returns the exit code (spec configuration.md 11.4) */
async function perform(args: Arguments): Promise<number> {
  switch (args.mode) {
    case 'help':
      process.stdout.write(USAGE)
      return 0
    case 'version':
      process.stdout.write(`matriarch ${VERSION}\n`)
      return 0
    case 'validate': {
      const { validateConfiguration } = await import('../config/validation/validate.ts')
      return validateConfiguration(args)
    }
    case 'sample':
    case 'generate': {
      const { generateConfiguration } = await import('./generate.ts')
      return generateConfiguration(args)
    }
    case 'explain': {
      const { explain } = await import('./explain.ts')
      return explain(args.configPath)
    }
    case 'schema': {
      const { configurationSchema } = await import('../config/validation/schema.ts')
      process.stdout.write(`${JSON.stringify(configurationSchema(), null, 2)}\n`)
      return 0
    }
    case 'run':
      return run(args)
    case 'raft-controller': {
      const { runController } = await import('./raft-controller.ts')
      return runController(args.configPath)
    }
  }
}

async function run(args: Arguments): Promise<number> {
  const childNice = process.env['MATRIARCH_CHILD_NICE']
  if (childNice && !/^1?\d$/.test(childNice)) {
    process.stderr.write(`matriarch: MATRIARCH_CHILD_NICE is "${childNice}", expected a whole number from 0 to 19\n`)
    return 1
  }
  takePriority(childNice ? Number(childNice) : null)
  const environment = readEnvironment(process.env)
  // The `PATRONI_*` variables that were read are removed, so that no child process inherits a secret.
  for (const variable of environment.consumed) delete process.env[variable]
  const origin: ConfigOrigin = { path: args.configPath, environment }
  const loaded = await loadConfiguration({ path: args.configPath, env: environment })
  if (loaded.kind === 'broken') return printProblems(loaded.problems, loaded.exitCode)
  // A witness only votes in the built-in Raft, and has no PostgreSQL.
  if (isWitness(loaded.local.document)) {
    const { runWitness } = await import('./raft-controller.ts')
    return runWitness(loaded.local.document)
  }
  const localOnly = localOnlyConfig(loaded.local)
  if (localOnly.kind === 'broken') return printProblems(localOnly.problems, localOnly.exitCode)
  if (process.getuid?.() === 0) {
    process.stderr.write(AS_ROOT)
    return 1
  }
  const refusal = whyServerIsTooOld(localOnly.config.postgresql)
  if (refusal !== null) {
    process.stderr.write(`matriarch: ${refusal}. Nothing was changed.\n`)
    return 1
  }
  const minimumTiming = minimumTimingOf(localOnly.config)
  const initial = await initialDynamic(localOnly.config)
  const effective = effectiveConfig({
    local: loaded.local,
    dynamic: initial.dynamic,
    previous: null,
    place: hostFacts(),
    minimumTiming,
  })
  if (effective.kind === 'broken') return printProblems(effective.problems, effective.exitCode)
  const warnings = [...effective.warnings, ...initial.warnings]
  return start(effective.config, loaded.local, origin, { minimumTiming, warnings })
}

async function start(
  config: Config,
  local: LocalConfiguration,
  origin: ConfigOrigin,
  { minimumTiming, warnings }: { readonly minimumTiming: Timing; readonly warnings: readonly Problem[] },
): Promise<number> {
  const assembled = await assemble(config, local, origin, minimumTiming)
  if (assembled.kind === 'problems') return printProblems(assembled.problems)
  const { agent, log } = assembled
  logProblems(log.log('config'), warnings)
  // A package upgrade sends SIGURG before it kills the agent, so that the agent's absence causes no fast failover.
  process.on('SIGURG', agent.expectReplacement)
  process.on('SIGHUP', agent.requestReload)
  process.on('SIGTERM', agent.terminate)
  process.on('SIGINT', agent.terminate)
  const onUncaught = uncaughtErrorHandler(log.log('agent'), () => systemClock.now())
  process.on('uncaughtException', onUncaught)
  process.on('unhandledRejection', onUncaught)
  const exit = await agent.run().catch((error: unknown) => {
    log.log('agent').critical(`The agent ends: ${errorText(error)}`)
    return 1
  })
  return (await log.flush()) === 'full' && exit === 0 ? LOG_IS_STUCK : exit
}

main(process.argv.slice(2)).catch((error: unknown) => {
  process.stderr.write(`matriarch: ${errorText(error)}\n`)
  exitAfterOutput(1, OUTPUT_FLUSH_LIMIT_MS)
})
