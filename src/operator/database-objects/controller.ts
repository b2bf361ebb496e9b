import { isDeepStrictEqual } from 'node:util'
import { errorText } from '../../cluster/text/error-text.ts'
import { budgetOf } from '../../ports/clock.ts'
import { clusterOf, specAsWritten } from '../core/database-objects/request.ts'
import { type DatabaseState, refused } from '../core/database-objects/status.ts'
import {
  type Cluster,
  type Database,
  fullName,
  isGenerationObserved,
  type ObjectName,
  referenceOf,
} from '../core/kubernetes.ts'
import { durationMs } from '../core/settings.ts'
import { readObject } from '../origin/variables.ts'
import { type Lane, WorkQueue } from '../work-queue.ts'
import { reconcileDatabase, reportState, type Scope } from './reconciler.ts'

interface Deps extends Omit<Scope, 'budget'> {
  /** An empty name means all namespaces. */
  readonly namespaces: readonly string[]
}

interface TrackedDatabase {
  readonly object: ObjectName
  readonly cluster: string
  /** Changes with the object's UID and `spec`, but not with its status. */
  readonly version: string
  retryMs: number
}

const RECONCILE_MS = 120_000
/** The pause after a reconcile that does not end in `Ready` doubles from the first value to the second. */
const RETRY_MS = { first: 2000, most: 60_000 }
/** Each worker takes two of a cluster's connections, and a failover makes all Databases of that cluster due at once. */
const WORKERS = 2

/**
 * Schedules the reconciles of `Database` objects, the custom resources with which teams ask for a database in a cluster. One is due when it or its
 * cluster changes, and again after a backoff until it is `Ready`. The controller has its own workers, so that no team's database can delay or fail
 * the reconcile of a cluster.
 */
export class DatabaseController {
  readonly #deps: Deps
  readonly #queue: WorkQueue<ObjectName>
  readonly #databases = new Map<string, TrackedDatabase>()
  /** Holds the reconciles under way, with the key of their cluster. */
  readonly #running = new Map<AbortController, string>()
  /** The clusters that this operator manages. A change of an entry makes the cluster's Databases due. */
  readonly #clusters = new Map<string, { readonly primary: string; readonly fingerprint: string }>()

  constructor(deps: Deps) {
    this.#deps = deps
    this.#queue = new WorkQueue({
      clock: deps.clock,
      workers: WORKERS,
      groupOf: ({ namespace }) => namespace,
      restMs: durationMs(deps.settings.resync_period) ?? 1_800_000,
      work: (object, signal) => this.#reconcileAbortably(object, signal),
    })
  }

  run(signal: AbortSignal): Promise<void> {
    return this.#queue.run(signal)
  }

  onClusterEvent(object: Cluster, isUnmanaged: boolean): void {
    const key = fullName(referenceOf(object))
    const { uid, generation } = object.metadata ?? {}
    const fingerprint = JSON.stringify([uid, generation, object.status?.PostgresClusterStatus ?? ''])
    const seen = isUnmanaged ? undefined : { primary: object.status?.currentPrimary ?? '', fingerprint }
    const before = this.#clusters.get(key)
    if (isDeepStrictEqual(before, seen)) return
    // A statement on a primary that has lost power would occupy its worker until the timeout.
    if (before?.primary !== seen?.primary)
      for (const [stop, cluster] of this.#running) if (cluster === key) stop.abort()
    if (seen === undefined) this.#clusters.delete(key)
    else this.#clusters.set(key, seen)
    this.wakeAllOf(key)
  }

  /** @param cluster `NAMESPACE/NAME` */
  wakeAllOf(cluster: string): void {
    for (const known of this.#databases.values()) if (known.cluster === cluster) this.wake(known.object, 'routine')
  }

  onDatabaseEvent(object: Database, isGone: boolean): void {
    const { namespace, name } = referenceOf(object)
    const key = fullName({ namespace, name })
    if (isGone) {
      this.#forget(key)
      return
    }
    const { uid, generation } = object.metadata ?? {}
    const version = JSON.stringify([uid, generation, specAsWritten(object)])
    if (this.#databases.get(key)?.version === version) return
    const cluster = fullName(clusterOf(object))
    this.#databases.set(key, { object: { namespace, name }, cluster, version, retryMs: RETRY_MS.first })
    // A Database whose status does not cover its `spec` yet goes into the queue's lane `progress`, so that it does not wait for routine checks.
    this.wake({ namespace, name }, isGenerationObserved(object) ? 'routine' : 'progress')
  }

  /** Makes this Database due, if it exists. */
  wake(object: ObjectName, lane: Lane = 'progress'): void {
    const known = this.#databases.get(fullName(object))
    if (!known) return
    known.retryMs = RETRY_MS.first
    this.#queue.add(fullName(object), known.object, lane)
  }

  #forget(key: string): void {
    this.#databases.delete(key)
    this.#queue.remove(key)
  }

  async #reconcileAbortably(named: ObjectName, signal: AbortSignal): Promise<number | null> {
    const stop = new AbortController()
    const abort = (): void => stop.abort()
    signal.addEventListener('abort', abort)
    this.#running.set(stop, this.#databases.get(fullName(named))?.cluster ?? '')
    try {
      return await this.#reconcile(named, stop.signal)
    } finally {
      signal.removeEventListener('abort', abort)
      this.#running.delete(stop)
    }
  }

  /** @returns the pause before the next attempt, or `null` if none is needed */
  async #reconcile(named: ObjectName, signal: AbortSignal): Promise<number | null> {
    const { clock, log } = this.#deps
    const scope = { ...this.#deps, budget: budgetOf(clock, RECONCILE_MS, signal) }
    const known = this.#databases.get(fullName(named))
    try {
      const object = await readObject({ ...scope, namespace: named.namespace }, 'Database', named.name)
      // A deletion between two watches causes no event, so a missing Database is forgotten here, unless an event has renewed its entry meanwhile.
      if (!object && this.#databases.get(fullName(named)) === known) this.#forget(fullName(named))
      const state = object && (await this.#stateOf(scope, object))
      if (!object || !state || signal.aborted) return null
      await reportState(scope, object, state)
      if (state.phase === 'Ready') return null
    } catch (error) {
      if (!signal.aborted) log.warning(`Database ${fullName(named)}: ${errorText(error)}`)
    }
    const retryMs = known?.retryMs ?? RETRY_MS.most
    if (known) known.retryMs = Math.min(2 * retryMs, RETRY_MS.most)
    return retryMs
  }

  /** @returns `null` if the status is another operator's to write */
  async #stateOf(scope: Scope, object: Database): Promise<DatabaseState | null> {
    const named = clusterOf(object)
    const { namespace, name } = named
    if (!this.#deps.namespaces.some((watched) => watched === '' || watched === namespace)) {
      const reason = `the operator does not watch the namespace ${namespace}, which spec.cluster names`
      // If the status already covers this `spec`, it is left alone: an operator that watches that namespace may have written it.
      return isGenerationObserved(object) ? null : refused(reason)
    }
    const cluster = await readObject({ ...scope, namespace }, 'postgresql', name)
    // A cluster that exists but is not in `#clusters` is not managed by this operator.
    return cluster && !this.#clusters.has(fullName(named)) ? null : reconcileDatabase(scope, object, cluster)
  }
}
