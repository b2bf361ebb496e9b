// `matriarchctl drill` commits rows while a fault or a switchover happens, and measures the outage and the lost commits. This file has what it needs
// before it begins: its options, its logins, and the reasons why the cluster may not be ready.
import { isNofailover } from '../../cluster/keys/tags.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { EXIT, exitCode } from '../../diagnostics/status/exit-code.ts'
import type { ClusterState } from '../../diagnostics/status/state.ts'
import { parseConninfo } from '../../postgres/connection/conninfo.ts'
import { lookUpPassword } from '../../postgres/connection/password-file.ts'
import type { Given } from '../cli/command.ts'
import {
  FORCE_OPTION,
  flag,
  float,
  GROUP_OPTION,
  integer,
  JSON_OPTION,
  type Option,
  text,
  withDefault,
} from '../cli/command.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError, UsageError } from '../errors.ts'
import type { RouterHost, Session } from '../session.ts'
import { askServer } from '../sql/ask.ts'
import type { Keywords } from '../sql/client.ts'

/** Makes a numeric option refuse negative values. The value is multiplied by `factor` and rounded, which turns seconds into milliseconds. */
function notNegative(option: Option<number | null>, metavar: string, factor = 1): Option<number | null> {
  return {
    ...option,
    metavar,
    read: (given) => {
      const value = option.read(given)
      if (value === null || (value >= 0 && Number.isFinite(value)))
        return value === null ? null : Math.round(value * factor)
      throw new UsageError(`Invalid value for '${option.names[0]}': '${given.at(-1)}' is not a number of 0 or more.`)
    },
  }
}

const duration = (name: string, help: string): Option<number | null> => notNegative(float(name, help), 'SECONDS', 1000)

export const DRILL_OPTIONS = {
  group: GROUP_OPTION,
  switchover: flag(
    '--switchover',
    "Make a switchover as the fault; with the router's file, wait for one from a member",
  ),
  fault: text(
    '--fault',
    'A shell command that causes the fault; it gets DRILL_PRIMARY and DRILL_PRIMARY_HOST',
    'COMMAND',
  ),
  repair: text('--repair', 'A shell command that ends the fault; it also runs after Ctrl-C', 'COMMAND'),
  repairAfterMs: duration(
    '--repair-after',
    'Repair after this time; default: after the failover, or ttl + 20 s without one',
  ),
  via: text(
    '--via',
    "Also commit through the application's connection string, which must have no password",
    'CONNINFO',
  ),
  username: text('-U, --username', 'Log in at the members as this user instead of the superuser'),
  database: text('-d, --dbname', 'The database for the table; default: that of --via, or postgres'),
  maxOutageMs: duration('--max-outage', 'Fail if no commit succeeds for longer'),
  maxLost: withDefault(
    notNegative(integer('--max-lost', 'Fail if more acknowledged commits are lost; default: 0'), 'INTEGER'),
    0,
  ),
  maxRecoveryMs: duration('--max-recovery', 'Fail if a member is back later than this after the fault'),
  timeoutMs: withDefault(duration('--timeout', 'Stop waiting for the cluster after this time; default: 600'), 600_000),
  json: JSON_OPTION,
  html: text('--html', 'Also write the report to this file, as one page with a time line', 'FILENAME'),
  allowUnhealthy: flag('--allow-unhealthy', 'Begin even if the cluster has problems'),
  force: FORCE_OPTION,
} as const

export type DrillOptions = Given<typeof DRILL_OPTIONS>

export interface Logins {
  /** The login at each member, without its address. */
  readonly member: Keywords
  /** The schema for the drill's table. */
  readonly schema: string
  /** The application's own way to the cluster, from `--via`, such as a pooler. */
  readonly application: {
    readonly label: string
    /** The application's role, if it is not the drill's own. */
    readonly role: string | null
    readonly addresses: readonly Keywords[]
  } | null
}

/** @throws {UsageError} if options contradict each other */
export function checkOptions({ switchover, fault, repair, repairAfterMs }: DrillOptions): void {
  if (switchover && fault !== null) throw new UsageError('--switchover and --fault are mutually exclusive options')
  if (fault?.trim() === '' || repair?.trim() === '') throw new UsageError('--fault and --repair need a command')
  if (repair !== null && fault === null) throw new UsageError('--repair needs --fault')
  if (repairAfterMs !== null && repair === null) throw new UsageError('--repair-after needs --repair')
}

