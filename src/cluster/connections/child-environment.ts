/** As `process.env` has it. */
type Environment = Readonly<Record<string, string | undefined>>

/** Variables by which the agent is configured; they hold passwords (spec postgres.md 1.5 and 9.1). */
const AGENTS = ['PATRONI_', 'MATRIARCH_']

/**
 * What libpq would follow rather than what it is told: a password before the password file, an address before the host's
 * name. An administrator may have set them for a shell of his own, and started the agent there. Variables that only fill in
 * what is not said (PGHOST, PGSSLROOTCERT, PGPASSFILE, ...) stay: scripts may need them.
 */
const OVERRIDING = 'PGPASSWORD PGHOSTADDR PGSERVICE PGOPTIONS PGTARGETSESSIONATTRS PGLOADBALANCEHOSTS'.split(' ')

/**
 * For every tool whose output may be read: gettext then translates nothing, also in a temporary server with another `lc_messages`.
 * LC_ALL would change the locale that initdb gives a cluster too. Not for the member's server, whose messages are its users'.
 */
export const UNTRANSLATED = { LANGUAGE: 'C' } as const

/** The environment that programs of PostgreSQL and other commands get: they log in as they are told to. */
export function childEnvironment(
  own: Environment,
  added: Readonly<Record<string, string>> = {},
): Record<string, string> {
  return { ...without(own, AGENTS, OVERRIDING), ...added }
}

/** The environment that callbacks get. */
export function scriptEnvironment(own: Environment): Record<string, string> {
  return without(own, AGENTS)
}

/** What PostgreSQL itself is started with. It outlives the agent, so it must not speak to the agent's supervisor. */
export function serverEnvironment(
  own: Environment,
  added: Readonly<Record<string, string>> = {},
): Record<string, string> {
  const kept = without(own, [...AGENTS, 'KUBERNETES_'], OVERRIDING)
  const { NOTIFY_SOCKET: _socket, PG_MALLOC_ARENA_MAX: arenas, ...rest } = kept
  return { ...rest, ...(arenas ? { MALLOC_ARENA_MAX: arenas } : {}), ...added }
}

function without(own: Environment, prefixes: readonly string[], names: readonly string[] = []): Record<string, string> {
  const kept = Object.entries(own).filter(
    (entry): entry is [string, string] =>
      entry[1] !== undefined && !names.includes(entry[0]) && !prefixes.some((prefix) => entry[0].startsWith(prefix)),
  )
  return Object.fromEntries(kept)
}
