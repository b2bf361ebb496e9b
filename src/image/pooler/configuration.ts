/*
 * The configuration of a pooler pod, which runs PgBouncer and `matriarch router`. The router follows the cluster's primary, and points PgBouncer at
 * it.
 */
import { isObject, parseJson } from '../../cluster/text/json.ts'
import type { WrittenFile } from '../container.ts'
import { type Environment, Variables } from '../variables.ts'

export const FOLDER = '/run/pooler'
export const PORT = 5432
export const FILES = {
  pgbouncer: `${FOLDER}/pgbouncer.ini`,
  users: `${FOLDER}/userlist.txt`,
  router: `${FOLDER}/router.yml`,
  /** The router writes this file. */
  databases: `${FOLDER}/databases.ini`,
} as const

/** `tlsFiles` has the paths of the certificate files that PgBouncer's configuration names. */
export type PoolerConfiguration =
  | { readonly kind: 'files'; readonly files: readonly WrittenFile[]; readonly tlsFiles: readonly string[] }
  | { readonly kind: 'refused'; readonly problems: readonly string[] }

/** From this minor version on, PgBouncer carries prepared statements from one server connection to the next. */
const PREPARES_SINCE = 21

/**
 * The operator replaces this query with a call of its lookup function, in every cluster that has one. It runs in the
 * client's database, whose owner chooses the search path. So it qualifies every name and operator with pg_catalog.
 */
const AUTH_QUERY =
  'SELECT usename, passwd FROM pg_catalog.pg_shadow WHERE usename OPERATOR(pg_catalog.=) $1::pg_catalog.text ' +
  'AND (valuntil IS NULL OR valuntil OPERATOR(pg_catalog.>) pg_catalog.now())'

/** Builds the files of PgBouncer and its router from the variables that the operator gives a pooler pod. */
export function poolerConfiguration(
  env: Environment,
  { hostName, pgBouncerMinor }: { hostName: string; pgBouncerMinor: number },
): PoolerConfiguration {
  const variables = new Variables(env)
  const required = (name: string, form = /^.+$/): string => {
    const value = variables.text(name) ?? ''
    if (!form.test(value)) variables.problems.push(`${name}: expected one line of text`)
    return value
  }
  const [user, certificate] = [required('POOLER_USER'), required('SSL_CERTIFICATE_FILE')]
  const connections = variables.integer('POOLER_MAX_DB_CONNECTIONS', [1, 1_000_000]) ?? 30
  const serverCaFile = variables.word('POOLER_SERVER_CA_FILE')
  const settings = {
    listen_addr: '*',
    listen_port: PORT,
    unix_socket_dir: FOLDER,
    pidfile: `${FOLDER}/pgbouncer.pid`,
    auth_type: 'scram-sha-256',
    auth_file: FILES.users,
    auth_user: user,
    auth_query: AUTH_QUERY,
    stats_users: user,
    client_tls_sslmode: 'require',
    client_tls_cert_file: certificate,
    client_tls_key_file: required('SSL_PRIVATE_KEY_FILE'),
    server_tls_sslmode: serverCaFile === null ? 'require' : 'verify-ca',
    ...(serverCaFile === null ? {} : { server_tls_ca_file: serverCaFile }),
    pool_mode: required('POOLER_MODE'),
    max_client_conn: 10_000,
    max_db_connections: connections,
    default_pool_size: Math.ceil(connections / 2),
    ...(pgBouncerMinor >= PREPARES_SINCE ? { max_prepared_statements: 200 } : {}),
    ignore_startup_parameters: 'extra_float_digits,options',
    log_connections: 0,
    log_disconnections: 0,
    // `matriarch router check` explains why a pooler needs the following timeouts and keep-alive.
    server_login_retry: 0.1,
    server_connect_timeout: 2,
    query_wait_timeout: 120,
    tcp_keepalive: 1,
    ...parametersOf(variables),
  }
  const restCaFile = variables.word('POOLER_MEMBERS_CA_FILE')
  const route = {
    discover: required('POOLER_MEMBERS'),
    ...(restCaFile === null ? {} : { tls: { ca: restCaFile } }),
    credentials: {
      username: 'router',
      // Any text is accepted here, as on the members. A password that members accept and poolers refuse would keep every pooler from starting, and
      // could then not be changed any more.
      password: required('RESTAPI_ROUTER_PASSWORD', /./s),
      next_passwords: parseJson(variables.text('RESTAPI_ROUTER_NEXT_PASSWORDS') ?? '[]'),
    },
    pgbouncer: {
      sockets: [`${FOLDER}/.s.PGSQL.${PORT}`],
      include: FILES.databases,
      // In a replica pooler every database (`*`) is one for readers, which the router points at a replica.
      ...(required('POOLER_ROLE') === 'replica' ? { readers: { '*': null } } : {}),
    },
  }
  const lines = Object.entries(settings).map(([key, value]) => `${key} = ${value}\n`)
  const files = [
    // The file of databases is included last, because PgBouncer gives each database the `auth_user` that it has read up to that line.
    { path: FILES.pgbouncer, text: `[pgbouncer]\n${lines.join('')}%include ${FILES.databases}\n` },
    { path: FILES.users, text: `${quoted(user)} ${quoted(required('POOLER_PASSWORD'))}\n` },
    { path: FILES.router, text: JSON.stringify({ name: hostName, clusters: { [required('SCOPE')]: route } }) },
  ]
  const { problems } = variables
  const tlsFiles = serverCaFile === null ? [certificate] : [certificate, serverCaFile]
  return problems.length > 0 ? { kind: 'refused', problems } : { kind: 'files', files, tlsFiles }
}

/**
 * Reads `spec.connectionPooler.parameters`. The operator has already removed any parameter that would override a setting on which the router
 * depends.
 */
function parametersOf(variables: Variables): Readonly<Record<string, string>> {
  const given = parseJson(variables.text('POOLER_PARAMETERS') ?? '{}')
  const isLine = (entry: [string, unknown]): entry is [string, string] =>
    /^\w+$/.test(entry[0]) && typeof entry[1] === 'string' && /^.*$/.test(entry[1])
  const entries = isObject(given) ? Object.entries(given) : null
  if (entries?.every(isLine)) return Object.fromEntries(entries)
  variables.problems.push('POOLER_PARAMETERS: expected a JSON map of one-line texts')
  return {}
}

function quoted(text: string): string {
  return `"${text.replaceAll('"', '""')}"`
}
