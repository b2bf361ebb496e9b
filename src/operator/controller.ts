import { elapsedMs } from '../cluster/time.ts'
import { budgetOf, type Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import type { ApiFailure, KubernetesApi, Selection } from './api.ts'
import { BackupController } from './backups/controller.ts'
import { memberKeyOf } from './core/agent-answers.ts'
import { type ClusterEvent, eventObject, leftoversEvent, lostPoolerEvent } from './core/events.ts'
import { backupEvidence } from './core/health.ts'
import type { Texts } from './core/kinds/parts.ts'
import {
  type AnyObject,
  annotationOf,
  type Cluster,
  fullName,
  isDeleted,
  type Kind,
  type Kinds,
  labelOf,
  type ObjectName,
  objectOf,
  type Pod,
  referenceOf,
  referenceTo,
  uidOf,
} from './core/kubernetes.ts'
import { certificateSecret, DATABASE_LABEL, DATABASE_SECRETS } from './core/names.ts'
import { isDrained } from './core/nodes.ts'
import { POOLER_LABELS } from './core/objects/pooler.ts'
import { durationMs, type Settings } from './core/settings.ts'
import { DatabaseController } from './database-objects/controller.ts'
import type { Vitals } from './health/vitals.ts'
import { UPDATE_REQUIRED } from './observation.ts'
import { OWNED_KINDS, type OwnedObject, OwnedObjects } from './owned-objects.ts'
import type { Reconciler } from './reconciler.ts'
import { followNamespace } from './removal.ts'
import { type ScheduledPod, SilentNodes, scheduledPodOf } from './silent-nodes.ts'
import { type Lane, WorkQueue } from './work-queue.ts'

interface Deps {
  readonly api: KubernetesApi
  readonly clock: Clock
  readonly log: Log
  readonly settings: Settings
  readonly reconciler: Reconciler
  readonly vitals: Vitals
  /** Tests whether the node of a pod answers at this address. */
  readonly probe: (ip: string, signal: AbortSignal) => Promise<boolean>
  /** An empty name means all namespaces. */
  readonly namespaces: readonly string[]
  /** This operator manages only the clusters whose controller annotation has this value. An empty value selects those without the annotation. */
  readonly controllerId: string
}

type OnObject<K extends Kind> = (object: Kinds[K], isGone: boolean) => void

const CONTROLLER_ANNOTATION = 'acid.zalan.do/controller'
const LIST_MS = 30_000
const RETRY_MS = 2000
/** The request that deletes a pooler pod on a silent node has this short timeout, because a late deletion could hit a node that is back. */
const DELETE_MS = 5000
/** Without this pause, a watch that ends at once would make the operator list everything in a tight loop. */
const RELIST_MS = 1000
/** A kind is polled at this interval if the installation's RBAC is older than the operator and forbids the watch. */
const FORBIDDEN_POLL_MS = 60_000

/**
 * Reconciles a cluster when its manifest or one of its pods changes, when a node is drained or stops answering, and periodically. It watches those
 * objects and queues the cluster in a `Lane`, which is its priority: `urgent`, `progress` or `routine`. The controller keeps nothing that the API
 * server does not have, so it can be killed at any moment. The agents go on without it, even for days.
 */
export class Controller {
  readonly #deps: Deps
  readonly #queue: WorkQueue<ObjectName>
  readonly #backups: BackupController
  readonly #databases: DatabaseController
  /** The clusters that this operator manages, by `namespace/name`. */
  readonly #clusters = new Map<string, ObjectName & { readonly uid: string }>()
  /** Knows the node of each pod, and probes those nodes, to notice a lost one before Kubernetes does. */
  readonly #podsOnNodes: SilentNodes
  /** For each manifest, pod and team, the fields whose change calls for a reconcile, as they were last seen. */
  readonly #lastSeen = new Map<string, string>()
  /** The nodes that are being drained: those that are cordoned, or have one of the `drain_taints`. */
  readonly #drainedNodes = new Set<string>()

  constructor(deps: Deps) {
    this.#deps = deps
    this.#backups = new BackupController(deps)
    this.#databases = new DatabaseController(deps)
    const { clock, settings } = deps
    this.#queue = new WorkQueue({
      clock,
      workers: settings.workers,
      groupOf: ({ namespace }) => namespace,
      restMs: durationMs(settings.resync_period) ?? 1_800_000,
      work: (reference, signal) => this.#reconcile(reference, signal),
    })
    this.#podsOnNodes = new SilentNodes({
      clock,
      probe: deps.probe,
      isManaged: (pod) => this.#clusters.has(clusterKey(pod)),
      memberIsSilent: (pod, isFirstRound) => this.#queueClusterOf(pod, isFirstRound ? 'urgent' : 'progress'),
      poolerIsLost: (pod) => void this.#deletePooler(pod),
    })
  }

  /** @returns the milliseconds until the next reconcile of this cluster, or `null` to wait for a change */
  async #reconcile(reference: ObjectName, signal: AbortSignal): Promise<number | null> {
    const { clock, log, reconciler, settings, vitals } = this.#deps
    const begun = clock.now()
    let hasFailed = false
    const againMs = await reconciler.reconcile(reference, signal).catch((error: unknown) => {
      hasFailed = true
      log.error(`${fullName(reference)}: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`)
      return durationMs(settings.repair_period) ?? 300_000
    })
    vitals.countReconcile(elapsedMs(begun, clock.now()), hasFailed)
    return againMs
  }

  async run(signal: AbortSignal): Promise<void> {
    const { namespaces } = this.#deps
    await Promise.all([
      this.#queue.run(signal),
      ...namespaces.flatMap((namespace) => [...this.#watchNamespace(namespace, signal)]),
      this.#backups.run(signal),
      this.#databases.run(signal),
      this.#podsOnNodes.run(signal),
      this.#listAndWatch({ kind: 'Node', namespace: '' }, signal, (node, isGone) => this.#onNode(node, isGone)),
    ])
  }

  *#watchNamespace(namespace: string, signal: AbortSignal): Generator<Promise<void>> {
    const { settings, vitals, reconciler } = this.#deps
    const labels = settings.cluster_labels
    const watch = <K extends Kind>(kind: K, selector: Texts, onObject: OnObject<K>, beforeList?: () => void) =>
      this.#listAndWatch({ kind, namespace, labels: selector }, signal, onObject, beforeList)
    const watchOwned = (kind: Kind, selector: Texts, objects: OwnedObjects): Promise<void> =>
      this.#listAndWatch(
        { kind, namespace, labels: selector, isMetadataOnly: true },
        signal,
        objects.onEvent.bind(objects),
        (all) => objects.detectDeletions(all),
      )
    yield watch('postgresql', {}, this.#onManifest.bind(this), () => vitals.forgetClusters(namespace))
    yield watch('Pod', labels, this.#onPod.bind(this), () => this.#podsOnNodes.forgetPods(namespace, 'members'))
    yield watch('Pod', POOLER_LABELS, this.#onPoolerPod.bind(this), () =>
      this.#podsOnNodes.forgetPods(namespace, 'poolers'),
    )
    if (settings.enable_postgres_team_crd) yield watch('PostgresTeam', {}, this.#onTeam.bind(this))
    for (const kind of OWNED_KINDS)
      yield watchOwned(
        kind,
        labels,
        new OwnedObjects(kind, settings.cluster_name_label, this.#onOwnedObject.bind(this)),
      )
    for (const kind of ['Backup', 'ScheduledBackup'] as const)
      yield watch(kind, {}, this.#backups.onBackupEvent.bind(this.#backups), () =>
        this.#backups.forget(kind, namespace),
      )
    yield watch('Database', {}, this.#databases.onDatabaseEvent.bind(this.#databases))
    const wakeDatabase = (secret: OwnedObject): void => this.#databases.wake({ ...secret, name: secret.owner })
    yield watchOwned('Secret', DATABASE_SECRETS, new OwnedObjects('Secret', DATABASE_LABEL, wakeDatabase))
    // The finalizers of its clusters must not hold up the deletion of a namespace.
    const clusters = (): readonly ObjectName[] =>
      [...this.#clusters.values()].filter((one) => one.namespace === namespace)
    if (namespace !== '')
      yield followNamespace(this.#deps, namespace, { clusters, terminating: reconciler.terminating }, signal)
  }

  /**
   * Passes each selected object to `onObject`, and then each change. Whenever the watch ends, it lists the objects again.
   * @param beforeList gets each new list before `onObject` does, so that the caller can drop what was deleted between two watches
   */
  async #listAndWatch<K extends Kind>(
    selection: Selection<K>,
    signal: AbortSignal,
    onObject: OnObject<K>,
    beforeList?: (all: readonly AnyObject[]) => void,
  ): Promise<void> {
    const { api, clock, log } = this.#deps
    const { kind } = selection
    let loggedReason = ''
    let relistMs = RELIST_MS
    // This is a separate function, so that the listed objects can be garbage-collected while the watch lasts.
    const listAll = async (): Promise<{ readonly revision: string } | ApiFailure> => {
      const listed = await api.listOrFailure(selection, budgetOf(clock, LIST_MS, signal))
      if ('reason' in listed) return listed
      beforeList?.(listed.items)
      for (const item of listed.items) onObject(item, false)
      return { revision: listed.revision }
    }
    while (!signal.aborted) {
      const listed = await listAll()
      if ('reason' in listed) {
        const { reason } = listed
        if (reason !== loggedReason && !signal.aborted) log.warning(`${kind}s cannot be listed: ${reason}`)
        loggedReason = reason
        const isLeftOut = isLeftOutOfInstallation(kind, listed)
        if (!isLeftOut && !signal.aborted) this.#deps.vitals.countListFailure(kind)
        await clock.sleep(isLeftOut ? FORBIDDEN_POLL_MS : RETRY_MS, signal)
        continue
      }
      loggedReason = ''
      // A drain may have evicted the previous operator and still be waiting. Nodes, pods and manifests are listed in any order, so the drained nodes
      // are checked again after each list. The kinds of which only metadata are listed, such as Secrets, have no bearing on a drain.
      if (!selection.isMetadataOnly) this.#queueClustersOnNodes(this.#drainedNodes)
      const end = await api.watch(selection, listed.revision, onObject, signal).catch(() => 'ended')
      const isRefused = end === 'forbidden'
      // Only the first refusal in a row is logged.
      if (isRefused && relistMs === RELIST_MS) log.warning(`${kind}s are polled: the operator's RBAC lacks "watch"`)
      relistMs = isRefused ? FORBIDDEN_POLL_MS : RELIST_MS
      await clock.sleep(relistMs, signal)
    }
  }

  #onManifest(object: Cluster, isGone: boolean): void {
    const reference = { ...referenceOf(object), uid: uidOf(object) }
    const key = fullName(reference)
    const isUnmanaged = isGone || annotationOf(object, CONTROLLER_ANNOTATION) !== this.#deps.controllerId
    this.#backups.onClusterEvent(object, isUnmanaged)
    this.#databases.onClusterEvent(object, isUnmanaged)
    this.#deps.vitals.recordCluster(object, isUnmanaged)
    if (isGone) this.#deps.reconciler.predecessors.onClusterDeleted(key, object, this.#deps.clock.wallMs())
    if (isUnmanaged) {
      if (isGone && this.#clusters.has(key) && !this.#deps.settings.enable_finalizers)
        void this.#warn(reference, leftoversEvent(reference, this.#deps.settings), `${key} is deleted.`)
      this.#clusters.delete(key)

      this.#lastSeen.delete(`manifest ${key}`)
      this.#queue.remove(key)
      return
    }
    this.#clusters.set(key, reference)

    // The operator's own writes to the status cause no reconcile, except for the reports of the backup controller.
    const evidence = backupEvidence(object.status ?? {})
    const { uid, generation, deletionTimestamp, annotations, labels } = object.metadata ?? {}
    const fingerprint = JSON.stringify([uid, generation, deletionTimestamp, annotations, labels, evidence])
    const lane = this.#lastSeen.has(`manifest ${key}`) ? 'urgent' : firstLane(object)
    if (this.#hasChanged(`manifest ${key}`, fingerprint)) this.#queue.add(key, reference, lane)
  }

  /** The warning also becomes an Event, because the owner of a cluster seldom reads the operator's log. */
  async #warn(
    { namespace, name, uid }: ObjectName & { uid: string },
    event: ClusterEvent,
    prefix: string,
  ): Promise<void> {
    const { api, clock, log } = this.#deps
    log.warning(`${prefix} ${event.message}`)
    const about = objectOf('postgresql', { metadata: { namespace, name, uid } })
    await api.create(eventObject(about, event, clock.wallMs()), budgetOf(clock, LIST_MS, new AbortController().signal))
  }

  /**
   * Deletes a pooler pod whose node does not answer, because a Service drops a terminating pod at once. If the pod still runs after all, it serves
   * its clients for the grace period, as in a drain.
   */
  async #deletePooler(pod: ScheduledPod): Promise<void> {
    const { api, clock, log } = this.#deps
    const { namespace, name, cluster, node, pooler } = pod
    const key = clusterKey(pod)
    const budget = budgetOf(clock, DELETE_MS, new AbortController().signal)
    const outcome = await api.delete(referenceTo('Pod', pod, name), budget, { uid: pooler?.uid ?? '' })
    if ('reason' in outcome) log.warning(`${key}: node ${node} does not answer. ${outcome.failure}`)
    if (outcome.kind !== 'done') return
    const uid = this.#clusters.get(key)?.uid ?? ''
    await this.#warn({ namespace, name: cluster, uid }, lostPoolerEvent(name, node), `${key}:`)
  }

  /** Team mappings are transitive, so a changed PostgresTeam may affect any cluster. */
  #onTeam(object: AnyObject, isGone: boolean): void {
    const name = `team ${fullName(referenceOf(object))}`
    const { uid, generation } = object.metadata ?? {}
    if (isGone) this.#lastSeen.delete(name)
    else if (!this.#hasChanged(name, JSON.stringify([uid, generation]))) return
    this.#deps.reconciler.teams.forget()
    for (const [key, cluster] of this.#clusters) this.#queue.add(key, cluster, 'routine')
  }

  /**
   * An object that the operator has created for a cluster was changed or deleted. The reconciler forgets that it has applied the object, and so
   * applies it again.
   */
  #onOwnedObject(object: OwnedObject): void {
    const key = `${object.namespace}/${object.owner}`
    const cluster = this.#clusters.get(key)
    if (!cluster) return
    this.#deps.reconciler.forget(cluster.uid, object)
    this.#queue.add(key, cluster, 'urgent')
    // The Secrets of its Databases must have a new CA before the members use it.
    if (object.name === certificateSecret(object.owner)) this.#databases.wakeAllOf(key)
  }

  /** Agents update their pod's annotation in every cycle, so only the fields that can change the next step cause a reconcile. */
  #onPod(object: Pod, isGone: boolean): void {
    const { namespace, name } = referenceOf(object)
    const owner = labelOf(object, this.#deps.settings.cluster_name_label)
    const key = `${namespace}/${owner}`
    const cluster = this.#clusters.get(key)
    this.#deps.reconciler.predecessors.onPodEvent(key, object)
    const { site: _site, version: _version, timeline: _timeline, ...member } = memberKeyOf(object)
    const conditions = object.status?.conditions?.map(({ status }) => status)
    const ofPod = [
      isDeleted(object),
      object.status?.podIP,
      object.metadata?.labels,
      annotationOf(object, UPDATE_REQUIRED),
    ]
    const fingerprint = JSON.stringify([isGone, ofPod, conditions, member])
    // A pod that is seen for the first time, as each is after a start of the operator, gets the lowest priority.
    const lane = this.#lastSeen.has(`pod ${namespace}/${name}`) ? 'progress' : 'routine'
    if (this.#hasChanged(`pod ${namespace}/${name}`, fingerprint) && cluster) this.#queue.add(key, cluster, lane)
    this.#podsOnNodes.onPodEvent(scheduledPodOf(object, owner, null), isGone)
    if (isGone) this.#lastSeen.delete(`pod ${namespace}/${name}`)
  }

  #onPoolerPod(object: Pod, isGone: boolean): void {
    const pooler = labelOf(object, 'connection-pooler')
    this.#podsOnNodes.onPodEvent(scheduledPodOf(object, pooler.replace(/-pooler(-repl)?$/, ''), pooler), isGone)
  }

  #onNode(object: Kinds['Node'], isGone: boolean): void {
    const isBeingDrained = !isGone && isDrained(object, this.#deps.settings)
    const { name } = referenceOf(object)
    if (isGone) this.#podsOnNodes.forgetNode(name)
    if (isBeingDrained === this.#drainedNodes.has(name)) return
    if (isBeingDrained) this.#drainedNodes.add(name)
    else this.#drainedNodes.delete(name)
    this.#queueClustersOnNodes(new Set([name]))
  }

  #queueClustersOnNodes(names: ReadonlySet<string>): void {
    for (const pod of this.#podsOnNodes.pods)
      if (!pod.pooler && names.has(pod.node)) this.#queueClusterOf(pod, 'urgent')
  }

  #queueClusterOf(pod: ScheduledPod, lane: Lane): void {
    const cluster = this.#clusters.get(clusterKey(pod))
    if (cluster) this.#queue.add(fullName(cluster), cluster, lane)
  }

  /** Stores `value`, and returns whether it differs from the last one under this key. */
  #hasChanged(key: string, value: string): boolean {
    if (this.#lastSeen.get(key) === value) return false
    this.#lastSeen.set(key, value)
    return true
  }
}

/**
 * Chooses the queue lane for a manifest that this process sees for the first time. Only an edit that has not been reconciled yet is `urgent`. Many
 * new clusters at once must not delay a change to a running one.
 */
function firstLane(object: Cluster): Lane {
  const { observedGeneration, PostgresClusterStatus } = object.status ?? {}
  if (observedGeneration === undefined) return 'progress'
  if (observedGeneration !== object.metadata?.generation) return 'urgent'
  return PostgresClusterStatus === 'Running' ? 'routine' : 'progress'
}

function clusterKey({ namespace, cluster }: ScheduledPod): string {
  return `${namespace}/${cluster}`
}
/** Whether a failed list is expected, and so is no fault. An installation may have no RBAC for nodes, and neither the CRD nor RBAC for Databases. */
function isLeftOutOfInstallation(kind: Kind, failure: ApiFailure): boolean {
  const status = failure.kind === 'refused' ? failure.status : 0
  return kind === 'Database' ? status === 403 || status === 404 : kind === 'Node' && status === 403
}
