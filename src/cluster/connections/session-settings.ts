/*
 * The settings of every session that Matriarch or one of its tools opens for its own work. A site's default, such as a short `statement_timeout` or
 * another `search_path`, must not break those sessions. The settings are sent with the login, so they take precedence over the defaults of the
 * server, the database and the role, and already apply to a login trigger. They also hide the server's values from that session: read those with
 * `SERVER_SETTINGS` (src/postgres/sessions/server-settings.ts), not from pg_settings.
 */

export interface SessionTarget {
  /** The major version, such as 17, or 0 if it is unknown. A server refuses a login that names a parameter which it does not have. */
  readonly major: number
  readonly isSuperuser: boolean
  /** The session does not set these parameters, because it has to report the server's own values of them. */
  readonly inherits?: readonly string[]
}

type Settings = Readonly<Record<string, string>>

/** The settings that every session gets, even one with `SURVEY_OPTIONS`. */
const ESSENTIAL: Settings = {
  // A standby refuses every serializable query.
  default_transaction_isolation: 'read committed',
  // The owner of a database can create functions and operators in it: a superuser must not run them.
  search_path: 'pg_catalog',
}

/**
 * Maps a major version to the settings that are sent to servers of that version or later. TimeZone is not set, because the REST API shows times in
 * the server's zone.
 */
const SETTINGS_BY_VERSION: Readonly<Record<number, Settings>> = {
  0: {
    ...ESSENTIAL,
    default_transaction_read_only: 'off',
    statement_timeout: '0',
    lock_timeout: '0',
    idle_in_transaction_session_timeout: '0',
    exit_on_error: 'off',
    local_preload_libraries: '',
    standard_conforming_strings: 'on',
    array_nulls: 'on',
    quote_all_identifiers: 'off',
    DateStyle: 'ISO,MDY',
    IntervalStyle: 'postgres',
    bytea_output: 'hex',
    extra_float_digits: '3',
  },
  11: { jit: 'off' },
  14: { idle_session_timeout: '0' },
  17: { transaction_timeout: '0' },
}

/**
 * Fixes the isolation level, read-only mode, timeouts, `search_path` and value formats. A superuser's session also resets `role`, and from
 * PostgreSQL 17 on sets `event_triggers = off`, so that no login trigger fires.
 */
export function sessionSettings({ major, isSuperuser, inherits = [] }: SessionTarget): Settings {
  const known = Object.entries(SETTINGS_BY_VERSION).flatMap(([since, some]) =>
    Number(since) <= major ? Object.entries(some) : [],
  )
  const common = Object.fromEntries(known.filter(([name]) => !inherits.includes(name)))
  // Only a superuser can turn login triggers off. Sessions of other users write nothing themselves, but a login trigger may write in them. They get
  // `synchronous_commit = local`, so that such a write does not wait for a standby. They also keep their default `role`, from which their privileges
  // may come.
  if (!isSuperuser) return { ...common, synchronous_commit: 'local' }
  // synchronous_commit stays the server's: the agent observes it, and Citus metadata and upgrades must reach the standbys.
  return { ...common, role: 'none', ...(major >= 17 ? { event_triggers: 'off' } : {}) }
}

/**
 * Formats the settings for libpq's `options` or PGOPTIONS.
 * @param own further settings of this session, which override the common ones
 */
export function sessionOptions(target: SessionTarget, own: Settings = {}): string {
  return printOptions({ ...sessionSettings(target), ...own })
}

/** For the command line of `postgres --single`, which runs no statement and so needs no session library. */
export function singleUserSettings(major: number): Settings {
  return { ...sessionSettings({ major, isSuperuser: false }), session_preload_libraries: '' }
}

/**
 * A superuser's session that reads a server's parameters in order to copy them gets only these settings. Each further setting would hide the
 * server's own value, and if that value came from the command line, no file would show it either.
 */
export const SURVEY_OPTIONS = printOptions({ ...ESSENTIAL, role: 'none' })

function printOptions(settings: Settings): string {
  return Object.entries(settings)
    .map(([name, value]) => `-c ${name}=${value.replaceAll(/[\\\s]/g, '\\$&')}`)
    .join(' ')
}
