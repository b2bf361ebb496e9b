import { type JsonObject, parseJson } from '../cluster/text/json.ts'
import { type Reference, troubleOf } from './api.ts'
import { mapAt, textAt } from './core/fields.ts'
import type { ReconcileScope } from './parts/reconcile-scope.ts'

/** What the agents of a cluster keep in their object `NAME-config`. It can be read while none of them runs. */
export interface Store {
  readonly reference: Reference
  readonly resourceVersion: string
  /** The system identifier; empty: the cluster has no data yet. */
  readonly system: string
  readonly configuration: JsonObject
}

/** @returns why it is not known, as text */
export async function readStore({
  api,
  manifest,
  settings,
  budget,
}: Pick<ReconcileScope, 'api' | 'manifest' | 'settings' | 'budget'>): Promise<Store | string> {
  const kind = settings.kubernetes_use_configmaps ? 'ConfigMap' : 'Endpoints'
  const reference = { apiVersion: 'v1', kind, namespace: manifest.namespace, name: `${manifest.name}-config` }
  const found = await api.get(reference, budget)
  if ('reason' in found) return troubleOf(reference, found)
  const metadata = found.kind === 'done' ? mapAt(found.object, 'metadata') : {}
  return {
    reference,
    resourceVersion: textAt(metadata, 'resourceVersion'),
    system: textAt(metadata, 'annotations', 'initialize'),
    configuration: mapAt(parseJson(textAt(metadata, 'annotations', 'config'))),
  }
}

/** Only if the object is still as it was read. @returns what went wrong */
export async function writeConfiguration(
  { api, budget }: Pick<ReconcileScope, 'api' | 'budget'>,
  { reference, resourceVersion }: Store,
  configuration: JsonObject,
): Promise<string | null> {
  const outcome = await api.merge(
    reference,
    { metadata: { resourceVersion, annotations: { config: JSON.stringify(configuration) } } },
    budget,
  )
  return outcome.kind === 'done' ? null : troubleOf(reference, outcome)
}
