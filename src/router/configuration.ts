/*
 * Parses and validates the YAML file of `matriarch router`, which names the members of each cluster and the PgBouncers and HAProxy that are to follow
 * its primary.
 */

import { hostname } from 'node:os'
import { ROUTER_LOGIN } from '../cluster/connections/router-login.ts'
import { isRouterName } from '../cluster/reports/routing.ts'
import { errorText } from '../cluster/text/error-text.ts'
import { isPort, splitHostPort } from '../cluster/text/host-port.ts'
import { isObject, type JsonObject, sectionOf } from '../cluster/text/json.ts'
import { parseReal } from '../cluster/text/values.ts'
import { readSecrets } from '../config/secret-files.ts'
import { type Finding, Section } from '../config/sections/section.ts'
import { EARLY_LOG, logConfig } from '../config/sections/section-log.ts'
import type { LogConfig } from '../config/types.ts'
import { parseYaml } from '../config/yaml/yaml.ts'
import { readAtMost, TooLargeError } from '../files/read.ts'
import type { TlsClientFiles } from '../http/tls.ts'
import type { Purpose } from './core/sessions.ts'
import type { HaproxyConfig } from './haproxy/haproxy.ts'
import type { PartnerCluster } from './members/members.ts'
import { portOf } from './pgbouncer/console.ts'
import type { Lookup } from './pgbouncer/lookup.ts'
import type { PoolerConfig } from './pgbouncer/pooler.ts'
import type { SessionAddress } from './sessions/relay.ts'

/** The routing of one cluster's clients. */
export interface ClusterRoute {
  readonly scope: string
  readonly members: readonly string[]
  /** A REST address whose host name resolves to the addresses of all members. */
  readonly discover: string | null
  /** The cluster in the other site. The router uses the same credentials and certificates for it. */
  readonly partner?: PartnerCluster
  /** While the password is being changed, each member may accept a different one of these. */
  readonly credentials: { readonly username: string; readonly passwords: readonly string[] } | null
  readonly tls: TlsClientFiles
  /** Clients wait at most this long in the pooler for a new primary. */
  readonly holdLimitMs: number
  readonly sessions: readonly SessionAddress[]
  readonly poolers: readonly PoolerConfig[]
  readonly haproxy: HaproxyConfig | null
}

export interface RouterConfig {
  readonly name: string
  readonly log: LogConfig
  /** Members that run Patroni announce their stops at this address. */
  readonly listen: { readonly host: string; readonly port: number } | null
  readonly clusters: readonly ClusterRoute[]
}

export type RouterConfiguration =
  | { readonly kind: 'configuration'; readonly config: RouterConfig; readonly warnings: readonly string[] }
  | { readonly kind: 'problems'; readonly problems: readonly string[] }

/** How long clients are held by default. This covers a failover after a lost host, which takes a little more than `ttl` (30 s by default). */
const HOLD_LIMIT_S = 40
const HOLD_LIMIT_MAX_S = 100
/** Only these characters are allowed, because a database name is written into the pooler's configuration. */
const DATABASE = /^[\w.$-]{1,63}$/

/** The keys below each cluster whose values may come from a file, such as `password_file`. */
const SECRETS = [
  ['credentials', 'password'],
  ['credentials', 'next_passwords'],
  ['tls', 'key_password'],
  ['pgbouncer', 'lookup', 'password'],
]

/** Reads the configuration of `matriarch router`, and the files of its secrets. */
export async function loadRouterConfiguration(path: string): Promise<RouterConfiguration> {
  try {
    const written = parseDocument(String(await readAtMost(path)))
    if (typeof written === 'string') return { kind: 'problems', problems: [written] }
    const scopes = Object.keys(sectionOf(written, 'clusters'))
    const paths = scopes.flatMap((scope) => SECRETS.map((secret) => ['clusters', scope, ...secret]))
    const { document, findings } = await readSecrets(written, paths)
    const problems = findings.filter(({ severity }) => severity === 'fatal').map(printFinding)
    return problems.length > 0 ? { kind: 'problems', problems } : toConfiguration(document, [...findings])
  } catch (error) {
    return { kind: 'problems', problems: [error instanceof TooLargeError ? error.reason : errorText(error)] }
  }
}

