import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Host } from '../host.ts'
import type { Kubernetes } from '../kubernetes.ts'
import { sleep } from '../wait.ts'
import { Container, type Image } from './container.ts'
import { type ContainerSpec, type PodObject, pathOf } from './objects.ts'
import { probe } from './probe.ts'
import { expanded, References } from './references.ts'
import { withServiceNames } from './service-names.ts'

export interface PodSurroundings {
  readonly api: Kubernetes
  /** The machine's own address, as pods see it. */
  readonly nodeAddress: string
  /** Returns the image with this name. */
  readonly images: (name: string) => Image
  /** Where pods, volumes and logs are. */
  readonly folder: string
  /** The variables by which every container finds the API. */
  readonly env: Readonly<Record<string, string>>
}

interface Running {
  readonly container: Container
  readonly since: string
  readonly restarts: number
  isReady: boolean
  /** When each probe is next asked, and how often in a row it has failed. */
  readonly probes: Map<string, { nextAt: number; failures: number }>
  endedAt: number | null
}

const LOOK_EVERY_MS = 100
/** Volumes are refreshed at this interval. A real kubelet takes up to a minute. */
const REFRESH_EVERY_MS = 5000
const LONGEST_PAUSE_MS = 10_000
/** The current time in the format of the API. */
const moment = (): string => new Date().toISOString().replace(/\.\d+Z$/, 'Z')

/** No node can pull this image. */
export const UNPULLABLE = 'registry.example/unpullable'

/** A user ID that no image has in its passwd file. */
export const ASSIGNED_USER = 1_000_680_000

/** Imitates OpenShift for a pod that names no user: it gets an ID from the namespace's range, also for volumes, and group 0. */
function withAssignedUser(pod: PodObject): PodObject {
  const { securityContext: given } = pod.spec
  if (!given?.runAsNonRoot || given.runAsUser !== undefined) return pod
  const securityContext = { runAsUser: ASSIGNED_USER, runAsGroup: 0, fsGroup: ASSIGNED_USER, ...given }
  return { ...pod, spec: { ...pod.spec, securityContext } }
}

/** Does what a kubelet does for one pod, from its binding to a node until it is gone. */
export class Pod {
  readonly host: Host
  /** The pod's kubelet is dead, so the pod keeps running but its status is not reported. */
  isUnreported = false
  readonly #object: PodObject
  readonly #with: PodSurroundings
  readonly #references: References
  readonly #running = new Map<string, Running>()
  readonly #startedAt = moment()
  #latest: PodObject
  #volumes: Readonly<Record<string, string>> | null = null
  #refreshedAt = 0
  #reported = ''
  #reportedAt = 0
  #isForsaken = false
  /** For each container, the reason why its environment cannot be built. */
  readonly #configErrors = new Map<string, string>()

