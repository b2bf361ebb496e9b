import { errorText } from '../../cluster/error-text.ts'
import { type KeyPair, newAuthority, newServerCertificate, type Validity } from '../../system/x509.ts'
import { troubleOf } from '../api.ts'
import type { TlsSpec } from '../core/manifest/manifest.ts'
import { authoritySecret, certificateSecret, hostNames, podsService, restSecret } from '../core/names.ts'
import type { Look } from '../parts/look.ts'
import { obstacleAt } from '../parts/objects.ts'
import { ensureSecret, type SecretData, secretData, secretReference, updateSecret } from '../secrets.ts'
import { DAY_MS, renewal } from './renewal.ts'

/** Clients keep a copy of the authority, so it is made to outlast the cluster. */
const AUTHORITY_DAYS = 30 * 365
const SERVER_DAYS = 365
/** Only the cluster's own parts trust it, and a failover must not depend on the operator having renewed it. */
const REST_DAYS = 10 * 365

/** Sees to it that the pods have a certificate to mount. @returns what went wrong */
export function keepCertificates(look: Look): Promise<string | null> {
  const { manifest, settings, recent } = look
  const { tls } = manifest.spec.pod
  const own = { name: certificateSecret(manifest.name), hosts: hostNames(manifest, settings), days: SERVER_DAYS }
  return recent.unlessDone(`${manifest.uid} certificates`, tls, () =>
    tls ? checkGiven(look, tls) : keepOwn(look, own).catch(troubleWith(own.name)),
  )
}

/** The same for the REST API. @returns what went wrong */
export function keepRestCertificate(look: Look): Promise<string | null> {
  const { manifest, recent } = look
  const own = { name: restSecret(manifest.name), hosts: [podsService(manifest.name)], days: REST_DAYS }
  return recent.unlessDone(
    `${manifest.uid} REST certificate`,
    null,
    async () =>
      (await obstacleAt(look, secretReference(manifest, own.name))) ?? keepOwn(look, own).catch(troubleWith(own.name)),
  )
}

function troubleWith(secret: string): (error: unknown) => string {
  return (error) => `certificates: Secret ${secret}: ${errorText(error)}`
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

async function keepOwn(
  look: Look,
  { name, hosts, days }: { readonly name: string; readonly hosts: readonly string[]; readonly days: number },
): Promise<string | null> {
  const { manifest, clock, log } = look
  const nowMs = clock.wallMs()
  // The clocks of clients may be behind ours.
  const lasting = (count: number): Validity => ({ fromMs: nowMs - DAY_MS, untilMs: nowMs + count * DAY_MS })
  const kept = await ensureSecret(look, authoritySecret(manifest.name), () =>
    filesOf(newAuthority(`${manifest.name} CA`, lasting(AUTHORITY_DAYS))),
  )
  if (typeof kept === 'string') return kept
  const authority = { certificate: kept['tls.crt'] ?? '', key: kept['tls.key'] ?? '' }
  const issue = (): SecretData => filesOf(newServerCertificate(authority, hosts, lasting(days)))
  const server = await ensureSecret(look, name, () => ({ ...issue(), 'ca.crt': authority.certificate }))
  if (typeof server === 'string') return server
  const changes = renewal(server, { authority: authority.certificate, hosts, nowMs }, issue)
  if (changes === null) return null
  log.info(`${manifest.namespace}/${manifest.name}: Secret ${name} is renewed: ${Object.keys(changes).join(', ')}`)
  return updateSecret(look, name, changes)
}

function filesOf({ certificate, key }: KeyPair): SecretData {
  return { 'tls.crt': certificate, 'tls.key': key }
}
