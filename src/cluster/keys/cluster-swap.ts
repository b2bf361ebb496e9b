import * as v from 'valibot'
import type { Json, JsonObject } from '../text/json.ts'
import * as s from '../text/schema.ts'
import { Lsn } from '../wal/lsn.ts'
import { Timeline } from '../wal/timeline.ts'

/**
 * The section `cluster_swap` of the dynamic configuration, which a primary cluster and its standby cluster both have while they exchange their roles
 * (`matriarchctl swap-clusters`).
 *
 * The source, the primary cluster, goes from `prepared` to `demoted`. The target goes from `prepared` to either `promoted` or `aborted`, by one
 * compare-and-set in its own DCS. That write decides the swap: the target is promoted only after the source's primary has published its shutdown
 * checkpoint, and the source is promoted again only after `aborted`.
 */
export interface ClusterSwap extends Omit<s.Output<typeof SwapSection>, 'shutdownLsn' | 'timeline'> {
  /** Where the shutdown checkpoint of the source's primary begins. */
  readonly shutdown: { readonly lsn: Lsn; readonly timeline: Timeline } | null
}

export const SwapSection = s.lazy(() =>
  s.snakeCase({
    id: s.text,
    role: v.picklist(['source', 'target']),
    phase: v.picklist(['prepared', 'demoted', 'promoted', 'aborted']),
    /** The scope of the other cluster. */
    peer: s.text,
    /** Only the source sets this, to the name of its last primary. */
    leader: s.sparse(s.orNull(s.text)),
    /**
     * The name of a permanent slot. In the target, it is the slot that the swap has added for the source to stream from. In the source, it is the
     * slot that the target streamed from, which is no longer needed after the swap.
     */
    slot: s.sparse(s.orNull(s.text)),
    shutdownLsn: s.orAbsent(Lsn),
    timeline: s.orAbsent(Timeline),
  }),
)

export function parseClusterSwap(value: Json | undefined): ClusterSwap | null {
  const section = s.read(SwapSection, value)
  if (!section) return null
  const { shutdownLsn: lsn, timeline, ...swap } = section
  return { ...swap, shutdown: lsn === undefined || timeline === undefined ? null : { lsn, timeline } }
}

export function withClusterSwap(document: JsonObject, { shutdown, ...swap }: ClusterSwap): JsonObject {
  const checkpoint = shutdown && { shutdownLsn: shutdown.lsn, timeline: shutdown.timeline }
  return { ...document, cluster_swap: s.print(SwapSection, { ...swap, ...checkpoint }) }
}

/** While this holds, the other cluster may be promoted at any moment, so no server of this cluster may start as a primary. */
export function isDemotedBySwap(settings: {
  readonly clusterSwap: ClusterSwap | null
  readonly standbyCluster: object | null
}): boolean {
  return settings.standbyCluster !== null && settings.clusterSwap?.phase === 'demoted'
}
