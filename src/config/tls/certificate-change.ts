/**
 * The host's side of `matriarchctl certificates`: it reads or replaces this host's certificate or its trusted CAs, and refuses a change that would
 * break TLS here.
 */

import { open, readFile, realpath, stat } from 'node:fs/promises'
import type { JsonObject } from '../../cluster/text/json.ts'
import { putFile } from '../../files/put-file.ts'
import { readText } from '../../files/read.ts'
import type { CertificateChange, HostCertificates } from '../../ports/certificates.ts'
import { textAt } from '../document-path.ts'
import { certificatesIn, certificateUses, judgeCertificates, readCertificateFiles } from './certificates.ts'

/** The files of a host that has one certificate, one key and one CA file for all its servers, as `matriarch init` writes it. */
export interface HostTls {
  readonly certificate: string
  readonly key: string
  readonly authorities: string
}

export const UNSUPPORTED_TLS_LAYOUT =
  'its servers do not share one certificate, key and CA file, as those of matriarch init do. Replace the files yourself, and reload the agent'

/**
 * Finds the three TLS files in the local configuration. Returns `null` unless they are three distinct files that all TLS servers of the host share.
 */
export function hostTls(document: JsonObject): HostTls | null {
  const uses = certificateUses(document)
  const [first] = uses
  // The set has four elements only if the three paths differ from each other and none is empty.
  if (!first || new Set([first.file, first.keyFile, first.authorityFile, '']).size < 4) return null
  const { file, keyFile, authorityFile } = first
  const isShared = uses.every(
    (one) => one.file === file && one.keyFile === keyFile && one.authorityFile === authorityFile,
  )
  return isShared ? { certificate: file, key: keyFile, authorities: authorityFile } : null
}

/** Returns only the certificates, so that nothing else in the files, such as a key, leaves the host. */
export async function readHostCertificates(files: HostTls): Promise<HostCertificates> {
  const [certificate, authorities] = await Promise.all([
    readFile(files.certificate, 'utf8'),
    readFile(files.authorities, 'utf8'),
  ])
  return { certificate: certificatesIn(certificate).join(''), authorities: certificatesIn(authorities).join('') }
}

/**
 * Replaces the certificate or the CA file, if the host's servers will work with the result. The private key is not replaced, so the change is one
 * write, and a host that crashes at any point is left with a matching certificate and key.
 * @returns why nothing was changed, or `null` after a change
 */
export async function changeHostCertificates(
  document: JsonObject,
  { part, pem }: CertificateChange,
  nowMs: number,
): Promise<string | null> {
  const files = hostTls(document)
  if (!files) return UNSUPPORTED_TLS_LAYOUT
  const text = certificatesIn(pem).join('')
  if (text === '') return `${part}: expected certificates in PEM format`
  const uses = certificateUses(document)
  const before = await readCertificateFiles(uses, readText)
  const unreadable = [files.certificate, files.key, files.authorities].find((path) => !before.has(path))
  if (unreadable) return `${unreadable} cannot be read`
  const faultsBefore = judgeCertificates(uses, before, nowMs).findings
  const after = judgeCertificates(uses, new Map([...before, [files[part], text]]), nowMs).findings
  // Only new faults refuse the change, and a mere `expiry` warning never does. An existing fault, such as an expired certificate, must not prevent
  // the first step of its own repair.
  const newFaults = after.filter(
    (one) => one.kind !== 'expiry' && !faultsBefore.some((old) => old.message === one.message),
  )
  if (newFaults.length > 0) return `after this change ${newFaults.map((one) => one.message).join('; ')}`
  await rewrite(await realpath(files[part]), text)
  return null
}

/**
 * Answers a certificate request on a witness, which has no REST API and is asked on its Raft port. No reload is needed, because Raft reads changed
 * files for its next connection.
 */
export async function answerCertificates(
  document: JsonObject,
  { part, pem }: JsonObject,
  nowMs: number,
): Promise<JsonObject> {
  const files = hostTls(document)
  if (!files) return { failed: UNSUPPORTED_TLS_LAYOUT }
  try {
    if (part !== undefined) {
      if ((part !== 'certificate' && part !== 'authorities') || typeof pem !== 'string')
        return { failed: 'expected either certificate or authorities, as a text in PEM format' }
      const failed = await changeHostCertificates(document, { part, pem }, nowMs)
      if (failed !== null) return { failed }
    }
    return { name: textAt(document, ['name']), ...(await readHostCertificates(files)) }
  } catch (error) {
    return { failed: (error as Error).message }
  }
}

/**
 * Replaces the file atomically if it can. In the packages, /etc/matriarch belongs to root, so the agent cannot rename a file into it. The file is
 * then overwritten in a single write, which is padded to the old length so that nothing old remains.
 */
async function rewrite(path: string, text: string): Promise<void> {
  const { mode, uid, gid, size } = await stat(path)
  try {
    return await putFile(path, text, mode & 0o777, { uid, gid })
  } catch (error) {
    if (!['EACCES', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
  }
  const file = await open(path, 'r+')
  try {
    await file.writeFile(text.padEnd(size, '\n'))
    await file.truncate(text.length)
    await file.sync()
  } finally {
    await file.close()
  }
}
