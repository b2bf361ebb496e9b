import { stat } from 'node:fs/promises'
import type { Config } from '../../config/types.ts'
import type { Commands, RunOptions } from '../tools/command-runner.ts'
import { binaryVersion, type ServerVersion } from '../version.ts'
import { mainFilePath } from './main-file.ts'

/** What the installed `postgres` says about itself. Asked anew only when the file was replaced. */
export interface BinaryFacts {
  /** 0 where it cannot be run. */
  version(signal: AbortSignal): Promise<ServerVersion>
  /** Lower-case names that `--describe-config` lists; `null` where it cannot be run. */
  parameterNames(signal: AbortSignal): Promise<ReadonlySet<string> | null>
}

export function binaryFacts(commands: Commands): BinaryFacts {
  return {
    version: remembered(commands, (signal) => binaryVersion(commands, signal)),
    parameterNames: remembered(commands, async (signal) => {
      const { code, stdout } = await commands.tool('postgres', ['--describe-config'], { signal })
      if (code !== 0) return null
      return new Set(stdout.split('\n').map((line) => (line.split('\t', 1)[0] ?? '').toLowerCase()))
    }),
  }
}

/** Keeps an answer as long as the executable is the same file. One found through PATH is asked each time. */
function remembered<T>(
  commands: Commands,
  ask: (signal: AbortSignal) => Promise<T>,
): (signal: AbortSignal) => Promise<T> {
  let last: { readonly identity: string; readonly answer: T } | undefined
  return async (signal) => {
    const found = await stat(commands.path('postgres')).catch(() => null)
    const identity = found ? `${found.ino}:${found.mtimeMs}` : ''
    if (last && identity !== '' && last.identity === identity) return last.answer
    const answer = await ask(signal)
    last = answer ? { identity, answer } : undefined
    return answer
  }
}

/**
 * What a postmaster started now would use, by the files. The running one may still have another value.
 * @returns `null` where it cannot be told
 */
export async function configuredValue(
  name: string,
  config: Config,
  commands: Commands,
  signal: AbortSignal,
): Promise<string | null> {
  const { code, stdout } = await askForValue(name, config, commands, { signal })
  return code === 0 ? stdout.replace(/\r?\n$/, '') : null
}

/** Names of the parameters that keep a postmaster from starting now, in the words of PostgreSQL's own program. */
export async function refusedParameters(
  config: Config,
  commands: Commands,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const { code, stderr } = await askForValue('port', config, commands, { env: { LC_ALL: 'C' }, signal })
  if (code === 0) return []
  return [...new Set(Array.from(stderr.matchAll(/parameter "([^"\n]{1,200})"/g), ([, name = '']) => name))]
}

function askForValue(name: string, config: Config, commands: Commands, options: RunOptions) {
  const args = ['-D', config.postgresql.dataDir, '-C', name, `--config-file=${mainFilePath(config)}`]
  return commands.tool('postgres', args, options)
}
