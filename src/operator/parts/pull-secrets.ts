import { apiFailureText } from '../api.ts'
import { secretReference } from '../secrets.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

/**
 * Kubernetes accepts a pod whose pull secret is missing, and fails only when a node lacks the image. So the cluster's status names a missing one at
 * once.
 * @returns what is wrong
 */
export async function missingPullSecrets({
  api,
  manifest,
  budget,
}: Pick<ReconcileScope, 'api' | 'manifest' | 'budget'>): Promise<readonly string[]> {
  const troubles = manifest.spec.pod.options.pullSecrets.map(async (name) => {
    const reference = secretReference(manifest, name)
    const found = await api.get(reference, budget)
    if (found.kind === 'absent')
      return [`the image pull Secret ${name} is missing in the namespace ${manifest.namespace}`]
    return found.kind === 'done' ? [] : [apiFailureText(reference, found)]
  })
  return (await Promise.all(troubles)).flat()
}