/** The host part of a router's default name is cut to this length, which leaves room for the port within the limit of 64 characters. */
const HOST_MAX = 58

/** Parses a configuration from its text, without reading the files of secrets. */
export function readRouterConfiguration(source: string): RouterConfiguration {
  const document = parseDocument(source)
  return typeof document === 'string' ? { kind: 'problems', problems: [document] } : toConfiguration(document, [])
}

/** @returns the reason as a string if the text is no mapping */
function parseDocument(source: string): JsonObject | string {
  const parsed = parseYaml(source)
  if (parsed.kind === 'error') return `${parsed.line === null ? '' : `line ${parsed.line}: `}${parsed.message}`
  return isObject(parsed.value) ? parsed.value : 'expected a mapping with the key "clusters"'
}

function toConfiguration(document: JsonObject, findings: Finding[]): RouterConfiguration {
  const root = new Section(document, [], findings)
  const clusters = root.section('clusters')
  if (Object.keys(clusters.document).length === 0) root.fatal('clusters', 'names no cluster')
  const routes = Object.keys(clusters.document).map((scope) => clusterRoute(scope, clusters.section(scope)))
  const name = root.text('name') ?? defaultName(routes)
  if (!isRouterName(name)) root.fatal('name', `"${name}" is no name: 1 to 64 letters, digits and . : _ - are expected`)
  const config: RouterConfig = {
    name,
    listen: listenAddress(root),
    log: 'log' in document ? logConfig(root.section('log')) : EARLY_LOG,
    clusters: routes,
  }
  refuseUnknownKeys(root, ['name', 'listen', 'log', 'clusters'])
  // Clusters cannot share a pooler, because PgBouncer's PAUSE for one cluster would also hold the clients of the other.
  for (const [place, scopes] of usedTwice(config.clusters))
    clusters.fatal(
      scopes[1] ?? '',
      `${place} serves ${scopes[0]} too: each cluster needs a PgBouncer and a file of its own`,
    )
  const taken = new Set(routes.flatMap((route) => route.poolers.map(({ socket }) => portOf(socket))))
  for (const { scope, sessions } of routes)
    for (const { port } of sessions) {
      if (taken.has(port)) clusters.section(scope).fatal('sessions', `the port ${port} has another use in this file`)
      taken.add(port)
    }
  const problems = findings.filter(({ severity }) => severity !== 'warning').map(printFinding)
  if (problems.length > 0) return { kind: 'problems', problems }
  return { kind: 'configuration', config, warnings: findings.map(printFinding) }
}

/** The name includes the pooler's port. If two routers on one host had one name, a stopping primary would take the answer of one for both. */
function defaultName(routes: readonly ClusterRoute[]): string {
  const [pooler] = routes.flatMap(({ poolers }) => poolers)
  const port = pooler ? portOf(pooler.socket) : routes.flatMap(({ sessions }) => sessions)[0]?.port
  return port === undefined ? hostname() : `${hostname().slice(0, HOST_MAX)}:${port}`
}

/** Lists the sockets and files that more than one cluster uses, each with those clusters. */
function usedTwice(clusters: readonly ClusterRoute[]): readonly (readonly [string, readonly string[]])[] {
  const users = new Map<string, Set<string>>()
  for (const { scope, poolers } of clusters)
    for (const { socket, include } of poolers)
      for (const place of [socket, include]) users.set(place, (users.get(place) ?? new Set()).add(scope))
  return [...users].filter(([, scopes]) => scopes.size > 1).map(([place, scopes]) => [place, [...scopes]])
}

