// Creates, reads and updates the Kubernetes Secrets of a cluster, which hold its passwords.

import { randomInt } from 'node:crypto'
import type { JsonObject } from '../cluster/text/json.ts'
import { apiFailureText, type Reference } from './api.ts'
import type { AppliedPasswords } from './core/databases/applied-passwords.ts'
import { listAt, mapAt, textAt } from './core/fields.ts'
import type { Manifest } from './core/manifest/manifest.ts'
import { AGENT_USER, agentsSecret, labelsOf } from './core/names.ts'
import { inheritedMetadata } from './core/objects/metadata.ts'
import { done, failed, type Outcome } from './core/outcome.ts'
import { isOwn } from './parts/objects.ts'
import type { ReconcileScope } from './parts/reconcile-scope.ts'

type Scope = Pick<ReconcileScope, 'api' | 'manifest' | 'settings' | 'recent' | 'budget'>

/** The entries of a Secret, decoded. */
export type SecretData = Readonly<Record<string, string>>

const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789'
const LENGTH = 64

/**
 * Reads or creates the passwords of the agents' REST API, for the operator and for routers. A Secret that has to be created again gets the
 * passwords that are already in use (`applied`).
 */
export async function agentPassword(
  scope: Scope,
  applied: AppliedPasswords | null,
): Promise<Outcome<Pick<AppliedPasswords, 'agent' | 'router'>>> {
  const name = agentsSecret(scope.manifest.name)
  const data = await ensureSecret(scope, name, () => ({
    username: AGENT_USER,
    password: applied?.agent || newPassword(),
    'router-password': applied?.router || newPassword(),
  }))
  if (typeof data === 'string') return failed(data)
  return data['password']
    ? done({ agent: data['password'], router: data['router-password'] ?? '' })
    : failed(`Secret ${name} has no password`)
}

/**
 * A cluster's Secrets in another namespace get these labels instead of the usual ones. Otherwise a cluster of the same name in that namespace would
 * delete them.
 */
export function foreignSecretLabels({
  namespace,
  name,
}: Pick<Manifest, 'namespace' | 'name'>): Readonly<Record<string, string>> {
  return { 'operator.matriarch/cluster-namespace': namespace, 'operator.matriarch/cluster': name }
}

/**
 * Reads a Secret of the cluster, and creates it if it is missing.
 * @param make returns its data, or a text that says why it must not be created
 * @returns the data, or a text that says what went wrong
 */
export async function ensureSecret(
  scope: Scope,
  name: string,
  make: () => SecretData | string | Promise<SecretData>,
): Promise<SecretData | string> {
  const { api, manifest, settings, budget } = scope
  const { namespace } = manifest
  const reference = secretReference(manifest, name)
  let outcome = await api.get(reference, budget)
  if (outcome.kind === 'absent') {
    const stringData = await make()
    if (typeof stringData === 'string') return stringData
    const metadata = { name, namespace, labels: labelsOf(manifest, settings) }
    outcome = await api.create({ apiVersion: 'v1', kind: 'Secret', metadata, stringData }, budget)
    if (outcome.kind === 'absent') return `Secret ${name}: the namespace ${namespace} does not exist`
  }
  if (outcome.kind !== 'done') return apiFailureText(reference, outcome)
  // Only a Secret with this cluster's label gets the inherited metadata. One that the user has created without it is only read.
  const trouble = isOwn(scope, outcome.object) ? await applyInheritedMetadata(scope, reference, outcome.object) : null
  return trouble ?? secretData(outcome.object)
}

/** The metadata have their own field manager, so that an apply removes what is no longer inherited but never the data. */
const METADATA_MANAGER = 'matriarch-operator-metadata'

/** Gives a Secret of the cluster the labels, annotations and owner reference that it inherits from the manifest. @returns what went wrong */
export function applyInheritedMetadata(
  { api, manifest, settings, recent, budget }: Scope,
  reference: Reference,
  secret: JsonObject,
): Promise<string | null> {
  const { labels, ...added } = inheritedMetadata(manifest, settings, 'Secret')
  // If the operator has applied metadata before, it applies them even when none are left, which removes the old ones.
  const hadSome = listAt(secret, 'metadata', 'managedFields').some((one) => textAt(one, 'manager') === METADATA_MANAGER)
  if (!hadSome && !labels && Object.keys(added).length === 0) return Promise.resolve(null)
  const { apiVersion, kind, namespace, name } = reference
  // The UID keeps the apply from recreating, without data, a Secret that was just deleted.
  const uid = textAt(secret, 'metadata', 'uid')
  const metadata = { ...added, namespace, name, uid, labels: { ...mapAt(labels), ...labelsOf(manifest, settings) } }
  // The apply is skipped if the same metadata were applied within the last minute.
  return recent.unlessDone(`${manifest.uid} metadata ${name}`, metadata, async () => {
    const outcome = await api.apply({ apiVersion, kind, metadata }, budget, METADATA_MANAGER)
    return 'reason' in outcome ? apiFailureText(reference, outcome) : null
  })
}

/**
 * Sets these entries of a Secret and keeps the others.
 * @returns what went wrong
 */
export async function updateSecret(
  { api, manifest, budget }: Pick<Scope, 'api' | 'budget'> & { readonly manifest: Pick<Manifest, 'namespace'> },
  name: string,
  data: SecretData,
): Promise<string | null> {
  const reference = secretReference(manifest, name)
  const outcome = await api.merge(reference, { stringData: data }, budget)
  return outcome.kind === 'done' ? null : apiFailureText(reference, outcome)
}

export function secretReference({ namespace }: Pick<Manifest, 'namespace'>, name: string): Reference {
  return { apiVersion: 'v1', kind: 'Secret', namespace, name }
}

export function secretData(secret: JsonObject): SecretData {
  const entries = Object.entries(mapAt(secret, 'data'))
  return Object.fromEntries(entries.map(([key, value]) => [key, Buffer.from(textAt(value), 'base64').toString('utf8')]))
}

export function newPassword(): string {
  return Array.from({ length: LENGTH }, () => LETTERS[randomInt(LETTERS.length)]).join('')
}
