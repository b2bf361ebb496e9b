// The trial restore of the schema, pg_upgrade and the copy for a logical upgrade run temporary servers on the data of the cluster. These servers
// need the cluster's libraries and limits, and must not run its background jobs.

import { join } from 'node:path'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { missingLibraries } from '../../pg-tools/installation.ts'
import { runTool } from '../../pg-tools/tool.ts'
import { MAX_ORIGINS_PARAMETER } from '../core/capacity.ts'
import { ALLOW_DDL_SETTING } from '../following/guard.ts'
import { queryValue, type Server } from '../server.ts'
import type { Installation } from './target.ts'

export type Settings = Readonly<Record<string, string>>

const SHARED_PRELOAD = 'shared_preload_libraries'
const PLUGINS = 'output_plugin_libraries'
const LIMIT_MS = 60_000

/** Selects only those settings of extensions that they read when they are loaded, such as cron.database_name. Other settings can hold secrets. */
const LIBRARY_SETTINGS = `name = '${SHARED_PRELOAD}' OR name ~ '[.]' AND context = 'postmaster' AND source <> 'default'`
/** pg_upgrade's servers need the cluster's values of these limits. So do the standbys, if the upgrade is aborted and the old version goes on. */
const LIMITS = `name IN ('max_connections', 'max_locks_per_transaction', 'max_prepared_transactions', 'max_replication_slots',
  'max_wal_senders', 'wal_level', 'wal_log_hints', 'track_commit_timestamp', 'dynamic_shared_memory_type', '${MAX_ORIGINS_PARAMETER}')`
const where = (condition: string): string => `SELECT name, setting FROM pg_catalog.pg_settings WHERE ${condition}`
const asObject = (pairs: string): string => `SELECT json_object_agg(name, setting)::text FROM (${pairs}) AS pairs`

/**
 * Selects the libraries and limits that a temporary server needs, as JSON for `parseSettings`. It adds the setting that permits the output plugins
 * of the existing logical slots, because pg_upgrade recreates those slots.
 */
export const SERVER_SETTINGS = asObject(`${where(`${LIBRARY_SETTINGS} OR ${LIMITS}`)}
  UNION ALL SELECT '${PLUGINS}', string_agg(DISTINCT quote_ident(plugin), ',') FROM pg_catalog.pg_replication_slots HAVING count(plugin) > 0`)

/** @returns `null` if the text is not a result of `SERVER_SETTINGS` */
export function parseSettings(answer: string): Settings | null {
  return s.read(s.goodValues(s.anyText), parseJson(answer))
}

/** @throws {ServerRefused} */
export function serverSettings(server: Server): Promise<Settings> {
  return querySettings(server, SERVER_SETTINGS)
}

/** What the cluster preloads, and how these libraries are set up. @throws {ServerRefused} */
export function librarySettings(server: Server): Promise<Settings> {
  return querySettings(server, asObject(where(`(${LIBRARY_SETTINGS}) AND source <> 'default'`)))
}

/**
 * Returns the preloaded libraries that the new version lacks. Without one of them, it would not start or would refuse every session.
 * @throws {ServerRefused}
 */
export async function missingPreloadLibraries(server: Server, target: Installation): Promise<readonly string[]> {
  const lists = await querySettings(
    server,
    asObject(where(`name IN ('${SHARED_PRELOAD}', 'session_preload_libraries', 'dynamic_library_path')`)),
  )
  const { dynamic_library_path: path, ...preloaded } = lists
  // With another `dynamic_library_path` the libraries may be anywhere, so none is reported.
  return path === '$libdir'
    ? missingLibraries(target.binDir, [...new Set(Object.values(preloaded).flatMap(namesIn))])
    : []
}

/**
 * Adapts the settings of the cluster for a temporary server of any version. The server has no background workers, so no scheduler runs a job.
 * A library that is not installed is left out, because pg_upgrade reports those that the data needs.
 * @param dataDir any data directory of that version
 */
export async function forTemporaryServer(
  settings: Settings,
  { binDir, dataDir }: { readonly binDir: string; readonly dataDir: string },
  signal: AbortSignal,
): Promise<Settings> {
  const {
    // These two parameters exist only in some versions. Where there is no limit for replication origins, `max_replication_slots` serves as that
    // limit.
    [MAX_ORIGINS_PARAMETER]: origins = settings['max_replication_slots'],
    [PLUGINS]: plugins,
    ...others
  } = settings
  const versionDependent: Record<string, string> = {}
  for (const [name, value] of Object.entries({ [MAX_ORIGINS_PARAMETER]: origins, [PLUGINS]: plugins })) {
    if (value === undefined) continue
    // This only tests whether the version knows the parameter. The data directory need not have a postgresql.conf.
    const argv = [join(binDir, 'postgres'), '-C', name, '-D', dataDir, '--config-file=/dev/null']
    if ((await runTool(argv, { limitMs: LIMIT_MS, signal })).kind === 'done') versionDependent[name] = value
  }
  const wanted = namesIn(settings[SHARED_PRELOAD] ?? '')
  const missing = missingLibraries(binDir, wanted)
  const libraries = wanted.filter((name) => !missing.includes(name)).join()
  // The event trigger that refuses DDL during a logical upgrade is restored with the schema. Unless it is bypassed, it refuses what is restored
  // after it, such as the event triggers of an extension.
  return {
    ...others,
    ...versionDependent,
    [SHARED_PRELOAD]: libraries,
    max_worker_processes: '0',
    [ALLOW_DDL_SETTING]: 'on',
  }
}

async function querySettings(server: Server, sql: string): Promise<Settings> {
  return parseSettings((await queryValue(server, sql)) ?? '') ?? {}
}

/** Splits a list of libraries. A simple name loses its quotes and a leading `$libdir/`. */
function namesIn(list: string): readonly string[] {
  const names = list
    .split(',')
    .map((name) => name.trim().replace(/^"(?:\$libdir\/)?([\w-]+)"$|^\$libdir\/([\w-]+)$/, '$1$2'))
  return names.filter((name) => name !== '')
}
