/*
 * Before 1.19, PgBouncer can look up a password only in the client's own database, whose owner could replace the function. For such a PgBouncer the
 * router calls the lookup itself, and writes the result into a file of its own, which is PgBouncer's `auth_file`. The lines of the DBA's file come
 * last in it, so they win.
 */
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { Client } from 'pg'
import { ROUTER_LOGIN } from '../../cluster/connections/router-login.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { putFile } from '../../files/put-file.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { withConsole } from './console.ts'
import { authLine, type Lookup, logInForLookup, roleInLine } from './lookup.ts'

const HEAD =
  '; Written by matriarch router, which replaces this file. Add your lines to the file that "source" names.\n'
const SOURCE = '; source = '
const EVERY_MS = 2000
/** Any role can store an overlong secret for itself, and PgBouncer would ignore all lines from there on. */
const SECRETS = `SELECT usename, passwd FROM pg_catalog.pg_roles, ${ROUTER_LOGIN.function}(rolname::text)
  WHERE rolcanlogin AND rolname !~ '[[:cntrl:]]' AND passwd ~ '^[!-~]{1,255}$' ORDER BY 1`
/** No password has this secret. */
const VOID_SECRET = `SCRAM-SHA-256$4096:AAAA$${'A'.repeat(43)}=:${'A'.repeat(43)}=`

export const copyPath = (include: string): string => `${include}.users`

/** `matriarch router setup` creates the file for a PgBouncer that needs it. */
export const hasCopy = (include: string): boolean => existsSync(copyPath(include))

export interface Copy {
  /** The lines of the roles that the lookup has returned. */
  readonly secrets: string
  /** The path of the DBA's own `auth_file`. */
  readonly source: string
}

/** @returns `null` if the file is missing or not the router's */
export async function readCopy(include: string): Promise<Copy | null> {
  const text = await readFile(copyPath(include), 'utf8').catch(() => '')
  const at = text.indexOf(`\n${SOURCE}`) + 1
  if (at === 0) return null
  return {
    secrets: text.slice(text.indexOf('\n') + 1, at),
    source: text.slice(at + SOURCE.length, text.indexOf('\n', at)),
  }
}

/** @returns whether the file had to be changed */
export async function putCopy(
  include: string,
  { secrets, source }: Copy,
  owner?: { readonly uid: number; readonly gid: number },
): Promise<boolean> {
  const text = `${HEAD}${secrets}${SOURCE}${source}\n${await readFile(source, 'utf8')}`
  if (text === (await readFile(copyPath(include), 'utf8').catch(() => null))) return false
  await putFile(copyPath(include), text, 0o600, owner)
  return true
}

/** PgBouncer 1.26 keeps admitting a role whose line has only been removed. So for one round such a role gets a line with a void secret. */
function voidLines(before: string, now: string): string {
  const roles = new Set(now.split('\n').map(roleInLine))
  return before
    .split('\n')
    .filter((line) => !line.includes(VOID_SECRET))
    .map(roleInLine)
    .flatMap((role) => (role === undefined || roles.has(role) ? [] : `${authLine(role, VOID_SECRET)}\n`))
    .join('')
}

/** Keeps the file up to date, if there is one. While the lookup fails, as without a primary, the known roles can still log in. */
export async function keepSecretsCopy(
  { socket, include, lookup }: { readonly socket: string; readonly include: string; readonly lookup?: Lookup },
  { clock, log }: { readonly clock: Clock; readonly log: Log },
  signal: AbortSignal,
): Promise<void> {
  // The session stays open, because PgBouncer logs each login.
  let client: Client | null = null
  let lastError = ''
  let needsReload = false
  const put = async (copy: Copy): Promise<void> => {
    needsReload = (await putCopy(include, copy)) || needsReload
    if (!needsReload) return
    await withConsole(socket, (console) => console.ask('RELOAD'))
    needsReload = false
  }
  for (; !signal.aborted; await clock.sleep(EVERY_MS, signal)) {
    const copy = await readCopy(include)
    if (!copy) continue
    try {
      // The DBA's lines are copied first, because the lookup may need a new password from them.
      await put(lookup ? copy : { ...copy, secrets: '' })
      if (!lookup) continue
      client ??= await logInForLookup(socket, lookup)
      const { rows } = await client.query<{ usename: string; passwd: string }>(SECRETS)
      const secrets = rows.map(({ usename, passwd }) => `${authLine(usename, passwd)}\n`).join('')
      await put({ ...copy, secrets: voidLines(copy.secrets, secrets) + secrets })
      lastError = ''
    } catch (error) {
      client?.end().catch(() => undefined)
      client = null
      if (errorText(error) !== lastError) log.warning(`${copyPath(include)} is not up to date: ${errorText(error)}`)
      lastError = errorText(error)
    }
  }
  client?.end().catch(() => undefined)
}
