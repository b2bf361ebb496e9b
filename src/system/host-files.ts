import { X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { isIP, SocketAddress } from 'node:net'
import { dirname, join, resolve } from 'node:path'
import { REPORTING_TAGS } from '../cluster/keys/tags.ts'
import { isObject, type JsonObject } from '../cluster/text/json.ts'
import { mergePatch } from '../config/merge.ts'
import { certificatesIn } from '../config/tls/certificates.ts'
import type { KeyPair, Validity } from './x509.ts'

/*
 * What `matriarch init` and `matriarchctl member` share when they write the files for a host: its name and address, the variants of a member's
 * file, and its TLS certificate.
 */

export interface Host {
  readonly name: string
  readonly address: string
}

export const TLS_FILES = { ca: 'ca.crt', caKey: 'ca.key', certificate: 'server.crt', key: 'server.key' } as const

/** Names become directory names, DCS keys and names in certificates. */
export const NAME = /^[A-Za-z0-9][\w.-]{0,59}$/
export const NAME_FORM = 'up to 60 letters, digits, dots, dashes and underscores, beginning with a letter or digit'

const DAY_MS = 86_400_000
/** The validity is long, because nothing renews these certificates automatically, and an expired one stops the DCS. */
export const VALID_DAYS = 3650
export const DAYS_HELP = `days for which a new certificate is valid, up to the default of ${VALID_DAYS}; Safari and iOS accept at most 820`
const PURPOSES = ['serverAuth', 'clientAuth'] as const

/** @returns the host, or for an invalid word a description of what was expected */
export function parseHost(word: string): Host | string {
  const [name = '', typed = '', ...rest] = word.split('=')
  if (isIP(typed) === 0 || rest.length > 0) return 'NAME=ADDRESS with an IP address and no port, such as db1=192.0.2.11'
  if (!NAME.test(name)) return `a name of ${NAME_FORM}`
  const address = canonicalAddress(typed)
  // Unspecified, loopback and link-local addresses are refused.
  return /^(?:0\.|127\.|::|fe80:)/.test(address) ? 'an address that the other hosts can reach' : { name, address }
}

export const isValidDays = (days: number): boolean => Number.isInteger(days) && days >= 1 && days <= VALID_DAYS

/** Returns an IPv6 address in its canonical form, because it has many spellings. Any other text stays unchanged. */
export function canonicalAddress(text: string): string {
  return isIP(text) === 6 ? new SocketAddress({ address: text, family: 'ipv6' }).address : text
}

/**
 * What a witness, a Raft voter without PostgreSQL, needs of a member's configuration file. The passwords of PostgreSQL and of the REST API stay off
 * its host.
 */
export function witnessFile({ scope = null, namespace, name = null, ctl, raft }: JsonObject): JsonObject {
  const { cacert } = isObject(ctl) ? ctl : {}
  return {
    scope,
    ...(namespace === undefined ? {} : { namespace }),
    name,
    ...(cacert === undefined ? {} : { ctl: { cacert } }),
    raft: { witness: true, ...(isObject(raft) ? raft : {}) },
  }
}

/** Makes a member's file that of a reporting replica, which never leads, confirms no commit and has no vote. */
export function reportingFile(file: JsonObject): JsonObject {
  return mergePatch(file, { raft: { voter: false }, tags: REPORTING_TAGS })
}

/** The validity begins a day ago, because the clocks of other hosts may be behind. It never ends after the CA's validity. */
export function validityFrom(nowMs: number, authority?: KeyPair, days = VALID_DAYS): Validity {
  const ends = certificatesIn(authority?.certificate ?? '').map(({ validTo }) => Date.parse(validTo))
  return { fromMs: nowMs - DAY_MS, untilMs: Math.min(...ends, nowMs + days * DAY_MS) }
}

/** The loopback names are included, because the agent also verifies its own server, which it reaches by a loopback address. */
function namesOf({ name, address }: Host): readonly string[] {
  return [name, address, 'localhost', '127.0.0.1', '::1']
}

export async function newHostCertificate(
  authority: KeyPair,
  host: Host,
  nowMs: number,
  days = VALID_DAYS,
): Promise<KeyPair> {
  const { newServerCertificate } = await import('./x509.ts')
  const { certificate, key } = await newServerCertificate(
    authority,
    namesOf(host),
    validityFrom(nowMs, authority, days),
    PURPOSES,
  )
  return { certificate: certificate + intermediatesOf(authority), key }
}

/** Returns the chain without the root, which comes last. A server presents these CAs, so that a client needs only the root. */
function intermediatesOf({ certificate }: KeyPair): string {
  return certificatesIn(certificate).slice(0, -1).join('')
}

/** Signs a new certificate for the same key, and keeps the names that were added by hand. */
export async function renewedHostCertificate(
  authority: KeyPair,
  host: Host,
  old: string,
  nowMs: number,
  days = VALID_DAYS,
): Promise<string> {
  const { certify } = await import('./x509.ts')
  const listed = new X509Certificate(old).subjectAltName?.matchAll(/(?:^|, )(?:DNS|IP Address):([\w.:*-]+)/g) ?? []
  const names = new Set([...namesOf(host), ...[...listed].map(([, name = '']) => canonicalAddress(name))])
  return (
    (await certify(old, authority, [...names], validityFrom(nowMs, authority, days), PURPOSES)) +
    intermediatesOf(authority)
  )
}

/**
 * Writes all files or none, even if this process is killed.
 * @param files the content of each file, by relative path
 */
export function writeNewDirectory(directory: string, files: ReadonlyMap<string, string>): void {
  if (existsSync(directory))
    throw new Error(`${directory} exists, and nothing is overwritten: pass --out with a new directory`)
  const unfinished = mkdtempSync(`${resolve(directory)}.unfinished-`)
  try {
    for (const [name, text] of files) {
      mkdirSync(dirname(join(unfinished, name)), { recursive: true, mode: 0o700 })
      writeFileSync(join(unfinished, name), text, { flag: 'wx', mode: 0o600, flush: true })
    }
    renameSync(unfinished, directory)
  } finally {
    rmSync(unfinished, { recursive: true, force: true })
  }
}
