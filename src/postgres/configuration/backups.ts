import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { PostgresqlConfig } from '../../config/types.ts'
import { dataDirectoryModes, errorCode, exists, fileModeFor, replaceFile } from '../files.ts'

/**
 * What determines the configuration files to back up and restore: where they are, and which ones the agent does not manage (spec postgres.md
 * 2.1).
 */
export interface ConfigurationFileSet {
  readonly postgresql: PostgresqlConfig
  /** `hba_file` points to a file that the agent does not manage. */
  readonly hbaIsForeign: boolean
  readonly identIsForeign: boolean
}

function fileNames({ postgresql, hbaIsForeign, identIsForeign }: ConfigurationFileSet): string[] {
  const base = postgresql.configBaseName
  return [
    `${base}.conf`,
    ...(postgresql.customConf === null ? [`${base}.base.conf`] : []),
    ...(hbaIsForeign ? [] : ['pg_hba.conf']),
    ...(identIsForeign ? [] : ['pg_ident.conf']),
    'pg_hosts.conf',
  ]
}

/**
 * Copies the configuration into the data directory. Backup tools skip symbolic links and files elsewhere; a restored
 * data directory without configuration could not be started.
 */
export async function backupConfiguration(files: ConfigurationFileSet): Promise<void> {
  const { dataDir, configDir } = files.postgresql
  const { file: mode } = await dataDirectoryModes(dataDir)
  for (const name of fileNames(files)) {
    const text = await readOrNull(join(configDir, name))
    const copy = join(dataDir, `${name}.backup`)
    if (text !== null && !(await readOrNull(copy))?.equals(text)) await replaceFile(copy, text, mode)
  }
}

/**
 * Restores each missing configuration file from its `.backup` copy. PostgreSQL needs a pg_ident.conf, so an empty one is created if there is no
 * copy.
 */
export async function restoreConfiguration(files: ConfigurationFileSet, originalUmask: number): Promise<void> {
  const { dataDir, configDir } = files.postgresql
  for (const name of fileNames(files)) {
    const path = join(configDir, name)
    if (await exists(path)) continue
    const backup = await readOrNull(join(dataDir, `${name}.backup`))
    const text = backup ? withoutDataDirectory(backup) : name === 'pg_ident.conf' ? '' : null
    // Debian's postgresql.conf includes `conf.d`, and PostgreSQL does not start without that directory.
    if (/^include_dir = 'conf\.d'/m.test(String(text))) await mkdir(join(configDir, 'conf.d'), { recursive: true })
    if (text !== null) await replaceFile(path, text, await fileModeFor(path, dataDir, originalUmask))
  }
}

/** Debian's postgresql.conf sets `data_directory` to the path on the server that was copied, and that setting would override `postgres -D`. */
function withoutDataDirectory(file: Buffer): Buffer {
  return Buffer.from(file.toString('latin1').replace(/^data_directory\s*=/gm, '#$&'), 'latin1')
}

async function readOrNull(path: string): Promise<Buffer | null> {
  return readFile(path).catch((error: unknown) => {
    if (errorCode(error) === 'ENOENT') return null
    throw error
  })
}
