import { type Json, type JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { type Gateway, messageOf } from '../../kubernetes/gateway.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Holder } from './lock.ts'
import type { ClusterObjectNames } from './object-names.ts'
import { readObject } from './objects.ts'
import type { KubernetesOptions } from './options.ts'

interface Deps {
  readonly gateway: Gateway
  readonly names: ClusterObjectNames
  readonly log: Log
  readonly clock: Pick<Clock, 'wallMs'>
  readonly name: string
  readonly options: KubernetesOptions
}

const Pod = s.lazy(() =>
  s.object({
    metadata: s.orNull(s.object({ creationTimestamp: s.text })),
    spec: s.orNull(s.object({ hostname: s.orAbsent(s.nonEmptyText), nodeName: s.orAbsent(s.nonEmptyText) })),
    status: s.orNull(s.object({ podIP: s.nonEmptyText })),
  }),
)

/** The pod that this agent runs in. It carries the member key, and its address goes behind the leader's Service. */
export class OwnPod {
  /** This is set once `find` has found the pod. */
  holder: Holder | null = null
  readonly #deps: Deps
  #address: JsonObject = {}
  readonly #startedMs: number

  constructor(deps: Deps) {
    this.#deps = deps
    this.#startedMs = deps.clock.wallMs()
  }

  /** @returns why the member cannot work yet, or `null` */
  async find(budget: Budget): Promise<string | null> {
    const { gateway, names, name, options } = this.#deps
    const answer = await gateway.call({ method: 'GET', path: `${names.pods}/${name}` }, budget, 'persist')
    if (answer.kind === 'unreachable') return answer.reason
    const pod = answer.status === 200 ? readObject(answer.document) : null
    if (!pod) {
      const hint = answer.status === 404 ? '. The setting name must be the name of the pod' : ''
      return `the pod ${name} cannot be read: ${answer.status} ${messageOf(answer.document)}${hint}`
    }
    const missing = Object.entries(names.labels).filter(([label, value]) => pod.labels[label] !== value)
    if (missing.length > 0) {
      const list = missing.map(([label, value]) => `${label}=${value}`).join(', ')
      return `the pod ${name} lacks the labels ${list}: other members cannot find it. They belong in the template of its StatefulSet`
    }
    const { metadata, spec, status } = s.readFields(Pod, answer.document)
    const ip = options.podIp ?? status?.podIP ?? null
    if (options.useEndpoints && ip === null) return `the pod ${name} has no address yet`
    this.#address = { ip, ...spec, targetRef: { kind: 'Pod', name, uid: pod.uid, namespace: options.namespace } }
    const fromMs = Date.parse(metadata?.creationTimestamp ?? '')
    const period = Number.isNaN(fromMs) ? {} : { patroniPeriod: { fromMs, toMs: this.#startedMs } }
    this.holder = { name, uid: pod.uid, ...period }
    return null
  }

  /**
   * The addresses behind the primary's Service: this pod, or none. With ConfigMaps a label of the pod decides that instead, and it is written in a
   * request of its own, after the lock.
   */
  subsets(isLeader: boolean): { readonly subsets?: Json } {
    const { useEndpoints, ports } = this.#deps.options
    if (!useEndpoints) return {}
    return { subsets: isLeader ? [{ addresses: [this.#address], ports: ports.map((port) => ({ ...port })) }] : [] }
  }
}
