import type { JsonObject } from '../../cluster/json.ts'
import { referenceOf, troubleOf } from '../api.ts'
import type { AppliedPasswords } from '../core/databases/applied-passwords.ts'
import { listAt, mapAt, textAt, valueAt } from '../core/fields.ts'
import { poolerName } from '../core/names.ts'
import { poolerObjects, poolerReferences } from '../core/objects/pooler.ts'
import type { PoolerState } from '../core/status.ts'
import type { Look } from './look.ts'
import { applyObjects, deleteObjects } from './objects.ts'

export interface KeptPoolers {
  readonly poolers: readonly PoolerState[]
  readonly failures: readonly string[]
}

/** Makes the poolers that the manifest wants, and removes the others. */
export async function keepPoolers(
  scope: Omit<Look, 'clock' | 'log'>,
  applied: AppliedPasswords | null,
): Promise<KeptPoolers> {
  const { api, manifest, settings, budget } = scope
  const { pooler } = manifest.spec
  const poolers: PoolerState[] = []
  const failures: string[] = []
  for (const role of ['primary', 'replica'] as const) {
    const references = poolerReferences(manifest, role)
    if (!pooler?.services[role]) {
      failures.push(...(await deleteObjects(scope, Object.values(references))))
      continue
    }
    const found = await api.get(references.deployment, budget)
    const before = found.kind === 'done' ? found.object : undefined
    const objects = poolerObjects(manifest, settings, role, before, applied)
    const trouble = before && objects[0] ? await takeOver(scope, before, objects[0]) : null
    failures.push(...(trouble === null ? await applyObjects(scope, objects) : [trouble]))
    const ready = valueAt(before, 'status', 'readyReplicas')
    poolers.push({ name: poolerName(manifest.name, role), readyInstances: typeof ready === 'number' ? ready : 0 })
  }
  return { poolers, failures }
}

/**
 * A Deployment that is labelled as this pooler, but by no cluster, becomes the cluster's. Its containers and account are removed first,
 * since an apply would keep them. With the probe, no pod of this intermediate template takes the place of one that works.
 * @returns what went wrong
 */
async function takeOver(
  { api, settings, budget }: Pick<Look, 'api' | 'settings' | 'budget'>,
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
  return outcome.kind === 'done' ? null : troubleOf(reference, outcome)
}
