// Creates, reads and updates the Kubernetes Secrets of a cluster, which hold its passwords.

import { randomInt } from 'node:crypto'
import type { AppliedPasswords } from './core/databases/applied-passwords.ts'
import type { Texts } from './core/kinds/parts.ts'
import {
  type ObjectName,
  objectOf,
  type Reference,
  referenceTo,
  type Secret,
  secretData,
  uidOf,
} from './core/kubernetes.ts'
import type { Manifest } from './core/manifest/manifest.ts'
import { AGENT_USER, agentsSecret, labelsOf, metadataOf } from './core/names.ts'
import { inheritedMetadata } from './core/objects/metadata.ts'
import { done, failed, type Outcome } from './core/outcome.ts'
import { isOwn } from './parts/objects.ts'
import type { ReconcileScope } from './parts/reconcile-scope.ts'

type Scope = Pick<ReconcileScope, 'api' | 'manifest' | 'settings' | 'recent' | 'budget'>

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
export function foreignSecretLabels({ namespace, name }: ObjectName): Texts {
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
  make: () => Texts | string | Promise<Texts>,
): Promise<Texts | string> {
  const { api, manifest, settings, budget } = scope
  const { namespace } = manifest
  const reference = referenceTo('Secret', manifest, name)
  let outcome = await api.get(reference, budget)
  if (outcome.kind === 'absent') {
    const stringData = await make()
    if (typeof stringData === 'string') return stringData

    outcome = await api.create(
      objectOf('Secret', { metadata: metadataOf(manifest, settings, name), stringData }),
      budget,
    )
    if (outcome.kind === 'absent') return `Secret ${name}: the namespace ${namespace} does not exist`
  }
  if (outcome.kind !== 'done') return outcome.failure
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
  secret: Secret,
): Promise<string | null> {
  const { labels, ...added } = inheritedMetadata(manifest, settings, 'Secret')
  // If the operator has applied metadata before, it applies them even when none are left, which removes the old ones.
  const hadSome = (secret.metadata?.managedFields ?? []).some((one) => one.manager === METADATA_MANAGER)
  if (!hadSome && !labels && Object.keys(added).length === 0) return Promise.resolve(null)
  const { namespace, name } = reference
  // The UID keeps the apply from recreating, without data, a Secret that was just deleted.
  const uid = uidOf(secret)
  const metadata = { ...added, namespace, name, uid, labels: { ...labels, ...labelsOf(manifest, settings) } }
  // The apply is skipped if the same metadata were applied within the last minute.
  return recent.unlessDone(`${manifest.uid} metadata ${name}`, metadata, async () => {
    return (await api.apply(objectOf('Secret', { metadata }), budget, METADATA_MANAGER)).failureUnlessAbsent
  })
}

/**
 * Sets these entries of a Secret and keeps the others.
 * @returns what went wrong
 */
export async function updateSecret(
  { api, manifest, budget }: Pick<Scope, 'api' | 'budget'> & { readonly manifest: Pick<Manifest, 'namespace'> },
  name: string,
  data: Texts,
): Promise<string | null> {
  return (await api.merge(referenceTo('Secret', manifest, name), { stringData: data }, budget)).failure
}

export function newPassword(): string {
  return Array.from({ length: LENGTH }, () => LETTERS[randomInt(LETTERS.length)]).join('')
}
