/**
 * Checks the certificates that a member's servers present, so that a wrong key, name or CA, or an approaching expiry, is reported before connections
 * fail.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { resolve } from 'node:path'
import { splitHostPort, tcpHost } from '../../cluster/text/host-port.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { flagAt, textAt } from '../document-path.ts'
import type { Problem } from '../types.ts'

/** A certificate that one of the member's servers presents. */
export interface CertificateUse {
  readonly setting: string
  readonly file: string
  readonly keyFile: string
  readonly passphrase: string
  /** The CA file with which the members verify each other. It is empty if they do not. */
  readonly authorityFile: string
  /** The host names that verifying clients expect in the certificate. */
  readonly hosts: readonly string[]
}

export interface CertificateFinding extends Pick<Problem, 'key' | 'message'> {
  /**
   * `error` means that the server cannot start or the members cannot connect. `possible` means that this depends on the other hosts' files.
   * `expiry` means that a certificate expires soon, or has expired where no member verifies it.
   */
  readonly kind: 'error' | 'possible' | 'expiry'
}

export interface CertificateVerdict {
  readonly findings: readonly CertificateFinding[]
  /** For each file, when the first of its certificates that are in use expires, in milliseconds since 1970. */
  readonly expiries: ReadonlyMap<string, number>
}

/** The content of each file by its path. A file that cannot be read is absent. */
export type FileTexts = ReadonlyMap<string, string>

const WARNING_MS = 30 * 86_400_000
/** A short-lived certificate is reported only in the last quarter of its life, because a program usually renews it with a third left. */
const WARNING_SHARE = 0.25
export const POSTGRES_SETTING = 'postgresql.parameters.ssl_cert_file'

/** The certificates that each agent checks together with their CA: those of its REST API, Raft and PostgreSQL. */
export function certificateUses(document: JsonObject): readonly CertificateUse[] {
  const at = (path: string): string => textAt(document, path.split('.'))
  const verifiesRest = at('ctl.cacert') !== '' && !flagAt(document, ['ctl', 'insecure'])
  const uses: readonly CertificateUse[] = [
    {
      setting: 'restapi.certfile',
      file: at('restapi.certfile'),
      keyFile: at('restapi.keyfile') || at('restapi.certfile'),
      passphrase: at('restapi.keyfile_password'),
      authorityFile: verifiesRest ? at('ctl.cacert') : '',
      hosts: verifiesRest ? hostOf(at('restapi.connect_address')) : [],
    },
    {
      setting: 'raft.cert',
      file: at('raft.cert'),
      keyFile: at('raft.key') || at('raft.cert'),
      passphrase: '',
      authorityFile: at('raft.cacert'),
      hosts: [],
    },
    ...(flagAt(document, ['postgresql', 'parameters', 'ssl']) ? [postgresUse(document)] : []),
  ]
  return uses.filter(({ file }) => file !== '')
}

/**
 * With `verify-full`, the certificate needs the host of `connect_address` for the replicas, and the host that the agent itself uses, usually
 * `localhost`.
 */
function postgresUse(document: JsonObject): CertificateUse {
  const at = (path: string): string => textAt(document, ['postgresql', ...path.split('.')])
  const mode = (user: string): string => at(`authentication.${user}.sslmode`)
  // The CA file is that of the first of the agent's two users that verifies the server's certificate.
  const verifier = ['superuser', 'replication'].find((user) => mode(user).startsWith('verify-'))
  const rootFile = verifier ? at(`authentication.${verifier}.sslrootcert`) : ''
  const usesTcp = !flagAt(document, ['postgresql', 'use_unix_socket'])
  return {
    setting: POSTGRES_SETTING,
    file: resolve(at('data_dir'), at('parameters.ssl_cert_file') || 'server.crt'),
    keyFile: resolve(at('data_dir'), at('parameters.ssl_key_file') || 'server.key'),
    passphrase: '',
    authorityFile: rootFile === 'system' ? '' : rootFile,
    hosts: [
      ...(mode('superuser') === 'verify-full' && usesTcp ? [tcpHost(hostOf(at('listen')).join())] : []),
      ...(mode('replication') === 'verify-full' ? hostOf(at('connect_address')) : []),
    ],
  }
}

function hostOf(address: string): readonly string[] {
  return address === '' ? [] : [splitHostPort(address, null).host]
}

export async function readCertificateFiles(
  uses: readonly CertificateUse[],
  read: (path: string) => Promise<string | null>,
): Promise<FileTexts> {
  const texts = new Map<string, string>()
  for (const path of new Set(uses.flatMap(({ file, keyFile, authorityFile }) => [file, keyFile, authorityFile]))) {
    const text = path === '' ? null : await read(path)
    if (text !== null) texts.set(path, text)
  }
  return texts
}

/** The certificates in a PEM text, in their order. What cannot be parsed is left out. */
export function certificatesIn(text: string): readonly X509Certificate[] {
  return (text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).flatMap((pem) => {
    try {
      return [new X509Certificate(pem)]
    } catch {
      return []
    }
  })
}

