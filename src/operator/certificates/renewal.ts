import { X509Certificate } from 'node:crypto'
import type { Texts } from '../core/kinds/parts.ts'

export const DAY_MS = 86_400_000
/** Renewal begins this early, so that the operator may be down for this long without a certificate expiring. */
const RENEW_DAYS = 120
/** Each step of a CA's replacement lasts this long, so that the kubelets update the mounted Secret and every process reads it again. */
const PROPAGATION_MS = 15 * 60_000
/** While the CA is being replaced, this key of the Secret holds the time of the last step. */
const ROLLOVER = 'ca-rollover'

interface Wanted {
  /** The certificate of the CA that is to sign, in PEM format. */
  readonly authority: string
  readonly hosts: readonly string[]
  readonly nowMs: number
}

/**
 * Decides what has to change in a Secret with `tls.crt`, `tls.key` and `ca.crt`. A new CA comes in three steps, so that no client meets a
 * certificate that it does not trust: both CAs are trusted, then the certificate changes, then the old CA goes.
 * @param issue makes `tls.crt` and `tls.key`
 * @returns `null` if nothing has to change yet
 */
export async function nextCertificateFiles(
  files: Texts,
  wanted: Wanted,
  issue: () => Promise<Texts>,
): Promise<Texts | null> {
  const { 'tls.crt': certificate = '', 'ca.crt': bundle = '', [ROLLOVER]: since = '' } = files
  const { authority, nowMs } = wanted
  const hasPropagated = !(nowMs - Date.parse(since) < PROPAGATION_MS)
  const onlyNewCa = { 'ca.crt': authority, ...(since === '' ? {} : { [ROLLOVER]: '' }) }
  const stepTime = { [ROLLOVER]: new Date(nowMs).toISOString() }
  if (isCertificateUsable(certificate, wanted)) return since !== '' && hasPropagated ? onlyNewCa : null
  const trusted = bundle.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
  // A certificate that is missing, expires soon or lacks a host is replaced at once. Only a good one of an old CA goes through the three steps.
  if (!trusted.some((one) => isCertificateUsable(certificate, { ...wanted, authority: one })))
    return { ...(await issue()), ...onlyNewCa }
  if (!bundle.includes(authority.trim())) return { 'ca.crt': `${bundle.trim()}\n${authority}`, ...stepTime }
  return hasPropagated ? { ...(await issue()), ...stepTime } : null
}

/** A certificate can stay if the wanted CA has signed it, it names all hosts, and it does not expire soon. */
export function isCertificateUsable(pem: string, wanted: Wanted): boolean {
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
