/* Replaces keys such as `password_file` by the secrets that their files hold, so that the readers of a configuration know only `password`. */

import { constants } from 'node:fs'
import { open, stat } from 'node:fs/promises'
import { isAbsolute } from 'node:path'
import type { JsonObject } from '../cluster/text/json.ts'
import { readAtMost } from '../files/read.ts'
import { at, nested, textAt } from './document-path.ts'
import { whyUnreadable } from './files.ts'
import { SECRET_PATHS } from './keys/all.ts'
import { mergePatch } from './merge.ts'
import type { Finding } from './sections/section.ts'

const BYTES_MAX = 8192
/** The limit for all files together. A reload waits for them between two cycles, so it has to stay well below `ttl`. */
const LIMIT_MS = 3000

export interface Secrets {
  /** The configuration with each secret in place of its file. */
  readonly document: JsonObject
  /** The file from which each dotted key was read. */
  readonly files: ReadonlyMap<string, string>
  /** After a `fatal` finding the document lacks a secret, and must not be used. No finding quotes a file's content. */
  readonly findings: readonly Finding[]
}

/**
 * Reads the file that `KEY_file` names, for each key in `paths`. The document must be a local one: otherwise a client that may change the
 * dynamic configuration could make the agent send any file to a server as a password.
 */
export async function readSecrets(
  written: JsonObject,
  paths: readonly (readonly string[])[] = SECRET_PATHS,
  read: (file: string) => Promise<Buffer> = readLimited,
): Promise<Secrets> {
  let document = written
  const files = new Map<string, string>()
  const findings: Finding[] = []
  const deadline = performance.now() + LIMIT_MS
  let hung: string | null = null
  for (const secret of paths) {
    const key = secret.at(-1)
    const path = [...secret.slice(0, -1), `${key}_file`]
    const file = at(written, path)
    if (file === undefined) continue
    document = mergePatch(document, nested(path, null))
    // Setting both `password` and `password_file` is only a warning, because an environment variable has to be able to override the file, and the
    // entrypoints of containers set the one from the other.
    if ((at(written, secret) ?? '') !== '') {
      findings.push({
        severity: 'warning',
        path,
        message: `is not read, because ${key} is set too: remove one of them`,
      })
      continue
    }
    if (typeof file !== 'string' || !isAbsolute(file)) {
      findings.push({ severity: 'fatal', path, message: NO_PATH })
      continue
    }
    // After one file has hung, no other is read, because they are probably on the same file system.
    if (hung !== null) {
      findings.push({ severity: 'fatal', path, message: `${file}: was not read, because ${hung} hangs` })
      continue
    }
    try {
      document = mergePatch(document, nested(secret, secretIn(await readBefore(deadline, file, read))))
      files.set(secret.join('.'), file)
    } catch (error) {
      const reason = error instanceof UnusableSecretError ? error.message : whyUnreadable(error)
      findings.push({ severity: 'fatal', path, message: `${file}: ${reason}` })
      if (pendingReads.has(file)) hung = file
    }
  }
  return { document, files, findings }
}

/** The files of secrets that a member's configuration names, by their dotted keys. */
export function secretFilesOf(written: JsonObject): ReadonlyMap<string, string> {
  const keys = SECRET_PATHS.map((path) => `${path.join('.')}_file`)
  return new Map(keys.map((key) => [key, textAt(written, key.split('.'))] as const).filter(([, file]) => file !== ''))
}

/** For commands that parse a configuration file themselves. @throws if a secret cannot be read */
export async function withSecrets(written: JsonObject, paths = SECRET_PATHS): Promise<JsonObject> {
  const { document, findings } = await readSecrets(written, paths)
  const fatal = findings.find(({ severity }) => severity === 'fatal')
  if (fatal) throw new Error(`${fatal.path.join('.')}: ${fatal.message}`)
  return document
}

/**
 * The agent and `matriarchctl` read one configuration in different directories and environments, so only an absolute path means the same to both.
 * The value is not shown, because it may be the password itself.
 */
const NO_PATH = 'expected an absolute path without variables, such as /run/credentials/matriarch.service/NAME'

class UnusableSecretError extends Error {}

/** A read from a hung file system cannot be cancelled, and blocks one of Node's few I/O threads. So a later reload waits for the same read. */
const pendingReads = new Map<string, Promise<Buffer>>()

function readBefore(deadline: number, file: string, read: (file: string) => Promise<Buffer>): Promise<Buffer> {
  const reading = pendingReads.get(file) ?? read(file).finally(() => pendingReads.delete(file))
  pendingReads.set(file, reading)
  return new Promise((resolve, reject) => {
    const giveUp = (): void => reject(new UnusableSecretError(`was not read within ${LIMIT_MS / 1000} s`))
    const timer = setTimeout(giveUp, Math.max(0, deadline - performance.now()))
    reading.finally(() => clearTimeout(timer)).then(resolve, reject)
  })
}

/** This follows symbolic links, because Kubernetes replaces a mounted Secret by changing one. */
async function readLimited(file: string): Promise<Buffer> {
  // This is asked first, because merely opening a device can have an effect.
  if (!(await stat(file)).isFile()) throw new UnusableSecretError('is not a regular file')
  const handle = await open(file, constants.O_RDONLY | constants.O_NONBLOCK)
  return readAtMost(handle.createReadStream(), BYTES_MAX)
}

/** A byte order mark and the line ends after the secret are dropped. Spaces belong to it. */
function secretIn(bytes: Buffer): string {
  const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  if (text.trim() === '') throw new UnusableSecretError('is empty')
  const [secret = '', ...rest] = text.split(/[\r\n]/)
  if (rest.some((line) => line !== ''))
    throw new UnusableSecretError('has more than one line: expected only the secret')
  if (/(?!\t)\p{Cc}/u.test(secret)) throw new UnusableSecretError('has a control character: expected text in UTF-8')
  return secret
}
