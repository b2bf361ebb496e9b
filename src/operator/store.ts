import { type JsonObject, parseJson } from '../cluster/text/json.ts'
import { apiFailureText, type Reference } from './api.ts'
import { mapAt, textAt } from './core/fields.ts'
import { done, failed, type Outcome } from './core/outcome.ts'
import type { ReconcileScope, ScopeByName } from './parts/reconcile-scope.ts'

/** The annotation of `NAME-config` that holds `keptClaims`. */
export const KEPT_CLAIMS = 'operator.matriarch/kept-claims'

/** The agents keep these DCS keys in the object `NAME-config`, which the operator can read while none of them runs. */
export interface DcsConfigObject {
  readonly reference: Reference
  readonly resourceVersion: string
  /** The system identifier, which is empty while the cluster has no data. */
  readonly system: string
  /** The key `initialize` exists. It is empty while a member creates the first data. */
  readonly isClaimed: boolean
  readonly configuration: JsonObject
  /** The UIDs of the claims that a deleted manifest has left with these keys. It is `null` once a new one runs them. */
  readonly keptClaims: readonly string[] | null
}

export async function readStore({
  api,
  manifest,
  settings,
  budget,
}: ScopeByName & Pick<ReconcileScope, 'settings'>): Promise<Outcome<DcsConfigObject>> {
  const kind = settings.kubernetes_use_configmaps ? 'ConfigMap' : 'Endpoints'
  const reference = { apiVersion: 'v1', kind, namespace: manifest.namespace, name: `${manifest.name}-config` }
  const found = await api.get(reference, budget)
  if ('reason' in found) return failed(apiFailureText(reference, found))
  const metadata = found.kind === 'done' ? mapAt(found.object, 'metadata') : {}
  const kept = textAt(metadata, 'annotations', KEPT_CLAIMS)
  return done({
    reference,
    resourceVersion: textAt(metadata, 'resourceVersion'),
    system: textAt(metadata, 'annotations', 'initialize'),
    isClaimed: 'initialize' in mapAt(metadata, 'annotations'),
    configuration: mapAt(parseJson(textAt(metadata, 'annotations', 'config'))),
    keptClaims: kept === '' ? null : kept.split(','),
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
