import { join } from 'node:path'
import type { Kubernetes } from '../kubernetes.ts'
import type { Network } from '../network.ts'
import { command } from '../shell.ts'
import { sleep } from '../wait.ts'
import { follow } from './follow.ts'
import { serveLogs } from './log-server.ts'
import type { Metadata, PodObject } from './objects.ts'
import { pathOf } from './objects.ts'
import { Pod, type PodSurroundings } from './pod.ts'
import { type Endpoints, writeServiceNames } from './service-names.ts'
import { SIZED_CLASS, SizedVolumes } from './sized-volumes.ts'

const LOOK_EVERY_MS = 100
const HEARTBEAT_EVERY_MS = 3000
const CAPACITY = { cpu: '8', memory: '32Gi', pods: '100' }

interface Node {
  readonly name: string
  readonly pods: Map<string, Pod>
  /** The node runs and is connected. */
  isUp: boolean
  isCordoned: boolean
  upSince: string
}

interface Claim {
  readonly metadata: Metadata
  readonly spec: {
    readonly accessModes: readonly string[]
    readonly storageClassName?: string
    readonly resources: { readonly requests: { readonly storage: string } }
  }
  readonly status: { readonly phase?: string; readonly capacity?: { readonly storage: string } }
}

/**
 * Simulates Kubernetes nodes, all on this machine. It binds pods to nodes and PersistentVolumeClaims to folders, and does for each pod what a kubelet
 * does.
 */
export class Nodes {
  readonly #api: Kubernetes
  readonly #network: Network
  readonly #surroundings: PodSurroundings
  readonly #nodes: readonly Node[]
  readonly #closing = new AbortController()
  readonly #lives = new Set<Promise<void>>()
  readonly #sized = new SizedVolumes()
  #work: Promise<unknown> = Promise.resolve()
  #nextHost = 0
  #isBinding = true

