/** Reads or creates the certificate authority (CA) of `--ca`, with which `certificates` and `member` sign the certificates of hosts. */

import { existsSync } from 'node:fs'
import { certificatesIn } from '../../config/tls/certificates.ts'
import { errorText } from '../../postgres/files.ts'
import { ExpiredCertificate, readAuthorities, readSigner, type Signer } from '../../system/host-certificates.ts'
import {
  DAYS_HELP,
  isValidDays,
  TLS_FILES,
  VALID_DAYS,
  validityFrom,
  writeNewDirectory,
} from '../../system/host-files.ts'
import { integer } from '../cli/command.ts'
import { CtlError, UsageError } from '../errors.ts'
import type { Session } from '../session.ts'

/** A CA that can sign, with the directory that has its files. `root` is the certificate at the top of its chain. */
export interface Authority extends Signer {
  readonly directory: string
}

export const DAYS_OPTION = integer('--days', `The ${DAYS_HELP}`)

export function validityDays(given: number | null): number {
  if (given === null || isValidDays(given)) return given ?? VALID_DAYS
  throw new UsageError(`Invalid value for '--days': ${given} is not a number from 1 to ${VALID_DAYS}.`)
}

/** Reads the CA from the directory of `--ca`. Throws a CtlError unless it can sign now. */
export function readAuthority({ clock }: Pick<Session, 'clock'>, directory: string | null): Authority {
  return fromDirectory(directory, (path) => ({ ...readSigner(path, clock.wallMs()), directory: path }))
}

/** Checks that the CA in the directory is among the trusted `authorities`, and returns the directory. The CA's key need not be there. */
export function trustedDirectory(directory: string | null, authorities: string, hostName: string): string {
  const [path, offered] = fromDirectory(directory, (one) => [one, certificatesIn(readAuthorities(one))] as const)
  if (!offered.some((root) => isTrusted({ root }, authorities))) throw untrustedError(hostName, path)
  return path
}

/** Calls `read` on the directory of `--ca`, and turns a missing option or a failure into the command's error. */
function fromDirectory<T>(directory: string | null, read: (directory: string) => T): T {
  if (directory === null) throw new UsageError("Missing option '--ca'.")
  try {
    return read(directory)
  } catch (error) {
    const advice = error instanceof ExpiredCertificate ? '. See matriarchctl certificates rotate-ca' : ''
    throw new CtlError(`--ca: ${errorText(error)}${advice}`)
  }
}

/** The file with both the old and the new CA, which clients should trust during a CA rotation. */
export const BOTH_AUTHORITIES = 'old-and-new-ca.crt'

/**
 * Reads the CA from the directory if that exists, because an earlier run made it or it was copied from another host. Otherwise it creates a new CA
 * there. `trusted` has the current CAs as PEM.
 */
export async function readOrCreateAuthority(
  session: Pick<Session, 'clock'>,
  directory: string | null,
  { cluster, trusted }: { readonly cluster: string; readonly trusted: string },
): Promise<Authority> {
  if (directory !== null && !existsSync(directory)) {
    const { newAuthority } = await import('../../system/x509.ts')
    const nowMs = session.clock.wallMs()
    const { certificate, key } = await newAuthority(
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

/** Whether the CA's root certificate is among `authorities`, a PEM text with the CAs that a host trusts. */
export function isTrusted({ root }: Pick<Authority, 'root'>, authorities: string): boolean {
  return certificatesIn(authorities).some((one) => one.raw.equals(root.raw))
}

/** @throws {CtlError} */
export function mustBeTrusted(authority: Authority, authorities: string, hostName: string): void {
  if (!isTrusted(authority, authorities)) throw untrustedError(hostName, authority.directory)
}

function untrustedError(hostName: string, directory: string): CtlError {
  return new CtlError(
    `${hostName} does not trust the CA in ${directory}: expected this cluster's CA. Nothing was changed`,
  )
}
