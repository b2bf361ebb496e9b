/*
 * Deletes a cluster's objects when its `postgresql` object is deleted. A finalizer keeps that object until the work is done.
 * Claims and Secrets go only if the settings say so, and nothing goes if the object is deleted with its CRD.
 */
import { budgetOf } from '../ports/clock.ts'
import { usersOf } from './core/databases/roles.ts'
import { isGuarded } from './core/deletion-guard.ts'
import { keptEvent, leftoversEvent } from './core/events.ts'
import {
  API_VERSION,
  type Cluster,
  fullName,
  hasLabels,
  isDeleted,
  type Kind,
  nameOf,
  type ObjectName,
  type Reference,
  referenceOf,
  referenceTo,
} from './core/kubernetes.ts'
import type { Manifest } from './core/manifest/manifest.ts'
import { parseManifest } from './core/manifest/parse-manifest.ts'
import { labelsOf, secretNamespaceOf, secretOf } from './core/names.ts'
import { originSecretOf } from './core/origin/clone.ts'
import { done, failed, type Outcome } from './core/outcome.ts'
import { databaseSecretLabels } from './database-objects/secrets.ts'
import { keptObjects, markKeptData } from './kept-data.ts'
import { listMembers } from './parts/objects.ts'
import type { OperatorDeps, ReconcileScope } from './parts/reconcile-scope.ts'
import type { Report } from './parts/report.ts'
import { foreignSecretLabels } from './secrets.ts'

/** Kubernetes keeps an object with this finalizer until the operator has removed what belongs to the cluster. */
const FINALIZER = 'postgres-operator.acid.zalan.do'

/** The API server publishes that a CRD is being deleted while it already deletes the objects. This covers its delay. */
const DISCOVERY_LAG_MS = 5000

type Scope = Pick<ReconcileScope, 'api' | 'log' | 'settings' | 'budget'>

/** Adds the finalizer to a `postgresql` object if `enable_finalizers` or deletion protection (`isGuarded`) needs it. @returns what went wrong */
export async function ensureFinalizer(scope: Scope, object: Cluster): Promise<string | null> {
  const finalizers = object.metadata?.finalizers ?? []
  const isNeeded = scope.settings.enable_finalizers || isGuarded(object, scope.settings)
  if (!isNeeded || isDeleted(object) || finalizers.includes(FINALIZER)) return null
  return setFinalizers(scope, object, [...finalizers, FINALIZER])
}

/**
 * Deletes the objects of a deleted cluster. The pods go first, because an agent that still runs would create its objects again.
 * @returns what the deletion waits for, or `null` if nothing is left to do
 */
