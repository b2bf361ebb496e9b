/*
 * `matriarch adopt` (adopt/find-server.ts) and `--generate-config` (generate.ts) write a configuration for a PostgreSQL that already runs. That
 * configuration has to bring up the same server again, so this file reads what both need from it: its binaries, the DBA's settings and its access rules.
 */
import { readFile } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import type { JsonObject } from '../cluster/text/json.ts'
import { isAlwaysCopied, type ServerSetting } from '../config/generated.ts'
import { withoutCommitWait } from '../postgres/configuration/wanted/preload-libraries.ts'
import { readPostmasterFile } from '../postgres/processes/postmaster-file.ts'
import { executableOf } from '../postgres/processes/process-table.ts'
import { SERVER_SETTINGS } from '../postgres/sessions/server-settings.ts'

/** PostgreSQL computes the values of the sources `default` and `override` by itself, and will do so again. */
export const RUNNING_SETTINGS_QUERY = `SELECT name, shown AS value, source IN ('default', 'override') AS automatic FROM ${SERVER_SETTINGS} s ORDER BY name`

export function settingsIn(rows: readonly JsonObject[]): readonly ServerSetting[] {
  return rows.flatMap(({ name, value, automatic }) => {
    if (typeof name !== 'string' || typeof value !== 'string') return []
    // A `recovery_target*` setting that a past PITR left would stop the replay of every standby. `(disabled)` is not a real value: PostgreSQL shows
    // it for `archive_command` while `archive_mode` is off.
    if (name.startsWith('recovery_target') || value === '(disabled)') return []
    const own = withoutCommitWait(name, value)
    if (own === '' && value !== '') return []
    return automatic === true && !isAlwaysCopied(name) ? [] : [{ name, value: own }]
  })
}

/**
 * The records of pg_hba.conf, pg_ident.conf or pg_hosts.conf, which share one syntax. Their meaning is left to PostgreSQL, because
 * a record that was dropped here could lock clients out or let them in.
 */
export async function readAccessRules(path: string, version: number): Promise<string[]> {
  const text = await readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
    // This file is optional.
    if (error.code === 'ENOENT' && basename(path) === 'pg_hosts.conf') return ''
    throw new Error(`The rules in ${path} cannot be copied: ${error.message}`)
  })
  const unfolded = version >= 140000 ? text.replace(/\\\r?\n/g, '') : text
  return unfolded
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => /^[^#]/.test(line))
}

export function binDirOf(dataDir: string): string {
  const postmaster = readPostmasterFile(dataDir)
  const program = postmaster && executableOf(postmaster.pid)
  if (program) return dirname(program)
  throw new Error(
    `This user sees no postmaster of ${dataDir}, so bin_dir is unknown. Run the command on the server's host, as the owner of that directory`,
  )
}
