import { type JsonObject, parseJson } from '../cluster/text/json.ts'
import { apiFailureText, type Reference } from './api.ts'
import { mapAt, textAt } from './core/fields.ts'
import { done, failed, type Outcome } from './core/outcome.ts'
import type { ReconcileScope } from './parts/reconcile-scope.ts'

/** The agents keep these DCS keys in the object `NAME-config`, which the operator can read while none of them runs. */
export interface DcsConfigObject {
  readonly reference: Reference
  readonly resourceVersion: string
  /** The system identifier, which is empty while the cluster has no data. */
  readonly system: string
  /** The key `initialize` exists. It is empty while a member creates the first data. */
  readonly isClaimed: boolean
  readonly configuration: JsonObject
}

export async function readStore({
  api,
  manifest,
  settings,
  budget,
}: Pick<ReconcileScope, 'api' | 'manifest' | 'settings' | 'budget'>): Promise<Outcome<DcsConfigObject>> {
  const kind = settings.kubernetes_use_configmaps ? 'ConfigMap' : 'Endpoints'
  const reference = { apiVersion: 'v1', kind, namespace: manifest.namespace, name: `${manifest.name}-config` }
  const found = await api.get(reference, budget)
  if ('reason' in found) return failed(apiFailureText(reference, found))
  const metadata = found.kind === 'done' ? mapAt(found.object, 'metadata') : {}
  return done({
    reference,
    resourceVersion: textAt(metadata, 'resourceVersion'),
    system: textAt(metadata, 'annotations', 'initialize'),
    isClaimed: 'initialize' in mapAt(metadata, 'annotations'),
    configuration: mapAt(parseJson(textAt(metadata, 'annotations', 'config'))),
  })
}

/**
 * Writes the configuration only if the object has not changed since it was read.
 * @returns what went wrong
 */
export async function writeConfiguration(
  { api, budget }: Pick<ReconcileScope, 'api' | 'budget'>,
  { reference, resourceVersion }: DcsConfigObject,
  configuration: JsonObject,
): Promise<string | null> {
  const outcome = await api.merge(
    reference,
    { metadata: { resourceVersion, annotations: { config: JSON.stringify(configuration) } } },
    budget,
  )
  return outcome.kind === 'done' ? null : apiFailureText(reference, outcome)
}