/** @throws {UsageError} for a wrong `--via`. The message never repeats the option's value, because it may hold a password. */
export function loginsOf({ config, tools }: Pick<Session, 'config' | 'tools'>, options: DrillOptions): Logins {
  const via = options.via === null ? null : parseConninfo(options.via)
  if (options.via !== null && !via?.['host'])
    throw new UsageError(
      "--via needs a connection string with a host, such as 'host=127.0.0.1 port=6432 user=shop dbname=shop'",
    )
  if (via && ('password' in via || 'sslpassword' in via))
    throw new UsageError('--via must have no password, because the process list shows it. Use PGPASSWORD or ~/.pgpass')
  // The drill runs with the configuration file of a `member`, which has the superuser's login, or of a `router`, which has no login.
  const { member, router } = config
  const knownUser = options.username ?? (router ? via?.['user'] : member?.superuser) ?? tools.env('PGUSER')
  if (router && knownUser === null)
    throw new UsageError(
      "The router's file has no login for PostgreSQL. Give that of the application: --via 'host=127.0.0.1 port=6432 user=shop dbname=shop'",
    )
  const user = knownUser ?? 'postgres'
  const dbname = options.database ?? via?.['dbname'] ?? (router ? (tools.env('PGDATABASE') ?? user) : 'postgres')
  // The file's password and TLS settings belong to its superuser, and are used for no other user.
  const secrets =
    member?.superuser === user
      ? { ...member.security, ...(member.password === null ? {} : { password: member.password }) }
      : {}
  const login = { ...secrets, user, dbname, application_name: 'matriarchctl drill' }
  // Only `search_path` and `client_min_messages` are overridden, so that the drill otherwise commits as an application does. A higher
  // `client_min_messages` would hide the warning that a wait for a synchronous standby was cancelled.
  // The superuser also goes without matriarch_commit_wait, so that the drill can terminate its own waiting commits and drop its table.
  const libraries = member?.superuser === user ? ' -c session_preload_libraries=' : ''
  const loginAtMembers = { ...login, options: `-c search_path=pg_catalog -c client_min_messages=warning${libraries}` }
  // In the result, `member` is the login at each member, and not the configuration file above.
  if (!via) return { member: loginAtMembers, schema: 'public', application: null }
  // A `--via` without a user of its own gets the drill's login. Another user must not inherit that login's password or certificate.
  const role = via['user'] !== undefined && via['user'] !== user ? via['user'] : null
  const base = role === null ? login : { dbname, application_name: login.application_name }
  const ports = (via['port'] || '5432').split(',')
  const places = (via['host'] ?? '')
    .split(',')
    .map((host, i) => ({ host, port: ports[ports.length === 1 ? 0 : i] || '5432' }))
  const label = places.map(({ host, port }) => `${host}:${port}`).join(', ')
  return {
    member: loginAtMembers,
    schema: 'public',
    application: { label, role, addresses: places.map((place) => ({ ...base, ...via, ...place })) },
  }
}

/** The address and login of each member that has published an address. */
export function serversOf({ view }: Pick<Group, 'view'>, login: Keywords): ReadonlyMap<string, Keywords> {
  return new Map(
    view.members.flatMap((member) => {
      const { host, port } = memberAddress(member)
      return host === null || port === null ? [] : [[member.name, { ...login, host, port: String(port) }] as const]
    }),
  )
}

/** Returns why the cluster is not healthy enough for a drill. The DCS keys are checked too, because `state` is `null` if Patroni runs the members. */
export function whyNotReadyForDrill({ view, settings }: Group, state: ClusterState | null): readonly string[] {
  const standbys = view.members.filter(({ name, data }) => name !== lockOwner(view) && !isNofailover(data.tags))
  const problems = (state?.problems ?? [])
    .filter(({ severity }) => severity !== 'note')
    .map(({ member, text }) => (member === null ? text : `${member}: ${text}`))
  const reasons = [
    ...(settings.paused ? ['The cluster is paused, so it will not fail over'] : []),
    ...(standbys.length === 0 ? ['No member could take over'] : []),
    ...view.members.flatMap(({ name, data }) => (data.state === 'running' ? [] : [`${name} is not running`])),
    // If `status` finds the cluster unwell without listing a problem, its verdict is the reason.
    ...(state && problems.length === 0 && exitCode(state) !== EXIT.well ? [state.verdict.sentence] : problems),
  ]
  return reasons.map((reason) => (reason.endsWith('.') ? reason : `${reason}.`))
}

// `matriarchctl drill` commits test rows at each member and at the application's address (`--via`). On an application's host it has only the
// application's login, so it derives the login at the members from that.

const DATABASE_AND_SCHEMA = 'SELECT pg_catalog.current_database(), pg_catalog.current_schema()'

/**
 * Completes the login at the members from that of `--via`, so that the drill reaches them as the PgBouncer on this host does. The server is asked
 * for the database's name, because PgBouncer may have an alias for it.
 * @throws {CtlError} if the application's address refuses the login
 */
export async function asApplication(session: Session, logins: Logins, { serverCa }: RouterHost): Promise<Logins> {
  const member = { ...logins.member, ...(serverCa === null ? {} : { sslmode: 'verify-full', sslrootcert: serverCa }) }
  const { application } = logins
  if (application === null) return { ...logins, member }
  const failures = new Set<string>()
  for (const address of application.addresses) {
    const answer = await askServer(session, address, DATABASE_AND_SCHEMA)
    if ('kind' in answer) {
      failures.add(answer.message)
      continue
    }
    const [dbname, schema] = answer[0] ?? []
    const isSameRole = application.role === null
    const password = isSameRole ? await passwordFromFile(session, address) : null
    return {
      application,
      member: { ...member, ...(dbname ? { dbname } : {}), ...(password === null ? {} : { password }) },
      // An application with a schema of its own often may not create a table in `public`. The drill's statements do not quote the name.
      schema: isSameRole && schema && /^[a-z_][a-z\d_]*$/.test(schema) ? schema : logins.schema,
    }
  }
  throw new CtlError(
    `No login at ${application.label} of --via: ${[...failures].join('; ')}. The password comes from PGPASSWORD or ~/.pgpass`,
  )
}

/** The application's line of the password file names the pooler's address, so it would not be found for a member. */
async function passwordFromFile({ tools }: Session, address: Keywords): Promise<string | null> {
  if (tools.env('PGPASSWORD') !== null) return null
  const { host = '', port = '', dbname: database = '', user = '', passfile } = address
  return lookUpPassword(passfile ?? tools.env('PGPASSFILE') ?? undefined, { host, port, database, user })
}
