/**
 * For `matriarchctl doctor`: finds what works today and would fail after a change of leader, such as a rewind that cannot run, a missing script, or
 * an unwritable directory for diverged WAL. Nothing here writes a file or runs a program.
 */

import { constants } from 'node:fs'
import { access, readdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isPrivilegedRoleSql } from '../../cluster/connections/privileged-roles.ts'
import { ADMISSION, hasAdmissionSql } from '../../cluster/connections/router-lookup.ts'
import { doctorFinding } from '../../cluster/problems/doctor.ts'
import { isLoopback, splitHostPort } from '../../cluster/text/host-port.ts'
import { namesText } from '../../cluster/text/quantities.ts'
import { quoteIdentifier, quoteLiteral } from '../../cluster/text/sql.ts'
import { isTruthy, textForm } from '../../cluster/text/values.ts'
import { publishedPasswordKeys } from '../../config/published-passwords.ts'
import type { Config } from '../../config/types.ts'
import { realHostProbes } from '../../config/validation/host-probes.ts'
import type { LatentFault } from '../../ports/checkup.ts'
import { REWIND_FUNCTIONS } from '../bootstrap/roles.ts'
import { failureText, type SqlOutcome, textColumn } from '../connection/sql.ts'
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

/*
 * For `matriarchctl doctor`: finds what lets a stranger in. A new cluster has none of it by default, but an older one
 * keeps its user's files. These findings are for authenticated readers only.
 */

/** `is_private`: only the server's own account may open the socket. */
const QUERY = `SELECT current_setting('data_checksums') AS checksums,
  current_setting('unix_socket_permissions') LIKE '%00' AS is_private,
  to_json(ARRAY(SELECT concat_ws(' ', type, array_to_string(database, ','), array_to_string(user_name, ','), address, netmask, 'trust')
    FROM pg_hba_file_rules WHERE auth_method = 'trust')) AS trusted`

export async function exposures(config: Config, ask: (sql: string) => Promise<SqlOutcome>): Promise<LatentFault[]> {
  const ofServer = [...serverFaults(await ask(QUERY)), ...(await lookupFaults(ask))]
  return [...openRaftGroup(config), ...publishedPasswords(config), ...ofServer]
}

const UNDECIDED_ROLES = `SELECT quote_ident(rolname) AS name, ${hasAdmissionSql('kept')} AS is_kept FROM pg_roles r
  WHERE ${hasAdmissionSql('kept', 'dropped')} AND ${isPrivilegedRoleSql('r.oid')} ORDER BY rolname`

/** Names each privileged role that the routers' lookup of 5.6 returned, until the DBA has decided on it. */
export async function lookupFaults(ask: (sql: string) => Promise<SqlOutcome>): Promise<LatentFault[]> {
  const outcome = await ask(UNDECIDED_ROLES)
  if (outcome.kind !== 'rows') return [notChecked("the privileged roles of the routers' lookup", outcome)]
  return outcome.rows.map((row) => {
    const name = textColumn(row, 'name')
    const text =
      row['is_kept'] === true
        ? `each application host can read the SCRAM secret of the privileged role ${name}, which was in use at the upgrade`
        : `since the upgrade the routers no longer look up the privileged role ${name}, so it may be unable to log in there`
    const todo = `If it logs in through a router, run ALTER ROLE ${name} SET ${ADMISSION} = on, and else ALTER ROLE ${name} RESET ${ADMISSION}.`
    return doctorFinding('lookup_privileged', { headline: text, advice: todo })
  })
}

function notChecked(what: string, outcome: Exclude<SqlOutcome, { kind: 'rows' }>): LatentFault {
  return doctorFinding('not_checked', { what: `${what} (${failureText(outcome)})` })
}

function openRaftGroup({ store: { kind, section } }: Config): LatentFault[] {
  if (kind !== 'raft' || isTruthy(section['password']) || isTruthy(section['cert'])) return []
  const isLocal = isLoopback(splitHostPort(textForm(section['bind_addr'] || section['self_addr']), null).host)
  return [doctorFinding('raft_open', { isLocal })]
}

function publishedPasswords({ local }: Config): LatentFault[] {
  const keys = publishedPasswordKeys(local)
  if (keys.length === 0) return []
  const text = `the manual or an example prints the value of ${namesText(keys)}`
  return [
    doctorFinding('password_published', { headline: text, advice: 'See "Change passwords" in docs/security.md.' }),
  ]
}

function serverFaults(outcome: SqlOutcome): LatentFault[] {
  if (outcome.kind !== 'rows') return [notChecked('trust in pg_hba.conf, and data checksums', outcome)]
  const [row = {}] = outcome.rows
  // The container of our image, which sets PGROOT, has no other account that could use the socket.
  const isSocketPrivate = row['is_private'] === true || process.env['PGROOT'] !== undefined
  const rules = Array.isArray(row['trusted']) ? row['trusted'].map(String) : []
  const quotes = rules.filter((rule) => !(isSocketPrivate && rule.startsWith('local ')))
  return [
    ...(quotes.length > 0 ? [{ ...TRUST, quotes }] : []),
    ...(textColumn(row, 'checksums') === 'off' ? [NO_CHECKSUMS] : []),
  ]
}

const TRUST = doctorFinding('trust_rule', null)

const NO_CHECKSUMS = doctorFinding('checksums_off', null)
