/**
 * With `pgbouncer.lookup`, PgBouncer looks up its clients' passwords in the database (`auth_query`), so that nobody has to copy them into
 * `auth_file`. `matriarch router setup` writes the settings and the lookup role's password with these functions, and `matriarch router check` tests
 * them.
 */
import { execFile } from 'node:child_process'
import { readFile, realpath, stat } from 'node:fs/promises'
import { dirname, isAbsolute } from 'node:path'
import { promisify } from 'node:util'
import type { Client } from 'pg'
import { ROUTER_LOGIN } from '../../cluster/connections/router-login.ts'
import type { Problem } from '../../cluster/reports/problem.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { putFile } from '../../files/put-file.ts'
import { createClient } from '../../pg-client/client.ts'
import { type ConsoleRow, portOf, setting } from './console.ts'

export interface Lookup {
  readonly password: string
}

type Finding = Pick<Problem, 'severity' | 'text'>

const { role: ROLE, database: DATABASE } = ROUTER_LOGIN
const ANSWER_MS = 10_000

export const AUTH_FILE = '/etc/pgbouncer/userlist.txt'

const SETTINGS = Object.entries({
  auth_user: ROLE,
  auth_query: `SELECT usename, passwd FROM ${ROUTER_LOGIN.function}($1::pg_catalog.text)`,
  auth_dbname: DATABASE,
})

const linesOf = (settings: typeof SETTINGS): string => settings.map(([key, value]) => `${key} = ${value}\n`).join('')

export const LOOKUP_TEXT = `; From PgBouncer 1.19 on, passwords come from the database. auth_file needs only the line "${ROLE}" "PASSWORD".
${linesOf(SETTINGS)}`

/** @returns what `pgbouncer --version` prints, or `null` if the program is not found */
export async function installedVersion(): Promise<string | null> {
  // Debian's directory is not in the PATH of every user.
  for (const program of ['pgbouncer', '/usr/sbin/pgbouncer']) {
    const answer = await promisify(execFile)(program, ['--version'], { timeout: ANSWER_MS }).catch(() => null)
    if (answer) return answer.stdout
  }
  return null
}

/** Whether a PgBouncer with this `--version` output has `auth_dbname`, or `null` if the output names no version. */
export function canLookUp(version: string | null): boolean | null {
  const [name, major, minor] = /PgBouncer (?:version )?(\d+)\.(\d+)/i.exec(version ?? '') ?? []
  return name === undefined ? null : Number(major) > 1 || Number(minor) >= 19
}

/**
 * Adds the missing settings to the text of a `pgbouncer.ini`.
 * @param present the settings of that file and of those that it includes
 * @throws if PgBouncer has another lookup, which is the user's to remove
 */
export function withLookup(iniPath: string, text: string, present: ReadonlyMap<string, string>): string {
  const edit = 'Edit it as "matriarch router print pgbouncer" shows'
  const other = SETTINGS.find(([key, value]) => (present.get(key) ?? value) !== value)
  if (other) throw new Error(`nothing was changed: ${iniPath} has another ${other[0]}. ${edit}`)
  const missing = linesOf(SETTINGS.filter(([key]) => !present.has(key)))
  const section = /^\s*\[pgbouncer\].*\n/m
  if (missing !== '' && !section.test(text))
    throw new Error(`nothing was changed: ${iniPath} has no section [pgbouncer]. ${edit}`)
  return text.replace(section, (head) => `${head}${missing}`)
}

export const authLine = (role: string, password: string): string =>
  [role, password].map((text) => `"${text.replaceAll('"', '""')}"`).join(' ')

/** The role name in a line of `auth_file`, which has the form `"name" "password"`. */
export const roleInLine = (line: string): string | undefined =>
  /^\s*"((?:[^"]|"")*)"/.exec(line)?.[1]?.replaceAll('""', '"')

/**
 * Gives the lookup role its line in `auth_file`, and leaves the other lines alone. The line has the password itself, because PgBouncer cannot log
 * in with a SCRAM secret. So a new or world-readable file is made private to `owner`, PgBouncer's user.
 * @returns whether the file had to be changed
 */
