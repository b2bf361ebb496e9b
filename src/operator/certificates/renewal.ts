import { X509Certificate } from 'node:crypto'
import type { SecretData } from '../secrets.ts'

export const DAY_MS = 86_400_000
/** The operator may be away for this long before a certificate expires. */
const RENEW_DAYS = 120
/** For the kubelets to update a mounted Secret, and for every process to read it. */
const SPREAD_MS = 15 * 60_000
/** In the Secret while its CA is being replaced: when the last step was taken. */
const ROLLOVER = 'ca-rollover'

interface Wanted {
  readonly authority: string
  readonly hosts: readonly string[]
  readonly nowMs: number
}

/**
 * What has to change in a Secret with `tls.crt`, `tls.key` and `ca.crt`. A new CA comes in three steps, so that no client meets a
 * certificate that it does not trust: both CAs are trusted, then the certificate changes, then the old CA goes.
 * @param issue makes `tls.crt` and `tls.key`
 * @returns `null`: nothing, or not yet
 */
export function renewal(files: SecretData, wanted: Wanted, issue: () => SecretData): SecretData | null {
  const { 'tls.crt': certificate = '', 'ca.crt': bundle = '', [ROLLOVER]: since = '' } = files
  const { authority, nowMs } = wanted
  const hasSpread = !(nowMs - Date.parse(since) < SPREAD_MS)
  const settled = { 'ca.crt': authority, ...(since === '' ? {} : { [ROLLOVER]: '' }) }
  const step = { [ROLLOVER]: new Date(nowMs).toISOString() }
  if (isFit(certificate, wanted)) return since !== '' && hasSpread ? settled : null
  const trusted = bundle.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
  if (!trusted.some((one) => isFit(certificate, { ...wanted, authority: one }))) return { ...issue(), ...settled }
  if (!bundle.includes(authority.trim())) return { 'ca.crt': `${bundle.trim()}\n${authority}`, ...step }
  return hasSpread ? { ...issue(), ...step } : null
}

/** Whether a certificate can stay: it is of this authority, names all hosts, and is far from its end. */
export function isFit(pem: string, wanted: Wanted): boolean {
  try {
    const certificate = new X509Certificate(pem)
    return (
      certificate.verify(new X509Certificate(wanted.authority).publicKey) &&
      wanted.hosts.every((host) => certificate.checkHost(host) !== undefined) &&
      Date.parse(certificate.validTo) - wanted.nowMs > RENEW_DAYS * DAY_MS
    )
  } catch {
    return false
  }
}
