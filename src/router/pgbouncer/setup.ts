/*
 * Rewrites `pgbouncer.ini` so that it includes the file in which the router names the primary. With `lookup`, PgBouncer is also set up to ask the
 * database for its clients' passwords. A configuration that already serves databases of the user's is never replaced.
 */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { chown, mkdir, readFile, stat } from 'node:fs/promises'
import { dirname, isAbsolute } from 'node:path'
import { promisify } from 'node:util'
import { putFile } from '../../files/put-file.ts'
import type { Target } from '../core/route.ts'
import { includeText } from './include-file.ts'
import { readIniFiles } from './ini-files.ts'
import { AUTH_FILE, canLookUp, installedVersion, putLookupLine, withLookup } from './lookup.ts'
import type { PoolerConfig } from './pooler.ts'
import { copyPath, putCopy, readCopy } from './secrets-copy.ts'

export const PGBOUNCER_INI = '/etc/pgbouncer/pgbouncer.ini'
export const COPY_SUFFIX = '.before-matriarch'

export interface SetupRequest {
  readonly iniPath: string
  /** The new content of `pgbouncer.ini`, for a PgBouncer that is not set up yet. It lacks the settings of `lookup`. */
  readonly text: string
  readonly pooler: PoolerConfig
  readonly primary: Pick<Target, 'host' | 'port'>
  /** The user of the router and PgBouncer. */
  readonly owner: { readonly uid: number; readonly gid: number }
}

/**
 * Configures a PgBouncer that serves no database yet. It cannot start without the included file, so that is written first.
 * A PgBouncer that is set up already gets only what `lookup` needs.
 * @returns the files that were written
 * @throws before anything is written, if `pgbouncer.ini` is in use, or if PgBouncer could not start with the new one
 */
export async function setUpPooler(
  { iniPath, text, pooler, primary, owner }: SetupRequest,
  userOf = serviceUser,
  versionOf = installedVersion,
): Promise<readonly string[]> {
  const { include, lookup } = pooler
  if (!existsSync(iniPath)) throw new Error(`${iniPath} does not exist: install PgBouncer`)
  const originalBytes = await readFile(iniPath)
  const existingIni = await readIniFiles(iniPath, include)
  // A file that is not set up yet is replaced, which is allowed only if it is known to list no database.
  if (!existingIni?.includesRouterFile && existingIni?.databases.length !== 0) {
    const why = existingIni
      ? `has the database ${existingIni.databases[0]?.name}`
      : 'includes a file that cannot be read'
    throw new Error(`${iniPath} ${why}, and is not replaced. Edit it as "matriarch router print pgbouncer" shows`)
  }
  const user = existingIni.includesRouterFile ? null : await userOf(iniPath)
  const obstacle = user && (await whyCannotStart(user, owner.uid, dirname(pooler.socket)))
  if (obstacle) throw new Error(`nothing was changed: PgBouncer runs as ${user.name}. ${obstacle} See docs/routing.md`)
  const baseText = existingIni.includesRouterFile ? originalBytes.toString() : text
  const settings = existingIni.includesRouterFile ? existingIni.authentication : new Map([['auth_file', AUTH_FILE]])
  const copy = await readCopy(include)
  const authFile = copy?.source ?? settings.get('auth_file') ?? ''
  if (lookup && (!isAbsolute(authFile) || authFile === copyPath(include)))
    throw new Error(
      `nothing was changed: pgbouncer.lookup needs an auth_file of yours with an absolute path in ${iniPath}`,
    )
  const usesAuthQuery = lookup && !copy ? canLookUp(await versionOf()) : false
  if (usesAuthQuery === null)
    throw new Error('nothing was changed: "pgbouncer --version" gives no version, on which pgbouncer.lookup depends')
  const usesSecretsCopy = lookup && !usesAuthQuery
  let newText = baseText
  if (usesAuthQuery) newText = withLookup(iniPath, baseText, settings)
  if (usesSecretsCopy) newText = withAuthFile(iniPath, baseText, copyPath(include))
  const written: string[] = []
  if (lookup && (await putLookupLine(authFile, lookup, owner))) written.push(authFile)
  const isNew = (await mkdir(dirname(include), { recursive: true })) !== undefined
  if (isNew) await chown(dirname(include), owner.uid, owner.gid)
  if (usesSecretsCopy && !copy && (await putCopy(include, { secrets: '', source: authFile }, owner)))
    written.push(copyPath(include))
  if (!existsSync(include)) {
    await putFile(include, includeText(pooler, primary, []), 0o640, owner)
    written.push(include)
  }
  const { mode, uid, gid } = await stat(iniPath)
  if (existingIni.includesRouterFile) {
    if (newText === baseText) return written
    await putFile(iniPath, newText, mode & 0o777, { uid, gid })
    return [...written, iniPath]
  }
  const backupCopy = `${iniPath}${COPY_SUFFIX}`
  await putFile(backupCopy, originalBytes, mode & 0o777, { uid, gid })
  await putFile(iniPath, newText, mode & 0o777, { uid, gid })
  return [...written, backupCopy, iniPath]
}