function clusterRoute(scope: string, section: Section): ClusterRoute {
  refuseUnknownKeys(section, [
    'members',
    'discover',
    'partner',
    'credentials',
    'tls',
    'hold_limit',
    'sessions',
    'pgbouncer',
    'haproxy',
  ])
  const members = section.list('members') ?? []
  const discover = section.text('discover')
  if (members.length === 0 && discover === null)
    section.fatal('members', 'is empty: expected the REST addresses of members')
  checkAddresses(section, 'members', members)
  checkAddresses(section, 'discover', discover === null ? [] : [discover])
  const credentials = section.section('credentials')
  const [username, password] = [credentials.text('username'), credentials.text('password')]
  if ((username === null) !== (password === null)) section.fatal('credentials', 'needs a username and a password')
  const next = credentials.list('next_passwords') ?? []
  const tls = section.section('tls')
  const seconds = parseReal(section.get('hold_limit') ?? HOLD_LIMIT_S, 's') ?? Number.NaN
  if (!(seconds > 0 && seconds <= HOLD_LIMIT_MAX_S))
    section.fatal('hold_limit', `is no number of seconds from 1 to ${HOLD_LIMIT_MAX_S}`)
  const sessions = sessionAddresses(section)
  const needsPooler = !section.get('haproxy') && sessions.length === 0
  return {
    scope,
    members,
    discover,
    ...(section.get('partner') ? { partner: partnerCluster(scope, section.section('partner')) } : {}),
    credentials: username !== null && password !== null ? { username, passwords: [password, ...next] } : null,
    tls: {
      cacert: tls.text('ca'),
      cert: tls.text('cert'),
      key: tls.text('key'),
      keyPassword: tls.text('key_password'),
    },
    holdLimitMs: seconds * 1000,
    sessions,
    poolers: needsPooler || section.get('pgbouncer') ? poolerConfigs(section.section('pgbouncer')) : [],
    haproxy: section.get('haproxy') ? haproxyConfig(section.section('haproxy')) : null,
  }
}

function checkAddresses(section: Section, key: string, urls: readonly string[]): void {
  for (const url of urls)
    if (!URL.canParse(url) || !/^https?:/.test(url))
      section.fatal(key, `"${url}" is no address of a REST server: expected http://host:8008 or https://host:8008`)
}

function partnerCluster(own: string, section: Section): PartnerCluster {
  refuseUnknownKeys(section, ['cluster', 'members'])
  const members = section.list('members') ?? []
  if (members.length === 0) section.fatal('members', 'is empty: expected the REST addresses of members')
  checkAddresses(section, 'members', members)
  return { scope: section.text('cluster') ?? own, members }
}

function listenAddress(root: Section): RouterConfig['listen'] {
  const text = root.text('listen')
  if (text === null) return null
  const [, host = '', port = ''] = /^\[?([^\]]+?)\]?:(\d+)$/.exec(text) ?? []
  if (host === '' || Number(port) > 65_535) root.fatal('listen', `"${text}" is no address: expected 192.0.2.21:8010`)
  return { host, port: Number(port) }
}

/** Reads a cluster's section `sessions`, which has the addresses at which the router itself accepts clients. */
function sessionAddresses(cluster: Section): readonly SessionAddress[] {
  const section = cluster.section('sessions')
  refuseUnknownKeys(section, ['primary', 'readers', 'members', 'server_ca'])
  const serverCa = serverCaOf(section) ?? cluster.section('pgbouncer').text('server_ca')
  const address = (within: Section, key: string, purpose: Purpose): readonly SessionAddress[] => {
    if (!(key in within.document)) return []
    const text = within.text(key) ?? ''
    const { host, port } = /^\d+$/.test(text) ? { host: '127.0.0.1', port: text } : splitHostPort(text, null)
    if (host === '' || !isPort(Number(port)))
      within.fatal(key, `"${text}" is no address: expected a port such as 6430, or 127.0.0.1:6430`)
    return [{ host, port: Number(port), purpose, serverCa }]
  }
  const members = section.section('members')
  return [
    ...(['primary', 'readers'] as const).flatMap((kind) => address(section, kind, { kind })),
    ...Object.keys(members.document).flatMap((member) => address(members, member, { kind: 'member', member })),
  ]
}

function serverCaOf(section: Section): string | null {
  const path = section.text('server_ca')
  if (path !== null && !/^\/.+$/.test(path)) section.fatal('server_ca', 'is no absolute path')
  return path
}

