/*
 * A base backup holds only the data directory. So each configuration file has a copy there, `NAME.backup`, from which a new member gets
 * the files that it lacks.
 *
 * Invariants:
 * - A restore replaces nothing, not even a broken link: what the host has is the user's.
 * - A file that has disappeared keeps its last copy.
 * - A current copy is not written again, so an ordinary start needs no disk space for it.
 * - A copy is as private as the data, because access rules may hold passwords.
 */

import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { PostgresqlConfig } from '../../../config/types.ts'
import { readIfExists } from '../../../files/read.ts'
import { dataDirectoryModes, exists, fileModeFor, replaceFile } from '../../files.ts'

/** What determines the configuration files to back up and restore: where they are, and which ones the agent does not manage. */
export interface ConfigurationFileSet {
  readonly postgresql: Pick<PostgresqlConfig, 'dataDir' | 'configDir' | 'configBaseName' | 'customConf'>
  /** `hba_file` points to a file that the agent does not manage. */
  readonly hbaIsForeign: boolean
  readonly identIsForeign: boolean
}

interface CarriedFile {
  readonly path: string
  readonly copy: string
  /** What a restore writes if there is no copy. */
  readonly substitute: Buffer | undefined
}

const DEBIAN_INCLUDE = /^include_dir = 'conf\.d'/m

function carriedFiles({ postgresql, hbaIsForeign, identIsForeign }: ConfigurationFileSet): readonly CarriedFile[] {
  const { dataDir, configDir, configBaseName, customConf } = postgresql
  return [
    { name: `${configBaseName}.conf`, isInUse: true },
    { name: `${configBaseName}.base.conf`, isInUse: customConf === null },
    { name: 'pg_hba.conf', isInUse: !hbaIsForeign },
    // PostgreSQL complains if this file is missing, and an empty one grants nothing.
    { name: 'pg_ident.conf', isInUse: !identIsForeign, substitute: Buffer.alloc(0) },
    { name: 'pg_hosts.conf', isInUse: true },
  ]
    .filter(({ isInUse }) => isInUse)
    .map(({ name, substitute }) => ({ path: join(configDir, name), copy: join(dataDir, `${name}.backup`), substitute }))
}

export async function backupConfiguration(set: ConfigurationFileSet): Promise<void> {
  const modes = await dataDirectoryModes(set.postgresql.dataDir)
  for (const { path, copy } of carriedFiles(set)) {
    const content = await readIfExists(path)
    if (!content) continue
    const isCurrent = (await readIfExists(copy))?.equals(content)
    if (!isCurrent) await replaceFile(copy, content, modes.file)
  }
}

export async function restoreConfiguration(set: ConfigurationFileSet, originalUmask: number): Promise<void> {
  const { dataDir, configDir } = set.postgresql
  for (const { path, copy, substitute } of carriedFiles(set)) {
    if (await exists(path)) continue
    const content = (await readIfExists(copy)) ?? substitute
    if (!content) continue
    // PostgreSQL does not start without an included directory. It is made first, because a second try would skip the restored file.
    if (DEBIAN_INCLUDE.test(content.toString('latin1'))) await mkdir(join(configDir, 'conf.d'), { recursive: true })
    await replaceFile(path, withoutDataDirectory(content), await fileModeFor(path, dataDir, originalUmask))
  }
}

/** Debian's postgresql.conf sets `data_directory` to the path on the server that was copied, and that setting would override `postgres -D`. */
function withoutDataDirectory(file: Buffer): Buffer {
  return Buffer.from(file.toString('latin1').replace(/^data_directory\s*=/gm, '#$&'), 'latin1')
}
