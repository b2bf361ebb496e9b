/**
 * A Database is a custom resource that requests a database and its users in a cluster. This file reconciles the Secrets of those users, in the
 * Database's namespace. A Secret without this Database's labels is neither used nor written.
 */
import type { JsonObject } from '../../cluster/text/json.ts'
import { type ApiOutcome, apiFailureText, type Reference } from '../api.ts'
import { DATABASE_LABEL, DATABASE_SECRETS } from '../core/database-objects/kind.ts'
import type { DatabaseRequest } from '../core/database-objects/request.ts'
import { preparedRoles } from '../core/databases/prepared.ts'
import { connectionEntriesPatch } from '../core/databases/user-secrets.ts'
import { textAt } from '../core/fields.ts'
import type { Manifest } from '../core/manifest/manifest.ts'
import { certificateSecret, poolerName, secretOf } from '../core/names.ts'
import { readData } from '../origin/variables.ts'
import type { ReconcileScope } from '../parts/reconcile-scope.ts'
import { foreignSecretLabels, newPassword, secretData, secretReference } from '../secrets.ts'
import { TemporaryError } from './not-yet.ts'

const CONFLICT = 409

type Scope = Pick<ReconcileScope, 'api' | 'manifest' | 'settings' | 'budget'>

export interface UserSecret {
  readonly user: string
  readonly reference: Reference
  /** It is `null` if the Secret does not exist yet. */
  readonly found: JsonObject | null
}

/** The Secrets of all Databases of this cluster have these labels. */
export function databaseSecretLabels(cluster: Pick<Manifest, 'namespace' | 'name'>): Readonly<Record<string, string>> {
  return { ...foreignSecretLabels(cluster), ...DATABASE_SECRETS }
}

function labelsFor({ manifest }: Scope, { name }: DatabaseRequest): Readonly<Record<string, string>> {
  return { ...databaseSecretLabels(manifest), [DATABASE_LABEL]: name }
}

/** Throws unless the Secret has all labels of this Database. */
function checkOwn(scope: Scope, request: DatabaseRequest, secret: JsonObject): void {
  const labels = Object.entries(labelsFor(scope, request))
  if (labels.every(([key, value]) => textAt(secret, 'metadata', 'labels', key) === value)) return
  const name = textAt(secret, 'metadata', 'name')
  throw new Error(`the Secret ${name} exists already, and is not this Database's: remove it, or choose another name`)
}

/** A refusal by the API server is a lasting error. A conflict or a missing answer is temporary (`TemporaryError`). */
function errorOf(reference: Reference, outcome: Exclude<ApiOutcome, { kind: 'done' }>): Error {
  const isLasting = outcome.kind === 'refused' && outcome.status !== CONFLICT
  return new (isLasting ? Error : TemporaryError)(apiFailureText(reference, outcome))
}

/**
 * Reads the Secret of each of the Database's roles that can log in.
 * @throws if one of the Secrets belongs to something else, or cannot be read
 */
export async function readSecrets(scope: Scope, request: DatabaseRequest): Promise<readonly UserSecret[]> {
  const secrets: UserSecret[] = []
  for (const { name: user } of preparedRoles(request.database).filter(({ isUser }) => isUser)) {
    const reference = secretReference(request, secretOf(scope.manifest, user, scope.settings))
    const outcome = await scope.api.get(reference, scope.budget)
    if ('reason' in outcome) throw errorOf(reference, outcome)
    const found = outcome.kind === 'done' ? outcome.object : null
    if (found) checkOwn(scope, request, found)
    secrets.push({ user, reference, found })
  }
  return secrets
}

/**
 * Reads the CA of the cluster's certificate, which is empty if the user's own Secret has none. Only certificates are
 * taken, because a file of the user may have a private key too.
 */
export async function readClusterCa({ api, manifest, budget }: Scope): Promise<string> {
  const { tls } = manifest.spec.pod
  const name = tls ? (tls.caSecret ?? tls.secret) : certificateSecret(manifest.name)
  const files = await readData({ api, budget, namespace: manifest.namespace }, 'Secret', name)
  const pem = files[tls?.caFile ?? 'ca.crt'] ?? ''
  return (pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [])
    .map((one) => `${one}\n`)
    .join('')
}

/**
 * Creates the Secret if it is missing, and makes its connection entries agree with its password.
 * @returns the password
 */
export async function reconcileDatabaseSecret(
  scope: Scope,
  request: DatabaseRequest,
  { user, reference, found }: UserSecret,
  ca: string,
): Promise<string> {
  const { api, manifest, budget } = scope
  const password = found ? secretData(found)['password'] : newPassword()
  if (!password) throw new Error(`the Secret ${reference.name} has no password: set one, or delete the Secret`)
  const login = { username: user, password }
  // The manifest's own users and databases are left out, so that they do not affect the connection entries of this Secret.
  const cluster = {
    ...manifest,
    spec: { ...manifest.spec, userSecrets: new Map(), databases: new Map(), prepared: [] },
  }
  const data = { ...(found && secretData(found)), ...login }
  // The connection entries are the Secret's keys that tell an application how to connect. There is no `change` if they are up to date.
  const poolerService = manifest.spec.pooler?.services.primary ? poolerName(manifest.name, 'primary') : ''
  const change = connectionEntriesPatch(cluster, user, data, found ?? {}, request.database.name, { poolerService, ca })
  if (found && !change) return password
  const { apiVersion, kind, namespace, name } = reference
  const annotations = change?.annotations ?? {}
  const metadata = { namespace, name, labels: labelsFor(scope, request), annotations }
  // With the version, the write fails if someone has changed the password meanwhile.
  const resourceVersion = textAt(found, 'metadata', 'resourceVersion')
  const entries = {
    data: Object.fromEntries(change?.removed.map((key) => [key, null]) ?? []),
    stringData: change?.data ?? {},
  }
  const outcome = found
    ? await api.merge(reference, { metadata: { annotations, resourceVersion }, ...entries }, budget)
    : await api.create({ apiVersion, kind, metadata, stringData: { ...login, ...change?.data } }, budget)
  if (outcome.kind !== 'done') throw errorOf(reference, outcome)
  // If another client of the API server has created this Secret first, the creation returns that one.
  checkOwn(scope, request, outcome.object)
  return secretData(outcome.object)['password'] ?? ''
}
