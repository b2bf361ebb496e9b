import { rotationOf, rotationWay } from '../core/databases/rotation.ts'
import { fullName, secretData } from '../core/kubernetes.ts'
import { done, failed, type Outcome } from '../core/outcome.ts'
import { newPassword } from '../secrets.ts'
import type { ReconcileScope } from './reconcile-scope.ts'
import { type UserSecrets, updateUserSecret } from './user-secrets.ts'

/**
 * Writes new passwords into the Secrets that are due. The next reconcile gives them to the server.
 * @param secrets by user name
 * @returns whether a password has changed
 */
export async function rotatePasswords(
  scope: Omit<ReconcileScope, 'recent'>,
  secrets: UserSecrets['references'],
): Promise<Outcome<boolean>> {
  const { api, clock, log, manifest, settings, budget } = scope
  const { spec } = manifest
  if (spec.standby || spec.instances === 0 || !settings.enable_database_access) return done(false)
  for (const [user, reference] of secrets) {
    const way = rotationWay(user, spec, settings)
    if (way === 'never') continue
    const found = await api.get(reference, budget)
    if (found.kind !== 'done') continue
    const change = rotationOf({ user, way, secret: secretData(found.object) }, settings, clock.wallMs())
    if (!change) continue
    const changes = { ...change, ...(change.username ? { password: newPassword() } : {}) }
    const trouble = await updateUserSecret(scope, user, { reference, secret: found.object }, changes)
    if (trouble !== null) return failed(trouble)
    // A change without `username` only schedules the next rotation.
    if (!change.username) continue
    log.info(`${fullName(manifest)}: the Secret of ${user} has a new password`)
    return done(true)
  }
  return done(false)
}
