import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import { type Cluster, referenceOf } from '../core/kubernetes.ts'
import { type ClusterSummary, operatorMetricsText } from '../core/metrics.ts'

/**
 * An attempt to take the Lease ends within 20 s, and the next one follows at once. So a gap of this length between attempts means that the
 * controller hangs after losing the Lease.
 */
const STUCK_MS = 300_000

/** Holds the operator's own health and counters. Probes and scrapes are answered from it, so they cost the API server nothing. */
export class Vitals {
  readonly #clock: Pick<Clock, 'now'>
  readonly #clusters = new Map<string, ClusterSummary>()
  readonly #listFailures = new Map<string, number>()
  readonly #work = { reconciles: 0, reconcileMs: 0, reconcileErrors: 0 }
  /** The last attempt to take or renew the Lease, the Kubernetes object that elects the one working operator. */
  #lastLeaseAttempt: { readonly at: Instant; readonly trouble: string | null }
  #holdsLease = false

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
    this.#lastLeaseAttempt = { at: clock.now(), trouble: 'the operator has not read its Lease yet' }
  }

  /**
   * Records an attempt to take or renew the Lease.
   * @param trouble why it failed, or `null` if the API server has answered, even if another operator holds the Lease
   */
  recordLeaseAttempt(trouble: string | null): void {
    this.#lastLeaseAttempt = { at: this.#clock.now(), trouble }
  }

  /**
   * Only the operator with the Lease watches clusters. It forgets them when it loses the Lease, because it would otherwise report stale conditions.
   */
  async whileHoldingLease(work: () => Promise<void>): Promise<void> {
    this.#holdsLease = true
    try {
      await work()
    } finally {
      this.#holdsLease = false
      this.#clusters.clear()
    }
  }

  recordCluster(object: Cluster, isUnmanaged: boolean): void {
    const { namespace, name } = referenceOf(object)
    const key = `${namespace}/${name}`
    const conditions = (object.status?.conditions ?? [])
      .filter((one) => ['True', 'False'].includes(one.status))
      .map((one) => [one.type, one.status === 'True'] as const)
    const clusterStatus = object.status?.PostgresClusterStatus ?? ''
    if (isUnmanaged) this.#clusters.delete(key)
    else this.#clusters.set(key, { namespace, name, clusterStatus, conditions })
  }

  /**
   * The controller calls this before it lists again, because a cluster may have been deleted between two watches.
   * @param namespace an empty name means all namespaces
   */
  forgetClusters(namespace: string): void {
    for (const [key, one] of this.#clusters)
      if (namespace === '' || one.namespace === namespace) this.#clusters.delete(key)
  }

  countReconcile(tookMs: number, hasFailed: boolean): void {
    this.#work.reconciles += 1
    this.#work.reconcileMs += tookMs
    this.#work.reconcileErrors += Number(hasFailed)
  }

  countListFailure(kind: string): void {
    this.#listFailures.set(kind, (this.#listFailures.get(kind) ?? 0) + 1)
  }

  /** The liveness probe `/healthz` answers 503 only for what a restart cures, so not for an outage of the API server. */
  whyNotAlive(): string | null {
    const silentMs = elapsedMs(this.#lastLeaseAttempt.at, this.#clock.now())
    return silentMs > STUCK_MS ? `the operator has not asked for its Lease for ${Math.round(silentMs / 1000)} s` : null
  }

  /**
   * Answers the readiness probe, with `null` for ready. An operator that only waits for the Lease is ready too. Otherwise a Deployment with two
   * replicas would never be available.
   */
  whyNotReady(): string | null {
    return this.whyNotAlive() ?? this.#lastLeaseAttempt.trouble
  }

  metricsText(): string {
    const { user, system } = process.cpuUsage()
    return operatorMetricsText({
      ...this.#work,
      holdsLease: this.#holdsLease,
      clusters: [...this.#clusters.values()],
      listFailures: this.#listFailures,
      residentBytes: process.memoryUsage.rss(),
      cpuMs: (user + system) / 1000,
    })
  }
}
