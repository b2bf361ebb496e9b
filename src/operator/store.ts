import { type JsonObject, parseJson } from '../cluster/text/json.ts'
import { asMap } from './core/kinds/field.ts'
import { type Reference, referenceTo } from './core/kubernetes.ts'
import { dcsKind } from './core/names.ts'
import { done, failed, type Outcome } from './core/outcome.ts'
import type { ReconcileScope, ScopeByName } from './parts/reconcile-scope.ts'

/** The annotation of `NAME-config` that holds `keptClaims`. */
export const KEPT_CLAIMS = 'operator.matriarch/kept-claims'

/** The agents keep these DCS keys in the object `NAME-config`, which the operator can read while none of them runs. */
export interface DcsConfigObject {
  readonly reference: Reference
  readonly resourceVersion: string
  /** The system identifier, which is empty while the cluster has no data. */
  readonly systemIdentifier: string
  /** The key `initialize` exists. It is empty while a member creates the first data. */
  readonly isClaimed: boolean
  readonly configuration: JsonObject
  /** The UIDs of the claims that a deleted manifest has left with these keys. It is `null` once a new one runs them. */
  readonly keptClaims: readonly string[] | null
}

export async function readStore(
  scope: ScopeByName & Pick<ReconcileScope, 'settings'>,
): Promise<Outcome<DcsConfigObject>> {
  const { api, manifest, settings, budget } = scope
  const reference = referenceTo(dcsKind(settings), manifest, `${manifest.name}-config`)
  const found = await api.get(reference, budget)
  if ('reason' in found) return failed(found.failure)
  const { resourceVersion = '', annotations = {} } = found.object?.metadata ?? {}
  const { initialize, config = '', [KEPT_CLAIMS]: kept } = annotations
  return done({
    reference,
    resourceVersion,
    systemIdentifier: initialize ?? '',
    isClaimed: initialize !== undefined,
    configuration: asMap(parseJson(config)),
    keptClaims: kept ? kept.split(',') : null,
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
  const metadata = { resourceVersion, annotations: { config: JSON.stringify(configuration) } }
  return (await api.merge(reference, { metadata }, budget)).failure
}
