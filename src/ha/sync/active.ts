import { type ClusterSettings, syncMode } from '../../cluster/settings.ts'
import type { ClusterView } from '../../cluster/view.ts'

interface Cluster {
  readonly view: ClusterView
  readonly settings: ClusterSettings
}

/** Synchronous mode is on and somebody maintains the `sync` key. */
export function isSyncActive(c: Cluster): boolean {
  return syncMode(c.settings) !== 'off' && c.view.sync.leader !== null
}

/**
 * Votes are counted: also after a change to mode `on`, until a primary has rewritten the key that was made for a quorum. Off in a
 * standby cluster, whatever an old `sync` key says.
 */
export function isQuorumActive(c: Cluster): boolean {
  return isSyncActive(c) && (isQuorumMode(c) || c.view.sync.quorum > 0)
}

export function isQuorumMode(c: Cluster): boolean {
  return syncMode(c.settings) === 'quorum'
}