  constructor(object: PodObject, host: Host, surroundings: PodSurroundings) {
    this.#object = withAssignedUser(object)
    this.#latest = object
    this.#with = surroundings
    this.host = host
    this.#references = new References(surroundings.api, this.#object, {
      pod: host.address,
      node: surroundings.nodeAddress,
    })
    mkdirSync(join(surroundings.folder, 'logs'), { recursive: true })
  }

  get namespace(): string {
    return this.#object.metadata.namespace ?? 'default'
  }

  get name(): string {
    return this.#object.metadata.name
  }

  /** @param object the pod as the API has it now, or `null` if it was deleted by force and is simply gone */
  update(object: PodObject | null): void {
    if (object) this.#latest = object
    else this.#isForsaken = true
  }

  container(name?: string): Container | null {
    const [first] = this.#object.spec.containers
    return this.#running.get(name ?? first?.name ?? '')?.container ?? null
  }

  /** Runs the pod until it is gone. @param closing aborts when the node goes down with everything on it */
  async live(closing: AbortSignal): Promise<void> {
    while (!this.#isForsaken && !this.#latest.metadata.deletionTimestamp && !closing.aborted) {
      try {
        await this.#refresh()
        for (const spec of this.#object.spec.containers) await this.#tend(spec)
        await this.#report()
      } catch (error) {
        // An object that the pod refers to may not exist yet, or the API is down.
        this.#note(error instanceof Error ? error.message : String(error))
        await sleep(1000)
      }
      await sleep(LOOK_EVERY_MS)
    }
    const { deletionGracePeriodSeconds: graceSeconds = 30 } = this.#latest.metadata
    await this.#end(closing.aborted || this.#isForsaken ? 0 : graceSeconds * 1000)
    if (closing.aborted || this.#isForsaken) return
    await this.#reportEnd()
    const { uid } = this.#object.metadata
    // The UID precondition keeps this request from deleting a new pod of the same name, which may exist already.
    const confirmation = { gracePeriodSeconds: 0, preconditions: { uid } }
    await this.#with.api.ask('DELETE', pathOf('pods', this.#object.metadata), confirmation)
  }

  async #refresh(): Promise<void> {
    if (this.#volumes && performance.now() - this.#refreshedAt < REFRESH_EVERY_MS) return
    this.#refreshedAt = performance.now()
    const { folder } = this.#with
    const own = join(folder, 'pods', this.#object.metadata.uid, 'volumes')
    const volumes: Record<string, string> = {}
    for (const volume of this.#object.spec.volumes ?? []) {
      volumes[volume.name] = await this.#references.volume(volume, own, join(folder, 'claims'))
    }
    this.#volumes = volumes
  }

  async #tend(spec: ContainerSpec): Promise<void> {
    const running = this.#running.get(spec.name)
    if (spec.image === UNPULLABLE) return
    if (!running) return this.#start(spec, 0)
    if (running.container.exit !== null) {
      if (this.#object.spec.restartPolicy === 'Never') return
      running.endedAt ??= performance.now()
      const pauseMs = Math.min(LONGEST_PAUSE_MS, 1000 * 2 ** running.restarts)
      if (performance.now() - running.endedAt > pauseMs) await this.#start(spec, running.restarts + 1)
      return
    }
    if (!spec.readinessProbe) running.isReady = true
    for (const kind of ['readinessProbe', 'livenessProbe'] as const) await this.#probe(spec, running, kind)
  }

  async #start(spec: ContainerSpec, restarts: number): Promise<void> {
    const { images, folder, env } = this.#with
    const { metadata, spec: pod } = this.#object
    const own = await this.#references.environment(spec).catch(async (error: unknown) => {
      this.#configErrors.set(spec.name, error instanceof Error ? error.message : String(error))
      await this.#report()
      throw error
    })
    this.#configErrors.delete(spec.name)
    const security = { ...pod.securityContext, ...spec.securityContext }
    const user = security.runAsUser ?? 0
    const mounts = (spec.volumeMounts ?? []).map(({ name, mountPath, subPath = '' }) => {
      return [mountPath, join(this.#volumes?.[name] ?? '', subPath)] as const
    })
    const image = withServiceNames(images(spec.image), folder)
    const container = await Container.start({
      image,
      namespace: `${this.host.namespace}`,
      hostname: pod.hostname ?? metadata.name,
      folder: join(folder, 'pods', metadata.uid, spec.name),
      logFile: this.#logFile(spec.name),
      command: [...(spec.command ?? image.entry ?? []), ...(spec.args ?? [])].map((word) => expanded(word, own)),
      env: { ...env, ...own },
      user,
      group: security.runAsGroup ?? user,
      ...(user === ASSIGNED_USER ? { moreGroups: [ASSIGNED_USER] } : {}),
      isReadOnly: security.readOnlyRootFilesystem === true,
      mounts: Object.fromEntries(mounts),
    })
    this.#running.set(spec.name, {
      container,
      since: moment(),
      restarts,
      isReady: false,
      probes: new Map(),
      endedAt: null,
    })
  }

  async #probe(spec: ContainerSpec, running: Running, kind: 'readinessProbe' | 'livenessProbe'): Promise<void> {
    const wanted = spec[kind]
    if (!wanted) return
    const { initialDelaySeconds = 0, periodSeconds = 10, failureThreshold = 3 } = wanted
    const { container, probes } = running
    const state = probes.get(kind) ?? { nextAt: container.startedAt + initialDelaySeconds * 1000, failures: 0 }
    probes.set(kind, state)
    if (performance.now() < state.nextAt) return
    state.nextAt = performance.now() + periodSeconds * 1000
    const isWell = await probe(wanted, this.host.address, spec, container)
    state.failures = isWell ? 0 : state.failures + 1
    const hasFailed = state.failures >= failureThreshold
    if (kind === 'readinessProbe' && (isWell || hasFailed)) running.isReady = isWell
    if (kind === 'livenessProbe' && hasFailed) {
      this.#note(`${spec.name} is killed: its liveness probe has failed ${state.failures} times`)
      container.signal('SIGKILL')
    }
  }

  async #report(): Promise<void> {
    if (this.isUnreported) return
    const statuses = this.#object.spec.containers.map((spec) => {
      const running = this.#running.get(spec.name)
      const isUp = running !== undefined && running.container.exit === null
      const exitCode = this.#finalExitCode(spec)
      const message = this.#configErrors.get(spec.name)
      const unstarted = spec.image === UNPULLABLE ? 'ErrImagePull' : 'ContainerCreating'
      const reason = message ? 'CreateContainerConfigError' : running ? 'CrashLoopBackOff' : unstarted
      return {
        name: spec.name,
        image: spec.image,
        imageID: 'lab',
        ready: isUp && running.isReady,
        started: isUp,
        restartCount: running?.restarts ?? 0,
        state: isUp
          ? { running: { startedAt: running.since } }
          : exitCode === null
            ? { waiting: { reason, message } }
            : { terminated: { exitCode } },
        lastState: running && !isUp && exitCode === null ? this.#lastState(spec) : {},
      }
    })
    const isReady = statuses.every(({ ready }) => ready)
    const text = JSON.stringify(statuses)
    // The node controller also writes the condition Ready, so it is read from the API and not taken from this kubelet's last report.
    const said = this.#latest.status?.conditions?.find(({ type }) => type === 'Ready')?.status === 'True'
    if (text === this.#reported && (said === isReady || performance.now() - this.#reportedAt < 1000)) return
    this.#reportedAt = performance.now()
    const condition = (type: string, holds: boolean): object => {
      return { type, status: holds ? 'True' : 'False', lastTransitionTime: moment() }
    }
    const { address } = this.host
    const status = {
      phase: this.#phase(),
      hostIP: this.#with.nodeAddress,
      podIP: address,
      podIPs: [{ ip: address }],
      startTime: this.#startedAt,
      conditions: [
        condition('PodScheduled', true),
        condition('Initialized', true),
        condition('ContainersReady', isReady),
        condition('Ready', isReady),
      ],
      containerStatuses: statuses,
    }
    const { metadata } = this.#object
    const body = { metadata: { uid: metadata.uid }, status }
    if ((await this.#with.api.ask('PATCH', `${pathOf('pods', metadata)}/status`, body))?.status === 200)
      this.#reported = text
  }

  /** Since Kubernetes 1.27 a kubelet gives a deleted pod its final phase before it removes the object. */
  async #reportEnd(): Promise<void> {
    if (this.isUnreported) return
    const { metadata, spec } = this.#object
    const phase = spec.containers.every(({ name }) => this.container(name)?.exit?.code === 0) ? 'Succeeded' : 'Failed'
    const body = { metadata: { uid: metadata.uid }, status: { phase } }
    await this.#with.api.ask('PATCH', `${pathOf('pods', metadata)}/status`, body)
  }

  /** Returns `null` if the container runs or will be restarted. */
  #finalExitCode({ name }: ContainerSpec): number | null {
    const exit = this.container(name)?.exit
    return exit && this.#object.spec.restartPolicy === 'Never' ? (exit.code ?? 137) : null
  }

  #phase(): string {
    const codes = this.#object.spec.containers.map((spec) => this.#finalExitCode(spec))
    if (!codes.includes(null)) return codes.every((code) => code === 0) ? 'Succeeded' : 'Failed'
    return this.#running.size > 0 ? 'Running' : 'Pending'
  }

  /** Under `FallbackToLogsOnError` a kubelet reports the end of the log. */
  #lastState({ name, terminationMessagePolicy: policy }: ContainerSpec): object {
    const message = policy === 'FallbackToLogsOnError' ? readFileSync(this.#logFile(name), 'utf8').slice(-2048) : ''
    return { terminated: { exitCode: 1, message } }
  }

  async #end(graceMs: number): Promise<void> {
    const end = performance.now() + graceMs
    await Promise.all(
      this.#object.spec.containers.map(async ({ name, lifecycle }) => {
        const container = this.container(name)
        if (!container || container.exit !== null) return
        const hook = lifecycle?.preStop?.exec
        if (hook && graceMs > 0) await container.run(hook.command, graceMs)
        if (graceMs > 0) container.signal('SIGTERM')
        while (container.exit === null) {
          if (performance.now() >= end) container.signal('SIGKILL')
          await sleep(LOOK_EVERY_MS / 2)
        }
      }),
    )
  }

  #logFile(container: string): string {
    const { namespace, name } = this.#object.metadata
    return join(this.#with.folder, 'logs', `${namespace}.${name}.${container}.log`)
  }

  #note(text: string): void {
    process.stderr.write(`${moment()} ${this.name}: ${text}\n`)
  }
}
