/*
 * A deleted namespace takes the operator's RoleBinding with it, and then the operator could never remove its finalizers. Kubernetes waits five
 * seconds before it empties such a namespace. The operator removes the finalizers in that time, since the clusters' objects go anyway.
 */
import { budgetOf } from '../ports/clock.ts'
import { isDeleted, type ObjectName } from './core/kubernetes.ts'
import type { ReconcileScope } from './parts/reconcile-scope.ts'
import { releaseWithNamespace } from './removal.ts'

type Deps = Pick<ReconcileScope, 'api' | 'clock' | 'log' | 'settings'>

/** The namespace is polled, because a Role can grant `get` on its own namespace but no `watch`. */
const POLL_MS = 1500
/** The namespace is polled at this longer interval if the operator's RBAC does not allow it to `get` the namespace. */
const REFUSED_MS = 60_000
const REQUEST_MS = 10_000

/**
 * Removes the finalizers when this namespace is being deleted. `clusters` lists the clusters in it that this operator manages. The set
 * `terminating` holds the namespace during its deletion.
 */
export async function followNamespace(
  deps: Deps,
  name: string,
  { clusters, terminating }: { readonly clusters: () => readonly ObjectName[]; readonly terminating: Set<string> },
  signal: AbortSignal,
): Promise<void> {
  const { api, clock } = deps
  while (!signal.aborted) {
    const budget = budgetOf(clock, REQUEST_MS, signal)

    const found = clusters().length > 0 ? await api.get({ kind: 'Namespace', namespace: '', name }, budget) : null
    if (found?.kind === 'done' && isDeleted(found.object)) {
      terminating.add(name)
      await Promise.all(clusters().map((cluster) => releaseWithNamespace({ ...deps, budget }, cluster)))
    } else if (found?.kind !== 'unknown') terminating.delete(name)
    await clock.sleep(found?.kind === 'refused' ? REFUSED_MS : POLL_MS, signal)
  }
}
