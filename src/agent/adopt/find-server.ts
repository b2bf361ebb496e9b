import { statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { SURVEY_OPTIONS } from '../../cluster/connections/session-settings.ts'
import { splitHostPort } from '../../cluster/text/host-port.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { withBudget } from '../../ports/clock.ts'
import { sqlConnector } from '../../postgres/connection/connection.ts'
import { parseConninfo } from '../../postgres/connection/conninfo.ts'
import type { SqlConnection } from '../../postgres/connection/sql.ts'
import { readPostmasterFile } from '../../postgres/processes/postmaster-file.ts'
import { executableOf, processIds, processStat, workingDirectoryOf } from '../../postgres/processes/process-table.ts'
import { systemClock } from '../../system/clock.ts'
import { binDirOf, RUNNING_SETTINGS_QUERY, readAccessRules, settingsIn } from '../running-server.ts'
import type { FoundServer } from './facts.ts'
import { unitOf } from './units.ts'

/* Finds and queries the running PostgreSQL that `matriarch adopt` is to put under an agent. It only reads. */

const QUERY_MS = 20_000

/** Data directories of the PostgreSQL servers that run on this host. */
export function runningDataDirectories(): readonly string[] {
  const isServer = (pid: number): boolean => /^(postgres|postmaster)$/.test(basename(executableOf(pid) ?? ''))
  const found = processIds()
    // A postmaster is a server process whose parent is not one. Its working directory is the data directory.
    .filter((pid) => isServer(pid) && !isServer(processStat(pid)?.parent ?? 0))
    .flatMap((pid) => workingDirectoryOf(pid) ?? [])
    .filter((path) => readPostmasterFile(path) !== null)
  return [...new Set(found)].sort()
}

/** Connects over the server's socket as the owner of the data directory. `PGUSER` and `PGPASSWORD` can name another login. */
export function connectLocally(dataDir: string, owner: string): SqlConnection {
  const file = readPostmasterFile(dataDir)
  if (!file) throw new Error(`No PostgreSQL runs on ${dataDir}`)
  const { PGUSER: user = owner, PGPASSWORD: password } = process.env
  const host = file.socketDirectory || (file.listenAddress === '*' ? 'localhost' : file.listenAddress)
  const login = { user, ...(password === undefined ? {} : { password }) }
  return sqlConnector(systemClock).connection({
    options: SURVEY_OPTIONS,
    host,
    port: file.port,
    dbname: 'postgres',
    ...login,
  })
}

/** Throws with the server's reason */
export async function rowsOf(connection: SqlConnection, sql: string): Promise<readonly JsonObject[]> {
  const outcome = await withBudget(systemClock, QUERY_MS, new AbortController().signal, (budget) =>
    connection.query(sql, [], budget),
  )
  if (outcome.kind === 'rows') return outcome.rows as unknown as readonly JsonObject[]
  throw new Error(`PostgreSQL: ${outcome.kind === 'error' ? outcome.message : outcome.reason}`)
}

const SERVER_FACTS = `SELECT current_setting('is_superuser') = 'on' AS super, current_setting('server_version_num')::int AS number,
  current_setting('server_version') AS version, current_setting('config_file') AS config_file,
  current_setting('hba_file') AS hba_file, current_setting('data_directory') AS data_directory, current_setting('ident_file') AS ident_file, pg_is_in_recovery() AS standby,
  current_setting('data_checksums') = 'on' AS checksums,
  (SELECT system_identifier::text FROM pg_control_system()) AS identifier`
const RECEIVER = `SELECT current_setting('primary_conninfo') AS conninfo, current_setting('primary_slot_name') AS slot`
const SLOTS = 'SELECT slot_name AS name, slot_type AS type FROM pg_replication_slots ORDER BY 1'
const STANDBYS = `SELECT DISTINCT application_name AS name FROM pg_stat_replication WHERE state = 'streaming' ORDER BY 1`
/** The objects that initdb creates have OIDs below 16384, so any higher one was created by a user. */
const HAS_USER_OBJECTS = `SELECT EXISTS (SELECT FROM pg_database WHERE oid >= 16384)
  OR EXISTS (SELECT FROM pg_class WHERE oid >= 16384) OR EXISTS (SELECT FROM pg_authid WHERE oid >= 16384) AS used`

/** Reads all that the plan needs. Throws if the server cannot be queried. */
export async function findServer(dataDir: string, connection: SqlConnection): Promise<FoundServer> {
  const one = async (sql: string): Promise<JsonObject> => (await rowsOf(connection, sql))[0] ?? {}
  const names = async (sql: string): Promise<readonly string[]> =>
    (await rowsOf(connection, sql)).map(({ name }) => textForm(name ?? ''))
  const about = await one(SERVER_FACTS)
  if (about['super'] !== true)
    throw new Error('A superuser is needed: name one by PGUSER, and its password by PGPASSWORD')
  const text = (key: string): string => textForm(about[key] ?? '')
  const version = Number(about['number'])
  const receiver = about['standby'] === true ? await one(RECEIVER) : {}
  const conninfo = parseConninfo(textForm(receiver['conninfo'] ?? ''))
  const settings = settingsIn(await rowsOf(connection, RUNNING_SETTINGS_QUERY))
  const [configFile, hbaFile, identFile] = [text('config_file'), text('hba_file'), text('ident_file')]
  const hostsFile = settings.find(({ name }) => name === 'hosts_file')?.value ?? ''
  return {
    running: {
      settings,
      superuser: {},
      port: settings.find(({ name }) => name === 'port')?.value ?? '5432',
      binDir: binDirOf(dataDir),
      pgHba: await readAccessRules(hbaFile, version),
      pgIdent: await readAccessRules(identFile, version),
      pgHosts:
        hostsFile === join(dirname(configFile), 'pg_hosts.conf') ? await readAccessRules(hostsFile, version) : [],
    },
    dataDir: text('data_directory'),
    configFile,
    hbaFile,
    identFile,
    version: text('version').split(' ')[0] ?? '',
    systemIdentifier: text('identifier'),
    isStandby: about['standby'] === true,
    primary: conninfo?.['host'] ? splitHostPort(conninfo['host'], null).host : null,
    ownSlot: textForm(receiver['slot'] ?? '') || null,
    hasChecksums: about['checksums'] === true,
    slots: (await rowsOf(connection, SLOTS)).map(({ name, type }) => ({
      name: textForm(name ?? ''),
      type: textForm(type ?? ''),
    })),
    standbys: await names(STANDBYS),
    holdsUserData: (await one(HAS_USER_OBJECTS))['used'] !== false,
    mayWriteConfiguration: isWritable(dirname(configFile)),
    unit: unitOf(readPostmasterFile(dataDir)?.pid ?? 0),
  }
}

/** Whether the effective user owns the folder and may write to it. `fs.access` is not used, because it checks for the real user, which is root. */
function isWritable(folder: string): boolean {
  const { uid, mode } = statSync(folder)
  return uid === process.geteuid?.() && (mode & 0o200) !== 0
}
