import { execFile } from 'node:child_process'
import { constants, type Dirent } from 'node:fs'
import { access, readdir, stat } from 'node:fs/promises'
import http from 'node:http'
import https from 'node:https'
import { connect } from 'node:net'
import { delimiter, join } from 'node:path'
import { readText } from '../../files/read.ts'
import { ownAddresses } from '../../system/own-addresses.ts'

/** The outcome of an attempt to connect. `refused` covers a timeout and every error other than a failed name lookup. */
export type Connection =
  | { readonly kind: 'connected' }
  | { readonly kind: 'refused' }
  /** The host name does not resolve. `message` is the resolver's error. */
  | { readonly kind: 'unresolved'; readonly message: string }

/** What validation reads from the machine that it runs on. None of these calls changes anything. */
export interface HostProbes {
  connect(host: string, port: number): Promise<Connection>
  localAddresses(): readonly string[]
  /** Returns the agent's status at this URL, or `null` if nothing answers in time. */
  agentStatus(url: string): Promise<string | null>
  kind(path: string): Promise<'file' | 'directory' | 'other' | 'missing'>
  isWritable(directory: string): Promise<boolean>
  isReadableByAll(path: string): Promise<boolean>
  entries(directory: string): Promise<readonly string[]>
  /** Returns `null` if the file is missing or unreadable. */
  read(path: string): Promise<string | null>
  /** Returns the path of an executable in `directory`, or in PATH if `directory` is empty. */
  findExecutable(name: string, directory: string): Promise<string | null>
  /** First line of `<program> --version`. */
  versionOf(program: string): Promise<string | null>
}

const LIMIT_MS = 3000
const STATUS_MAX = 1_000_000

export const realHostProbes: HostProbes = {
  connect(host, port) {
    return new Promise((resolve) => {
      const socket = connect({ host, port })
      const done = (outcome: Connection): void => {
        socket.destroy()
        resolve(outcome)
      }
      socket.setTimeout(LIMIT_MS, () => done({ kind: 'refused' }))
      socket.once('connect', () => done({ kind: 'connected' }))
      socket.once('error', (error: NodeJS.ErrnoException) => {
        const unresolved = error.syscall === 'getaddrinfo'
        done(unresolved ? { kind: 'unresolved', message: error.message } : { kind: 'refused' })
      })
    })
  },
  // Link-local IPv6 addresses mean nothing without their interface.
  localAddresses: () => ownAddresses().filter((address) => !address.startsWith('fe80:')),
  agentStatus: (url) =>
    new Promise((resolve) => {
      // The certificate is not verified, because no secret is sent, and the answer is only compared with the configured `name` and `scope`.
      const options = { timeout: LIMIT_MS, rejectUnauthorized: false, signal: AbortSignal.timeout(LIMIT_MS) }
      const call = url.startsWith('https:') ? https.get : http.get
      const request = call(url, options, (response) => {
        let text = ''
        response.setEncoding('utf8')
        response.on('data', (part: string) => {
          text += part
          if (text.length > STATUS_MAX) request.destroy()
        })
        response.once('end', () => resolve(text))
        response.once('close', () => resolve(null))
      })
      request.once('error', () => resolve(null))
    }),
  async kind(path) {
    const found = await stat(path).catch(() => null)
    if (!found) return 'missing'
    return found.isDirectory() ? 'directory' : found.isFile() ? 'file' : 'other'
  },
  isWritable: (directory) =>
    access(directory, constants.W_OK).then(
      () => true,
      () => false,
    ),
  isReadableByAll: (path) =>
    stat(path).then(
      ({ mode }) => (mode & constants.S_IROTH) !== 0,
      () => false,
    ),
  async entries(directory) {
    const entries: readonly Dirent[] = await readdir(directory, { withFileTypes: true }).catch(() => [])
    return entries.map((entry) => entry.name)
  },
  read: readText,
  async findExecutable(name, directory) {
    // A name with a slash is a path, and is not looked up in PATH. Empty entries of PATH are skipped.
    const places = directory === '' && !name.includes('/') ? (process.env['PATH'] ?? '').split(delimiter) : [directory]
    for (const place of places.filter((one) => one !== '' || name.includes('/'))) {
      const path = join(place, name)
      const runs = await access(path, constants.X_OK).then(
        () => true,
        () => false,
      )
      if (runs && (await realHostProbes.kind(path)) === 'file') return path
    }
    return null
  },
  versionOf: (program) =>
    new Promise((resolve) => {
      execFile(program, ['--version'], { timeout: LIMIT_MS, encoding: 'utf8' }, (error, stdout) => {
        resolve(error ? null : (stdout.split('\n')[0] ?? '').trim())
      })
    }),
}
