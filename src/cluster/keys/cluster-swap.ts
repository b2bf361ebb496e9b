import { isObject, type Json, type JsonObject } from '../text/json.ts'
import { type Lsn, parseLsn } from '../wal/lsn.ts'
import { parseTimeline, type Timeline } from '../wal/timeline.ts'

/**
 * The section `cluster_swap` of the dynamic configuration, which a primary cluster and its standby cluster both have while they exchange their roles
 * (`matriarchctl swap-clusters`).
 *
 * The source, the primary cluster, goes from `prepared` to `demoted`. The target goes from `prepared` to either `promoted` or `aborted`, by one
 * compare-and-set in its own DCS. That write decides the swap: the target is promoted only after the source's primary has published its shutdown
 * checkpoint, and the source is promoted again only after `aborted`.
 */
export interface ClusterSwap {
  readonly id: string
  readonly role: 'source' | 'target'
  readonly phase: (typeof PHASES)[number]
  /** The scope of the other cluster. */
  readonly peer: string
  /** Only the source sets this, to the name of its last primary. */
  readonly leader: string | null
  /**
   * The name of a permanent slot. In the target, it is the slot that the swap has added for the source to stream from. In the source, it is the
   * slot that the target streamed from, which is no longer needed after the swap.
   */
  readonly slot: string | null
  /** Where the shutdown checkpoint of the source's primary begins. */
  readonly shutdown: { readonly lsn: Lsn; readonly timeline: Timeline } | null
}

const PHASES = ['prepared', 'demoted', 'promoted', 'aborted'] as const

export function parseClusterSwap(value: Json | undefined): ClusterSwap | null {
  if (!isObject(value)) return null
  const { id, role, peer, leader, slot } = value
  const phase = PHASES.find((one) => one === value['phase'])
  if (typeof id !== 'string' || typeof peer !== 'string' || !phase || (role !== 'source' && role !== 'target'))
    return null
  const lsn = parseLsn(value['shutdown_lsn'])
  const timeline = parseTimeline(value['timeline'])
  return {
    id,
    role,
    phase,
    peer,
    leader: typeof leader === 'string' ? leader : null,
    slot: typeof slot === 'string' ? slot : null,
    shutdown: lsn === null || timeline === null ? null : { lsn, timeline },
  }
}

export function withClusterSwap(document: JsonObject, swap: ClusterSwap): JsonObject {
  const { id, role, phase, peer, leader, slot, shutdown } = swap
  const section = {
    id,
    role,
    phase,
    peer,
    ...(leader === null ? {} : { leader }),
    ...(slot === null ? {} : { slot }),
    ...(shutdown === null ? {} : { shutdown_lsn: shutdown.lsn, timeline: shutdown.timeline }),
  }
  return { ...document, cluster_swap: section }
}

/** While this holds, the other cluster may be promoted at any moment, so no server of this cluster may start as a primary. */
export function isDemotedBySwap(settings: {
  readonly clusterSwap: ClusterSwap | null
  readonly standbyCluster: object | null
}): boolean {
  return settings.standbyCluster !== null && settings.clusterSwap?.phase === 'demoted'
}