export async function removeCluster(
  scope: Scope & Pick<ReconcileScope, 'clock'>,
  object: Cluster,
  report: Pick<Report, 'createEvent'>,
): Promise<string | null> {
  const { log, settings, budget } = scope
  const { namespace, name } = referenceOf(object)
  const finalizers = object.metadata?.finalizers ?? []
  if (!finalizers.includes(FINALIZER)) return null
  const others = finalizers.filter((finalizer) => finalizer !== FINALIZER)
  // Without `enable_finalizers`, the finalizer was there only for deletion protection or from earlier settings. It is removed, and nothing is
  // deleted.
  if (!settings.enable_finalizers) return setFinalizers(scope, object, others)
  const manifest = { namespace, name }
  const deletesData = settings.enable_persistent_volume_claim_deletion || settings.enable_secrets_deletion
  // The StatefulSet may take its claims along, so the answer has to be certain before anything is deleted.
  const ageMs = Math.abs(scope.clock.wallMs() - Date.parse(object.metadata?.deletionTimestamp ?? ''))
  if (deletesData && ageMs < DISCOVERY_LAG_MS) return 'the operator checks that the CRD is not deleted too'
  const isUninstalled = await isDefinitionDeleted(scope)
  if (isUninstalled.kind !== 'done') return isUninstalled.reason
  if (isUninstalled.value) {
    await report.createEvent(leftoversEvent(manifest, settings, 'the CRD is deleted'), budget)
    return setFinalizers(scope, object, others)
  }
  const keepsData = settings.enable_persistent_volume_claim_deletion
    ? done(false)
    : await markKeptData({ ...scope, manifest })
  if (keepsData.kind !== 'done') return keepsData.reason
  const jobs = settings.logical_backup_docker_image === '' ? [] : (['CronJob'] as const)
  const workloadError = await deleteAll(scope, object, [...jobs, 'Deployment', 'StatefulSet', 'Pod'])
  if (workloadError !== null) return workloadError
  const pods = await listMembers({ ...scope, manifest })
  if (typeof pods === 'string') return pods
  if (pods.length > 0) return `${pods.length} pods are terminating`
  const rest: readonly Kind[] = [
    ...(settings.enable_persistent_volume_claim_deletion ? (['PersistentVolumeClaim'] as const) : []),
    ...(settings.enable_secrets_deletion ? (['Secret'] as const) : []),
    ...(['PodDisruptionBudget', 'Service', 'Endpoints', 'ConfigMap', 'RoleBinding', 'Role', 'ServiceAccount'] as const),
  ]
  const obstacle =
    (await deleteAll(scope, object, rest, keepsData.value ? keptObjects({ manifest, settings }) : [])) ??
    (await deleteOptional(scope, object)) ??
    (await setFinalizers(scope, object, others))
  if (obstacle !== null) return obstacle
  log.info(`${namespace}/${name} is deleted`)
  if (!settings.enable_persistent_volume_claim_deletion) await report.createEvent(keptEvent(manifest, settings), budget)
  return null
}

/** Kubernetes stops offering `create` for a kind whose CRD is being deleted. Reading the CRD would need a ClusterRole. */
async function isDefinitionDeleted({ api, budget }: Scope): Promise<Outcome<boolean>> {
  const verbs = await api.verbsOf('postgresql', budget)
  return 'reason' in verbs ? failed(`the API group ${API_VERSION}: ${verbs.reason}`) : done(!verbs.includes('create'))
}

/**
 * Removes the finalizer of a cluster whose namespace is being deleted. Kubernetes deletes its objects there, regardless of deletion
 * protection.
 */
async function releaseWithNamespace(scope: Scope, reference: ObjectName): Promise<void> {
  const found = await scope.api.get(referenceTo('postgresql', reference, reference.name), scope.budget)
  const finalizers = found.object?.metadata?.finalizers ?? []
  if (found.kind !== 'done' || !finalizers.includes(FINALIZER)) return
  const others = finalizers.filter((finalizer) => finalizer !== FINALIZER)
  const trouble = (await setFinalizers(scope, found.object, others)) ?? (await deleteOptional(scope, found.object))
  const about = `${fullName(reference)} goes with its namespace`
  if (trouble === null) scope.log.info(about)
  else scope.log.warning(`${about}: ${trouble}`)
}

/**
 * Deletes the PodMonitor, the NetworkPolicy, a clone's copy of its source's credentials and, if the settings permit it, the cluster's Secrets in other namespaces.
 * The operator may lack a CRD or RBAC for these objects. That is no error, because it has then created none of them.
 */
async function deleteOptional({ api, settings, budget }: Scope, object: Cluster): Promise<string | null> {
  const manifest = referenceOf(object)
  const references: Reference[] = (['PodMonitor', 'NetworkPolicy'] as const).map((kind) => ({ ...manifest, kind }))
  references.push(referenceTo('Secret', manifest, originSecretOf(manifest.name)))
  const parsed = settings.enable_secrets_deletion ? parseManifest(object, settings) : null
  if (parsed?.kind === 'manifest') {
    for (const user of usersOf(parsed.manifest.spec).keys()) {
      const namespace = secretNamespaceOf(parsed.manifest, user, settings)
      // The user's Secret may have the default name, or the one that the manifest gives it. Both are tried.
      const names = [secretOf(manifest, user, settings), parsed.manifest.spec.userSecrets.get(user)?.name ?? []].flat()
      if (namespace !== manifest.namespace)
        references.push(...names.map((name) => referenceTo('Secret', { namespace }, name)))
    }
    const trouble = await deleteDatabaseSecrets({ api, budget }, parsed.manifest)
    if (trouble !== null) return trouble
  }
  for (const reference of references) {
    const found = await api.get(reference, budget)
    if (found.kind === 'unknown') return found.failure
    // An object of that name is deleted only if its labels show that the operator created it for this cluster.
    const labels =
      reference.namespace === manifest.namespace ? labelsOf(manifest, settings) : foreignSecretLabels(manifest)
    const outcome = hasLabels(found.object, labels) ? await api.delete(reference, budget) : null
    if (outcome && 'reason' in outcome) return outcome.failure
  }
  return null
}

