import { readdir, readFile, rename } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { STRICT_PLACEHOLDER } from '../../../cluster/connections/standby-names.ts'
import type { Config } from '../../../config/types.ts'
import type { Log } from '../../../ports/log.ts'
import { isRecoverySetting } from '../../core/recovery-names.ts'
import {
  autoConfPath,
  errorText,
  exists,
  fileModeFor,
  mainFilePath,
  readText,
  replaceFile,
  updateFile,
} from '../../files.ts'
import { type Parameter, type Parameters, sortedParameters, valueOf } from '../../parameters.ts'
import { type ServerVersion } from '../../version.ts'
import { accessFilesOf } from './access-files.ts'
import { HEADER, printMainFile, settingsIn, withLinesReplaced } from './layout.ts'

export const SYNC_NAMES = 'synchronous_standby_names'

/** A custom bootstrap that is under way, during which the access rules and recovery settings are temporary (spec postgres.md 4.2, 4.3). */
export interface CustomBootstrap {
  readonly keepExistingRecoveryConf: boolean
  readonly recoveryConf: Parameters | null
}

export interface MainFileContent {
  readonly config: Config
  /** The planned settings, including those for recovery. */
  readonly settings: Parameters
  readonly version: ServerVersion
  readonly originalUmask: number
  /** The running server was not started by the agent, and reads another postgresql.conf, such as Debian's in /etc, until it restarts. */
  readonly readsOtherMainFile: boolean
  /** The agent manages `synchronous_standby_names`, as in synchronous mode, and so removes a value that ALTER SYSTEM has set. */
  readonly ownsSyncNames: boolean
  /** The paths of the files that apply to the running server only (running-server-file.ts). */
  readonly includeIfExists: readonly string[]
  /** postgresql.auto.conf stays as it is, as for a change of the configuration in a pause. */
  readonly leavesAutoConf: boolean
}

/**
 * Writes postgresql.conf as a whole (spec postgres.md 2.4), moves the original out of the way the first time, and takes
 * the settings that only the agent may make out of postgresql.auto.conf. For a server that does not read the agent's postgresql.conf, those
 * settings are written into postgresql.auto.conf instead.
 * @returns the text of postgresql.conf
 */
export async function writeMainFile(content: MainFileContent, log: Log): Promise<string> {
  const { config, settings, version } = content
  const { postgresql } = config
  const parameters = sortedParameters(settings).filter(({ name }) => !isRecoverySetting(name))
  const recovery = sortedParameters(settings).filter(({ name }) => isRecoverySetting(name))
  const path = mainFilePath(config)
  const mode = await fileModeFor(path, postgresql.dataDir, content.originalUmask)
  // With `custom_conf`, the user's file is included in place of the original, which then need not be kept.
  if (postgresql.customConf === null) await keepOriginal(config, mode)
  // The default path of an access file, or `null` if a parameter already names that file.
  const managedPathOf = (name: string, file: string): string | null =>
    valueOf(settings, name) === undefined ? join(postgresql.configDir, file) : null
  const text = printMainFile({
    include: postgresql.customConf ?? `${postgresql.configBaseName}.base.conf`,
    includeIfExists: content.includeIfExists,
    parameters,
    hbaFile: managedPathOf('hba_file', 'pg_hba.conf'),
    identFile: managedPathOf('ident_file', 'pg_ident.conf'),
    hostsFile: accessFilesOf(version).includes('pg_hosts.conf') ? managedPathOf('hosts_file', 'pg_hosts.conf') : null,
    recovery: recovery.length > 0 ? recovery : null,
  })
  await updateFile(path, text, mode)
  if (content.leavesAutoConf) return text
  const syncNames = parameters.filter(({ name }) => content.ownsSyncNames && isSyncNames(name))
  await replaceInAutoConf(content, [...recovery, ...syncNames], log)
  return text
}

function isSyncNames(name: string): boolean {
  return name.toLowerCase() === SYNC_NAMES
}

