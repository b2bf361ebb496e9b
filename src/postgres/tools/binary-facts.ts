// Questions that the agent puts to the `postgres` executable rather than to a running server: its version, its parameters, and how it reads the
// configuration files. They work while the server is down, and show what the next start would do.

import { stat } from 'node:fs/promises'
import type { Config } from '../../config/types.ts'
import { type Clock, inTime } from '../../ports/clock.ts'
import type { SqlRow } from '../connection/sql.ts'
import { mainFilePath } from '../files.ts'
import { binaryVersion, type ServerVersion } from '../version.ts'
import type { Commands } from './command-runner.ts'

/** The time limit for an answer of the `postgres` program, which usually takes milliseconds. It is short because the HA cycle may be waiting. */
export const ANSWER_MS = 2_000

/** What the installed `postgres` reports about itself. The agent asks again only after the file was replaced. */
export interface BinaryFacts {
  /** @returns 0 if the program cannot be run */
  version(signal: AbortSignal): Promise<ServerVersion>
}

/** Caches the version as long as the `postgres` executable is the same file. An executable that is found through PATH is run each time. */
export function binaryFacts(commands: Commands): BinaryFacts {
  let last: { readonly identity: string; readonly version: ServerVersion } | undefined
  return {
    async version(signal) {
      const found = await stat(commands.path('postgres')).catch(() => null)
      const identity = found ? `${found.ino}:${found.mtimeMs}` : ''
      if (identity !== '' && last?.identity === identity) return last.version
      const version = await binaryVersion(commands, signal)
      last = version ? { identity, version } : undefined
      return version
    },
  }
}

/**
 * Filters errors of pg_file_settings down to those that would fail a start. That view checks values against the catalog of the session's
 * database, which a start does not. So an error counts only if the `postgres` program refuses the files too, or does not answer. The program
 * loads no extension, so errors in the parameters of extensions always count.
 * @param errors rows of pg_file_settings, with `name` and the server's `config_file`
 */
export async function confirmedErrors(
  errors: readonly SqlRow[],
  dataDir: string,
  { commands, clock }: { readonly commands: Commands; readonly clock: Clock },
  signal: AbortSignal,
): Promise<readonly SqlRow[]> {
  const isCoreParameter = ({ name }: SqlRow): boolean => typeof name === 'string' && !name.includes('.')
  const first = errors.find(isCoreParameter)
  if (!first) return errors
  const args = ['-C', 'port', '-D', dataDir, `--config-file=${String(first['config_file'])}`]
  const trial = await inTime(clock, ANSWER_MS, commands.tool('postgres', args, { signal }))
  return trial?.code === 0 ? errors.filter((row) => !isCoreParameter(row)) : errors
}

/**
 * The value that a postmaster started now would read from the files. The running one may still have another value.
 * @returns `null` if `postgres -C` fails
 */
export async function configuredValue(
  name: string,
  config: Config,
  commands: Commands,
  signal: AbortSignal,
): Promise<string | null> {
  const args = ['-D', config.postgresql.dataDir, '-C', name, `--config-file=${mainFilePath(config)}`]
  const { code, stdout } = await commands.tool('postgres', args, { signal })
  return code === 0 ? stdout.replace(/\r?\n$/, '') : null
}

/** The lower-case names of the parameters that only a start changes; none where the program cannot be run. */
export async function startParameters(commands: Commands, signal: AbortSignal): Promise<readonly string[]> {
  const { stdout } = await commands.tool('postgres', ['--describe-config'], { signal })
  return stdout.toLowerCase().match(/^\w+(?=\tpostmaster\t)/gm) ?? []
}
