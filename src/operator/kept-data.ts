/*
 * A deleted manifest leaves its claims, and with them what the members need to go on as after a hibernation: the DCS,
 * which says who has the last commits and that no empty member may bootstrap, and the number of pods. The DCS is marked
 * with the UIDs of those claims, because without them it would make a new cluster of that name wait for ever.
 */

import { resumedEvent } from './core/events.ts'
import { annotationOf, isDeleted, type Reference, referenceTo, uidOf } from './core/kubernetes.ts'
import type { ClusterSpec } from './core/manifest/manifest.ts'
import { dcsKind, podsService, recordHolderOf, statefulSetOf } from './core/names.ts'
import { changeableNames } from './core/objects/access.ts'
import { done, failed, type Outcome } from './core/outcome.ts'
import { readClaim } from './core/storage/claims.ts'
import { takesWrites } from './parts/configuration.ts'
import { deleteObjects } from './parts/objects.ts'
import type { ReconcileScope, ScopeByName } from './parts/reconcile-scope.ts'
import type { Report } from './parts/report.ts'
import { type DcsConfigObject, KEPT_CLAIMS, readStore } from './store.ts'

type Scope = ScopeByName & Pick<ReconcileScope, 'settings'>

/** The objects that stay with the claims. `NAME-config` is last, because it has the mark. */
export function keptObjects({ manifest, settings }: Pick<Scope, 'manifest' | 'settings'>): readonly Reference[] {
  const { name } = manifest
  const config = `${name}-config`
  const kind = dcsKind(settings)
  const keys = changeableNames(name, settings, 0).dcsObjects.filter((key) => key !== config && key !== name)
  // Kubernetes deletes Endpoints together with their Service.
  const services = [podsService(name), ...(kind === 'Endpoints' ? [config] : [])]
  return [
    ...keys.map((key) => referenceTo(kind, manifest, key)),
    ...services.map((one) => referenceTo('Service', manifest, one)),
    referenceTo(kind, manifest, config),
  ]
}

/**
 * Records what a later manifest needs, while the deleted cluster still has its StatefulSet.
 * @returns whether the cluster has data to go on with
 */
export async function markKeptData(scope: Scope): Promise<Outcome<boolean>> {
  const { api, manifest, budget } = scope
  const store = await readStore(scope)
  if (store.kind !== 'done') return store
  const claims = await claimUids(scope)
  if (claims.kind !== 'done') return claims
  if (store.value.systemIdentifier === '' || claims.value.length === 0) return done(false)
  const set = await api.get(statefulSetOf(manifest), budget)
  if ('reason' in set) return failed(set.failure)
  const pods = set.object?.spec?.replicas ?? 0
  // The garbage collector may already have deleted the Service that holds the number.
  const service = await api.get(recordHolderOf(manifest), budget)
  const failure =
    (pods > 0 && service.kind !== 'absent' ? await recordStoppedSize(scope, pods) : null) ??
    (await api.annotate(store.value.reference, { [KEPT_CLAIMS]: claims.value.join() }, budget))
  return failure === null ? done(true) : failed(failure)
}

/** Reads the DCS. It first deletes one that a deleted manifest has left, if none of that manifest's claims remains. */
export async function readStoreOfClaims(scope: ReconcileScope): Promise<Outcome<DcsConfigObject>> {
  const store = await readStore(scope)
  const kept = store.kind === 'done' ? store.value.keptClaims : null
  if (kept === null) return store
  const claims = await claimUids(scope)
  if (claims.kind !== 'done') return claims
  if (claims.value.some((uid) => kept.includes(uid))) return store
  // An operator of 5.6 starts kept data without removing the mark, and the claims may have been replaced since.
  const set = await scope.api.get(statefulSetOf(scope.manifest), scope.budget)
  if ('reason' in set) return failed(set.failure)
  if (set.kind === 'done') return store
  for (const reference of keptObjects(scope)) {
    const [failure] = await deleteObjects(scope, [reference])
    if (failure !== undefined) return failed(failure)
  }
  return readStore(scope)
}

/** The members follow the kept DCS, whatever the new manifest says. So one that asks for other data must start no pod. */
export function whyKeptDataDoNotFit({ clone, standby }: ClusterSpec, store: DcsConfigObject): string | null {
  if (store.keptClaims === null) return null
  const ways = 'remove the section to go on with their data, use another name, or delete all old claims with their data'
  if (clone) return `spec.clone needs new volumes, and an earlier cluster of this name has left its claims: ${ways}`
  return standby && takesWrites(store.configuration)
    ? `spec.standby is set, and a primary cluster of this name has left its claims, which would take writes: ${ways}`
    : null
}

/** Says that a new manifest has found data, and removes their mark. @returns what went wrong */
export async function announceKeptData(scope: Scope, store: DcsConfigObject, report: Report): Promise<string | null> {
  // A cluster that has outlived its CRD or its finalizer still runs, and so has no mark.
  const isAdopted = store.systemIdentifier !== '' && !report.status.PostgresClusterStatus
  if (store.keptClaims === null && !isAdopted) return null
  await report.createEvent(resumedEvent(store.systemIdentifier), scope.budget)
  return store.keptClaims === null ? null : scope.api.annotate(store.reference, { [KEPT_CLAIMS]: null }, scope.budget)
}

/** The UIDs of the members' claims, including those made by hand without the labels, but none that is being deleted. */
async function claimUids({ api, manifest, budget }: Scope): Promise<Outcome<readonly string[]>> {
  const listed = await api.list(
    { kind: 'PersistentVolumeClaim', namespace: manifest.namespace, isMetadataOnly: true },
    budget,
  )
  if (typeof listed === 'string') return failed(`the PersistentVolumeClaims cannot be listed: ${listed}`)
  return done(listed.filter((one) => readClaim(one, manifest.name)?.kind === 'data' && !isDeleted(one)).map(uidOf))
}

const STOPPED_WITH = 'matriarch/stopped-with'
const COUNT = /^(\d\d?|100)$/

/**
 * Any member of a cluster that was scaled to 0 may be the only one with the last commits. So the operator records the pod count, and starts all of
 * them again before it shrinks to `numberOfInstances`.
 */
export function recordStoppedSize({ api, manifest, budget }: ScopeByName, pods: number): Promise<string | null> {
  return api.annotate(recordHolderOf(manifest), { [STOPPED_WITH]: String(pods) }, budget)
}

/** @returns the number of pods, or 0 if the cluster was never stopped */
export async function readStoppedSize({ api, manifest, budget }: ScopeByName): Promise<Outcome<number>> {
  const found = await api.get(recordHolderOf(manifest), budget)
  if ('reason' in found) return failed(found.failure)
  const noted = annotationOf(found.object, STOPPED_WITH)
  return done(COUNT.test(noted) ? Number(noted) : 0)
}
