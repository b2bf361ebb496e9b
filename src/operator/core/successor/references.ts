/**
 * Checks the objects that a new pod template refers to, before a running pod is replaced. Kubernetes admits a pod whose Secret, ConfigMap or volume
 * claim is missing, and then never starts it.
 */

import type { PodTemplate } from '../kinds/parts.ts'
import { type AnyObject, containersOf, type Kinds, labelOf } from '../kubernetes.ts'

export interface RequiredObject {
  readonly kind: 'Secret' | 'ConfigMap' | 'PersistentVolumeClaim'
  readonly name: string
  readonly keys: readonly string[]
}

/** Lists each object without which a pod of this template cannot start. */
export function requiredObjectsOf(template: PodTemplate): readonly RequiredObject[] {
  const needs = new Map<string, RequiredObject>()
  const need = (kind: RequiredObject['kind'], source: Source | undefined): void => {
    const name = source?.name || source?.secretName || source?.claimName
    if (!source || !name || source.optional) return
    const keys = [source, ...(source.items ?? [])].flatMap(({ key }) => key || [])
    needs.set(`${kind} ${name}`, { kind, name, keys: [...(needs.get(`${kind} ${name}`)?.keys ?? []), ...keys] })
  }
  const containers = containersOf(template)
  for (const { valueFrom } of containers.flatMap(({ env }) => env ?? [])) {
    need('Secret', valueFrom?.secretKeyRef)
    need('ConfigMap', valueFrom?.configMapKeyRef)
  }
  for (const { secretRef, configMapRef } of containers.flatMap(({ envFrom }) => envFrom ?? [])) {
    need('Secret', secretRef)
    need('ConfigMap', configMapRef)
  }
  const volumes = template.spec?.volumes ?? []
  const projections = volumes.flatMap(({ projected }) => projected?.sources ?? []).filter(Boolean)
  for (const volume of [...volumes, ...projections]) {
    need('Secret', volume.secret)
    need('ConfigMap', volume.configMap)
    if ('name' in volume) need('PersistentVolumeClaim', volume.persistentVolumeClaim)
  }
  return [...needs.values()]
}

type Source = Partial<Record<'name' | 'secretName' | 'claimName' | 'key', string>> & {
  readonly optional?: boolean
  readonly items?: readonly { readonly key: string }[]
}

const SECRETS_STORE = 'secrets-store.csi.k8s.io'

/**
 * Tells whether the missing object may appear once a pod of this template starts. The Secrets Store CSI driver creates a Secret only when a pod
 * mounts its volume, and labels it. An existing Secret without that label is not the driver's, so the driver will not add a key to it.
 * @param object the needed object, or `null` if it does not exist
 */
export function mayComeWithPod(template: PodTemplate, { kind }: RequiredObject, object: AnyObject | null): boolean {
  const hasDriver = (template.spec?.volumes ?? []).some((one) => one.csi?.driver === SECRETS_STORE)
  const isOfDriver = object === null || labelOf(object, `${SECRETS_STORE}/managed`) === 'true'
  return kind === 'Secret' && hasDriver && isOfDriver
}

/** @param object the needed object, or `null` if it does not exist */
export function whyUnmet(
  { kind, name, keys }: RequiredObject,
  object: Pick<Kinds['ConfigMap'], 'metadata' | 'data' | 'binaryData'> | null,
): string | null {
  if (object === null) return `${kind} "${name}" not found`
  const present = { ...object.data, ...object.binaryData }
  const key = keys.find((one) => !Object.hasOwn(present, one))
  return key === undefined ? null : `${kind} "${name}" has no key ${key}`
}
