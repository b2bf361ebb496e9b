/*
 * The StatefulSet controller tries to add a new claim template to the running pods. The API server refuses that, and the controller
 * gives up at that pod: it neither creates nor removes one with a higher ordinal. Until the last old pod is replaced, the operator does it.
 */
import type { JsonObject } from '../../../cluster/text/json.ts'
import { listAt, mapAt, textAt, valueAt } from '../fields.ts'
import { ordinalOf } from '../names.ts'

export interface SetWork {
  /** For each missing member its claims, and then its pod. The controller adopts the pods. */
  readonly create: readonly JsonObject[]
  readonly remove: readonly JsonObject[]
}

/** @param set as the API has it, observed by its controller */
export function workOfStalledSet(set: JsonObject, pods: readonly JsonObject[]): SetWork {
  const name = textAt(set, 'metadata', 'name')
  const volumes = listAt(set, 'spec', 'volumeClaimTemplates').map((one) => textAt(one, 'metadata', 'name'))
  const ordinal = (pod: JsonObject): number => ordinalOf(textAt(pod, 'metadata', 'name'), name)
  const replicas = Number(valueAt(set, 'spec', 'replicas'))
  const stalls = (pod: JsonObject): boolean =>
    ordinal(pod) >= 0 &&
    ordinal(pod) < replicas &&
    !volumes.every((volume) => listAt(pod, 'spec', 'volumes').some((one) => textAt(one, 'name') === volume))
  if (volumes.length < 2 || !pods.some(stalls)) return { create: [], remove: [] }
  const missing = Array.from({ length: replicas }, (_, i) => i).filter((i) => !pods.some((pod) => ordinal(pod) === i))
  return {
    create: missing.flatMap((i) => memberObjects(set, i)),
    remove: pods.filter((pod) => ordinal(pod) >= replicas && textAt(pod, 'metadata', 'deletionTimestamp') === ''),
  }
}

function memberObjects(set: JsonObject, ordinal: number): readonly JsonObject[] {
  const [namespace, name] = [textAt(set, 'metadata', 'namespace'), `${textAt(set, 'metadata', 'name')}-${ordinal}`]
  const template = mapAt(set, 'spec', 'template')
  const claims = listAt(set, 'spec', 'volumeClaimTemplates').map((one) => {
    const volume = textAt(one, 'metadata', 'name')
    return { volume, claimName: `${volume}-${name}`, spec: mapAt(one, 'spec') }
  })
  const labels = {
    ...mapAt(template, 'metadata', 'labels'),
    'controller-revision-hash': textAt(set, 'status', 'updateRevision'),
    'statefulset.kubernetes.io/pod-name': name,
    'apps.kubernetes.io/pod-index': String(ordinal),
  }
  const volumes = [
    ...claims.map(({ volume, claimName }) => ({ name: volume, persistentVolumeClaim: { claimName } })),
    ...listAt(template, 'spec', 'volumes'),
  ]
  return [
    ...claims.map(({ claimName, spec }) => ({
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name: claimName, namespace, labels: mapAt(set, 'spec', 'selector', 'matchLabels') },
      spec,
    })),
    {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { ...mapAt(template, 'metadata'), name, namespace, labels },
      spec: { ...mapAt(template, 'spec'), hostname: name, subdomain: textAt(set, 'spec', 'serviceName'), volumes },
    },
  ]
}
