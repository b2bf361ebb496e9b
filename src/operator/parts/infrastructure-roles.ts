// Infrastructure roles are database roles that every cluster gets, such as one for monitoring. The operator's settings
// name the Secrets that define them, and a ConfigMap of the same name may add their attributes.

import { errorText } from '../../cluster/text/error-text.ts'
import {
  type InfrastructureRole,
  infrastructureRoles,
  infrastructureSources,
  isReserved,
  withInfrastructureRoles,
} from '../core/databases/infrastructure-roles.ts'
import type { Manifest } from '../core/manifest/manifest.ts'
import { secretOf } from '../core/names.ts'
import { readData } from '../origin/variables.ts'
import { ensureSecret, updateSecret } from '../secrets.ts'
import type { ReconcileScope } from './reconcile-scope.ts'
import { yamlValue } from './yaml-value.ts'

/**
 * Adds the infrastructure roles to the manifest's users, and copies their passwords into the cluster's Secrets. If one Secret of roles is missing
 * or invalid, that is reported and the other Secrets are still read.
 */
export async function addInfrastructureRoles(
  scope: ReconcileScope,
): Promise<{ readonly manifest: Manifest; readonly failures: readonly string[] }> {
  const { api, manifest, settings, budget } = scope
  const roles: InfrastructureRole[] = []
  const failures: string[] = []
  for (const source of infrastructureSources(settings)) {
    const [name = '', namespace = settings.operator_namespace] = (source.secretname ?? '').split('/').toReversed()
    try {
      const secret = await readData({ api, namespace, budget }, 'Secret', name)
      if (Object.keys(secret).length === 0) throw new Error('it is missing or empty')
      const roleDescriptions = Object.entries(await readData({ api, namespace, budget }, 'ConfigMap', name))
      const found = infrastructureRoles(
        source,
        secret,
        Object.fromEntries(roleDescriptions.map(([role, text]) => [role, yamlValue(text)])),
      )
      if (typeof found === 'string') throw new Error(found)
      for (const role of found) {
        if (isReserved(role.name, manifest, settings))
          throw new Error(`${role.name} is a system user or a protected role`)
        await copyPassword(scope, role)
        roles.push(role)
      }
    } catch (error) {
      failures.push(`infrastructure roles in Secret ${namespace}/${name}: ${errorText(error)}`)
    }
  }
  return { manifest: withInfrastructureRoles(manifest, roles), failures }
}

async function copyPassword(scope: ReconcileScope, { name: username, password }: InfrastructureRole): Promise<void> {
  const name = secretOf(scope.manifest, username, scope.settings)
  const stored = await ensureSecret(scope, name, () => ({ username, password }))
  if (typeof stored === 'string') throw new Error(stored)
  const trouble = stored['password'] === password ? null : await updateSecret(scope, name, { username, password })
  if (trouble !== null) throw new Error(trouble)
}
