import type { Places, WrittenFile } from './container.ts'
import type { Variables } from './variables.ts'

export interface Certificates {
  readonly certificate: string
  readonly key: string
  readonly caFile: string | null
  readonly crlFile: string | null
  /** These files are written from variables that hold the PEM text. */
  readonly files: readonly WrittenFile[]
  /** No variable provides a certificate, so the image makes a self-signed one, which encrypts but proves nothing. */
  readonly isSelfSigned: boolean
}

/** Reads `SSL_*` for PostgreSQL, or `SSL_RESTAPI_*` for the REST server. Each variable holds the PEM text, or with `_FILE` names a file. */
export function readCertificates(variables: Variables, { run }: Places, kind: 'SSL' | 'SSL_RESTAPI'): Certificates {
  const files: WrittenFile[] = []
  const folder = `${run}/certs/${kind === 'SSL' ? 'server' : 'rest'}`
  const fileOf = (what: string, suffix: string): string | null => {
    const text = variables.text(`${kind}_${what}`)
    const named = variables.text(`${kind}_${what}_FILE`)
    if (text === null) return named
    const path = named ?? `${folder}.${suffix}`
    files.push({ path, text: text.endsWith('\n') ? text : `${text}\n` })
    return path
  }
  const [certificate, key] = [fileOf('CERTIFICATE', 'crt'), fileOf('PRIVATE_KEY', 'key')]
  if ((certificate === null) !== (key === null))
    variables.problems.push(
      `${kind}_${certificate === null ? 'CERTIFICATE' : 'PRIVATE_KEY'}: is not set; a certificate and its key belong together`,
    )
  return {
    certificate: certificate ?? `${folder}.crt`,
    key: key ?? `${folder}.key`,
    caFile: fileOf('CA', 'ca'),
    crlFile: kind === 'SSL' ? fileOf('CRL', 'crl') : null,
    files,
    isSelfSigned: certificate === null && key === null,
  }
}
