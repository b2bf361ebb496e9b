/**
 * A setting may come from a file, a variable, the DCS or a default. This module tells the user which value is in force, where it came from, and what
 * a change of it needs.
 */

import { isObject, type Json, type JsonObject, printJson } from '../cluster/text/json.ts'
import { at, bootstrapDcs, nested } from './document-path.ts'
import { isEnforced } from './enforced-parameters.ts'
import { DYNAMIC, isSecretPath, KEYS } from './keys/all.ts'
import type { Change } from './keys/key.ts'
import { type LocalConfiguration, locate } from './local.ts'
import { mergePatch } from './merge.ts'
import type { Config } from './types.ts'

/** One setting in force. */
export interface ExplainedSetting {
  readonly key: string
  /** The value as JSON, or `***` for a secret. */
  readonly value: string
  /** For example `patroni.yml:12`, `environment variable PATRONI_NAME`, `the DCS` or `default`. */
  readonly origin: string
  /** What has to be restarted for a change: nothing, PostgreSQL, or the agent. */
  readonly restart: 'PostgreSQL' | 'agent' | null
}

export interface ExplainRequest {
  readonly config: Config
  readonly local: LocalConfiguration
  /** The dynamic document. `dynamicOrigin` names the place that it came from. */
  readonly dynamic: JsonObject
  readonly dynamicOrigin: string
}

/** The agent copies these keys into the section `postgresql` for its own use, so they are not shown. */
const DERIVED = /^postgresql\.(name|scope|retry_timeout|citus)(\.|$)/
const NEEDS_SERVER_RESTART = new Set(
  (
    'shared_buffers huge_pages wal_buffers max_files_per_process shared_preload_libraries archive_mode ' +
    'max_logical_replication_workers autovacuum_max_workers autovacuum_freeze_max_age unix_socket_directories ' +
    'logging_collector superuser_reserved_connections max_pred_locks_per_transaction track_activity_query_size ' +
    'event_source wal_decode_buffer_size shared_memory_type max_notify_queue_pages'
  ).split(' '),
)

/** The effective value of each setting with its origin. Pure. */
export function explainSettings({ config, local, dynamic, dynamicOrigin }: ExplainRequest): ExplainedSetting[] {
  const { dir, size } = config.journal
  // A section of the member's configuration takes the place of the dynamic section of the same name.
  const configured = { ...dynamic, ...config.document }
  const defaults = mergePatch(defaultsOf(configured), {
    journal: { dir, size },
    diverged_wal: { dir: config.divergedWal.dir },
  })
  return leaves(mergePatch(defaults, configured), []).flatMap(({ path, value }) => {
    const key = path.join('.')
    if (DERIVED.test(key) || value === '') return []
    const origin = originOf(path, value, { local, dynamic, dynamicOrigin })
    return [{ key, value: isSecretPath(path) ? '***' : printJson(value), origin, restart: restartFor(path) }]
  })
}

/** Lists the keys of `bootstrap.dcs` that differ from the DCS. They have an effect only when a cluster is created. */
export function bootstrapDifferences(local: JsonObject, stored: JsonObject): string[] {
  return leaves(bootstrapDcs(local) ?? {}, []).flatMap(({ path, value }) => {
    const storedValue = at(stored, path)
    if (storedValue !== undefined && printJson(storedValue) === printJson(value)) return []
    const shown = storedValue === undefined ? 'nothing' : printJson(storedValue)
    return [
      `bootstrap.dcs.${path.join('.')} is ${printJson(value)}, the DCS has ${shown}: only the DCS counts (edit-config)`,
    ]
  })
}

interface Leaf {
  readonly path: readonly string[]
  readonly value: Json
}

function leaves(value: Json, path: readonly string[]): Leaf[] {
  if (!isObject(value) || Object.keys(value).length === 0) return path.length === 0 ? [] : [{ path, value }]
  return Object.entries(value).flatMap(([key, one]) => leaves(one, [...path, key]))
}

function originOf(
  path: readonly string[],
  value: Json,
  { local, dynamic, dynamicOrigin }: Pick<ExplainRequest, 'local' | 'dynamic' | 'dynamicOrigin'>,
): string {
  const localValue = at(local.document, path)
  const isLocal = localValue !== undefined && printJson(localValue) === printJson(value)
  // A parameter that must be the same on all members, such as `max_connections`, is ignored in a member's file.
  const onlyDynamic = path[0] === 'postgresql' && path[1] === 'parameters' && isEnforced(path[2] ?? '')
  if (isLocal && !onlyDynamic) {
    const { file, line } = locate(local, path)
    return file === null ? 'the file' : line === null ? file : `${file}:${line}`
  }
  return at(dynamic, path) === undefined ? 'default' : dynamicOrigin
}

/** Sections that are in force whether they are written or not. */
const ALWAYS_IN_FORCE = ['log', 'restapi', 'ctl', 'postgresql', 'watchdog', 'fence', 'journal', 'diverged_wal', 'tags']

/** Returns the defaults from the settings table (`KEYS`) that apply to this document. The agent has already merged its other defaults into it. */
function defaultsOf(document: JsonObject): JsonObject {
  return KEYS.reduce<JsonObject>((known, { path, default: value }) => {
    const [first = '', ...names] = path.replace(`${DYNAMIC}.`, '').split('.')
    const isDynamic = path.startsWith(`${DYNAMIC}.`)
    const isSectionInForce = names.length === 0 || first in document || ALWAYS_IN_FORCE.includes(first)
    // A path with `<name>` is only a pattern. The defaults of cluster-wide server parameters depend on the server's version, and are already in the
    // document. Those of `standby_cluster` are not shown.
    const isLeftOut = path.includes('<') || names[0] === 'parameters' || (isDynamic && first === 'standby_cluster')
    if (value === undefined || isLeftOut || !isSectionInForce) return known
    return mergePatch(known, nested([first, ...names], value))
  }, {})
}

const CHANGES: ReadonlyMap<string, Change> = new Map(KEYS.map(({ path, change }) => [path, change]))

/** What a change of this key has to restart. The table's row for the key or its nearest section decides, a dynamic row before a local one. */
function restartFor(path: readonly string[]): ExplainedSetting['restart'] {
  if (path[0] === 'postgresql' && path[1] === 'parameters' && NEEDS_SERVER_RESTART.has(path[2] ?? ''))
    return 'PostgreSQL'
  const prefixes = path.map((_, i) => path.slice(0, path.length - i).join('.'))
  const known = [...prefixes.map((key) => `${DYNAMIC}.${key}`), ...prefixes].find((key) => CHANGES.has(key))
  const change = known === undefined ? undefined : CHANGES.get(known)
  return change === 'agent' || change === 'PostgreSQL' ? change : null
}
