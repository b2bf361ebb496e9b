import { errorText } from '../../cluster/text/error-text.ts'
import { type SecretKey, whySecretValueIsUnusable } from '../core/backups/section.ts'
import { secretData } from '../core/kubernetes.ts'
import { environmentSources } from '../core/objects/stateful-set.ts'
import { isRepositoryAddressVariable } from '../core/origin/repository.ts'
import { readObject, readRepositoryVariables, type Scope } from '../origin/variables.ts'
import type { ReconcileScope } from '../parts/reconcile-scope.ts'

/**
 * Checks the Secrets and the claim that `spec.backup` names, before the pod template changes. A pod that lacks one of them would not start, and by
 * then the old pod is gone.
 * @returns why the pods cannot get this `spec.backup`, or `null` if they can
 */
export async function whyBackupSpecUnusable({
  api,
  budget,
  manifest,
  settings,
}: ReconcileScope): Promise<string | null> {
  const { backup } = manifest.spec
  if (backup === null) return null
  const scope = { api, budget, namespace: manifest.namespace }
  const sources = { spec: { containers: [{ name: 'postgres', envFrom: environmentSources(manifest, settings) }] } }
  const problems = await Promise.all([
    ...backup.secrets.map((one) => secretProblem(scope, one)),
    backup.claim === null ? null : claimProblem(scope, backup.claim),
    readRepositoryVariables(scope, sources).then((repositoryVariables) => {
      const name = Object.keys(repositoryVariables).find(
        (one) => isRepositoryAddressVariable(one) && repositoryVariables[one] !== '',
      )
      return name === undefined
        ? null
        : `spec.envFrom, pod_environment_configmap or pod_environment_secret has ${name} beside spec.backup: configure backups in one of the two ways`
    }),
  ]).catch((error: unknown) => [errorText(error)])
  return problems.filter((one) => one !== null).join('; ') || null
}

async function secretProblem(scope: Scope, wanted: SecretKey): Promise<string | null> {
  const secret = await readObject(scope, 'Secret', wanted.name)
  if (!secret) return `${wanted.field}: the Secret ${wanted.name} is missing in the namespace ${scope.namespace}`
  return whySecretValueIsUnusable(wanted, secretData(secret)[wanted.key] ?? '')
}

async function claimProblem(scope: Scope, name: string): Promise<string | null> {
  const claim = await readObject(scope, 'PersistentVolumeClaim', name)
  return claim
    ? null
    : `spec.backup.volume: the PersistentVolumeClaim ${name} is missing in the namespace ${scope.namespace}`
}
