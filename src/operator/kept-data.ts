/*
 * A deleted manifest leaves its claims, and with them what the members need to go on as after a hibernation: the DCS,
 * which says who has the last commits and that no empty member may bootstrap, and the number of pods. The DCS is marked
 * with the UIDs of those claims, because without them it would make a new cluster of that name wait for ever.
 */
import { apiFailureText, type Reference } from './api.ts'
import { resumedEvent } from './core/events.ts'
import { textAt, valueAt } from './core/fields.ts'
import type { ClusterSpec } from './core/manifest/manifest.ts'
import { podsService } from './core/names.ts'
import { changeableNames } from './core/objects/access.ts'
import { done, failed, type Outcome } from './core/outcome.ts'
import { readClaim } from './core/storage/claims.ts'
import { takesWrites } from './parts/configuration.ts'
import { deleteObjects } from './parts/objects.ts'
import type { ReconcileScope, ScopeByName } from './parts/reconcile-scope.ts'
import type { Report } from './parts/report.ts'
import { statefulSetOf } from './parts/stateful-set.ts'
import { recordStoppedSize } from './parts/stopped-size.ts'
import { type DcsConfigObject, KEPT_CLAIMS, readStore } from './store.ts'

type Scope = ScopeByName & Pick<ReconcileScope, 'settings'>

/** The objects that stay with the claims. `NAME-config` is last, because it has the mark. */
export function keptObjects({ manifest, settings }: Pick<Scope, 'manifest' | 'settings'>): readonly Reference[] {
  const { namespace, name } = manifest
  const config = `${name}-config`
  const kind = settings.kubernetes_use_configmaps ? 'ConfigMap' : 'Endpoints'
  return [
    ...changeableNames(name, settings, 0)
      .keys.filter((key) => key !== config && key !== name)
      .map((key) => ({ kind, name: key })),
    { kind: 'Service', name: podsService(name) },
    // Kubernetes deletes Endpoints together with their Service.
    ...(kind === 'Endpoints' ? [{ kind: 'Service', name: config }] : []),
    { kind, name: config },
  ].map((one) => ({ apiVersion: 'v1', namespace, ...one }))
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
  if (store.value.system === '' || claims.value.length === 0) return done(false)
  const set = await api.get(statefulSetOf(manifest), budget)
  if ('reason' in set) return failed(apiFailureText(statefulSetOf(manifest), set))
  const pods = set.kind === 'done' ? Number(valueAt(set.object, 'spec', 'replicas')) : 0
  // The garbage collector may already have deleted the Service that holds the number.
  const service = await api.get(
    { apiVersion: 'v1', kind: 'Service', ...manifest, name: podsService(manifest.name) },
    budget,
  )
  const failure =
    (pods > 0 && service.kind !== 'absent' ? await recordStoppedSize(scope, pods) : null) ??
    (await mark(scope, store.value, claims.value.join()))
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
  if ('reason' in set) return failed(apiFailureText(statefulSetOf(scope.manifest), set))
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
  const isAdopted = store.system !== '' && textAt(report.status, 'PostgresClusterStatus') === ''
  if (store.keptClaims === null && !isAdopted) return null
  await report.createEvent(resumedEvent(store.system), scope.budget)
  return store.keptClaims === null ? null : mark(scope, store, null)
}

async function mark(
  { api, budget }: Scope,
  { reference }: DcsConfigObject,
  uids: string | null,
): Promise<string | null> {
  const outcome = await api.merge(reference, { metadata: { annotations: { [KEPT_CLAIMS]: uids } } }, budget)
  return outcome.kind === 'done' ? null : apiFailureText(reference, outcome)
}

/** The UIDs of the members' claims, including those made by hand without the labels, but none that is being deleted. */
async function claimUids({ api, manifest, budget }: Scope): Promise<Outcome<readonly string[]>> {
  const kind = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', isMetadataOnly: true }
  const listed = await api.list(kind, manifest.namespace, {}, budget)
  if (typeof listed === 'string') return failed(`the PersistentVolumeClaims cannot be listed: ${listed}`)
  return done(
    listed.items
      .filter((one) => readClaim(one, manifest.name)?.kind === 'data')
      .filter((one) => textAt(one, 'metadata', 'deletionTimestamp') === '')
      .map((one) => textAt(one, 'metadata', 'uid')),
  )
}
