import { createPrivateKey, type X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { certificatesIn } from '../../config/tls/certificates.ts'
import { errorText } from '../../postgres/files.ts'
import { TLS_FILES, validityFrom, writeNewDirectory } from '../../system/host-files.ts'
import { type KeyPair, newAuthority } from '../../system/x509.ts'
import { CtlError, UsageError } from '../errors.ts'
import type { Session } from '../session.ts'

export interface Authority extends KeyPair {
  readonly directory: string
  readonly parsed: X509Certificate
}

/** @param directory of `--ca` @throws {CtlError} unless it holds a CA that can sign now */
export async function readAuthority({ clock }: Pick<Session, 'clock'>, directory: string | null): Promise<Authority> {
  if (directory === null) throw new UsageError("Missing option '--ca'.")
  const [file, keyFile] = [join(directory, TLS_FILES.ca), join(directory, TLS_FILES.caKey)]
  const [certificates, key] = [certificatesIn(await read(file)), await read(keyFile)]
  const parsed = certificates.find((one) => isKeyOf(key, one))
  if (!parsed) throw new CtlError(`${keyFile} is not the unencrypted key of a certificate in ${file}`)
  if (!parsed.ca || parsed.publicKey.asymmetricKeyType !== 'ec' || !/^CN=[^\n]+$/.test(parsed.subject))
    throw new CtlError(`${file}: expected a CA made by matriarch init or by matriarchctl certificates rotate-ca`)
  if (Date.parse(parsed.validTo) <= clock.wallMs())
    throw new CtlError(`The CA in ${file} expired on ${parsed.validTo}. See matriarchctl certificates rotate-ca`)
  return { directory, parsed, certificate: parsed.toString(), key }
}

function read(path: string): Promise<string> {
  return readFile(path, 'utf8').catch((error: unknown) => {
    throw new CtlError(`--ca: ${errorText(error)}`)
  })
}

function isKeyOf(key: string, certificate: X509Certificate): boolean {
  try {
    return certificate.checkPrivateKey(createPrivateKey({ key, passphrase: '' }))
  } catch {
    return false
  }
}

/** What clients trust while the CA changes. */
export const BOTH_AUTHORITIES = 'old-and-new-ca.crt'

/** A directory that exists is from an earlier run, or from another host. @param trusted the CAs of today, as PEM */
export async function readOrCreateAuthority(
  session: Pick<Session, 'clock'>,
  directory: string | null,
  { cluster, trusted }: { readonly cluster: string; readonly trusted: string },
): Promise<Authority> {
  if (directory !== null && !existsSync(directory)) {
    const nowMs = session.clock.wallMs()
    const { certificate, key } = newAuthority(
      `${cluster.slice(0, 50)} CA ${new Date(nowMs).toISOString().slice(0, 10)}`,
      validityFrom(nowMs),
    )
    const files = { [TLS_FILES.ca]: certificate, [TLS_FILES.caKey]: key, [BOTH_AUTHORITIES]: trusted + certificate }
    writeDirectory(directory, files)
  }
  return readAuthority(session, directory)
}

export function writeDirectory(directory: string, files: Readonly<Record<string, string>>): void {
  try {
    writeNewDirectory(directory, new Map(Object.entries(files)))
  } catch (error) {
    throw new CtlError(errorText(error))
  }
}

export function isTrusted({ parsed }: Authority, authorities: string): boolean {
  return certificatesIn(authorities).some((one) => one.raw.equals(parsed.raw))
}

/** @throws {CtlError} */
export function mustBeTrusted(authority: Authority, authorities: string, by: string): void {
  if (!isTrusted(authority, authorities))
    throw new CtlError(
      `${by} does not trust the CA in ${authority.directory}: expected this cluster's CA. Nothing was changed`,
    )
}
