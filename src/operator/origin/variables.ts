/**
 * Reads and writes objects, Secrets and ConfigMaps in one namespace, for callers that treat any failure of the API server as an exception. From those
 * it also computes a pod's environment as the kubelet would, because the variables say where the cluster's backups are.
 */
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import type { Budget } from '../../ports/clock.ts'
import type { KubernetesApi } from '../api.ts'
import { listAt, mapAt, textAt } from '../core/fields.ts'
import { placeOf, type Variables } from '../core/origin/place.ts'

export interface Scope {
  readonly api: KubernetesApi
  readonly namespace: string
  readonly budget: Budget
}

/**
 * @returns `null` if the object does not exist
 * @throws if the API server refuses or does not answer
 */
export async function readObject(
  { api, namespace, budget }: Scope,
  kind: { readonly apiVersion: string; readonly kind: string },
  name: string,
): Promise<JsonObject | null> {
  const found = await api.get({ ...kind, namespace, name }, budget)
  if (found.kind === 'refused' || found.kind === 'unknown') throw new Error(`${kind.kind} ${name}: ${found.reason}`)
  return found.kind === 'done' ? found.object : null
}

/**
 * Reads the data of a Secret or ConfigMap, which are empty if it does not exist.
 * @throws as `readObject`
 */
export async function readData(scope: Scope, kind: 'Secret' | 'ConfigMap', name: string): Promise<Variables> {
  // The name is empty if an `envFrom` entry refers to the other kind of object.
  const data = name === '' ? {} : mapAt(await readObject(scope, { apiVersion: 'v1', kind }, name), 'data')
  const encoding = kind === 'Secret' ? 'base64' : 'utf8'
  return Object.fromEntries(Object.keys(data).map((key) => [key, Buffer.from(textAt(data, key), encoding).toString()]))
}

/**
 * Applies a Secret with these data.
 * @throws if it is not written
 */
export async function writeSecret(
  { api, namespace, budget }: Scope,
  metadata: JsonObject,
  variables: Variables,
): Promise<void> {
  const data = Object.fromEntries(
    Object.entries(variables).map(([name, value]) => [name, Buffer.from(value).toString('base64')]),
  )
  const outcome = await api.apply(
    { apiVersion: 'v1', kind: 'Secret', metadata: { ...metadata, namespace }, data },
    budget,
  )
  if (outcome.kind !== 'done')
    throw new Error(
      `Secret ${textAt(metadata, 'name')}: ${outcome.kind === 'absent' ? 'the namespace is gone' : outcome.reason}`,
    )
}

/**
 * Returns those variables of a pod's environment that locate its backup repository or give access to it.
 * @param pod a pod or a pod template
 * @throws as `readObject`
 */
export async function readRepositoryVariables(scope: Scope, pod: Json): Promise<Variables> {
  return placeOf(await readEnvironment(scope, pod))
}

/**
 * Computes the environment that a kubelet gives to a pod's first container, without the entries of `env` that begin with `PGPASSWORD_`. Of the
 * references to the pod's own fields, only that to its namespace is resolved.
 * @throws as `readObject`
 */
export async function readEnvironment(scope: Scope, pod: Json): Promise<Variables> {
  const [container] = listAt(pod, 'spec', 'containers')
  const values = new Map<string, string>()
  for (const source of listAt(container, 'envFrom')) {
    const data = {
      ...(await readData(scope, 'ConfigMap', textAt(source, 'configMapRef', 'name'))),
      ...(await readData(scope, 'Secret', textAt(source, 'secretRef', 'name'))),
    }
    for (const [name, value] of Object.entries(data)) values.set(textAt(source, 'prefix') + name, value)
  }
  for (const entry of listAt(container, 'env')) {
    const name = textAt(entry, 'name')
    const value = name.startsWith('PGPASSWORD_') ? undefined : await readValue(scope, entry, values)
    if (value !== undefined) values.set(name, value)
  }
  return Object.fromEntries(values)
}

/** Expansion is limited, because variables that refer to each other could grow exponentially. */
const VALUE_MAX = 16 * 1024

/** Resolves one `env` entry: a reference to a Secret or ConfigMap, or a text in which `$(NAME)` stands for an earlier variable. */
async function readValue(scope: Scope, entry: Json, earlier: ReadonlyMap<string, string>): Promise<string | undefined> {
  const { secretKeyRef, configMapKeyRef, fieldRef } = mapAt(entry, 'valueFrom')
  const key = secretKeyRef ?? configMapKeyRef
  if (key)
    return (await readData(scope, secretKeyRef ? 'Secret' : 'ConfigMap', textAt(key, 'name')))[textAt(key, 'key')]
  if (fieldRef) return textAt(fieldRef, 'fieldPath') === 'metadata.namespace' ? scope.namespace : undefined
  let room = VALUE_MAX
  return textAt(entry, 'value').replace(/\$\$|\$\((\w+)\)/g, (written, name?: string) => {
    const value = name === undefined ? '$' : (earlier.get(name) ?? written)
    room -= value.length
    return room < 0 ? written : value
  })
}
