/*
 * A new cluster waits before it takes over a backup repository, because an idle cluster that still uses the repository looks like one that is gone.
 * To shorten that wait, this module records which deleted clusters the operator has seen end.
 *
 * Invariant: a cluster counts as ended only if its object was deleted, one of its pods was seen as the primary, and a kubelet has reported the
 * phase Succeeded for each of its pods that was seen on a node. No other phase counts, because the control plane deletes the pods of a lost node,
 * and sets their phase to Failed, without knowing whether they run. Nothing is stored, so after a restart the operator knows of no ended cluster.
 */

import { memberKeyOf, saysPrimary } from '../core/agent-answers.ts'
import { type Cluster, type Pod, uidOf } from '../core/kubernetes.ts'

export interface Predecessor {
  /** The label of the deleted cluster's last backup. A cluster that was not allowed to write to its repository reports none. */
  readonly backup: string
  /** The timeline of its last primary. */
  readonly timeline: number
  /** The part of that primary's pod that says where the repository is. */
  readonly pod: Pod
}

interface ClusterPods {
  /** Maps the UID of each pod that has not ended to the timeline on which it was last seen as the primary, or to 0 if it never was. */
  readonly unended: Map<string, number>
  /** The last primary. Its field `pod` is `null` until its pod has ended. */
  primary: { readonly uid: string; readonly timeline: number; readonly pod: Pod | null } | null
  deleted: { readonly backup: string; readonly atMs: number } | null
}

const KEPT_MS = 86_400_000

/** Records which deleted clusters were seen to end. Its methods take a cluster as `NAMESPACE/NAME`. */
export class Predecessors {
  readonly #clusters = new Map<string, ClusterPods>()

  onPodEvent(cluster: string, pod: Pod): void {
    if (!pod.spec?.nodeName) return
    const uid = uidOf(pod)
    const watched = this.#clusters.get(cluster) ?? { unended: new Map<string, number>(), primary: null, deleted: null }
    this.#clusters.set(cluster, watched)
    if (pod.status?.phase === 'Succeeded') {
      watched.unended.delete(uid)
      const containers = (pod.spec?.containers ?? []).slice(0, 1)
      if (watched.primary?.uid === uid) watched.primary = { ...watched.primary, pod: { spec: { containers } } }
      return
    }
    if (!watched.unended.has(uid)) {
      watched.unended.set(uid, 0)
      // A new pod means that the cluster may run again, under a StatefulSet that was left behind or under a new object.
      watched.deleted = null
      if (watched.primary?.pod) watched.primary = null
    }
    const { timeline } = memberKeyOf(pod)
    // A former primary keeps its last annotation while it stops, so a timeline that was already seen for this pod is ignored.
    if (!saysPrimary(pod) || typeof timeline !== 'number' || watched.unended.get(uid) === timeline) return
    watched.unended.set(uid, timeline)
    watched.primary = { uid, timeline, pod: null }
  }

  /** @param object the last state of the cluster's object */
  onClusterDeleted(cluster: string, object: Cluster, nowMs: number): void {
    for (const [name, { deleted }] of this.#clusters)
      if (deleted && nowMs - deleted.atMs > KEPT_MS) this.#clusters.delete(name)
    const watched = this.#clusters.get(cluster)
    if (watched) watched.deleted = { backup: object.status?.backup?.last ?? '', atMs: nowMs }
  }

  /** @returns `null` if no cluster of this name was seen to end */
  ended(cluster: string): Predecessor | null {
    const { unended, primary, deleted } = this.#clusters.get(cluster) ?? {}
    if (unended?.size !== 0 || !primary?.pod || !deleted?.backup) return null
    return { backup: deleted.backup, timeline: primary.timeline, pod: primary.pod }
  }
}