/**
 * Deletes the Secrets that the operator created for this cluster's `Database` objects. Where the operator may not list
 * Secrets, it has created none.
 */
async function deleteDatabaseSecrets(
  { api, budget }: Pick<Scope, 'api' | 'budget'>,
  manifest: Manifest,
): Promise<string | null> {
  const labels = databaseSecretLabels(manifest)
  for (const namespace of manifest.spec.databaseObjects.namespaces) {
    const listed = await api.listOrFailure({ kind: 'Secret', namespace, labels, isMetadataOnly: true }, budget)
    if ('reason' in listed && listed.kind === 'unknown') return `the Secrets of ${namespace}: ${listed.reason}`
    for (const item of 'items' in listed ? listed.items : []) {
      const outcome = await api.delete(referenceTo('Secret', { namespace }, nameOf(item)), budget)
      if ('reason' in outcome) return outcome.failure
    }
  }
  return null
}

/** Deletes the objects of these kinds that have the cluster's labels, except for `kept`. */
async function deleteAll(
  { api, settings, budget }: Scope,
  object: Cluster,
  kinds: readonly Kind[],
  kept: readonly Reference[] = [],
): Promise<string | null> {
  const { namespace, name } = referenceOf(object)
  for (const kind of kinds) {
    const found = await api.list({ kind, namespace, labels: labelsOf({ name }, settings) }, budget)
    if (typeof found === 'string') return found
    for (const item of found) {
      const reference = referenceOf(item)
      if (kept.some((one) => one.kind === kind && one.name === reference.name)) continue
      const outcome = await api.delete(reference, budget)
      if ('reason' in outcome) return outcome.failure
    }
  }
  return null
}

async function setFinalizers(
  { api, budget }: Scope,
  object: Cluster,
  finalizers: readonly string[],
): Promise<string | null> {
  const outcome = await api.merge(referenceOf(object), { metadata: { finalizers } }, budget)
  return 'reason' in outcome ? `finalizer: ${outcome.reason}` : null
}

/** The namespace is polled, because a Role can grant `get` on its own namespace but no `watch`. */
const POLL_MS = 1500
/** The namespace is polled at this longer interval if the operator's RBAC does not allow it to `get` the namespace. */
const REFUSED_MS = 60_000
const REQUEST_MS = 10_000

/**
 * A deleted namespace takes the operator's RoleBinding with it, and then the operator could never remove its finalizers. Kubernetes waits five
 * seconds before it empties such a namespace. The operator removes the finalizers in that time, since the clusters' objects go anyway.
 */
export async function followNamespace(
  deps: OperatorDeps,
  name: string,
  { clusters, terminating }: { readonly clusters: () => readonly ObjectName[]; readonly terminating: Set<string> },
  signal: AbortSignal,
): Promise<void> {
  const { api, clock } = deps
  while (!signal.aborted) {
    const budget = budgetOf(clock, REQUEST_MS, signal)
    const found = clusters().length > 0 ? await api.get({ kind: 'Namespace', namespace: '', name }, budget) : null
    if (found?.kind === 'done' && isDeleted(found.object)) {
      terminating.add(name)
      await Promise.all(clusters().map((cluster) => releaseWithNamespace({ ...deps, budget }, cluster)))
    } else if (found?.kind !== 'unknown') terminating.delete(name)
    await clock.sleep(found?.kind === 'refused' ? REFUSED_MS : POLL_MS, signal)
  }
}
