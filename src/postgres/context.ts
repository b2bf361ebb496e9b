import { homedir } from 'node:os'
import type { Role } from '../cluster/instance.ts'
import type { ClusterView } from '../cluster/keys/view.ts'
import { MemberProblems } from '../cluster/reports/member-problem.ts'
import { type ClusterSettings, clusterSettings } from '../cluster/settings/settings.ts'
import { forRole } from '../config/for-role.ts'
import type { Config } from '../config/types.ts'
import type { Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { sqlConnector } from './connection/connection.ts'
import { isSuperuser } from './connection/credentials.ts'
import { PasswordFile } from './connection/password-file.ts'
import type { SqlConnector } from './connection/sql.ts'
import { Commands } from './tools/command-runner.ts'
import { UnfinishedWorkMarker } from './unfinished-work.ts'
import { dataDirectoryVersion } from './version.ts'

/** What the PostgreSQL adapter calls in the agent. `Agent.serverHooks` implements it. */
export interface AgentHooks {
  /** The role or the state of the server has changed. */
  serverChanged(): void
  /** The agent's own check before a promotion. While `applies` returns true, the check is run and judged like a `pre_promote` script. */
  readonly promotionCheck: { applies(): boolean; passes(signal: AbortSignal): Promise<boolean> }
  /** Installs the files that a replica method other than `basebackup` may need. */
  prepareReplicaMethods(): Promise<void>
  /** The cluster as the agent has last read it; `null`: that read failed. */
  lastView(): ClusterView | null
}

/** What every module of the PostgreSQL adapter gets. It contains nothing about the server: each module declares for itself what it needs of that. */
export interface Context extends Pick<ContextOptions, 'agent' | 'extensionDir'> {
  /** The configuration in force now; a reload replaces it. */
  readonly config: () => Config
  /** The configuration with the overrides for a role. */
  readonly configFor: (role: Role) => Config
  readonly settings: () => ClusterSettings
  readonly clock: Clock
  readonly log: Log
  /** The problems of this member that an administrator has to correct. */
  readonly problems: MemberProblems
  /** Sends a state notification to systemd. */
  readonly notify: (state: string) => void
  readonly commands: Commands
  readonly connector: SqlConnector
  readonly passwordFile: PasswordFile
  /** The marker file that records unfinished work on the configured data directory, such as a copy or a rewind, so that a crash cannot hide it. */
  readonly unfinishedMarker: () => UnfinishedWorkMarker
  /** The umask that the agent was started with: for files outside the data directory. */
  readonly originalUmask: number
}

export interface ContextOptions {
  /** The configuration in force. After a change the caller has to call `Configuration.apply`. */
  readonly config: () => Config
  readonly clock: Clock
  readonly log: Log
  readonly problems?: MemberProblems
  readonly notify?: (state: string) => void
  /** A function, because the agent is constructed after its server. Command-line tools have no agent. */
  readonly agent?: (() => AgentHooks | undefined) | undefined
  /** The folder with the builds of matriarch_commit_wait. */
  readonly extensionDir?: string | undefined
}

export function createContext({ config, clock, log, problems, notify, agent, extensionDir }: ContextOptions): Context {
  return {
    agent,
    extensionDir,
    config,
    configFor: configByRole(config, log),
    settings: settingsOf(config),
    clock,
    log,
    problems: problems ?? new MemberProblems(),
    notify: notify ?? (() => {}),
    commands: new Commands(config, clock),
    connector: sqlConnector(clock, {
      version: () => dataDirectoryVersion(config().postgresql.dataDir),
      isSuperuser: (user) => isSuperuser(config(), user),
    }),
    passwordFile: new PasswordFile(config, log),
    // These places take the marker if the parent of the data directory is read-only. A container can lose them at a restart.
    unfinishedMarker: () =>
      new UnfinishedWorkMarker(config().postgresql.dataDir, [config().postgresql.configDir, ...home(), '/var/tmp']),
    originalUmask: process.umask(),
  }
}

/** The settings are parsed once for each configuration, because a cycle asks for them many times. */
function settingsOf(config: () => Config): () => ClusterSettings {
  let last: { readonly of: Config; readonly settings: ClusterSettings } | null = null
  return () => {
    const of = config()
    if (last?.of !== of) last = { of, settings: clusterSettings(of.dynamic, of.timing) }
    return last.settings
  }
}

/** The configuration with the overlay for a role; computed once for each configuration and role. */
function configByRole(config: () => Config, log: Log): (role: Role) => Config {
  let base = config()
  let byRole = new Map<Role, Config>()
  return (role) => {
    if (config() !== base) {
      base = config()
      byRole = new Map()
    }
    const known = byRole.get(role)
    if (known) return known
    const { postgresql, warnings } = forRole(base.postgresql, role)
    for (const warning of warnings) log.warning(warning)
    const made = { ...base, postgresql }
    byRole.set(role, made)
    return made
  }
}

/** A container may run as a user without a home directory. */
function home(): readonly string[] {
  try {
    return [homedir()]
  } catch {
    return []
  }
}