function haproxyConfig(section: Section): HaproxyConfig {
  refuseUnknownKeys(section, ['socket', 'backend'])
  const [socket, backend] = [section.required('socket'), section.required('backend')]
  if (backend !== '' && !/^[\w.:-]+$/.test(backend)) section.fatal('backend', `"${backend}" is no name of a section`)
  return { socket, backend }
}

/**
 * Reads the section `pgbouncer`, with one entry for each PgBouncer socket. `include` is the file into which the router writes the servers' addresses.
 * `databases` go to the primary, and `readers` are for clients that only read.
 */
function poolerConfigs(section: Section): readonly PoolerConfig[] {
  refuseUnknownKeys(section, ['sockets', 'include', 'databases', 'readers', 'server_ca', 'lookup'])
  const sockets = section.list('sockets') ?? []
  const include = section.required('include')
  if (sockets.length === 0)
    section.fatal('sockets', 'is empty: expected paths such as /var/run/postgresql/.s.PGSQL.6432')
  for (const socket of sockets)
    if (portOf(socket) === 0)
      section.fatal('sockets', `"${socket}" is no socket of PgBouncer: expected …/.s.PGSQL.6432`)
  if (include !== '' && !include.startsWith('/')) section.fatal('include', 'is no absolute path')
  const serverCa = serverCaOf(section)
  const databases = databaseNames(section, 'databases')
  const readers = Object.fromEntries(databaseNames(section, 'readers'))
  // If the configuration names no databases, every database goes to the primary.
  const all = databases.length === 0 && !('*' in readers) ? [['*', null] as const] : databases
  const databaseRoutes = { databases: Object.fromEntries(all), readers }
  return sockets.map((socket) => ({
    socket,
    include,
    ...(section.get('lookup') === undefined ? databaseRoutes : withLookup(section, databaseRoutes)),
    ...(serverCa !== null && { serverCa }),
  }))
}

type DatabaseRoutes = Pick<PoolerConfig, 'databases' | 'readers'>

/** Reads `lookup`, by which PgBouncer gets the users' passwords from the server, and adds a route to the database in which that query runs. */
function withLookup(
  section: Section,
  { databases, readers }: DatabaseRoutes,
): DatabaseRoutes & { readonly lookup: Lookup } {
  const { database } = ROUTER_LOGIN
  const keys = section.section('lookup')
  refuseUnknownKeys(keys, ['password', 'password_file'])
  const lookup = { password: keys.text('password') ?? '' }
  if (!/^.+$/.test(lookup.password) && keys.text('password_file') === null)
    section.fatal(
      'lookup',
      'needs password_file or password, with the one line that "matriarchctl router-login" prints',
    )
  const target = databases[database] ?? readers[database] ?? database
  if (target !== database)
    section.fatal(
      'lookup',
      `runs in the database ${database}, but that name is an alias of ${target}: rename the alias`,
    )
  if (database in databases || database in readers) return { databases, readers, lookup }
  // The added route joins `databases`, unless this PgBouncer serves only readers.
  return Object.keys(databases).length > 0
    ? { databases: { ...databases, [database]: null }, readers, lookup }
    : { databases, readers: { ...readers, [database]: null }, lookup }
}

/** Reads a mapping from the database names that clients use to those on the server. `null` means the same name, and `*` any database. */
function databaseNames(section: Section, key: string): readonly (readonly [string, string | null])[] {
  return Object.entries(section.mapping(key)).map(([name, serverName]) => {
    const isValid =
      (name === '*' || DATABASE.test(name)) &&
      (serverName === null || (typeof serverName === 'string' && DATABASE.test(serverName)))
    if (!isValid) section.fatal(key, `"${name}" cannot be written down: expected "name:" or "name: name on the server"`)
    return [name, isValid && typeof serverName === 'string' ? serverName : null]
  })
}

function refuseUnknownKeys(section: Section, known: readonly string[]): void {
  for (const key of Object.keys(section.document))
    if (!known.includes(key)) section.fatal(key, `is no key here; there are: ${known.join(', ')}`)
}

function printFinding({ path, message }: Finding): string {
  return `${path.join('.')}: ${message}`
}