/**
 * Renames the original postgresql.conf, which the agent's file then includes. A copy may have brought the generated file without the
 * original. Renaming that would make a file that includes itself, so an empty original is created instead.
 */
async function keepOriginal(config: Config, mode: number): Promise<void> {
  const { configDir, configBaseName } = config.postgresql
  const base = join(configDir, `${configBaseName}.base.conf`)
  if (await exists(base)) return
  const text = await readText(mainFilePath(config))
  // `config_dir` is still empty, and initdb's file is in the data directory. PostgreSQL does not start without the included file.
  if (text === null) return replaceFile(base, (await originalInDataDirectory(config)) ?? '', mode)
  if (text.startsWith(HEADER) && text.includes(`include '${configBaseName}.base.conf'`))
    await replaceFile(base, '', mode)
  else await rename(mainFilePath(config), base)
}

/** The text of the postgresql.conf in the data directory; `null`: there is none, or an agent has generated it. */
async function originalInDataDirectory({ postgresql }: Config): Promise<string | null> {
  const text = await readText(join(postgresql.dataDir, `${postgresql.configBaseName}.conf`))
  return text === null || text.startsWith(HEADER) ? null : text
}

/**
 * Removes the settings that only the agent may make from postgresql.auto.conf, which overrides the agent's file. For example, a forgotten
 * primary_conninfo there would make a standby follow a dead server (spec postgres.md 2.12). This happens only along with a write of
 * postgresql.conf. In a pause it happens only for a requested restart, a new upstream or a promotion.
 * @param agentSettings the settings for a server that does not read the agent's file. A single write replaces them, so that no reload finds a standby
 * without a primary.
 */
async function replaceInAutoConf(
  { config, readsOtherMainFile, ownsSyncNames }: MainFileContent,
  agentSettings: readonly Parameter[],
  log: Log,
): Promise<void> {
  const path = autoConfPath(config)
  try {
    const present = await readFile(path, 'utf8')
    // Only an agent writes the placeholder, a standby name that no standby has. Left there after the end of synchronous mode, it would block every
    // commit.
    const ownsLine = ownsSyncNames || present.includes(STRICT_PLACEHOLDER)
    const isOwned = (name: string): boolean => isRecoverySetting(name) || (ownsLine && isSyncNames(name))
    const text = withLinesReplaced(present, readsOtherMainFile ? agentSettings : [], isOwned)
    if (text === present) return
    await replaceFile(path, text, await fileModeFor(path, config.postgresql.dataDir, 0o077))
    // The values are left out, because a command or a connection string can hold a secret.
    const kept = settingsIn(text)
    const removed = [...settingsIn(present).keys()].filter((name) => isRecoverySetting(name) && !kept.has(name))
    if (removed.length > 0)
      log.warning(`Removed ${removed.join(', ')} from ${path}: only the agent makes recovery settings`)
    // The last comparison tests whether the old file had a line for `synchronous_standby_names`.
    if (ownsSyncNames && !readsOtherMainFile && withLinesReplaced(present, [], isSyncNames) !== present)
      log.warning(`Removed ${SYNC_NAMES} from ${path}: in synchronous mode only the agent sets it`)
  } catch (error) {
    if (await exists(path)) log.error(`Failed to replace the agent's settings in ${path}: ${errorText(error)}`)
  }
}

const MOST_PATHS = 200

/** These configuration files, and the files and directories that they include, whether those exist or not. */
export async function withIncludes(files: readonly string[]): Promise<readonly string[]> {
  const paths = new Set(files)
  for (const path of paths) {
    if (paths.size > MOST_PATHS) break
    for (const name of await readdir(path).catch(() => [])) if (name.endsWith('.conf')) paths.add(join(path, name))
    for (const line of (await readText(path))?.match(/^[ \t]*include(_dir|_if_exists)?\b.*/gim) ?? [])
      for (const included of settingsIn(line).values()) paths.add(resolve(dirname(path), included))
  }
  return [...paths]
}
