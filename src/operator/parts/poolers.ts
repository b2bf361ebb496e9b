import type { AppliedPasswords } from '../core/databases/applied-passwords.ts'
import { AUTH_QUERY } from '../core/databases/pooler-lookup.ts'
import { type Deployment, labelOf, referenceOf, referenceTo } from '../core/kubernetes.ts'
import { poolerName, type Role } from '../core/names.ts'
import { poolerObjects } from '../core/objects/pooler.ts'
import type { PoolerState } from '../core/status.ts'
import { isRolling, poolerRollout } from '../core/steps/pooler-rollout.ts'
import type { Wait } from '../core/steps/rollout.ts'
import { applyObjects, deleteObjects } from './objects.ts'
import { chooseLookup, poolerPods } from './pooler-lookup.ts'
import type { ReconcileScope, ScopeByName } from './reconcile-scope.ts'

const POOLER_KINDS = ['Deployment', 'Service', 'PodDisruptionBudget'] as const

export interface KeptPoolers {
  readonly poolers: readonly PoolerState[]
  /** Describes the rolling update of the first pooler that has one under way, or is `null`. */
  readonly rollout: Wait | null
  readonly failures: readonly string[]
}

/**
 * Creates or updates the connection poolers (PgBouncer Deployments) that the manifest wants, and removes the others. */
export async function keepPoolers(
  scope: ReconcileScope,
  appliedPasswords: AppliedPasswords | null,
): Promise<KeptPoolers> {
  const { api, manifest, settings, budget } = scope
  const { pooler } = manifest.spec
  const poolers: PoolerState[] = []
  const failures: string[] = []
  let rollout: Wait | null = null
  for (const role of ['primary', 'replica'] as const) {
    const name = poolerName(manifest.name, role)
    if (!pooler?.services[role]) {
      failures.push(
        ...(await deleteObjects(
          scope,
          POOLER_KINDS.map((kind) => referenceTo(kind, manifest, name)),
        )),
      )
      continue
    }
    const found = await api.get(referenceTo('Deployment', manifest, name), budget)
    const before = found.object ?? undefined
    // Without an answer, an existing pooler would be taken for a new one, and get the lookup too early.
    if (found.kind === 'unknown') {
      failures.push(found.failure)
      continue
    }
    const { usesLookup, keptImage, failure } = await chooseLookup(
      scope,
      role,
      before,
      appliedPasswords?.superuser ?? '',
    )
    if (failure) failures.push(failure)
    // As a parameter, the query also works in an image that has none of its own for the lookup.
    const parameters = { ...pooler.parameters, ...(usesLookup ? { auth_query: AUTH_QUERY } : {}) }
    const wanted = { ...manifest, spec: { ...manifest.spec, pooler: { ...pooler, parameters } } }
    const withImage = { ...settings, docker_image: keptImage ?? settings.docker_image }
    const objects = poolerObjects(wanted, withImage, role, before, appliedPasswords)
    const trouble = before && objects[0] ? await adoptIfForeign(scope, before, objects[0]) : null
    failures.push(...(trouble === null ? await applyObjects(scope, objects) : [trouble]))
    poolers.push({ name, readyInstances: before?.status?.readyReplicas ?? 0 })
    if (before) rollout ??= await rolloutOf(scope, role)
  }
  return { poolers, rollout, failures }
}

/**
 * Returns what a rolling update of the pooler waits for, or `null` if none is under way. The Deployment is read again, because this reconcile may
 * have changed its template.
 */
async function rolloutOf(scope: ScopeByName, role: Role): Promise<Wait | null> {
  const reference = referenceTo('Deployment', scope.manifest, poolerName(scope.manifest.name, role))
  const found = await scope.api.get(reference, scope.budget)
  if ('reason' in found) return { kind: 'wait', reason: found.failure }
  if (found.kind !== 'done' || !isRolling(found.object)) return null
  const pods = await poolerPods(scope, role)
  return typeof pods === 'string' ? { kind: 'wait', reason: pods } : poolerRollout(found.object, pods)
}

/**
 * Adopts a Deployment from another operator, which has this pooler's label but no cluster label. A merge patch first replaces its containers with a
 * minimal one and removes its service account, because a server-side apply would keep the old ones. The minimal container has the readiness probe, so
 * that a pod of this intermediate template does not replace one that works.
 * @returns what went wrong
 */
async function adoptIfForeign(
  { api, settings, budget }: Pick<ReconcileScope, 'api' | 'settings' | 'budget'>,
  found: Deployment,
  wanted: Deployment,
): Promise<string | null> {
  const reference = { ...referenceOf(wanted), kind: 'Deployment' } as const
  if (labelOf(found, settings.cluster_name_label) !== '' || labelOf(found, 'connection-pooler') !== reference.name)
    return null
  const { name = '', image = '', readinessProbe = {} } = wanted.spec?.template.spec?.containers[0] ?? {}
  const pod = { containers: [{ name, image, readinessProbe }], serviceAccountName: null, serviceAccount: null }
  const changes = { metadata: { labels: wanted.metadata?.labels ?? {} }, spec: { template: { spec: pod } } }
  return (await api.merge(reference, changes, budget)).failure
}
