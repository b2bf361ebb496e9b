import { X509Certificate } from 'node:crypto'
import { type KeyPair, newAuthority, newServerCertificate, type Validity } from '../../system/x509.ts'
import { troubleOf } from '../api.ts'
import type { TlsSpec } from '../core/manifest/manifest.ts'
import { authoritySecret, certificateSecret, hostNames } from '../core/names.ts'
import { type Look, messageOf } from '../parts/look.ts'
import { ensureSecret, type SecretData, secretData, secretReference, updateSecret } from '../secrets.ts'

const DAY_MS = 86_400_000
/** Clients keep a copy of the authority, so it is made to outlast the cluster. */
const AUTHORITY_DAYS = 30 * 365
const SERVER_DAYS = 365
/** The operator may be away for this long before a certificate expires. */
const RENEW_DAYS = 120

/** Sees to it that the pods have a certificate to mount. @returns what went wrong */
export function keepCertificates(look: Look): Promise<string | null> {
  const { tls } = look.manifest.spec.pod
  return look.recent.unlessDone(`${look.manifest.uid} certificates`, tls, () =>
    tls ? checkGiven(look, tls) : keepOwn(look).catch((error: unknown) => `certificates: ${messageOf(error)}`),
  )
}

/** A pod whose Secret is missing would not start. */
async function checkGiven({ api, manifest, budget }: Look, tls: TlsSpec): Promise<string | null> {
  const needed = [
    [tls.secret, tls.certificateFile],
    [tls.secret, tls.privateKeyFile],
    [tls.caSecret ?? tls.secret, tls.caFile],
  ] as const
  for (const [name, file] of needed) {
    const reference = secretReference(manifest, name)
    const found = await api.get(reference, budget)
    if (found.kind === 'absent') return `spec.tls names the Secret ${name}, which is not there`
    if (found.kind !== 'done') return troubleOf(reference, found)
    if (file !== null && !file.startsWith('/') && !secretData(found.object)[file])
      return `spec.tls names the Secret ${name}, which has no ${file}`
  }
  return null
}

async function keepOwn(look: Look): Promise<string | null> {
  const { manifest, settings, clock, log } = look
  const nowMs = clock.wallMs()
  // The clocks of clients may be behind ours.
  const lasting = (days: number): Validity => ({ fromMs: nowMs - DAY_MS, untilMs: nowMs + days * DAY_MS })
  const kept = await ensureSecret(look, authoritySecret(manifest.name), () =>
    filesOf(newAuthority(`${manifest.name} CA`, lasting(AUTHORITY_DAYS))),
  )
  if (typeof kept === 'string') return kept
  const authority = { certificate: kept['tls.crt'] ?? '', key: kept['tls.key'] ?? '' }
  const hosts = hostNames(manifest, settings)
  const fresh = (): SecretData => ({
    ...filesOf(newServerCertificate(authority, hosts, lasting(SERVER_DAYS))),
    'ca.crt': authority.certificate,
  })
  const name = certificateSecret(manifest.name)
  const server = await ensureSecret(look, name, fresh)
  if (typeof server === 'string') return server
  if (isFit(server['tls.crt'] ?? '', { authority: authority.certificate, hosts, nowMs })) return null
  log.info(`${manifest.namespace}/${manifest.name}: the certificate is renewed`)
  return updateSecret(look, name, fresh())
}

/** Whether a certificate can stay: it is of this authority, names all hosts, and is far from its end. */
export function isFit(
  pem: string,
  wanted: { readonly authority: string; readonly hosts: readonly string[]; readonly nowMs: number },
): boolean {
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

function filesOf({ certificate, key }: KeyPair): SecretData {
  return { 'tls.crt': certificate, 'tls.key': key }
}
