import { errorText } from '../../cluster/text/error-text.ts'
import { budgetOf } from '../../ports/clock.ts'
import { oldestFirst } from '../core/backups/progress.ts'
import { BACKUP_CONDITIONS } from '../core/health.ts'
import {
  type Backup,
  type Cluster,
  fullName,
  type Kinds,
  namespaceOf,
  type ObjectName,
  referenceOf,
  uidOf,
} from '../core/kubernetes.ts'
import { readObject } from '../origin/variables.ts'
import type { OperatorDeps } from '../parts/reconcile-scope.ts'
import { type Lane, WorkQueue } from '../work-queue.ts'
import { reconcileBackups } from './reconciler.ts'

type BackupObject = Kinds['Backup' | 'ScheduledBackup']

const RECONCILE_LIMIT_MS = 60_000
const RETRY_MS = 10_000
const IDLE_RECHECK_MS = 1_800_000

/**
 * The operator's controller for Backup and ScheduledBackup objects. Watch events queue their cluster, and a worker then reconciles that cluster's
 * backups. It has its own workers, so that a slow backup repository delays no change of a cluster.
 */
export class BackupController {
  readonly #deps: OperatorDeps
  readonly #queue: WorkQueue<ObjectName>
  /** Holds each cluster's Backups and ScheduledBackups by their UID. */
  readonly #objects = new Map<string, Map<string, BackupObject>>()
  /** Holds the part of each cluster's status that matters for backups. */
  readonly #clusterFingerprints = new Map<string, string>()

  constructor(deps: OperatorDeps) {
    this.#deps = deps
    const { clock, log, settings } = deps
    this.#queue = new WorkQueue({
      clock,
      workers: settings.workers,
      groupOf: ({ namespace }) => namespace,
      restMs: IDLE_RECHECK_MS,
      work: (cluster, signal) =>
        this.#reconcile(cluster, signal).catch((error: unknown) => {
          log.warning(`Backups of ${fullName(cluster)}: ${errorText(error)}`)
          return RETRY_MS
        }),
    })
  }

  run(signal: AbortSignal): Promise<void> {
    return this.#queue.run(signal)
  }

  /** Handles a watch event of a `postgresql` object. The cluster is queued only if a part of its status that matters for backups has changed. */
  onClusterEvent(object: Cluster, isGone: boolean): void {
    const cluster = referenceOf(object)
    const { currentPrimary, observedGeneration, PostgresClusterStatus } = object.status ?? {}
    // These conditions are the first part of the status to change when an agent begins or stops reporting a backup problem.
    const failing = (object.status?.conditions ?? [])
      .filter((one) => BACKUP_CONDITIONS.includes(one.type))
      .map((one) => one.status === 'False')
    const fingerprint = JSON.stringify([currentPrimary, observedGeneration, PostgresClusterStatus, failing])
    const lane = this.#clusterFingerprints.has(fullName(cluster)) ? 'progress' : 'routine'
    if (isGone) this.#clusterFingerprints.delete(fullName(cluster))
    else if (this.#clusterFingerprints.get(fullName(cluster)) === fingerprint) return
    else this.#clusterFingerprints.set(fullName(cluster), fingerprint)
    this.#wake(cluster, lane)
  }

  /** Handles a watch event of a Backup or a ScheduledBackup. An object without a status is new, so it is queued as urgent. */
  onBackupEvent(object: BackupObject, isGone: boolean): void {
    const cluster = { namespace: namespaceOf(object), name: object.spec?.cluster.name ?? '' }
    const objects = this.#objects.get(fullName(cluster)) ?? new Map<string, BackupObject>()
    if (isGone) objects.delete(uidOf(object))
    else objects.set(uidOf(object), object)
    if (objects.size === 0) this.#objects.delete(fullName(cluster))
    else this.#objects.set(fullName(cluster), objects)
    this.#wake(cluster, object.status === undefined ? 'urgent' : 'progress')
  }

  /**
   * Drops the known objects of this kind. The main controller calls this before it lists them again, because no watch reports what was deleted
   * between two watches.
   * @param namespace an empty name means all namespaces
   */
  forget(kind: string, namespace: string): void {
    for (const [key, objects] of this.#objects) {
      if (namespace !== '' && !key.startsWith(`${namespace}/`)) continue
      for (const [uid, object] of objects) if (object.kind === kind) objects.delete(uid)
    }
  }

  /** Queues a cluster, or takes it out of the queue if neither it nor any of its backup objects exists any more. */
  #wake(cluster: ObjectName, lane: Lane): void {
    const key = fullName(cluster)
    if (this.#clusterFingerprints.has(key) || this.#objects.has(key)) this.#queue.add(key, cluster, lane)
    else this.#queue.remove(key)
  }

  /** @returns the milliseconds until the cluster is due again, or `null` for `IDLE_RECHECK_MS` */
  async #reconcile(named: ObjectName, signal: AbortSignal): Promise<number | null> {
    const { api, clock, settings } = this.#deps
    const scope = { api, namespace: named.namespace, budget: budgetOf(clock, RECONCILE_LIMIT_MS, signal) }
    const cluster = await readObject(scope, 'postgresql', named.name)
    // A cluster that exists, but that `onClusterEvent` was never told about, belongs to another operator.
    if (cluster && !this.#clusterFingerprints.has(fullName(named))) return null
    const objects = [...(this.#objects.get(fullName(named))?.values() ?? [])]
    const backups = oldestFirst(objects.filter((one): one is Backup => one.kind === 'Backup'))
    const schedules = objects.filter((one): one is Kinds['ScheduledBackup'] => one.kind === 'ScheduledBackup')
    return reconcileBackups(scope, { cluster, backups, schedules }, settings, clock.wallMs())
  }
}