function withAuthFile(iniPath: string, text: string, path: string): string {
  const line = /^[ \t]*auth_file[ \t]*=.*/gm
  if (text.search(line) < 0)
    throw new Error(`nothing was changed: pgbouncer.lookup needs auth_file in ${iniPath} itself`)
  return text.replace(line, () => `auth_file = ${path}`)
}

const RESTART_FILE = '/etc/systemd/system/pgbouncer.service.d/10-matriarch.conf'
const RESTART_TEXT = `# Written by matriarch router setup: PgBouncer starts again after a crash, however often.
[Unit]
StartLimitIntervalSec=0

[Service]
Restart=always
RestartSec=1
`

/**
 * Makes systemd restart the packaged PgBouncer, which Debian's unit does not. The DBA's own drop-ins come later, and so win.
 * @returns the files that were written
 */
export async function restartAfterCrash(iniPath: string): Promise<readonly string[]> {
  if (iniPath !== PGBOUNCER_INI || !existsSync('/run/systemd/system') || existsSync(RESTART_FILE)) return []
  if (process.getuid?.() !== 0) {
    process.stderr.write(`PgBouncer may stay down after a crash: run this as root, which writes ${RESTART_FILE}\n`)
    return []
  }
  await mkdir(dirname(RESTART_FILE), { recursive: true })
  await putFile(RESTART_FILE, RESTART_TEXT, 0o644)
  await promisify(execFile)('systemctl', ['daemon-reload'], { timeout: RELOAD_LIMIT_MS })
  return [RESTART_FILE]
}

export interface ServiceUser {
  readonly name: string
  readonly uid: number
  readonly gids: readonly number[]
  /** The directories below `/run` that systemd creates for this user when the service starts. */
  readonly runtimeDirectories: readonly string[]
}

const COMMAND_LIMIT_MS = 10_000
const RELOAD_LIMIT_MS = 90_000

/**
 * Asks systemd for the user of the packaged PgBouncer: Debian's package chooses `postgres`, and Red Hat's `pgbouncer`.
 * @returns `null` if that is unknown, as without systemd or for another `pgbouncer.ini`
 */
async function serviceUser(iniPath: string): Promise<ServiceUser | null> {
  if (iniPath !== PGBOUNCER_INI) return null
  const outputWords = async (program: string, ...args: readonly string[]): Promise<readonly string[]> => {
    const answer = await promisify(execFile)(program, args, { timeout: COMMAND_LIMIT_MS }).catch(() => null)
    return answer?.stdout.match(/\S+/g) ?? []
  }
  const property = (key: string): Promise<readonly string[]> =>
    outputWords('systemctl', 'show', '--value', '-p', key, 'pgbouncer')
  const [name] = await property('User')
  const [uid] = name === undefined ? [] : await outputWords('id', '-u', '--', name)
  if (name === undefined || uid === undefined) return null
  const gids = (await outputWords('id', '-G', '--', name)).map(Number)
  return { name, uid: Number(uid), gids, runtimeDirectories: await property('RuntimeDirectory') }
}

/** PgBouncer has to read the included file, which only the router's user and group may, and to create its socket and PID file in `directory`. */
async function whyCannotStart(user: ServiceUser, ownerUid: number, directory: string): Promise<string | null> {
  const found = await stat(directory).catch(() => null)
  // The mode is shifted so that its lowest three bits are those that apply to the user. 0o3 is the right to write and to enter.
  const rights = found && found.mode >> (found.uid === user.uid ? 6 : user.gids.includes(found.gid) ? 3 : 0)
  const isCreated = user.runtimeDirectories.includes(directory.replace(/^(\/var)?\/run\//, ''))
  const reasons = [
    user.uid !== ownerUid && "Give the router's configuration file to that user, and run the router as that user.",
    !isCreated &&
      ((rights ?? 0) & 0o3) !== 0o3 &&
      `It cannot write in ${directory}, so name another directory in pgbouncer.sockets, such as /run/pgbouncer.`,
  ]
  return reasons.filter(Boolean).join(' ') || null
}
