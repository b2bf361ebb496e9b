/**
 * Checks the objects that a new pod template refers to, before a running pod is replaced. Kubernetes admits a pod whose Secret, ConfigMap or volume
 * claim is missing, and then never starts it.
 */
import type { Json, JsonObject } from '../../../cluster/text/json.ts'
import { listAt, mapAt, textAt, valueAt } from '../fields.ts'
import { containersOf } from './quota.ts'

export interface RequiredObject {
  readonly kind: 'Secret' | 'ConfigMap' | 'PersistentVolumeClaim'
  readonly name: string
  readonly keys: readonly string[]
}

/** Lists each object without which a pod of this template cannot start. */
export function requiredObjectsOf(template: JsonObject): readonly RequiredObject[] {
  const containers = containersOf(template)
  const volumes = listAt(template, 'spec', 'volumes')
  const holders = [
    ...containers.flatMap((one) => listAt(one, 'env')).map((one) => mapAt(one, 'valueFrom')),
    ...containers.flatMap((one) => listAt(one, 'envFrom')),
    ...volumes,
    ...volumes.flatMap((one) => listAt(one, 'projected', 'sources')),
  ]
  const needs = new Map<string, RequiredObject>()
  for (const holder of holders)
    for (const [field, kind] of FIELDS) {
      const source = valueAt(holder, field)
      const name = textAt(source, 'name') || textAt(source, 'secretName') || textAt(source, 'claimName')
      if (name === '' || valueAt(source, 'optional') === true) continue
      const keys = [...(needs.get(`${kind} ${name}`)?.keys ?? []), ...keysOf(source)]
      needs.set(`${kind} ${name}`, { kind, name, keys })
    }
  return [...needs.values()]
}

const FIELDS = [
  ['secretKeyRef', 'Secret'],
  ['secretRef', 'Secret'],
  ['secret', 'Secret'],
  ['configMapKeyRef', 'ConfigMap'],
  ['configMapRef', 'ConfigMap'],
  ['configMap', 'ConfigMap'],
  ['persistentVolumeClaim', 'PersistentVolumeClaim'],
] as const

function keysOf(source: Json | undefined): readonly string[] {
  return [source, ...listAt(source, 'items')].map((one) => textAt(one, 'key')).filter(Boolean)
}

const SECRETS_STORE = 'secrets-store.csi.k8s.io'

/**
 * Tells whether the missing object may appear once a pod of this template starts. The Secrets Store CSI driver creates a Secret only when a pod
 * mounts its volume, and labels it. An existing Secret without that label is not the driver's, so the driver will not add a key to it.
 * @param object the needed object, or `null` if it does not exist
 */
export function mayComeWithPod(template: JsonObject, { kind }: RequiredObject, object: JsonObject | null): boolean {
  const hasDriver = listAt(template, 'spec', 'volumes').some((one) => textAt(one, 'csi', 'driver') === SECRETS_STORE)
  const isOfDriver = object === null || textAt(object, 'metadata', 'labels', `${SECRETS_STORE}/managed`) === 'true'
  return kind === 'Secret' && hasDriver && isOfDriver
}

/** @param object the needed object, or `null` if it does not exist */
export function whyUnmet({ kind, name, keys }: RequiredObject, object: JsonObject | null): string | null {
  if (object === null) return `${kind} "${name}" not found`
  const present = { ...mapAt(object, 'data'), ...mapAt(object, 'binaryData') }
  const key = keys.find((one) => !Object.hasOwn(present, one))
  return key === undefined ? null : `${kind} "${name}" has no key ${key}`
}
