/*
 * Creates and checks the directories that a start of PostgreSQL needs besides the data directory: for sockets, statistics and the password file.
 *
 * Invariants:
 * - The verdict on a directory comes from its state after the attempt to create it, so a concurrent creation is no error.
 * - A data directory without data stays untouched, because initdb and pg_basebackup refuse one that is not empty.
 */
import { access, constants, mkdir, stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import type { PostgresqlConfig } from '../../../config/types.ts'
import { dataDirectoryModes, errorCode, errorText, inspectDataDirectory, isInside } from '../../files.ts'
import { type Parameters, valueOf } from '../../parameters.ts'

type Places = Pick<PostgresqlConfig, 'dataDir' | 'pgpass' | 'krbsrvname'>

interface NeededDirectory {
  readonly path: string
  readonly setting: string
}

/** Creates what is missing. @returns one sentence for each directory that the server or the agent could not write to */
export async function provideDirectories(places: Places, parameters: Parameters): Promise<readonly string[]> {
  const hasData = (await inspectDataDirectory(places.dataDir)).kind === 'present'
  const { directory: mode } = await dataDirectoryModes(places.dataDir)
  const problems: string[] = []
  for (const { path, setting } of neededDirectories(places, parameters, hasData)) {
    const obstacle = await provide(path, mode)
    if (obstacle !== null) problems.push(`${setting} needs the directory '${path}', which ${obstacle}`)
  }
  return problems
}

function neededDirectories(places: Places, parameters: Parameters, hasData: boolean): readonly NeededDirectory[] {
  const named = {
    unix_socket_directories: socketDirectories(valueOf(parameters, 'unix_socket_directories') ?? ''),
    stats_temp_directory: [valueOf(parameters, 'stats_temp_directory') ?? ''],
    // A Kerberos login needs no password file.
    'postgresql.pgpass': places.krbsrvname ? [] : [dirname(places.pgpass)],
  }
  const dataDir = resolve(places.dataDir)
  return Object.entries(named)
    .flatMap(([setting, paths]) => paths.filter(Boolean).map((path) => ({ setting, path: resolve(dataDir, path) })))
    .filter(({ path }) => hasData || !(path === dataDir || isInside(path, dataDir)))
}

/** Double quotes protect commas and blanks in an entry. An entry that begins with `@` is an abstract socket, which has no file. */
function socketDirectories(list: string): readonly string[] {
  return [...list.matchAll(/"((?:[^"]|"")*)"|[^,\s][^,]*/g)]
    .map(([plain, quoted]) => quoted?.replaceAll('""', '"') ?? plain.trimEnd())
    .filter((entry) => !entry.startsWith('@'))
}

/** Creates the directory if it is missing. @returns why no file can be created in it; `null`: it is usable */
async function provide(path: string, mode: number): Promise<string | null> {
  const refusal = await mkdir(path, { recursive: true, mode }).then(() => null, errorText)
  try {
    if (!(await stat(path)).isDirectory()) return 'exists as a file'
  } catch (error) {
    return ['ENOENT', 'ENOTDIR'].includes(errorCode(error))
      ? `cannot be created (${refusal ?? errorText(error)})`
      : `cannot be examined (${errorText(error)})`
  }
  return access(path, constants.W_OK | constants.X_OK).then(
    () => null,
    () => 'the agent may not write to',
  )
}
