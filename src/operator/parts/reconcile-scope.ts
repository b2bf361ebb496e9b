import type { Instant } from '../../cluster/time.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { KubernetesApi } from '../api.ts'
import type { ObjectName } from '../core/kubernetes.ts'
import type { Manifest } from '../core/manifest/manifest.ts'
import type { Settings } from '../core/settings.ts'
import type { RecentWork } from './recent-work.ts'

export interface OperatorDeps {
  readonly api: KubernetesApi
  readonly clock: Clock
  readonly log: Log
  readonly settings: Settings
}

/** The parts of one reconcile of one cluster share this context. */
export interface ReconcileScope extends OperatorDeps {
  /** When this operator took its Lease. If it is missing, that counts as long ago. */
  readonly workingSince?: Instant | undefined
  readonly recent: RecentWork
  readonly manifest: Manifest
  readonly budget: Budget
}

/** This is enough for the parts that need only the cluster's name. */
export type ScopeByName = Pick<ReconcileScope, 'api' | 'budget'> & {
  readonly manifest: ObjectName
}
