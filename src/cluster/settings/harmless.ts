/*
 * Which values of the dynamic configuration are known to be harmless. Every other value may be a secret, or make a
 * member run a program. So a new or misspelt key is protected until it is listed here.
 */
import { isObject, type Json, type JsonObject, printJson } from '../text/json.ts'
import { textForm } from '../text/values.ts'
import { BACKUP_SETTINGS } from './backup-plan.ts'
import { SERVER_PARAMETERS } from './parameter-table.ts'
import { ROUTING_SETTINGS, SETTINGS } from './setting-table.ts'

/** Stands in for a value that a reader may not see. A shell that got it as a command would fail, and run nothing. */
export const HIDDEN = '<hidden>'

/** A `plain` value is no secret and starts no program. A `visible` one is no secret, but may choose a program or a file. */
type Exposure = 'plain' | 'visible' | 'secret'
type Path = readonly string[]

const words = (text: string): readonly string[] => text.trim().split(/\s+/)

const PLAIN_TEXT_PARAMETERS = words(`application_name client_encoding cluster_name datestyle default_text_search_config
  lc_messages lc_monetary lc_numeric lc_time log_connections log_destination log_line_prefix log_min_messages
  log_timezone primary_slot_name synchronized_standby_slots synchronous_standby_names syslog_ident timezone`)
const VISIBLE_TEXT_PARAMETERS =
  words(`archive_library default_table_access_method default_tablespace hba_file ident_file
  listen_addresses local_preload_libraries log_directory log_filename search_path session_preload_libraries
  shared_preload_libraries ssl_ca_file ssl_cert_file ssl_ciphers ssl_crl_file ssl_key_file temp_tablespaces
  unix_socket_directories unix_socket_group`)
const PLAIN_OF_POSTGRESQL = words(`pg_ctl_timeout remove_data_directory_on_diverged_timelines size_memory use_pg_rewind
  remove_data_directory_on_rewind_failure use_slots use_unix_socket use_unix_socket_repl`)
const PLAIN_OF_SITE = words(`expect_backups keep_open port primary_slot_name
  recovery_min_apply_delay rejoined upgraded`)

let plainParameters: ReadonlySet<string> | undefined

/** PostgreSQL's own numbers, booleans and enums are plain. */
function parameterExposure(name: string): Exposure {
  plainParameters ??= new Set([
    ...PLAIN_TEXT_PARAMETERS,
    ...[...SERVER_PARAMETERS.toLowerCase().matchAll(/^\S+ (?!string).*: (.*)$/gm)].flatMap(([, names = '']) =>
      words(names),
    ),
  ])
  const key = name.toLowerCase()
  return plainParameters.has(key) ? 'plain' : VISIBLE_TEXT_PARAMETERS.includes(key) ? 'visible' : 'secret'
}

export function isVisibleParameter(name: string): boolean {
  return parameterExposure(name) !== 'secret'
}

function exposureOf(path: Path, value: Json): Exposure {
  const [section = '', key = '', name = ''] = path
  const plainIf = (isPlain: boolean): Exposure => (isPlain ? 'plain' : 'secret')
  switch (section) {
    case 'postgresql':
      if (key === 'parameters') return parameterExposure(name)
      return ['create_replica_methods', 'bin_dir'].includes(key)
        ? 'visible'
        : plainIf(PLAIN_OF_POSTGRESQL.includes(key))
    case 'standby_cluster':
    case 'former_standby_cluster':
    case 'partner_site':
      // A method without a section is run as a command.
      if (key === 'create_replica_methods') return 'visible'
      return plainIf(key === 'host' ? /^[-\w.,:[\]/ ]*$/.test(textForm(value)) : PLAIN_OF_SITE.includes(key))
    case 'site_promotion':
      return plainIf(key === 'number' || key === 'kind')
    case 'routing':
      return plainIf(Object.hasOwn(ROUTING_SETTINGS, key))
    case 'backup':
      // These two choose the file and the repository that pgBackRest gets.
      if (key === 'storage_id' || key === 'stanza') return 'visible'
      return plainIf(key !== 'command' && Object.hasOwn(BACKUP_SETTINGS, key))
    case 'upgrade':
    case 'upgrade_in_place':
      return key === 'reason' || key === 'replicas' ? 'secret' : 'visible'
    default:
      if (!Object.hasOwn(SETTINGS, section)) return 'secret'
      // PostgreSQL loads a slot's output plugin as a library, also from a path.
      return name === 'plugin' && !/^\w+$/.test(textForm(value)) ? 'visible' : 'plain'
  }
}

const SECTIONS = words(
  'postgresql postgresql.parameters standby_cluster former_standby_cluster partner_site site_promotion routing backup upgrade upgrade_in_place',
)

/** Any other mapping counts as one value, because its keys could hold a command or a secret too. */
function isSection(path: Path, value: Json): value is JsonObject {
  return (
    isObject(value) &&
    (path.length === 0 || SECTIONS.includes(path.join('.')) || Object.hasOwn(SETTINGS, path[0] ?? ''))
  )
}

/** The fields of an access rule up to its method. Options and comments follow them. */
const RULE_WITHOUT_OPTIONS =
  /^\s*(?:local(?:\s+[^\s=#]+){2}|host\w*(?:\s+[^\s=#]+){3}(?:\s+[\da-f]*[.:][\da-f.:]*)?)\s+[-a-z\d]+(?=\s|$)/

function shownRule(rule: Json): Json {
  const start = typeof rule === 'string' ? RULE_WITHOUT_OPTIONS.exec(rule)?.[0] : undefined
  if (start === undefined) return HIDDEN
  return start === textForm(rule).trimEnd() ? rule : `${start} ${HIDDEN}`
}

/** The dynamic configuration for a reader without credentials. It keeps its keys, so that the reader sees what is set. */
export function shownConfig(document: JsonObject, path: Path = []): JsonObject {
  const shown = (at: Path, value: Json): Json => {
    if (isSection(at, value)) return shownConfig(value, at)
    if (at.join('.') === 'postgresql.pg_hba' && Array.isArray(value)) return value.map(shownRule)
    return value === null || exposureOf(at, value) !== 'secret' ? value : HIDDEN
  }
  return Object.fromEntries(Object.entries(document).map(([key, value]) => [key, shown([...path, key], value)]))
}

/** The values that `after` adds or changes. A removed key is none of them. */
function changedValues(before: Json | undefined, after: Json, path: Path = []): readonly (readonly [Path, Json])[] {
  if (!isSection(path, after))
    return after === null || printJson(after) === printJson(before ?? null) ? [] : [[path, after]]
  return Object.entries(after).flatMap(([key, value]) =>
    changedValues(isObject(before) && Object.hasOwn(before, key) ? before[key] : undefined, value, [...path, key]),
  )
}

/** The dotted keys whose new values could make a member run a program. */
export function keysThatMayRunPrograms(before: JsonObject, after: JsonObject): readonly string[] {
  return changedValues(before, after).flatMap(([path, value]) =>
    exposureOf(path, value) === 'plain' ? [] : path.join('.'),
  )
}

/** Returns the refusal of a change that would store `HIDDEN` in place of a real value, or `null`. */
export function whyHiddenIsRefused(before: JsonObject, after: JsonObject): string | null {
  const keys = changedValues(before, after).flatMap(([path, value]) =>
    printJson(value).includes(HIDDEN) ? path.join('.') : [],
  )
  if (keys.length === 0) return null
  return `Nothing was changed: ${HIDDEN} is not the real value of ${keys.join(', ')}. Read the configuration with credentials, or with matriarchctl show-config.`
}
