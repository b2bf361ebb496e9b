import type { JsonObject } from '../../cluster/text/json.ts'
import { apiFailureText, referenceOf } from '../api.ts'
import type { AppliedPasswords } from '../core/databases/applied-passwords.ts'
import { AUTH_QUERY } from '../core/databases/pooler-lookup.ts'
import { listAt, mapAt, textAt, valueAt } from '../core/fields.ts'
import { poolerName, type Role } from '../core/names.ts'
import { poolerObjects, poolerReferences } from '../core/objects/pooler.ts'
import type { PoolerState } from '../core/status.ts'
import { isRolling, poolerRollout } from '../core/steps/pooler-rollout.ts'
import type { Wait } from '../core/steps/rollout.ts'
import { applyObjects, deleteObjects } from './objects.ts'
import { chooseLookup, poolerPods } from './pooler-lookup.ts'
import type { ReconcileScope, ScopeByName } from './reconcile-scope.ts'

export interface KeptPoolers {
  readonly poolers: readonly PoolerState[]
  /** Describes the rolling update of the first pooler that has one under way, or is `null`. */
  readonly rollout: Wait | null
  readonly failures: readonly string[]
}

/**
 * Creates or updates the connection poolers (PgBouncer Deployments) that the manifest wants, and removes the others. `applied` records the changes of
 * the system passwords, after which the poolers' pods are replaced.
 */
export async function keepPoolers(scope: ReconcileScope, applied: AppliedPasswords | null): Promise<KeptPoolers> {
  const { api, manifest, settings, budget } = scope
  const { pooler } = manifest.spec
  const poolers: PoolerState[] = []
  const failures: string[] = []
  let rollout: Wait | null = null
  for (const role of ['primary', 'replica'] as const) {
    const references = poolerReferences(manifest, role)
    if (!pooler?.services[role]) {
      failures.push(...(await deleteObjects(scope, Object.values(references))))
      continue
    }
    const found = await api.get(references.deployment, budget)
    const before = found.kind === 'done' ? found.object : undefined
    // Without an answer, an existing pooler would be taken for a new one, and get the lookup too early.
    if (found.kind === 'unknown') {
      failures.push(apiFailureText(references.deployment, found))
      continue
    }
    const { usesLookup, keptImage, failure } = await chooseLookup(scope, role, before, applied?.superuser ?? '')
    if (failure) failures.push(failure)
    // As a parameter, the query also works in an image that has none of its own for the lookup.
    const parameters = { ...pooler.parameters, ...(usesLookup ? { auth_query: AUTH_QUERY } : {}) }
    const wanted = { ...manifest, spec: { ...manifest.spec, pooler: { ...pooler, parameters } } }
    const withImage = { ...settings, docker_image: keptImage ?? settings.docker_image }
    const objects = poolerObjects(wanted, withImage, role, before, applied)
    // The first of `objects` is the Deployment. `takeOver` does nothing unless another operator has made the existing one.
    const trouble = before && objects[0] ? await takeOver(scope, before, objects[0]) : null
    failures.push(...(trouble === null ? await applyObjects(scope, objects) : [trouble]))
    const ready = valueAt(before, 'status', 'readyReplicas')
    poolers.push({ name: poolerName(manifest.name, role), readyInstances: typeof ready === 'number' ? ready : 0 })
    if (before) rollout ??= await rolloutOf(scope, role)
  }
  return { poolers, rollout, failures }
}

/**
 * Returns what a rolling update of the pooler waits for, or `null` if none is under way. The Deployment is read again, because this reconcile may
 * have changed its template.
 */
async function rolloutOf(scope: ScopeByName, role: Role): Promise<Wait | null> {
  const reference = poolerReferences(scope.manifest, role).deployment
  const found = await scope.api.get(reference, scope.budget)
  if ('reason' in found) return { kind: 'wait', reason: apiFailureText(reference, found) }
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
async function takeOver(
  { api, settings, budget }: Pick<ReconcileScope, 'api' | 'settings' | 'budget'>,
  found: JsonObject,
  wanted: JsonObject,
): Promise<string | null> {
  const reference = referenceOf(wanted)
  const label = (key: string): string => textAt(found, 'metadata', 'labels', key)
  if (label(settings.cluster_name_label) !== '' || label('connection-pooler') !== reference.name) return null
  const {
    name = '',
    image = '',
    readinessProbe = {},
  } = mapAt(listAt(wanted, 'spec', 'template', 'spec', 'containers')[0])
  const pod = { containers: [{ name, image, readinessProbe }], serviceAccountName: null, serviceAccount: null }
  const changes = { metadata: { labels: mapAt(wanted, 'metadata', 'labels') }, spec: { template: { spec: pod } } }
  const outcome = await api.merge(reference, changes, budget)
  return outcome.kind === 'done' ? null : apiFailureText(reference, outcome)
}
