/**
 * Kubernetes needs most of a minute to notice a node that has lost power, and until then no watched object changes. So the operator probes the
 * nodes of its pods, with one TCP connection for each node and round, however many clusters run there.
 *
 * The operator itself may be the one that is cut off. So a node counts as silent only if it has answered before, and a pooler pod counts as lost
 * only while at least half of the nodes answer, and another pod of the same pooler answers too.
 */
import { connect } from 'node:net'
import { aborted, type Clock, withBudget } from '../ports/clock.ts'
import { isDeleted, isPodReady, nameOf, namespaceOf, type Pod, uidOf } from './core/kubernetes.ts'

export interface ScheduledPod {
  readonly namespace: string
  readonly name: string
  readonly cluster: string
  readonly node: string
  /** The pod's IP address. It is empty if the pod is not ready or is terminating. */
  readonly ip: string
  /** The name of the pod's pooler Deployment, and the pod's UID. It is `null` for a member's pod. */
  readonly pooler: { readonly name: string; readonly uid: string } | null
}

interface Deps {
  readonly clock: Clock
  /** Whether the host of this address answers before the signal aborts. */
  readonly probe: (ip: string, signal: AbortSignal) => Promise<boolean>
  readonly isManaged: (pod: ScheduledPod) => boolean
  /**
   * Called in each round in which a member's node does not answer, for at most `RECENT_ROUNDS`. The first call comes 3 to 6 seconds after the loss.
   * It only causes a reconcile, so that `Writable` does not stay true until the agents have failed over.
   */
  readonly memberIsSilent: (pod: ScheduledPod, isFirstRound: boolean) => void
  /** Called once each time the node of a pooler pod stops answering. */
  readonly poolerIsLost: (pod: ScheduledPod) => void
}

/** Each node is probed this often. One of its pods is tried first, and all of them only if that one does not answer. */
const ROUND_MS = 2000
/** The timeout covers one retransmission, which Linux sends 1 s after a lost SYN. */
const PROBE_MS = 1500
/** A pooler pod counts as lost after its node has been silent for this many rounds. */
const POOLER_LOST_ROUNDS = 2
/** A silent member is reported for this many rounds. By then Kubernetes has marked the pods of a lost node, so a longer silence has another cause. */
const RECENT_ROUNDS = 30
/** The probes connect to the agent's port. Nothing listens there in a pooler pod, so the kernel answers with a refusal, however busy PgBouncer is. */
const PORT = 8008

export class SilentNodes {
  readonly #deps: Deps
  readonly #pods = new Map<string, ScheduledPod>()
  /** For how many rounds each node has been silent. One that has never answered has no entry. */
  readonly #silentRounds = new Map<string, number>()

  constructor(deps: Deps) {
    this.#deps = deps
  }

  get pods(): Iterable<ScheduledPod> {
    return this.#pods.values()
  }

  onPodEvent(pod: ScheduledPod, isGone: boolean): void {
    const key = `${pod.namespace}/${pod.name}`
    if (isGone) this.#pods.delete(key)
    else this.#pods.set(key, pod)
  }

  /**
   * The controller calls this before it lists again, because a pod may have been deleted between two watches.
   * @param namespace an empty name means all namespaces
   */
  forgetPods(namespace: string, kind: 'members' | 'poolers'): void {
    for (const [key, pod] of this.#pods) {
      if ((namespace === '' || pod.namespace === namespace) && (pod.pooler ? 'poolers' : 'members') === kind)
        this.#pods.delete(key)
    }
  }

  forgetNode(name: string): void {
    this.#silentRounds.delete(name)
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) await Promise.all([this.#probeAllNodes(signal), this.#deps.clock.sleep(ROUND_MS, signal)])
  }

  async #probeAllNodes(signal: AbortSignal): Promise<void> {
    const { isManaged, memberIsSilent } = this.#deps
    const ready = [...this.pods].filter((pod) => pod.ip !== '' && pod.node !== '' && isManaged(pod))
    const byNode = new Map<string, ScheduledPod[]>()
    for (const pod of ready) {
      const here = byNode.get(pod.node) ?? []
      byNode.set(pod.node, here)
      // Members are probed first, because any NetworkPolicy has to let the operator reach them.
      if (pod.pooler) here.push(pod)
      else here.unshift(pod)
    }
    const silent = new Set<string>()
    await Promise.all(
      [...byNode].map(async ([node, pods]) => {
        const rounds = this.#silentRounds.get(node)
        if ((await this.#anyAnswers(pods.slice(0, 1), signal)) || (await this.#anyAnswers(pods, signal)))
          this.#silentRounds.set(node, 0)
        else if (rounds !== undefined && !signal.aborted) {
          this.#silentRounds.set(node, rounds + 1)
          silent.add(node)
          for (const pod of pods) if (!pod.pooler && rounds < RECENT_ROUNDS) memberIsSilent(pod, rounds === 0)
        }
      }),
    )
    const answering = [...byNode.keys()].filter((node) => this.#silentRounds.get(node) === 0)
    // If most nodes are silent, the operator itself is probably cut off.
    if (signal.aborted || silent.size > answering.length) return
    const lost = ready.filter(({ pooler, node }) => pooler && this.#silentRounds.get(node) === POOLER_LOST_ROUNDS)
    await Promise.all(lost.map((pod) => this.#reportLostPooler(pod, ready, signal)))
  }

  /** Reports a pooler pod as lost, provided that another pod of the same pooler answers. */
  async #reportLostPooler(pod: ScheduledPod, ready: readonly ScheduledPod[], signal: AbortSignal): Promise<void> {
    const others = ready.filter(
      ({ namespace, pooler, node }) =>
        namespace === pod.namespace && pooler?.name === pod.pooler?.name && this.#silentRounds.get(node) === 0,
    )
    if (await this.#anyAnswers(others, signal)) this.#deps.poolerIsLost(pod)
  }

  /** Tells whether any of the pods answers. Each probe has its own signal, since a node can have hundreds of pods. */
  async #anyAnswers(pods: readonly ScheduledPod[], signal: AbortSignal): Promise<boolean> {
    const { clock, probe } = this.#deps
    if (signal.aborted) return false
    const probes = pods.map(({ ip }) =>
      withBudget(clock, PROBE_MS, new AbortController().signal, async (budget) => {
        if (await probe(ip, budget.signal)) return true
        // A probe fails at once if the route is missing. A node's silence is measured in rounds, so such a round still waits for the whole timeout.
        await aborted(budget.signal)
        return false
      }),
    )
    return (await Promise.all(probes)).includes(true)
  }
}

/** @param pooler the name of the pod's Deployment, or `null` for a member */
export function scheduledPodOf(pod: Pod, cluster: string, pooler: string | null): ScheduledPod {
  return {
    namespace: namespaceOf(pod),
    name: nameOf(pod),
    cluster,
    node: pod.spec?.nodeName ?? '',
    ip: isPodReady(pod) && !isDeleted(pod) ? (pod.status?.podIP ?? '') : '',
    pooler: pooler === null ? null : { name: pooler, uid: uidOf(pod) },
  }
}

/**
 * Whether the host answers a TCP connection attempt. A refused connection also shows that the host is up. A sidecar proxy in the operator's pod
 * accepts every connection, so with one no node is ever silent.
 */
export function probeHost(host: string, signal: AbortSignal, port = PORT): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, signal })
    socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'ECONNREFUSED'))
    socket.on('connect', () => {
      socket.destroy()
      resolve(true)
    })
  })
}