/** Reports each fault once, even if one file serves several settings. A file that cannot be read is not judged. */
export function judgeCertificates(
  uses: readonly CertificateUse[],
  texts: FileTexts,
  nowMs: number,
): CertificateVerdict {
  const findings = new Map<string, CertificateFinding>()
  const expiries = new Map<string, number>()
  for (const use of uses) {
    const text = texts.get(use.file)
    if (text === undefined) continue
    const chain = certificatesIn(text)
    const authorities = texts.get(use.authorityFile)
    // `undefined` means that there is no CA file to check against, and `null` that no CA in it has signed the certificate.
    const signingCa = authorities === undefined ? undefined : signingAuthority(chain, certificatesIn(authorities))
    // The dates of two certificates matter: the server's own, which comes first in the chain, and that of its CA.
    const expiring = [
      ...chain.slice(0, 1).map((one) => ({ one, file: use.file })),
      ...(signingCa ? [{ one: signingCa, file: use.authorityFile }] : []),
    ]
    for (const { one, file } of expiring)
      expiries.set(file, Math.min(Date.parse(one.validTo), expiries.get(file) ?? Number.POSITIVE_INFINITY))
    const found = [
      ...keyAndNameFaults(use, chain, texts),
      ...(signingCa === null ? [possibleFault(`${use.file} is not signed by a CA in ${use.authorityFile}`)] : []),
      ...expiring.flatMap(({ one, file }) => validityFinding(one, file, use.authorityFile !== '', nowMs) ?? []),
    ]
    for (const one of found)
      if (findings.get(one.message)?.kind !== 'error') findings.set(one.message, { key: use.setting, ...one })
  }
  return { findings: [...findings.values()], expiries }
}

export type Fault = Omit<CertificateFinding, 'key'>
const error = (message: string): Fault => ({ kind: 'error', message })
const possibleFault = (message: string): Fault => ({ kind: 'possible', message })

function keyAndNameFaults(use: CertificateUse, [own]: readonly X509Certificate[], texts: FileTexts): readonly Fault[] {
  const { file, keyFile, hosts } = use
  if (!own) return [possibleFault(`${file} holds no certificate in PEM format`)]
  const isPostgres = use.setting === POSTGRES_SETTING
  const missing = hosts.filter((host) => !hasName(own, host, isPostgres))
  // A name that a REST server's certificate lacks is no error, because only matriarchctl checks that name, and agents do not.
  const lacking = (isPostgres ? error : possibleFault)(
    `${file} is not valid for ${missing.join(' and ')}; its names are ${own.subjectAltName ?? own.subject}`,
  )
  return [
    ...(hasKey(own, texts.get(keyFile), use.passphrase) ? [] : [error(`${keyFile} is not the key of ${file}`)]),
    ...(missing.length > 0 ? [lacking] : []),
  ]
}

/** libpq also accepts an IP address that is written as a DNS name or as the common name. */
function hasName(certificate: X509Certificate, host: string, isLibpq: boolean): boolean {
  if (isIP(host) === 0) return certificate.checkHost(host) !== undefined
  return Boolean(certificate.checkIP(host) ?? (isLibpq && certificate.checkHost(host, { subject: 'always' })))
}

/** A key that cannot be read or decrypted is not judged, because `ssl_passphrase_command` may open it. */
function hasKey(certificate: X509Certificate, key: string | undefined, passphrase: string): boolean {
  try {
    return key === undefined || certificate.checkPrivateKey(createPrivateKey({ key, passphrase }))
  } catch {
    return true
  }
}

/** Returns the longest-lived CA that has signed the chain, or `null` if none has. */
function signingAuthority(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): X509Certificate | null {
  const signers = authorities.filter((authority) =>
    chain.some((one) => one.raw.equals(authority.raw) || isSignedBy(one, authority)),
  )
  return signers.toSorted((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo))[0] ?? null
}

export function isSignedBy(certificate: X509Certificate, authority: X509Certificate): boolean {
  return certificate.checkIssued(authority) && certificate.verify(authority.publicKey)
}

/** An expired certificate is an error, which fails `--validate-config`, only where the members verify it. */
export function validityFinding(one: X509Certificate, file: string, isVerified: boolean, nowMs: number): Fault | null {
  const [fromMs, untilMs] = [Date.parse(one.validFrom), Date.parse(one.validTo)]
  const day = (ms: number): string => `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`
  const kind = isVerified ? 'error' : 'expiry'
  if (untilMs <= nowMs) return { kind, message: `the certificate in ${file} expired on ${day(untilMs)}` }
  if (fromMs > nowMs) return possibleFault(`the certificate in ${file} is not valid before ${day(fromMs)}`)
  const isSoon = untilMs - nowMs <= Math.min(WARNING_MS, (untilMs - fromMs) * WARNING_SHARE)
  return isSoon ? { kind: 'expiry', message: `the certificate in ${file} expires on ${day(untilMs)}` } : null
}
