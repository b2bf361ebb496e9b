import { sessionOptions } from '../../cluster/connections/session-settings.ts'
import type { Config, PgUser } from '../../config/types.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { majorNumber, type ServerVersion } from '../version.ts'
import { type ConnectionKeywords, parseConninfo } from './conninfo.ts'

/** libpq keywords of one of the configured users: `user`, `password` and the TLS and GSS keys. */
export function userKeywords(user: PgUser): Record<string, string> {
  const { options: _options, connect_timeout: _timeout, ...keys } = user.options
  return {
    ...(user.username ? { user: user.username } : {}),
    ...(user.password !== null ? { password: user.password } : {}),
    ...keys,
  }
}

/** The user that reads another server's files: the rewind user where there is one, else the superuser. */
export function rewindUser(config: Config): PgUser {
  return config.postgresql.rewind ?? config.postgresql.superuser
}

/** Whether `user`, the value of that libpq keyword, is the configured superuser. */
export function isSuperuser(config: Config, user: string | undefined): boolean {
  return (user ?? '') === (config.postgresql.superuser.username ?? '')
}

/** The environment that gives a tool, which logs in with these keywords, the same session settings as the agent's own sessions have. */
export function toolSession(
  config: Config,
  { user }: ConnectionKeywords,
  version: ServerVersion,
): { readonly PGOPTIONS: string } {
  return { PGOPTIONS: sessionOptions({ major: majorNumber(version), isSuperuser: isSuperuser(config, user) }) }
}

export function isSameUser(one: PgUser, other: PgUser): boolean {
  return one.username === other.username && one.password === other.password
}

/**
 * Where to reach a server to copy or to follow; `null` when it has no usable address or is this member itself.
 * Host and port may be comma-separated lists for a remote one.
 */
export function upstreamAddress(
  upstream: Upstream | null,
  ownName: string,
  database: string,
): { readonly host: string; readonly port: string; readonly dbname: string } | null {
  if (!upstream) return null
  if (upstream.kind === 'remote') {
    const { host, port } = upstream.standbyCluster
    return host ? { host, port: port ?? '5432', dbname: database } : null
  }
  const { name, data } = upstream.member
  const parsed = name === ownName || data.connUrl === null ? null : parseConninfo(data.connUrl)
  if (!parsed?.['host']) return null
  return { host: parsed['host'], port: parsed['port'] ?? '5432', dbname: parsed['dbname'] ?? database }
}

/** Keywords of a connection to `upstream` as `user`; `null` if `upstreamAddress` returns `null`. */
export function upstreamKeywords(upstream: Upstream | null, user: PgUser, config: Config): ConnectionKeywords | null {
  const address = upstreamAddress(upstream, config.name, config.postgresql.database)
  return address && { ...userKeywords(user), ...address }
}
