import type { ConfigFiles } from '../../config/files.ts'
import { TooLargeError } from '../../files/read.ts'
import { CtlError } from '../errors.ts'

/** The usual paths of an agent's configuration file, which has all that this tool needs. */
const AGENT_FILES = ['/etc/matriarch/patroni.yml', '/etc/patroni/patroni.yml', '/etc/patroni.yml'] as const

interface Machine {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly platform: NodeJS.Platform
  readonly home: string
}

/** Returns the path of the user's own configuration file (spec ctl.md 2.1). */
export function defaultConfigFile({ env, platform, home }: Machine): string {
  const folder =
    platform === 'darwin'
      ? `${home}/Library/Application Support`
      : platform === 'win32'
        ? (env['APPDATA'] ?? home)
        : env['XDG_CONFIG_HOME'] || `${home}/.config`
  return `${folder}/patroni/patronictl.yaml`
}

/**
 * Returns the agent's file on this machine, or `null` if there is none.
 * @throws {CtlError} if there is one that this user may not read
 */
export async function findAgentFile(files: ConfigFiles, program: string): Promise<string | null> {
  for (const path of AGENT_FILES) {
    const kind = await files.kind(path).catch(() => 'missing' as const)
    if (kind !== 'file') continue
    if (!(await isReadable(path, files)))
      throw new CtlError(
        `${path} is there, but you may not read it: run this as the user of the agent (sudo -u postgres ${program} ...), or name another file with -c`,
      )
    return path
  }
  return null
}

export async function isReadable(path: string, files: ConfigFiles): Promise<boolean> {
  try {
    const kind = await files.kind(path)
    if (kind === 'file') await files.read(path)
    return kind === 'file' || kind === 'directory'
  } catch (error) {
    // Loading the file then names the limit.
    return error instanceof TooLargeError
  }
}
