/*
 * A cluster's own CA issues the certificate of its REST API, and that of PostgreSQL unless `spec.tls` names one. This file creates the CA, and issues
 * and renews those certificates. All of them are kept in Secrets.
 */
import { errorText } from '../../cluster/text/error-text.ts'
import type { KeyPair, Validity } from '../../system/x509.ts'
import type { Texts } from '../core/kinds/parts.ts'
import { fullName, referenceTo, secretData } from '../core/kubernetes.ts'
import type { TlsSpec } from '../core/manifest/manifest.ts'
import { authoritySecret, certificateSecret, hostNames, podsService, restSecret } from '../core/names.ts'
import { whyObjectIsUnusable } from '../parts/objects.ts'
import type { ReconcileScope } from '../parts/reconcile-scope.ts'
import { ensureSecret, updateSecret } from '../secrets.ts'
import { DAY_MS, nextCertificateFiles } from './renewal.ts'

/** Clients keep a copy of the CA certificate, so it has to outlast the cluster. */
const AUTHORITY_DAYS = 30 * 365
const SERVER_DAYS = 365
/** Only the cluster's own components trust the REST certificate, and a failover must not depend on the operator having renewed it. */
const REST_DAYS = 10 * 365

/**
 * Makes sure that the pods have a certificate to mount.
 * @returns the reason for a failure, or `null`
 */
export function ensureCertificates(scope: ReconcileScope): Promise<string | null> {
  const { manifest, settings, recent } = scope
  const { tls } = manifest.spec.pod
  const own = { name: certificateSecret(manifest.name), hosts: hostNames(manifest, settings), days: SERVER_DAYS }
  // `unlessDone` skips the work if it has succeeded with the same `spec.tls` within the last minute.
  return recent.unlessDone(`${manifest.uid} certificates`, tls, () =>
    tls ? checkUserSecrets(scope, tls) : issueOrRenew(scope, own).catch(troubleWith(own.name)),
  )
}

/**
 * Makes sure that the pods have a certificate for the REST API.
 * @returns the reason for a failure, or `null`
 */
export function ensureRestCertificate(scope: ReconcileScope): Promise<string | null> {
  const { manifest, recent } = scope
  const own = { name: restSecret(manifest.name), hosts: [podsService(manifest.name)], days: REST_DAYS }
  return recent.unlessDone(
    `${manifest.uid} REST certificate`,
    null,
    async () =>
      (await whyObjectIsUnusable(scope, referenceTo('Secret', manifest, own.name))) ??
      issueOrRenew(scope, own).catch(troubleWith(own.name)),
  )
}

function troubleWith(secret: string): (error: unknown) => string {
  return (error) => `certificates: Secret ${secret}: ${errorText(error)}`
}

/** Checks the Secrets that `spec.tls` names, because a pod whose Secret is missing would not start. */
async function checkUserSecrets({ api, manifest, budget }: ReconcileScope, tls: TlsSpec): Promise<string | null> {
  const needed = [
    [tls.secret, tls.certificateFile],
    [tls.secret, tls.privateKeyFile],
    [tls.caSecret ?? tls.secret, tls.caFile],
  ] as const
  for (const [name, file] of needed) {
    const reference = referenceTo('Secret', manifest, name)
    const found = await api.get(reference, budget)
    if (found.kind === 'absent') return `spec.tls names the Secret ${name}, which is not there`
    if (found.kind !== 'done') return found.failure
    // An absolute path does not name a key of the Secret, so it is not checked.
    if (file !== null && !file.startsWith('/') && !secretData(found.object)[file])
      return `spec.tls names the Secret ${name}, which has no ${file}`
  }
  return null
}

/**
 * Creates the Secrets of the CA and of the certificate `name` if they are missing, and renews the latter if that is due. Returns the reason for a
 * failure, or `null`.
 */
async function issueOrRenew(
  scope: ReconcileScope,
  { name, hosts, days }: { readonly name: string; readonly hosts: readonly string[]; readonly days: number },
): Promise<string | null> {
  const { manifest, clock, log } = scope
  const nowMs = clock.wallMs()
  // The clocks of clients may be behind ours.
  const validFor = (count: number): Validity => ({ fromMs: nowMs - DAY_MS, untilMs: nowMs + count * DAY_MS })
  const caSecret = await ensureSecret(scope, authoritySecret(manifest.name), async () =>
    filesOf(await (await x509()).newAuthority(`${manifest.name} CA`, validFor(AUTHORITY_DAYS))),
  )
  if (typeof caSecret === 'string') return caSecret
  const authority = { certificate: caSecret['tls.crt'] ?? '', key: caSecret['tls.key'] ?? '' }
  const issue = async (): Promise<Texts> =>
    filesOf(await (await x509()).newServerCertificate(authority, hosts, validFor(days)))
  const server = await ensureSecret(scope, name, async () => ({ ...(await issue()), 'ca.crt': authority.certificate }))
  if (typeof server === 'string') return server
  const changes = await nextCertificateFiles(server, { authority: authority.certificate, hosts, nowMs }, issue)
  if (changes === null) return null
  log.info(`${fullName(manifest)}: Secret ${name} is renewed: ${Object.keys(changes).join(', ')}`)
  return updateSecret(scope, name, changes)
}

const x509 = () => import('../../system/x509.ts')

function filesOf({ certificate, key }: KeyPair): Texts {
  return { 'tls.crt': certificate, 'tls.key': key }
}