export async function putLookupLine(
  authFile: string,
  { password }: Lookup,
  owner: { readonly uid: number; readonly gid: number },
): Promise<boolean> {
  const path = await realpath(authFile).catch(() => authFile)
  const found = await stat(path).catch(() => null)
  const lines = found ? (await readFile(path, 'utf8')).split('\n') : []
  const wanted = authLine(ROLE, password)
  const isPrivate = found !== null && (found.mode & 0o007) === 0
  if (isPrivate && lines.findLast((line) => roleInLine(line) === ROLE) === wanted) return false
  const others = lines.filter((line) => roleInLine(line) !== ROLE).join('\n')
  const text = `${others}${others === '' || others.endsWith('\n') ? '' : '\n'}${wanted}\n`
  await putFile(path, text, isPrivate ? found.mode & 0o777 : 0o600, isPrivate ? found : owner)
  return true
}

/**
 * Checks that the running PgBouncer has the lookup's settings and that the lookup works. It warns of each role of the database that also has a line
 * in `auth_file`, because PgBouncer prefers that line.
 * @param config the answer to SHOW CONFIG
 * @param source the DBA's `auth_file`, if PgBouncer reads the router's copy of the secrets instead
 */
export async function checkLookup(
  socket: string,
  lookup: Lookup,
  config: readonly ConsoleRow[],
  source: string | null,
): Promise<readonly Finding[]> {
  const error = (text: string): Finding => ({ severity: 'error', text })
  if (source === null && !config.some(({ key }) => key === 'auth_dbname'))
    return [error('passwords are not looked up: run "matriarch router setup" here, and reload PgBouncer')]
  const wrong = source === null ? SETTINGS.filter(([key, value]) => setting(config, key) !== value) : []
  if (wrong.length > 0)
    return wrong.map(([key, value]) =>
      error(`${key} = ${setting(config, key) ?? '(empty)'}: passwords are not looked up: set ${value}`),
    )
  const authFile = source ?? setting(config, 'auth_file') ?? ''
  const listed = isAbsolute(authFile) ? await readFile(authFile, 'utf8').catch(() => '') : ''
  const names = listed.split('\n').flatMap((line) => roleInLine(line) ?? [])
  try {
    return (await rolesFoundByLookup(socket, lookup, names))
      .filter((name) => name !== ROLE)
      .map((name) => ({
        severity: 'warning',
        text: `${authFile} has a line for ${name}, so a change of that role's password has no effect here: remove the line, and reload PgBouncer`,
      }))
  } catch (reason) {
    const remedy =
      'Run "matriarchctl router-login" on a member, then "matriarch router setup" here, and reload PgBouncer'
    return [error(`the lookup of passwords fails: ${errorText(reason)}. ${remedy}`)]
  }
}

/**
 * Calls the SQL function of `auth_query` through PgBouncer, as the lookup role.
 * @returns the roles that the function finds, among `names` and the lookup role
 */
async function rolesFoundByLookup(
  socket: string,
  lookup: Lookup,
  names: readonly string[],
): Promise<readonly string[]> {
  const client = await logInForLookup(socket, lookup)
  try {
    const sql = `SELECT usename FROM pg_catalog.unnest($1::pg_catalog.text[]) AS name, ${ROUTER_LOGIN.function}(name)`
    const { rows } = await client.query<{ usename: string }>(sql, [[...new Set([ROLE, ...names])]])
    return rows.map(({ usename }) => usename)
  } finally {
    client.end().catch(() => undefined)
  }
}

export async function logInForLookup(socket: string, { password }: Lookup): Promise<Client> {
  const client = createClient({
    host: dirname(socket),
    port: portOf(socket),
    user: ROLE,
    password,
    database: DATABASE,
    connectionTimeoutMillis: ANSWER_MS,
    query_timeout: ANSWER_MS,
    ssl: false,
  })
  await client.connect()
  return client
}
