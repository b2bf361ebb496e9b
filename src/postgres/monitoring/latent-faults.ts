/**
 * For `matriarchctl doctor`: finds what works today and would fail after a change of leader, such as a rewind that cannot run, a missing script, or
 * an unwritable directory for diverged WAL. Nothing here writes a file or runs a program.
 */

import { constants } from 'node:fs'
import { access, readdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { doctorFinding } from '../../cluster/problems/doctor.ts'
import { quoteIdentifier, quoteLiteral } from '../../cluster/text/sql.ts'
import type { Config } from '../../config/types.ts'
import { realHostProbes } from '../../config/validation/world.ts'
import type { LatentFault } from '../../ports/checkup.ts'
import { REWIND_FUNCTIONS } from '../bootstrap/roles.ts'
import { failureText, type SqlOutcome } from '../connection/sql.ts'
import { errorCode } from '../files.ts'
import { splitShellWords } from '../tools/shell-words.ts'

/** Asks the member's own server, in the database of `postgresql.database`. `pg_monitor` is enough. */
type RunQuery = (sql: string) => Promise<SqlOutcome>

const CANNOT_REJOIN = 'it could not rejoin after a failover with diverged WAL'

export async function latentFaults(config: Config, ask: RunQuery): Promise<readonly LatentFault[]> {
  const found = await Promise.all([rewindFaults(config, ask), scriptFaults(config), divergedWalDirFaults(config)])
  return found.flat()
}

async function rewindFaults({ postgresql }: Config, ask: RunQuery): Promise<readonly LatentFault[]> {
  const { useRewind, removeOnDivergedTimelines, rewind, binName, binDir, dataDir } = postgresql
  // With `remove_data_directory_on_diverged_timelines`, a former primary rejoins by a new copy, and needs no rewind.
  if (!useRewind) return removeOnDivergedTimelines ? [] : [NO_REWIND]
  const role = rewind?.username || null
  const outcome = await ask(rewindQuery(role))
  if (outcome.kind !== 'rows')
    return [doctorFinding('not_checked', { what: `whether pg_rewind would work (${failureText(outcome)})` })]
  const { has_hints: hasHints, has_role: hasRole, denied } = outcome.rows[0] ?? {}
  const obstacle = (detail: string, advice: string): LatentFault =>
    doctorFinding('rewind_impossible', { headline: CANNOT_REJOIN, detail, advice })
  const program = binName['pg_rewind'] ?? 'pg_rewind'
  const readOnly = await readOnlyFiles(dataDir)
  return [
    role !== null && hasRole !== true && roleFault(role, null),
    role !== null && Array.isArray(denied) && denied.length > 0 && roleFault(role, denied.map(String)),
    hasHints !== true &&
      obstacle(
        'pg_rewind needs data checksums or wal_log_hints, and this server has neither',
        'Set wal_log_hints to on with matriarchctl edit-config, and restart every member.',
      ),
    (await realHostProbes.findExecutable(program, binDir)) === null &&
      obstacle(`there is no ${program} in ${binDir || 'PATH'}`, 'Install it, or correct postgresql.bin_dir.'),
    readOnly.length > 0 &&
      obstacle(
        `pg_rewind fails on a file that it may not write if the leader has it too, and the data directory has ${readOnly.join(', ')}`,
        "Move these files out of the data directory, or make them writable for PostgreSQL's user.",
      ),
  ].filter((fault) => fault !== false)
}

const NO_REWIND = doctorFinding('rewind_off', null)

/** A standby has the catalogs of its primary, so each member can answer for the leader. */
function rewindQuery(role: string | null): string {
  const functions = REWIND_FUNCTIONS.map(quoteLiteral).join(', ')
  return `WITH role AS (SELECT oid FROM pg_catalog.pg_roles WHERE rolname = ${quoteLiteral(role ?? '')})
  SELECT 'on' IN (pg_catalog.current_setting('wal_log_hints'), pg_catalog.current_setting('data_checksums')) AS has_hints,
    EXISTS (SELECT FROM role) AS has_role,
    pg_catalog.to_json(ARRAY(SELECT name FROM role, pg_catalog.unnest(ARRAY[${functions}]) name
      WHERE NOT pg_catalog.has_function_privilege(role.oid, 'pg_catalog.' || name, 'EXECUTE'))) AS denied`
}

/** @param denied `null` if the role does not exist */
function roleFault(role: string, denied: readonly string[] | null): LatentFault {
  const name = quoteIdentifier(role)
  const functions = (denied ?? REWIND_FUNCTIONS).map((one) => `pg_catalog.${one}`).join(', ')
  const lack = denied ? `may not execute ${denied.join(', ')}` : 'does not exist'
  return doctorFinding('rewind_login', {
    headline: `pg_rewind would fail after a failover, because the role ${role} of postgresql.authentication.rewind ${lack}`,
    advice: `${denied ? 'On the primary,' : 'Create it on the primary, with LOGIN and its password. Then,'} in the database that the agents use, run: GRANT EXECUTE ON FUNCTION ${functions} TO ${name};`,
  })
}

/**
 * Up to five files that the agent's user cannot write. Only the top of the data directory is searched, which is where root tends to leave keys,
 * certificates and copies.
 */
async function readOnlyFiles(dataDir: string): Promise<readonly string[]> {
  if (!(await runsAsOwnerOf(dataDir))) return []
  const found: string[] = []
  for (const entry of await readdir(dataDir, { withFileTypes: true }).catch(() => []))
    if (entry.isFile() && (await writeError(join(dataDir, entry.name))) === 'EACCES') found.push(entry.name)
  return found.sort().slice(0, 5)
}

async function scriptFaults({ postgresql }: Config): Promise<readonly LatentFault[]> {
  const scripts = Object.entries({
    pre_promote: postgresql.prePromote,
    before_stop: postgresql.beforeStop,
    ...Object.fromEntries(
      Object.entries(postgresql.callbacks).map(([name, command]) => [`callbacks.${name}`, command]),
    ),
  })
  const faults: LatentFault[] = []
  for (const [key, command] of scripts) {
    const reason = command ? await whyNotRunnable(command) : null
    if (reason === null) continue
    const blocksPromotion = key === 'pre_promote'
    faults.push(doctorFinding('script_missing', { key, error: reason, blocksPromotion }))
  }
  return faults
}

async function whyNotRunnable(command: string): Promise<string | null> {
  const split = splitShellWords(command)
  if (split.kind === 'malformed') return split.problem
  const [program] = split.words
  if (program === undefined || (await realHostProbes.findExecutable(program, '')) !== null) return null
  // The message does not repeat a variable assignment, because its value may be a password.
  return program.includes('=')
    ? 'it begins with a variable, but no shell runs it'
    : `${program} is missing or not executable`
}

async function divergedWalDirFaults({ divergedWal, postgresql }: Config): Promise<readonly LatentFault[]> {
  if (divergedWal.maxBytes === 0 || !(await runsAsOwnerOf(postgresql.dataDir))) return []
  let nearestExisting = divergedWal.dir
  while ((await writeError(nearestExisting)) === 'ENOENT') nearestExisting = dirname(nearestExisting)
  // EROFS proves nothing, because `matriarch observe` may run as a service that sees every file system as read-only.
  if (!['EACCES', 'ENOTDIR'].includes((await writeError(nearestExisting)) ?? '')) return []
  return [doctorFinding('diverged_wal_dir', { dir: divergedWal.dir, unwritable: nearestExisting })]
}

/**
 * Whether this process runs as the owner of the data directory. If it runs as another user, such as root, its permission checks say nothing about the
 * agent's permissions.
 */
async function runsAsOwnerOf(dataDir: string): Promise<boolean> {
  return (await stat(dataDir).catch(() => null))?.uid === process.getuid?.()
}

/** The error code of a check for write access, such as `EACCES`; `null`: the path is writable. */
function writeError(path: string): Promise<string | null> {
  return access(path, constants.W_OK).then(
    () => null,
    (error: unknown) => errorCode(error),
  )
}
