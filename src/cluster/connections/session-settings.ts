/*
 * The settings of every session that Matriarch or one of its tools opens for its own work. They are sent with the login, so they take
 * precedence over the defaults of the server, the database and the role, and already apply to a login trigger.
 *
 * They also hide the server's values from that session: read those with `SERVER_SETTINGS`, not from pg_settings.
 */

export interface SessionTarget {
  /** Such as 17; 0 if unknown. A server refuses a login that names a parameter which it does not have. */
  readonly major: number
  readonly isSuperuser: boolean
  /** Parameters that stay the server's, because the session reports them. */
  readonly inherits?: readonly string[]
}

type Settings = Readonly<Record<string, string>>

const ESSENTIAL: Settings = {
  // A standby refuses every serializable query.
  default_transaction_isolation: 'read committed',
  // The owner of a database can create functions and operators in it: a superuser must not run them.
  search_path: 'pg_catalog',
}

/** By the major version from which they are set. TimeZone stays: the REST API shows times in the server's zone. */
const SINCE: Readonly<Record<number, Settings>> = {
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

export function sessionSettings({ major, isSuperuser, inherits = [] }: SessionTarget): Settings {
  const known = Object.entries(SINCE).flatMap(([since, some]) => (Number(since) <= major ? Object.entries(some) : []))
  const common = Object.fromEntries(known.filter(([name]) => !inherits.includes(name)))
  // Only a superuser can turn login triggers off. The other users write nothing themselves, and what a trigger writes for them must not
  // wait for a standby. They keep their default role, which may be where their privileges come from.
  if (!isSuperuser) return { ...common, synchronous_commit: 'local' }
  // synchronous_commit stays the server's: the agent observes it, and Citus metadata and upgrades must reach the standbys.
  return { ...common, role: 'none', ...(major >= 17 ? { event_triggers: 'off' } : {}) }
}

/** For libpq's `options` or PGOPTIONS. @param own what this session needs besides, or instead */
export function sessionOptions(target: SessionTarget, own: Settings = {}): string {
  return printOptions({ ...sessionSettings(target), ...own })
}

/** For the command line of `postgres --single`, which runs no statement and so needs no session library. */
export function singleUserSettings(major: number): Settings {
  return { ...sessionSettings({ major, isSuperuser: false }), session_preload_libraries: '' }
}

/** For a superuser's session that copies a server's parameters. It hides few, because no file has those of the command line. */
export const SURVEY_OPTIONS = printOptions({ ...ESSENTIAL, role: 'none' })

function printOptions(settings: Settings): string {
  return Object.entries(settings)
    .map(([name, value]) => `-c ${name}=${value.replaceAll(/[\\\s]/g, '\\$&')}`)
    .join(' ')
}
