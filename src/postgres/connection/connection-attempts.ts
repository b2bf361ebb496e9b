/*
 * The agent's PostgreSQL client is not libpq, but has to read connection keywords as libpq does. This file turns them into an ordered list of
 * attempts: each host, with or without TLS. Each such choice of encryption is a *way*.
 */
import type { ConnectionOptions } from 'node:tls'
import { invalidKeyword, requiresTls, sslMode, unenforceableKeyword } from '../../cluster/connections/libpq-security.ts'
import { authenticationPolicy } from '../../pg-client/authentication.ts'
import { type ClientOptions, LoginRefused } from '../../pg-client/client.ts'
import { errorText } from '../files.ts'
import { protocolOptions, tlsOptions } from './connection-tls.ts'
import type { ConnectionKeywords } from './conninfo.ts'
import { lookUpPassword } from './password-file.ts'

/** One host of a connection string, with the attempts in their order: each has its TLS options, or is unencrypted. */
export interface HostAttempts {
  readonly host: string
  readonly port: string
  readonly ways: readonly (ConnectionOptions | 'plain')[]
}

/** The hosts in their order, or why there can be no attempt. */
export type ConnectionAttempts =
  | { readonly kind: 'attempts'; readonly hosts: readonly HostAttempts[] }
  | { readonly kind: 'impossible'; readonly reason: string }

/**
 * Orders the ways to connect as libpq does for `host`, `port` (both may be lists) and `sslmode`. Certificates are read here, at each connection, so a
 * replaced file takes effect at once.
 * @param refusesTls servers (`host:port`) that have refused TLS before; with `sslmode=prefer` they are tried without TLS first
 */
export async function connectionAttempts(
  keywords: ConnectionKeywords,
  refusesTls: ReadonlySet<string>,
): Promise<ConnectionAttempts> {
  const refusal = invalidKeyword(keywords) ?? unenforceableKeyword(keywords)
  if (refusal)
    return { kind: 'impossible', reason: `${refusal.keyword}=${keywords[refusal.keyword]}: ${refusal.reason}` }
  const mode = sslMode(keywords)
  let tls: ConnectionOptions | null = null
  try {
    if (mode !== 'disable') tls = await tlsOptions(mode, keywords)
  } catch (error) {
    // An unusable certificate file prevents the connection only if TLS is required. Otherwise TLS is tried without the files.
    if (requiresTls(keywords)) return { kind: 'impossible', reason: errorText(error) }
    tls = { ...protocolOptions(keywords), rejectUnauthorized: false }
  }
  const ways = (host: string, port: string): HostAttempts['ways'] => {
    if (tls === null || host.startsWith('/')) return ['plain']
    // Channel binding cannot succeed without TLS.
    if (keywords['channel_binding'] === 'require') return [tls]
    if (mode === 'allow') return ['plain', tls]
    if (mode !== 'prefer') return [tls]
    return refusesTls.has(`${host}:${port}`) ? ['plain', tls] : [tls, 'plain']
  }
  return {
    kind: 'attempts',
    hosts: hosts(keywords).map(({ host, port }) => ({ host, port, ways: ways(host, port) })),
  }
}

/** Several hosts share one port, or have one each. */
function hosts(keywords: ConnectionKeywords): readonly { readonly host: string; readonly port: string }[] {
  const names = (keywords['hostaddr'] || keywords['host'] || 'localhost').split(',')
  const ports = (keywords['port'] || '5432').split(',')
  return names.map((name, i) => ({
    host: name.trim() || 'localhost',
    port: (ports.length === 1 ? ports[0] : ports[i])?.trim() || '5432',
  }))
}

export class PasswordMissing extends LoginRefused {}

/** The driver's options for one attempt. @param noPassword the error text if the server asks for a password and there is none */
export function clientOptions(
  keywords: ConnectionKeywords,
  { host, port, way }: Pick<HostAttempts, 'host' | 'port'> & { readonly way: HostAttempts['ways'][number] },
  { user, noPassword }: { readonly user: string; readonly noPassword: string },
): ClientOptions {
  const { password, passfile, options } = keywords
  const database = keywords['dbname'] || user
  const name = keywords['application_name'] || keywords['fallback_application_name']
  return {
    host,
    port: Number(port),
    user,
    database,
    // This is always a function, because the driver would otherwise look for a password in the environment or in files.
    password: async () => {
      const found = password || (await lookUpPassword(passfile, { host, port, database, user }))
      if (!found) throw new PasswordMissing(noPassword)
      return found
    },
    ssl: way === 'plain' ? false : way,
    isDirectTls: keywords['sslnegotiation'] === 'direct',
    authentication: authenticationPolicy(keywords),
    connectionTimeoutMillis: 0,
    ...(name ? { application_name: name } : {}),
    ...(options ? { options } : {}),
  }
}

/** Whether to try the same host with the other encryption, because TLS failed or pg_hba.conf rejected this attempt. */
export function mayTryNextWay(error: unknown): boolean {
  const code = (error as { code?: unknown }).code
  // 28000 is the SQLSTATE of a login for which pg_hba.conf has no entry, or a rejecting one.
  if (code === '28000') return true
  if (typeof code === 'string' && (code.startsWith('ERR_TLS') || code.startsWith('ERR_SSL'))) return true
  return error instanceof Error && /SSL connection|certificate/i.test(error.message)
}

export function isTlsUnsupportedError(error: unknown): boolean {
  return error instanceof Error && error.message === 'The server does not support SSL connections'
}
