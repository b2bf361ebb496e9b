import { createHash } from 'node:crypto'
import { lstat, readFile, stat } from 'node:fs/promises'
import { homedir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Config } from '../../config/types.ts'
import { ForeignFileError, isOurs, readOwn } from '../../files/own-file.ts'
import { privateFilePath } from '../../files/private-path.ts'
import { putFile } from '../../files/put-file.ts'
import { inFirstUsableDirectory, scratchDirectories, withScratchFolder } from '../../files/scratch.ts'
import type { Log } from '../../ports/log.ts'
import { errorCode, errorText } from '../files.ts'
import type { ConnectionKeywords } from './conninfo.ts'

/** The agent reads at most this much of a password file, which needs only one line for each host. */
const BYTES_MAX = 1_000_000

/**
 * Tools and the server get passwords through these files, never as arguments (spec postgres.md 2.11). `postgresql.pgpass` may be in a
 * directory that other users can write to, such as `/tmp/pgpass0` in many configurations. If another user's file has that name, the
 * passwords go into a private directory, so that user can neither read them nor keep a standby down.
 */
export class PasswordFile {
  readonly #config: () => Config
  readonly #log: Log
  /** The private file that is used instead of a configured password file that cannot be used. */
  #standIn: { readonly configured: string; readonly path: string } | null = null

  constructor(config: () => Config, log: Log) {
    this.#config = config
    this.#log = log
  }

  /** The path that `primary_conninfo` names: the configured file or its substitute. */
  get path(): string {
    const { pgpass } = this.#config().postgresql
    return this.#standIn?.configured === pgpass ? this.#standIn.path : pgpass
  }

  /** @returns `null` if the file is missing, or another user could have written it */
  read(): Promise<string | null> {
    return readOwn(this.path, BYTES_MAX, { othersMay: 'do nothing' }).catch(() => null)
  }

