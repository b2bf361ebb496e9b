import { OBJECT_IDS, type ObjectId } from './objects.ts'
import type { KubernetesOptions, Labels } from './options.ts'

/**
 * With Kubernetes as the DCS, a cluster's keys are annotations of a few ConfigMaps or Endpoints. This class gives the names, API paths
 * and labels of those objects (spec dcs.md 3.7). It is pure.
 */
export class ClusterObjectNames {
  /** The labels of every object that the agent writes. */
  readonly labels: Labels
  readonly #options: KubernetesOptions
  readonly group: number | null
  readonly #base: string

  constructor(options: KubernetesOptions, scope: string, group: number | null) {
    this.#options = options
    this.group = group
    this.#base = `${scope.replaceAll('/', '-')}${group === null ? '' : `-${group}`}`
    this.labels = {
      ...options.labels,
      [options.scopeLabel]: scope,
      ...(group === null ? {} : { [GROUP_LABEL]: String(group) }),
    }
  }

  get selector(): string {
    return Object.entries(this.labels)
      .map(([label, value]) => `${label}=${value}`)
      .join(',')
  }

  get kind(): 'Endpoints' | 'ConfigMap' {
    return this.#options.useEndpoints ? 'Endpoints' : 'ConfigMap'
  }

  /** The path of the collection that has the objects with the keys. */
  get collection(): string {
    return `${this.#namespace}/${this.#options.useEndpoints ? 'endpoints' : 'configmaps'}`
  }

  get pods(): string {
    return `${this.#namespace}/pods`
  }

  nameOf(objectId: ObjectId): string {
    // The leader's Endpoints are those of the Service by which clients find the primary, so one write moves both the lock and the address.
    return objectId === 'leader' && this.#options.useEndpoints ? this.#base : `${this.#base}-${objectId}`
  }

  idOf(name: string): ObjectId | null {
    return OBJECT_IDS.find((objectId) => this.nameOf(objectId) === name) ?? null
  }

  get #namespace(): string {
    return `/api/v1/namespaces/${encodeURIComponent(this.#options.namespace)}`
  }
}

/** Which group of a Citus cluster an object or a pod belongs to. */
const GROUP_LABEL = 'citus-group'

/** The Citus group in the labels; `null` if they name none. */
export function groupOf({ labels }: { readonly labels: Labels }): number | null {
  const label = labels[GROUP_LABEL] ?? ''
  return /^(0|[1-9]\d*)$/.test(label) ? Number(label) : null
}
