import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { type Gateway, messageOf } from '../../kubernetes/gateway.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Holder } from './lock.ts'
import { type KubeObject, readObject } from './objects.ts'
import type { KubernetesOptions } from './options.ts'
import type { ClusterObjectNames } from './places.ts'

interface Deps {
  readonly gateway: Gateway
  readonly places: ClusterObjectNames
  readonly log: Log
  readonly clock: Pick<Clock, 'wallMs'>
  readonly name: string
  readonly options: KubernetesOptions
}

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

  /** @returns the pod, or why the member cannot work yet */
  async find(budget: Budget): Promise<KubeObject | string> {
    const { gateway, places, name, options } = this.#deps
    const answer = await gateway.call({ method: 'GET', path: `${places.pods}/${name}` }, budget, 'persist')
    if (answer.kind === 'unreachable') return answer.reason
    const pod = answer.status === 200 ? readObject(answer.document) : null
    if (!pod) {
      const hint = answer.status === 404 ? '. The setting name must be the name of the pod' : ''
      return `the pod ${name} cannot be read: ${answer.status} ${messageOf(answer.document)}${hint}`
    }
    const missing = Object.entries(places.labels).filter(([label, value]) => pod.labels[label] !== value)
    if (missing.length > 0) {
      const list = missing.map(([label, value]) => `${label}=${value}`).join(', ')
      return `the pod ${name} lacks the labels ${list}: other members cannot find it. They belong in the template of its StatefulSet`
    }
    const { metadata, spec, status } = isObject(answer.document) ? answer.document : {}
    const ip = options.podIp ?? textIn(status, 'podIP')
    if (options.useEndpoints && ip === null) return `the pod ${name} has no address yet`
    const [hostname, nodeName] = [textIn(spec, 'hostname'), textIn(spec, 'nodeName')]
    this.#address = {
      ip,
      ...(hostname === null ? {} : { hostname }),
      ...(nodeName === null ? {} : { nodeName }),
      targetRef: { kind: 'Pod', name, uid: pod.uid, namespace: options.namespace },
    }
    const fromMs = Date.parse(textIn(metadata, 'creationTimestamp') ?? '')
    const before = Number.isNaN(fromMs) ? {} : { before: { fromMs, toMs: this.#startedMs } }
    this.holder = { name, uid: pod.uid, ...before }
    return pod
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

function textIn(section: Json | undefined, key: string): string | null {
  const value = isObject(section) ? section[key] : undefined
  return typeof value === 'string' && value !== '' ? value : null
}
