import { type AnyObject, type Reference, referenceTo } from '../core/kubernetes.ts'
import { logicalBackupName, logicalBackupObjects, logicalBackupSecret } from '../core/objects/logical-backup.ts'
import { podMonitor } from '../core/objects/monitoring.ts'
import { networkPolicy } from '../core/objects/network-policy.ts'
import { applyObjects, deleteObjects } from './objects.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

/** Applies or deletes the logical backup, the PodMonitor and the NetworkPolicy, and looks for the pull secrets. @returns what went wrong */
export async function keepOptionalObjects(scope: ReconcileScope, hasRestTls: boolean): Promise<readonly string[]> {
  const { manifest, settings } = scope
  const { namespace, name } = manifest
  const keep = (wanted: readonly (AnyObject | null)[], all: readonly Reference[]): Promise<readonly string[]> => {
    const objects = wanted.filter((one) => one !== null)
    return objects.length > 0 ? applyObjects(scope, objects) : deleteObjects(scope, all)
  }
  const backup: readonly Reference[] = [
    { kind: 'CronJob', namespace, name: logicalBackupName(name, settings) },
    { kind: 'Secret', namespace, name: logicalBackupSecret(name) },
  ]
  const failures = await Promise.all([
    // Without an image, a CronJob that Zalando's operator has made goes on as it is.
    settings.logical_backup_docker_image === '' ? [] : keep(logicalBackupObjects(manifest, settings), backup),
    keep([podMonitor(manifest, settings, hasRestTls)], [{ kind: 'PodMonitor', namespace, name }]),
    keep([networkPolicy(manifest, settings)], [{ kind: 'NetworkPolicy', namespace, name }]),
    missingPullSecrets(scope),
  ])
  return failures.flat()
}

/**
 * Kubernetes accepts a pod whose pull secret is missing, and fails only when a node lacks the image. So the cluster's status names a missing one at
 * once.
 * @returns what is wrong
 */
async function missingPullSecrets({ api, manifest, budget }: ReconcileScope): Promise<readonly string[]> {
  const troubles = manifest.spec.pod.options.pullSecrets.map(async (name) => {
    const found = await api.get(referenceTo('Secret', manifest, name), budget)
    if (found.kind === 'absent')
      return [`the image pull Secret ${name} is missing in the namespace ${manifest.namespace}`]
    return found.failure ?? []
  })
  return (await Promise.all(troubles)).flat()
}
