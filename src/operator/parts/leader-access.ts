// Opens the operator's SQL connections to a cluster's leader, as the superuser. The server's certificate is verified if the operator has issued it.

import type { Client, ClientConfig } from 'pg'
import { sessionOptions } from '../../cluster/connections/session-settings.ts'
import type { ClientOptions } from '../../pg-client/client.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Pod } from '../core/kubernetes.ts'
import { certificateSecret } from '../core/names.ts'
import { readData } from '../origin/variables.ts'
import { guardedClient } from './connection.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

/** How the operator logs in to the leader of a cluster. */
export interface LeaderLogin {
  readonly login: Pick<ClientConfig, 'host' | 'port' | 'user' | 'password'>
  /**
   * The CA and the host name of the server's certificate, or `null` if they are not known: with `spec.tls`, with the parameter `ssl` or
   * `ssl_cert_file`, or in a pod from before an adoption.
   */
  readonly expected: { readonly ca: string; readonly servername: string } | null
  /** Ends all connections. */
  readonly signal: AbortSignal
}

const CONNECT_MS = 5000
/** CREATE DATABASE may take this long, because it copies template1. */
const STATEMENT_MS = 60_000
/** This limits all statements together, because a server may name any number of databases and answer slowly in each. */
const WORK_MS = 90_000

/** Tells whether the pod mounts the certificate of the cluster's own CA. */
export function hasOwnCertificate(pod: Pod, cluster: string): boolean {
  return (pod.spec?.volumes ?? []).some((one) => one.secret?.secretName === certificateSecret(cluster))
}

/**
 * Lets `work` use the leader as its superuser, for at most `WORK_MS`.
 * @param passwords the password of each user, by name
 */
export async function withLeader<T>(
  { api, clock, manifest, settings, budget }: Omit<ReconcileScope, 'recent'>,
  leader: { readonly ip: string; readonly hasOwnCertificate: boolean },
  passwords: ReadonlyMap<string, string>,
  work: (access: LeaderLogin) => Promise<T>,
): Promise<T> {
  const { namespace, name, spec } = manifest
  const user = settings.super_username
  const login = { host: leader.ip, user, password: passwords.get(user) ?? '' }
  const hasUserCertificate = spec.pod.tls !== null || 'ssl' in spec.parameters || 'ssl_cert_file' in spec.parameters
  const canVerify = leader.hasOwnCertificate && !hasUserCertificate
  const files = canVerify ? await readData({ api, namespace, budget }, 'Secret', certificateSecret(name)) : null
  const expected = files && { ca: files['ca.crt'] ?? '', servername: name }
  return withBudget(clock, WORK_MS, budget.signal, ({ signal }) => work({ login, expected, signal }))
}

export async function inDatabase<T>(
  access: LeaderLogin,
  database: string,
  work: (client: Client) => Promise<T>,
): Promise<T> {
  const client = await connect(access, database)
  try {
    return await work(client)
  } finally {
    await client.end().catch(() => undefined)
  }
}

/** The settings of each session. `major: 0` stands for an unknown version. With `local`, a statement does not wait for a synchronous standby. */
const SESSION = sessionOptions({ major: 0, isSuperuser: true }, { synchronous_commit: 'local' })

const NO_TLS = 'The server does not support SSL connections'

/** If the certificate is not known, the connection uses TLS without verification, or none if the server has none. */
async function connect({ login, expected, signal }: LeaderLogin, database: string): Promise<Client> {
  const attempt = async (ssl: ClientOptions['ssl']): Promise<Client> => {
    // This client closes its connection if the server misbehaves, where the plain driver would crash the operator.
    const client = guardedClient(signal, {
      ...login,
      ssl,
      database,
      // The owner of a database can set defaults for it, which must not affect a superuser's session.
      options: SESSION,
      connectionTimeoutMillis: CONNECT_MS,
      query_timeout: STATEMENT_MS,
    })
    await client.connect().catch((error: unknown) => {
      client.connection.stream.destroy()
      throw error
    })
    return client
  }
  if (expected) return attempt(expected)
  return attempt({ rejectUnauthorized: false }).catch((error: Error) => {
    if (error.message !== NO_TLS) throw error
    return attempt(false)
  })
}