  constructor(names: readonly string[], network: Network, surroundings: PodSurroundings) {
    this.#api = surroundings.api
    this.#network = network
    this.#surroundings = surroundings
    this.#nodes = names.map((name) => ({
      name,
      pods: new Map(),
      isUp: true,
      isCordoned: false,
      upSince: new Date().toISOString(),
    }))
  }

  async start(): Promise<void> {
    const { folder, nodeAddress } = this.#surroundings
    const status = await serveLogs(folder, nodeAddress, this.#closing.signal)
    writeServiceNames([], folder)
    for (const { name } of this.#nodes) {
      const metadata = { name, labels: { 'kubernetes.io/hostname': name } }
      await this.#api.call('POST', '/api/v1/nodes', { metadata, status })
    }
    const { signal } = this.#closing
    const pods = await follow<PodObject>(this.#api, '/api/v1/pods', signal)
    const claims = await follow<Claim>(this.#api, '/api/v1/persistentvolumeclaims', signal)
    const endpoints = await follow<Endpoints>(this.#api, '/api/v1/endpoints', signal)
    this.#work = Promise.all([
      ...[pods, claims, endpoints].map(({ ended }) => ended),
      this.#repeat(HEARTBEAT_EVERY_MS, () => this.#beat()),
      this.#repeat(LOOK_EVERY_MS, () => this.#look(pods.items(), claims.items())),
      this.#repeat(LOOK_EVERY_MS, async () => writeServiceNames(endpoints.items(), folder)),
    ])
  }

  /** From now on a real scheduler chooses the nodes. */
  stopBinding(): void {
    this.#isBinding = false
  }

  /** Returns the running pod of this name, or `null`. @param name may begin with `NAMESPACE/` if it is ambiguous */
  pod(name: string): Pod | null {
    const all = this.#nodes.flatMap(({ pods }) => [...pods.values()])
    return all.find((pod) => [pod.name, `${pod.namespace}/${pod.name}`].includes(name)) ?? null
  }

  /** Cuts off the node of a pod, including its kubelet. Its containers keep running. @returns a function that heals it */
  async cutOff(pod: Pod): Promise<() => Promise<void>> {
    const node = this.#nodes.find(({ pods }) => [...pods.values()].includes(pod))
    if (!node) throw new Error(`${pod.name} runs on no node`)
    const links = [...node.pods.values()].map(({ host }) => `${host.namespace}`)
    const turn = async (way: 'up' | 'down'): Promise<void> => {
      node.isUp = way === 'up'
      node.upSince = new Date().toISOString()
      for (const link of links) await command(['ip', 'link', 'set', link, way])
    }
    await turn('down')
    return () => turn('up')
  }

  /** Stops only the kubelet of a node. Its pods keep running and stay connected. @returns a function that restarts it */
  stopKubelet(name: string): () => void {
    const node = this.#nodes.find((one) => one.name === name)
    if (!node) throw new Error(`there is no node ${name}`)
    const turn = (isUp: boolean): void => {
      node.isUp = isUp
      node.upSince = new Date().toISOString()
      for (const pod of node.pods.values()) pod.isUnreported = !isUp
    }
    turn(false)
    return () => turn(true)
  }

  /** Ends all pods at once, as when the machines lose power. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#work
    await Promise.all(this.#lives)
    await this.#sized.close()
  }

  async #repeat(everyMs: number, work: () => Promise<void>): Promise<void> {
    while (!this.#closing.signal.aborted) {
      await work().catch((error: unknown) => process.stderr.write(`nodes: ${String(error)}\n`))
      await sleep(everyMs, undefined, { signal: this.#closing.signal }).catch(() => {})
    }
  }

  async #beat(): Promise<void> {
    for (const node of this.#nodes.filter(({ isUp }) => isUp)) {
      const now = new Date().toISOString()
      const ready = {
        type: 'Ready',
        status: 'True',
        reason: 'KubeletReady',
        lastHeartbeatTime: now,
        lastTransitionTime: node.upSince,
      }
      const status = { conditions: [ready], capacity: CAPACITY, allocatable: CAPACITY }
      const answer = await this.#api.ask('PATCH', `/api/v1/nodes/${node.name}/status`, { status })
      const { spec } = (answer?.json ?? {}) as { spec?: { unschedulable?: boolean } }
      node.isCordoned = spec?.unschedulable === true
    }
  }

  async #look(items: readonly PodObject[] | null, claims: readonly Claim[] | null): Promise<void> {
    if (items === null || claims === null) return
    const names = items.flatMap(({ spec }) => spec.nodeName ?? [])
    for (const object of items) {
      if (object.spec.nodeName !== undefined) await this.#tell(object)
      else if (this.#isBinding && !object.metadata.deletionTimestamp) names.push(...(await this.#bind(object, names)))
    }
    const there = new Set(items.map(({ metadata }) => metadata.uid))
    for (const { pods, isUp } of this.#nodes) {
      for (const [uid, pod] of pods) if (isUp && !there.has(uid)) pod.update(null)
    }
    for (const claim of claims) await this.#provide(claim)
  }

  /**
   * Binds a pod to the node with the fewest pods.
   * @param names the node of each bound pod
   * @returns the chosen node, if there is one
   */
  async #bind({ metadata }: PodObject, names: readonly string[]): Promise<readonly string[]> {
    // The nodes are read again first, because a drain evicts a pod right after it has cordoned the node, and the new pod must not be bound there.
    await this.#beat()
    const podsOn = ({ name }: Node): number => names.filter((one) => one === name).length
    const [node] = this.#nodes
      .filter(({ isUp, isCordoned }) => isUp && !isCordoned)
      .sort((one, other) => podsOn(one) - podsOn(other))
    if (!node) return []
    const binding = { metadata: { name: metadata.name }, target: { kind: 'Node', name: node.name } }
    await this.#api.ask('POST', `${pathOf('pods', metadata)}/binding`, binding)
    return [node.name]
  }

  async #tell(object: PodObject): Promise<void> {
    const { uid } = object.metadata
    const node = this.#nodes.find(({ name }) => name === object.spec.nodeName)
    if (!node?.isUp) return
    const known = node.pods.get(uid)
    if (known) return known.update(object)
    this.#nextHost += 1
    const host = `p${this.#nextHost}`
    const pod = new Pod(object, await this.#network.addHost(host), this.#surroundings)
    node.pods.set(uid, pod)
    const life = pod.live(this.#closing.signal).then(async () => {
      await this.#network.removeHost(host)
      node.pods.delete(uid)
      this.#lives.delete(life)
    })
    this.#lives.add(life)
  }

  async #provide({ metadata, spec, status }: Claim): Promise<void> {
    const { storage } = spec.resources.requests
    if (status.phase === 'Bound' && status.capacity?.storage === storage) return
    const folder = join(this.#surroundings.folder, 'claims', `${metadata.namespace}.${metadata.name}.${metadata.uid}`)
    if (spec.storageClassName?.startsWith(SIZED_CLASS)) await this.#sized.provide(folder, storage)
    const bound = { phase: 'Bound', accessModes: spec.accessModes, capacity: spec.resources.requests }
    await this.#api.ask('PATCH', `${pathOf('persistentvolumeclaims', metadata)}/status`, { status: bound })
  }
}
