import type { Budget } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import type { KubernetesApi, Reference } from './api.ts'
import { textAt } from './core/fields.ts'
import { API_VERSION, type Manifest } from './core/manifest/manifest.ts'
import { labelsOf } from './core/names.ts'
import type { Settings } from './core/settings.ts'

/** Kubernetes keeps an object with it until we have removed what belongs to the cluster. */
export const FINALIZER = 'postgres-operator.acid.zalan.do'

interface Deps {
  readonly api: KubernetesApi
  readonly log: Log
  readonly settings: Settings
}

/** Everything of a cluster that is being deleted, pods first: an agent that still runs would make its objects anew. @returns what it waits for */
export async function remove({ api, log, settings }: Deps, manifest: Manifest, budget: Budget): Promise<string | null> {
  const { namespace, name, finalizers, spec } = manifest
  if (!finalizers.includes(FINALIZER)) return null
  if (spec.deletionProtection) return 'it is not deleted: spec.deletionProtection is true'
  const at = (apiVersion: string, kind: string, one = name): Reference => ({ apiVersion, kind, namespace, name: one })
  const selector = labelsOf(manifest, settings)
  await api.delete(at('apps/v1', 'StatefulSet'), budget)
  const pods = await api.list({ apiVersion: 'v1', kind: 'Pod' }, namespace, selector, budget)
  if (typeof pods === 'string') return pods
  if (pods.items.length > 0) return `${pods.items.length} pods are ending`
  const kinds: readonly (readonly [string, string])[] = [
    ...(settings.enable_persistent_volume_claim_deletion ? [['v1', 'PersistentVolumeClaim'] as const] : []),
    ...(settings.enable_secrets_deletion ? [['v1', 'Secret'] as const] : []),
    ['policy/v1', 'PodDisruptionBudget'],
    ['v1', 'Service'],
    ['v1', 'Endpoints'],
    ['v1', 'ConfigMap'],
  ]
  for (const [apiVersion, kind] of kinds) {
    const found = await api.list({ apiVersion, kind }, namespace, selector, budget)
    if (typeof found === 'string') return found
    for (const item of found.items) {
      const outcome = await api.delete(at(found.apiVersion, kind, textAt(item, 'metadata', 'name')), budget)
      if (outcome.kind === 'refused' || outcome.kind === 'unknown') return `${kind}: ${outcome.reason}`
    }
  }
  const left = finalizers.filter((finalizer) => finalizer !== FINALIZER)
  const outcome = await api.merge(at(API_VERSION, 'postgresql'), { metadata: { finalizers: left } }, budget)
  if (outcome.kind === 'refused' || outcome.kind === 'unknown') return outcome.reason
  log.info(`${namespace}/${name} is deleted`)
  return null
}
