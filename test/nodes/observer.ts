// Polls the API server for the cluster's objects in one place, so that waits need no requests of their own.
import { sleep } from '../harness/wait.ts'
import type { Claim } from './account.ts'
import type { ControlPlane } from './control-plane.ts'
import { OPERATOR } from './lab.ts'
import { type Endpoints, holds, type Lease, type Pod, type Postgresql, type Resource } from './objects.ts'

export const CLUSTER = 'orders'
const EVERY_MS = 500

export interface View {
  /** When the poll began. */
  readonly at: number
  readonly cluster: Postgresql | undefined
  readonly pods: readonly Pod[]
  readonly nodes: readonly Resource[]
  readonly endpoints: readonly Endpoints[]
  /** The pod that holds the operator's Lease, unless that has expired. */
  readonly operator: Pod | undefined
}

export class Observer {
  readonly claims: Claim[] = []
  readonly #plane: ControlPlane
  #view: View | Error = new Error('the API server has not answered yet')

  constructor(plane: ControlPlane) {
    this.#plane = plane
    void this.#run()
  }

  /** @throws while the API server does not answer */
  get view(): View {
    if (this.#view instanceof Error) throw this.#view
    return this.#view
  }

  async #run(): Promise<never> {
    for (;;) {
      const view = await this.#poll().catch((error: unknown) => new Error(`the API server: ${String(error)}`))
      const isWritable = !(view instanceof Error) && view.operator !== undefined && holds(view.cluster, 'Writable')
      this.claims.push({ at: performance.now(), isWritable })
      this.#view = view
      await sleep(EVERY_MS, undefined, { ref: false })
    }
  }

  async #poll(): Promise<View> {
    const at = performance.now()
    const [[cluster], pods, nodes, endpoints, operators, leases] = await Promise.all([
      this.#plane.list<Postgresql>('/apis/acid.zalan.do/v1/namespaces/default/postgresqls'),
      this.#plane.list<Pod>('/api/v1/namespaces/default/pods'),
      this.#plane.list<Resource>('/api/v1/nodes'),
      this.#plane.list<Endpoints>('/api/v1/namespaces/default/endpoints'),
      this.#plane.list<Pod>(`/api/v1/namespaces/${OPERATOR}/pods`),
      this.#plane.list<Lease>(`/apis/coordination.k8s.io/v1/namespaces/${OPERATOR}/leases`),
    ])
    const { holderIdentity, renewTime = '', leaseDurationSeconds = 0 } = leases[0]?.spec ?? {}
    const isHeld = Date.now() < Date.parse(renewTime) + leaseDurationSeconds * 1000
    const operator = operators.find(({ metadata }) => isHeld && metadata.name === holderIdentity)
    return { at, cluster, pods, nodes, endpoints, operator }
  }
}
