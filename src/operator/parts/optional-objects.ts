import type { JsonObject } from '../../cluster/text/json.ts'
import type { Reference } from '../api.ts'
import {
  CRON_JOB,
  logicalBackupName,
  logicalBackupObjects,
  logicalBackupSecret,
} from '../core/objects/logical-backup.ts'
import { POD_MONITOR, podMonitor } from '../core/objects/monitoring.ts'
import { NETWORK_POLICY, networkPolicy } from '../core/objects/network-policy.ts'
import { applyObjects, deleteObjects } from './objects.ts'
import { missingPullSecrets } from './pull-secrets.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

/** Applies or deletes the logical backup, the PodMonitor and the NetworkPolicy, and looks for the pull secrets. @returns what went wrong */
export async function keepOptionalObjects(scope: ReconcileScope, hasRestTls: boolean): Promise<readonly string[]> {
  const { manifest, settings } = scope
  const { namespace, name } = manifest
  const keep = (wanted: readonly (JsonObject | null)[], all: readonly Reference[]): Promise<readonly string[]> => {
    const objects = wanted.filter((one) => one !== null)
    return objects.length > 0 ? applyObjects(scope, objects) : deleteObjects(scope, all)
  }
  const backup = [
    { ...CRON_JOB, namespace, name: logicalBackupName(name, settings) },
    { apiVersion: 'v1', kind: 'Secret', namespace, name: logicalBackupSecret(name) },
  ]
  const failures = await Promise.all([
    // Without an image, a CronJob that Zalando's operator has made goes on as it is.
    settings.logical_backup_docker_image === '' ? [] : keep(logicalBackupObjects(manifest, settings), backup),
    keep([podMonitor(manifest, settings, hasRestTls)], [{ ...POD_MONITOR, namespace, name }]),
    keep([networkPolicy(manifest, settings)], [{ ...NETWORK_POLICY, namespace, name }]),
    missingPullSecrets(scope),
  ])
  return failures.flat()
}
