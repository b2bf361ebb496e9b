import type { MemberProblems } from '../cluster/reports/member-problem.ts'
import type { Timing } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { loadConfiguration } from '../config/configuration.ts'
import { textAt } from '../config/document-path.ts'
import { effectiveConfig } from '../config/effective.ts'
import type { Environment } from '../config/environment.ts'
import { type LocalConfiguration, printProblem } from '../config/local.ts'
import { sameDocument } from '../config/merge.ts'
import type { Place } from '../config/sections/section-postgresql.ts'
import { homeDirectory } from '../config/system-user.ts'
import type { Config, Problem } from '../config/types.ts'
import type { Log } from '../ports/log.ts'
import { usableMemoryBytes } from '../system/memory.ts'

const RAFT_PASSWORD = ['raft', 'password']

/** Where the configuration came from at start, so that a reload reads the same places again. */
export interface ConfigOrigin {
  readonly path: string | null
  readonly environment: Environment
}

/**
 * The configuration in force, built from the last local and the last dynamic configuration. An unusable change is logged, and leaves the
 * configuration as it was.
 */
export class SettingsSource {
  config: Config
  /** `postgresql.bin_dir` as the user wrote it. */
  configuredBinDir: string
  #binDirOverride: string | null = null
  #local: LocalConfiguration
  #dynamic: JsonObject
  readonly origin: ConfigOrigin
  readonly #log: Log
  readonly #problems: MemberProblems
  /** The lowest `ttl`, `loop_wait` and `retry_timeout` that this agent accepts. */
  readonly minimumTiming: Timing

  constructor(
    config: Config,
    local: LocalConfiguration,
    origin: ConfigOrigin,
    minimumTiming: Timing,
    { log, problems }: { readonly log: Log; readonly problems: MemberProblems },
  ) {
    this.config = config
    this.configuredBinDir = config.postgresql.binDir
    this.#local = local
    this.#dynamic = config.dynamic
    this.origin = origin
    this.minimumTiming = minimumTiming
    this.#log = log
    this.#problems = problems
    this.#reportIgnoredValues()
  }

  /** Applies a new dynamic configuration from the DCS. Returns false if it cannot be used. */
  changeDynamic(dynamic: JsonObject): boolean {
    this.#dynamic = dynamic
    return this.#rebuild(this.#local)
  }

  /** Overrides `bin_dir`, because after an in-place upgrade the data need other binaries than the configured ones. `null` ends the override. */
  overrideBinDir(binDir: string | null): void {
    this.#binDirOverride = binDir
    this.config = { ...this.config, postgresql: { ...this.config.postgresql, binDir: binDir ?? this.configuredBinDir } }
  }

  /** Reads the local configuration again, as on SIGHUP. Returns whether it is usable and has changed. */
  async reloadLocal(): Promise<boolean> {
    // A configuration from environment variables alone cannot change, unless it names files with secrets.
    if (this.origin.path === null && !this.#local.secrets?.files.size) return false
    const loaded = await loadConfiguration({ path: this.origin.path, env: this.origin.environment })
    if (loaded.kind === 'broken') {
      for (const problem of loaded.problems) this.#log.error(printProblem(problem))
      this.#log.error(
        `${this.origin.path ?? 'The configuration'} has errors, so the previous configuration stays in force. Correct it and reload again`,
      )
      return false
    }
    if (sameDocument(loaded.local.document, this.#local.document)) {
      // The agent repeats its warnings about secrets, because the DBA may have added a password file beside a password and expect a change.
      for (const { path, message } of loaded.local.secrets?.findings ?? [])
        this.#log.warning(`${path.join('.')}: ${message}`)
      this.#log.info('The configuration file was read again, and has no changes.')
      return false
    }
    if (textAt(loaded.local.document, RAFT_PASSWORD) !== textAt(this.#local.document, RAFT_PASSWORD))
      this.#log.warning(
        'raft.password has changed, but a reload does not apply it. All agents have to restart together, in a pause: see docs/security.md#change-passwords',
      )
    return this.#rebuild(loaded.local)
  }

  /** Merges `local` with the last dynamic configuration, and puts the result in force. Returns false if it cannot be used. */
  #rebuild(local: LocalConfiguration): boolean {
    const outcome = effectiveConfig({
      local,
      dynamic: this.#dynamic,
      previous: this.config,
      place: hostFacts(),
      minimumTiming: this.minimumTiming,
    })
    if (outcome.kind === 'broken') {
      for (const problem of outcome.problems) this.#log.error(printProblem(problem))
      return false
    }
    logProblems(this.#log, outcome.warnings)
    this.#local = local
    this.config = outcome.config
    this.configuredBinDir = outcome.config.postgresql.binDir
    this.overrideBinDir(this.#binDirOverride)
    this.#reportIgnoredValues()
    return true
  }

  /** Publishes the ignored values of the dynamic configuration as a problem, so that every list of members shows them. */
  #reportIgnoredValues(): void {
    const { unusable } = this.config
    const facts = { faults: unusable.map(printProblem), count: unusable.length, keys: unusable.map(({ key }) => key) }
    this.#problems.report('dynamic_configuration', unusable.length === 0 ? null : facts)
  }
}

/** The configuration without the dynamic settings. It says where the DCS and the data directory are, from which those can be read. */
export function localOnlyConfig(local: LocalConfiguration): ReturnType<typeof effectiveConfig> {
  return effectiveConfig({ local, dynamic: {}, previous: null, place: hostFacts() })
}

export function hostFacts(): Place {
  return { cwd: process.cwd(), home: homeDirectory(), memoryBytes: usableMemoryBytes() }
}

/** Logs each finding at its own severity. `error` means that a configured value is not applied. */
export function logProblems(log: Log, problems: readonly Problem[]): void {
  for (const problem of problems) log[problem.severity](printProblem(problem))
}

/** For a program that has no log yet. Returns the exit code. */
export function printProblems(problems: readonly Problem[], exitCode = 1): number {
  for (const problem of problems) process.stderr.write(`${printProblem(problem)}\n`)
  return exitCode
}
