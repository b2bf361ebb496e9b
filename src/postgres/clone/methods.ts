import type { JsonObject } from '../../cluster/text/json.ts'
import { isTruthy, textForm } from '../../cluster/text/values.ts'
import type { Config } from '../../config/types.ts'
import type { CopyRequest } from '../../ports/postgres-data.ts'
import type { Upstream } from '../../ports/upstream.ts'
import type { ConfigurationFiles } from '../configuration/configuration-files.ts'
import type { ConnectionKeywords } from '../connection/conninfo.ts'
import type { Context } from '../context.ts'
import { removeDataDirectory } from '../data-change/remove.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { inspectDataDirectory } from '../files.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import type { BackupProgress } from './progress.ts'

/** Names of the replica methods to try, in order (spec postgres.md 5.2). A remote source has its own list. */
export function methodNames(config: Config, { basebackupOnly, methods, source }: CopyRequest): readonly string[] {
  if (basebackupOnly) return ['basebackup']
  if (methods) return methods
  const names =
    source?.kind === 'remote' ? source.standbyCluster.createReplicaMethods : config.postgresql.createReplicaMethods
  return names.length > 0 ? names : ['basebackup']
}

export function methodSection(config: Config, name: string): JsonObject {
  return config.postgresql.methodSections[name] ?? {}
}

/** Whether a method can make a replica without a running source (`no_leader`). */
export function needsNoSource(config: Config, name: string): boolean {
  return name !== 'basebackup' && isTruthy(methodSection(config, name)['no_leader'])
}

export function keepsData(section: JsonObject): boolean {
  return isTruthy(section['keep_data'])
}

/** The arguments that the agent appends to the command of a replica method (spec postgres.md 5.2, configuration.md 3.7). */
export function methodArguments(section: JsonObject, config: Config, conninfo: string): string[] {
  const { command: _command, ...options } = section
  const automatic = {
    scope: config.scope,
    role: 'replica',
    datadir: config.postgresql.dataDir,
    connstring: conninfo,
  }
  const { no_params, no_leader: _leader, keep_data: _keep, ...bare } = options
  const passed = isTruthy(no_params) ? bare : { ...options, ...automatic }
  return Object.entries(passed).map(([key, value]) => `--${key}=${textForm(value)}`)
}

export interface CopyParts extends Context {
  readonly server: WatchedServer
  readonly dataDirectory: LocalDataDirectory
  readonly files: ConfigurationFiles
}

export const COPY_MARKER = { kind: 'copy', by: 'replica method' } as const

/** What every replica method is given for one copy. */
export interface CopyJob {
  readonly parts: CopyParts
  readonly config: Config
  /** `null`: there is no source. */
  readonly keywords: ConnectionKeywords | null
  readonly env: Readonly<Record<string, string>>
  readonly upstream: Upstream | null
  /** The system identifier of the cluster; `null`: it is not known. */
  readonly systemIdentifier: string | null
  readonly progress: BackupProgress
  /** Deletes the old data after the method has filled the disk. @returns what to add to the text of its failure */
  makeRoom(method: string): Promise<string>
}

/** `unusable`: the method cannot be run at all, and the failure of the one before it is the one to report. */
export type MethodResult = 'done' | 'unusable' | { readonly failure: string }

export async function emptyDataDirectory({ parts, config }: CopyJob): Promise<void> {
  const { dataDir } = config.postgresql
  if ((await inspectDataDirectory(dataDir)).kind === 'empty') return
  parts.server.setRole('uninitialized')
  await removeDataDirectory(dataDir, parts.log)
}