  /** Replaces the password file with the lines for this connection. Does nothing if the connection has no password. */
  async write(keywords: ConnectionKeywords): Promise<void> {
    const lines = passwordLines(keywords)
    if (lines.length === 0) return
    const configured = this.#config().postgresql.pgpass
    try {
      await putFile(configured, text(lines), 0o600)
      this.#standIn = null
    } catch (error) {
      const isFull = ['ENOSPC', 'EDQUOT'].includes(errorCode(error))
      // The disk is full, but the file already has these lines. It stays in use, because a change of the path would make the standby reconnect.
      if (isFull && (await this.read()) === text(lines)) return
      // A substitute is used on a full disk, for another user's file, and for a file that is a mount point (EBUSY): that cannot be replaced, and
      // passwords are never written into an existing file.
      if (!(isFull || error instanceof ForeignFileError || errorCode(error) === 'EBUSY')) throw error
      const name = `pgpass-${createHash('sha256').update(configured).digest('hex').slice(0, 16)}`
      const path = await inFirstUsableDirectory(passwordPlaces(this.#config()), async (place) => {
        const own = await privateFilePath(place, name)
        await putFile(own.path, text(lines), 0o600)
        return own.path
      }).catch((second: unknown) => {
        throw new Error(`${errorText(error)}; ${errorText(second)}`, { cause: error })
      })
      if (this.#standIn?.configured !== configured)
        this.#log.error(`postgresql.pgpass cannot be written, so ${path} is used: ${errorText(error)}`)
      this.#standIn = { configured, path }
    }
  }

  /** Runs `use` with a temporary password file for one run of a tool, so that the standby's password file stays as it is. */
  async withTemporaryFile<T>(
    keywords: ConnectionKeywords | null,
    use: (env: Readonly<Record<string, string>>) => Promise<T>,
  ): Promise<T> {
    const lines = keywords ? passwordLines(keywords) : []
    const sslpassword = keywords?.['sslpassword']
    if (lines.length === 0 && !sslpassword) return use({})
    // libpq has no environment variable for `sslpassword`, and every user of the host could read it on the command line. So the tool gets it in a
    // temporary service file.
    const service = sslpassword ? ['[matriarch]', `sslpassword=${sslpassword}`] : []
    const files = { pgpass: text(lines), service: text(service) }
    const places = [...passwordPlaces(this.#config()), dirname(this.path)]
    return withScratchFolder({ prefix: 'pgpass-', files, places }, (folder) =>
      use({
        ...(lines.length > 0 ? { PGPASSFILE: join(folder, 'pgpass') } : {}),
        ...(sslpassword ? { PGSERVICE: 'matriarch', PGSERVICEFILE: join(folder, 'service') } : {}),
      }),
    )
  }
}

/** The places for other files with a password. A DBA who keeps `pgpass` in memory wants none on a disk, where the temporary directory may be. */
export function passwordPlaces({ postgresql }: Config): readonly string[] {
  return /^\/(run|var\/run|dev\/shm)\//.test(postgresql.pgpass)
    ? ['/dev/shm', ...scratchDirectories()]
    : scratchDirectories()
}

/**
 * The agent replaces the password file, so it must not be a device or directory that the administrator has put there (spec postgres.md 2.1).
 * Another user's file does not keep the agent from starting: see `write`.
 * @returns `null`: the path is usable
 */
export async function passwordFileProblem(path: string): Promise<string | null> {
  const found = await lstat(path).catch(() => null)
  const isAdministrators = found !== null && (isOurs(found) || found.uid === 0)
  // A link counts as regular unless its target exists and is something else.
  const isRegular = found?.isSymbolicLink() ? (await stat(path).catch(() => null))?.isFile() !== false : found?.isFile()
  return isAdministrators && !isRegular ? `${path} is there and is not a regular file` : null
}

function text(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join('')
}

/** One line per host: `host:port:*:user:password`. Each host has its own port where as many ports as hosts are given. */
export function passwordLines(keywords: ConnectionKeywords): readonly string[] {
  const { password, user = '' } = keywords
  if (password === undefined) return []
  const hosts = (keywords['host'] ?? '').split(',')
  const port = keywords['port'] ?? ''
  const ports = port.split(',')
  const line = (host: string, itsPort: string): string =>
    `${[host, itsPort].map(field).join(':')}:*:${field(user)}:${escaped(password)}`
  const named = hosts
    .map((host, i) => ({ host: host.trim(), port: ports.length === hosts.length ? (ports[i] ?? '') : port }))
    .filter(({ host }) => host !== '' || hosts.length === 1)
  const lines = named.map((one) => line(one.host, one.port))
  // libpq looks up a socket directory under the name localhost.
  const socket = named.find(({ host }) => host.startsWith('/'))
  if (socket && !named.some(({ host }) => host === 'localhost')) lines.push(line('localhost', socket.port))
  return lines
}

function field(value: string): string {
  return value === '' ? '*' : escaped(value)
}

function escaped(value: string): string {
  return value.replace(/[\\:]/g, (c) => `\\${c}`)
}

/** What a line of a password file is looked up by. */
interface PasswordKey {
  /** A host name, or a socket directory. */
  readonly host: string
  readonly port: string
  readonly database: string
  readonly user: string
}

/**
 * The password that libpq would take from a password file: the first line whose four fields match.
 * @param text lines of `host:port:database:user:password`, `*` matches anything, `\` escapes `:` and `\`
 */
export function passwordFromFile(text: string, key: PasswordKey): string | null {
  const host = key.host === '' || key.host.startsWith('/') ? 'localhost' : key.host
  for (const line of text.split('\n')) {
    if (line.startsWith('#')) continue
    const fields = [...line.matchAll(/(?:^|:)((?:\\.|[^\\:])*)/g)].map((field) => field[1] ?? '')
    const [lineHost, port, database, user, password] = fields
    if (password === undefined) continue
    const matches = (field: string | undefined, ...values: readonly string[]): boolean =>
      field === '*' || values.includes((field ?? '').replace(/\\(.)/g, '$1'))
    if (
      matches(lineHost, host, key.host) &&
      matches(port, key.port) &&
      matches(database, key.database) &&
      matches(user, key.user)
    )
      return password.replace(/\\(.)/g, '$1')
  }
  return null
}

/** Looks in `passfile`, or else where libpq would. Like libpq, it ignores a file that other users may read. */
export async function lookUpPassword(passfile: string | undefined, key: PasswordKey): Promise<string | null> {
  const path = passfile || process.env['PGPASSFILE'] || join(homedir(), '.pgpass')
  try {
    const found = await stat(path)
    if (!found.isFile() || (found.mode & 0o077) !== 0) return null
    return passwordFromFile(await readFile(path, 'utf8'), key)
  } catch {
    return null
  }
}
