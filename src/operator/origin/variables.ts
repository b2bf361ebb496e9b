/**
 * Reads and writes objects, Secrets and ConfigMaps in one namespace, for callers that treat any failure of the API server as an exception. From those
 * it also computes a pod's environment as the kubelet would, because the variables say where the cluster's backups are.
 */
import type { Budget } from '../../ports/clock.ts'
import type { KubernetesApi } from '../api.ts'
import { mapValues, plainText } from '../core/kinds/field.ts'
import type { EnvVar, Metadata, PodTemplate, Texts } from '../core/kinds/parts.ts'
import { dataOf, type Kind, type Kinds, objectOf, referenceTo } from '../core/kubernetes.ts'
import { repositoryVariablesOf } from '../core/origin/repository.ts'

export interface Scope {
  readonly api: KubernetesApi
  readonly namespace: string
  readonly budget: Budget
}

/**
 * @returns `null` if the object does not exist
 * @throws if the API server refuses or does not answer
 */
export async function readObject<K extends Kind>(scope: Scope, kind: K, name: string): Promise<Kinds[K] | null> {
  const found = await scope.api.get(referenceTo(kind, scope, name), scope.budget)
  if ('reason' in found) throw new Error(found.failure)
  return found.object
}

/**
 * Reads the data of a Secret or ConfigMap, which are empty if it does not exist.
 * @throws as `readObject`
 */
export async function readData(scope: Scope, kind: 'Secret' | 'ConfigMap', name: string): Promise<Texts> {
  // The name is empty if an `envFrom` entry refers to the other kind of object.
  return dataOf(kind, name === '' ? null : await readObject(scope, kind, name))
}

/**
 * Applies a Secret with these data.
 * @throws if it is not written
 */
export async function writeSecret(
  { api, namespace, budget }: Scope,
  metadata: Metadata,
  variables: Texts,
): Promise<void> {
  const data = mapValues(variables, (value) => Buffer.from(value).toString('base64'))
  const outcome = await api.apply(objectOf('Secret', { metadata: { ...metadata, namespace }, data }), budget)
  if (outcome.kind === 'absent') throw new Error(`Secret ${metadata.name}: the namespace is gone`)
  if (outcome.kind !== 'done') throw new Error(outcome.failure)
}

/**
 * Returns those variables of a pod's environment that locate its backup repository or give access to it.
 * @param pod a pod or a pod template
 * @throws as `readObject`
 */
export async function readRepositoryVariables(scope: Scope, pod: PodTemplate | undefined): Promise<Texts> {
  return repositoryVariablesOf(await readEnvironment(scope, pod))
}

/**
 * Computes the environment that a kubelet gives to a pod's first container, without the entries of `env` that begin with `PGPASSWORD_`. Of the
 * references to the pod's own fields, only that to its namespace is resolved.
 * @throws as `readObject`
 */
export async function readEnvironment(scope: Scope, pod: PodTemplate | undefined): Promise<Texts> {
  const [container] = pod?.spec?.containers ?? []
  const values = new Map<string, string>()
  for (const source of container?.envFrom ?? []) {
    const data = {
      ...(await readData(scope, 'ConfigMap', source.configMapRef?.name ?? '')),
      ...(await readData(scope, 'Secret', source.secretRef?.name ?? '')),
    }
    for (const [name, value] of Object.entries(data)) values.set((source.prefix ?? '') + name, value)
  }
  for (const entry of container?.env ?? []) {
    const { name } = entry
    const value = name.startsWith('PGPASSWORD_') ? undefined : await readValue(scope, entry, values)
    if (value !== undefined) values.set(name, value)
  }
  return Object.fromEntries(values)
}

/** Expansion is limited, because variables that refer to each other could grow exponentially. */
const VALUE_MAX = 16 * 1024

/** Resolves one `env` entry: a reference to a Secret or ConfigMap, or a text in which `$(NAME)` stands for an earlier variable. */
async function readValue(
  scope: Scope,
  entry: EnvVar,
  earlier: ReadonlyMap<string, string>,
): Promise<string | undefined> {
  const { secretKeyRef, configMapKeyRef, fieldRef } = entry.valueFrom ?? {}
  const key = secretKeyRef ?? configMapKeyRef
  if (key) return (await readData(scope, secretKeyRef ? 'Secret' : 'ConfigMap', key.name ?? ''))[key.key ?? '']
  if (fieldRef) return fieldRef.fieldPath === 'metadata.namespace' ? scope.namespace : undefined
  let room = VALUE_MAX
  return plainText(entry.value ?? '').replace(/\$\$|\$\((\w+)\)/g, (written, name?: string) => {
    const value = name === undefined ? '$' : (earlier.get(name) ?? written)
    room -= value.length
    return room < 0 ? written : value
  })
}
