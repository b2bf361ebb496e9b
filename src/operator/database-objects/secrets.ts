/**
 * A Database is a custom resource that requests a database and its users in a cluster. This file reconciles the Secrets of those users, in the
 * Database's namespace. A Secret without this Database's labels is neither used nor written.
 */
import type { ApiOutcome } from '../api.ts'
import type { DatabaseRequest } from '../core/database-objects/request.ts'
import { TemporaryError } from '../core/database-objects/status.ts'
import { preparedRoles } from '../core/databases/prepared.ts'
import { connectionEntriesPatch } from '../core/databases/user-secrets.ts'
import type { Texts } from '../core/kinds/parts.ts'
import {
  hasLabels,
  nameOf,
  type ObjectName,
  objectOf,
  type Reference,
  referenceTo,
  type Secret,
  secretData,
} from '../core/kubernetes.ts'
import { certificateSecret, DATABASE_LABEL, DATABASE_SECRETS, poolerName, secretOf } from '../core/names.ts'
import { readData } from '../origin/variables.ts'
import type { ReconcileScope } from '../parts/reconcile-scope.ts'
import { foreignSecretLabels, newPassword } from '../secrets.ts'

const CONFLICT = 409

type Scope = Pick<ReconcileScope, 'api' | 'manifest' | 'settings' | 'budget'>

export interface UserSecret {
  readonly user: string
  readonly reference: Reference<'Secret'>
  /** It is `null` if the Secret does not exist yet. */
  readonly found: Secret | null
}

/** The Secrets of all Databases of this cluster have these labels. */
export function databaseSecretLabels(cluster: ObjectName): Texts {
  return { ...foreignSecretLabels(cluster), ...DATABASE_SECRETS }
}

function labelsFor({ manifest }: Scope, { name }: DatabaseRequest): Texts {
  return { ...databaseSecretLabels(manifest), [DATABASE_LABEL]: name }
}

/** Throws unless the Secret has all labels of this Database. */
function checkOwn(scope: Scope, request: DatabaseRequest, secret: Secret): void {
  if (hasLabels(secret, labelsFor(scope, request))) return
  const name = nameOf(secret)
  throw new Error(`the Secret ${name} exists already, and is not this Database's: remove it, or choose another name`)
}

/** A refusal by the API server is a lasting error. A conflict or a missing answer is temporary (`TemporaryError`). */
function errorOf(outcome: Exclude<ApiOutcome, { kind: 'done' }>): Error {
  const isLasting = outcome.kind === 'refused' && outcome.status !== CONFLICT
  return new (isLasting ? Error : TemporaryError)(outcome.failure)
}

/**
 * Reads the Secret of each of the Database's roles that can log in.
 * @throws if one of the Secrets belongs to something else, or cannot be read
 */
export async function readSecrets(scope: Scope, request: DatabaseRequest): Promise<readonly UserSecret[]> {
  const secrets: UserSecret[] = []
  for (const { name: user } of preparedRoles(request.database).filter(({ isUser }) => isUser)) {
    const reference = referenceTo('Secret', request, secretOf(scope.manifest, user, scope.settings))
    const outcome = await scope.api.get(reference, scope.budget)
    if ('reason' in outcome) throw errorOf(outcome)
    const found = outcome.object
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

  const poolerService = manifest.spec.pooler?.services.primary ? poolerName(manifest.name, 'primary') : ''
  const change = connectionEntriesPatch(cluster, user, data, found ?? {}, request.database.name, { poolerService, ca })
  if (found && !change) return password
  const { namespace, name } = reference
  const annotations = change?.annotations ?? {}
  const metadata = { namespace, name, labels: labelsFor(scope, request), annotations }
  // With the version, the write fails if someone has changed the password meanwhile.
  const resourceVersion = found?.metadata?.resourceVersion ?? ''
  const entries = {
    data: Object.fromEntries(change?.removed.map((key) => [key, null]) ?? []),
    stringData: change?.data ?? {},
  }
  const outcome = found
    ? await api.merge(reference, { metadata: { annotations, resourceVersion }, ...entries }, budget)
    : await api.create(objectOf('Secret', { metadata, stringData: { ...login, ...change?.data } }), budget)
  if (outcome.kind !== 'done') throw errorOf(outcome)
  // If another client of the API server has created this Secret first, the creation returns that one.
  checkOwn(scope, request, outcome.object)
  return secretData(outcome.object)['password'] ?? ''
}
