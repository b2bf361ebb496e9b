import { supportOf } from '../../backup/core/tool-versions.ts'
import type { BackupToolName } from '../../cluster/settings/backup-plan.ts'
import { runTool } from '../../pg-tools/tool.ts'
import { MAINTENANCE_DATABASE } from '../../upgrade/check/inspect.ts'
import { blocker, caveat, type Finding } from '../../upgrade/core/finding.ts'
import type { Server } from '../../upgrade/server.ts'

/** The backup tool that the primary's `archive_command` runs. */
interface Archiver {
  readonly tool: BackupToolName
  readonly program: string
}

const TITLES: Readonly<Record<BackupToolName, string>> = { pgbackrest: 'pgBackRest', 'wal-g': 'WAL-G' }

const VERSION_LIMIT_MS = 30_000
const ARCHIVE_COMMAND = `SELECT pg_catalog.current_setting('archive_command') WHERE pg_catalog.current_setting('archive_mode') <> 'off'`

/**
 * An in-place upgrade keeps `archive_command`, so its tool has to know the new version. Otherwise archiving would end with the upgrade. Only the
 * tool on this host is checked.
 */
export async function checkArchiver(server: Server, major: number, signal: AbortSignal): Promise<readonly Finding[]> {
  const [row] = await server.rows(MAINTENANCE_DATABASE, ARCHIVE_COMMAND)
  const archiver = archiverIn(row?.[0] ?? '')
  return archiver ? archiverFindings(archiver, await versionOf(archiver, signal), major) : []
}

async function versionOf({ tool, program }: Archiver, signal: AbortSignal): Promise<string | null> {
  // As root, only the tool's bare name or its path in /usr/bin is run. The path comes from `archive_command`, and the database superuser must not
  // be able to run a program as root through it.
  if (process.geteuid?.() === 0 && program !== tool && program !== `/usr/bin/${tool}`) return null
  const versionRun = await runTool([program, tool === 'wal-g' ? '--version' : 'version'], {
    limitMs: VERSION_LIMIT_MS,
    signal,
  })
  return versionRun.kind === 'done'
    ? (/(?:pgBackRest |version v?)(\d+(?:\.\d+)+)/.exec(versionRun.output)?.[1] ?? null)
    : null
}

/** Returns `null` if the command runs neither pgBackRest nor WAL-G. */
export function archiverIn(command: string): Archiver | null {
  const [, program, name] =
    /(?:^|[\s;&|("'])((?:\/[\w./+-]*\/)?(pgbackrest|wal-g))["']?\s.*\b(?:archive|wal)-push\b/.exec(command) ?? []
  return program === undefined ? null : { tool: name === 'wal-g' ? 'wal-g' : 'pgbackrest', program }
}

/**
 * Returns an error (`blocker`) if the tool is too old for the new major version, and a warning (`caveat`) if that is unknown.
 * @param version the version of the tool on this host, or `null` if it is unknown
 */
export function archiverFindings(
  { tool, program }: Archiver,
  version: string | null,
  major: number,
): readonly Finding[] {
  const title = TITLES[tool]
  const support = version === null ? null : supportOf(tool, version, major)
  if (support?.kind === 'supported') return []
  if (support?.kind === 'too old')
    return [
      blocker(
        null,
        `${title} ${version} on this host is too old for PostgreSQL ${major}: WAL archiving and backups would end`,
        [`Install a ${title} that supports PostgreSQL ${major}, at least ${support.needed}, on every host`],
      ),
    ]
  const which = version === null ? `${title} (${program} tells no version on this host)` : `${title} ${version}`
  return [
    caveat(null, `It is unknown whether ${which} supports PostgreSQL ${major}`, [
      'Look it up in its release notes: without that support, WAL archiving or backups end',
    ]),
  ]
}
