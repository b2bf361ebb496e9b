import { usersOf } from '../core/databases/roles.ts'
import { rotationOf, rotationWay } from '../core/databases/rotation.ts'
import { secretNamespaceOf, secretOf } from '../core/names.ts'
import { newPassword, secretData, secretReference, updateSecret } from '../secrets.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

/**
 * Writes new passwords into the Secrets that are due. The next reconcile gives them to the server.
 * @returns whether there is a new one; what went wrong, as text
 */
export async function rotatePasswords(scope: Omit<ReconcileScope, 'recent'>): Promise<boolean | string> {
  const { api, clock, log, manifest, settings, budget } = scope
  const { spec } = manifest
  if (spec.standby || spec.instances === 0 || !settings.enable_database_access) return false
  for (const user of usersOf(spec).keys()) {
    const way = rotationWay(user, spec, settings)
    if (way === 'never') continue
    const name = secretOf(manifest, user, settings)
    const namespace = secretNamespaceOf(manifest, user, settings)
    const found = await api.get(secretReference({ namespace }, name), budget)
    const change =
      found.kind === 'done' && rotationOf({ user, way, secret: secretData(found.object) }, settings, clock.wallMs())
    if (!change) continue
    const trouble = await updateSecret({ api, budget, manifest: { namespace } }, name, {
      ...change,
      ...(change.username ? { password: newPassword() } : {}),
    })
    if (trouble !== null) return trouble
    if (!change.username) continue
    log.info(`${manifest.namespace}/${manifest.name}: the Secret of ${user} has a new password`)
    return true
  }
  return false
}
