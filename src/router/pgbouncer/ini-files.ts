import { readFile, realpath } from 'node:fs/promises'
import { isAbsolute } from 'node:path'

/** What the DBA's own configuration files of a PgBouncer say, without the file that the router writes. */
export interface IniFiles {
  readonly includesRouterFile: boolean
  /** The entries of the section `[databases]`. Only their names are kept, because the values may hold passwords. */
  readonly databases: readonly { readonly name: string; readonly file: string }[]
  /** The settings whose names begin with `auth_`. */
  readonly authentication: ReadonlyMap<string, string>
}

const FILES_MAX = 100

/**
 * Reads `pgbouncer.ini` and what it includes. The console does not tell from which file an entry comes.
 * @returns `null` if a file cannot be read, or its path is relative to the working directory of PgBouncer
 */
export async function readIniFiles(iniPath: string, routerFile: string): Promise<IniFiles | null> {
  const resolved = (path: string): Promise<string> => realpath(path).catch(() => path)
  const databases: { name: string; file: string }[] = []
  const authentication = new Map<string, string>()
  let includesRouterFile = false
  let section = ''
  let count = 0
  const read = async (file: string): Promise<void> => {
    if (!isAbsolute(file) || ++count > FILES_MAX) throw new Error(`${file} is not followed`)
    if ((await resolved(file)) === (await resolved(routerFile))) {
      includesRouterFile = true
      section = 'databases'
      return
    }
    for (const line of (await readFile(file, 'utf8')).split('\n')) {
      const { included, heading, name, value = '' } = parseIniLine(line)
      if (included !== undefined) await read(included)
      section = heading ?? section
      if (section === 'databases' && name !== undefined) databases.push({ name, file })
      if (section === 'pgbouncer' && name?.startsWith('auth_')) authentication.set(name, value)
    }
  }
  return read(iniPath).then(
    () => ({ includesRouterFile, databases, authentication }),
    () => null,
  )
}

export function parseIniLine(text: string): Record<'included' | 'heading' | 'name' | 'value', string | undefined> {
  const line = text.trim()
  const [, name, value] = /^"?([\w.*-]+)"?\s*=\s*(.*)/s.exec(line) ?? []
  return { included: /^%include\s+(.+)/.exec(line)?.[1], heading: /^\[(\w+)\]/.exec(line)?.[1], name, value }
}
