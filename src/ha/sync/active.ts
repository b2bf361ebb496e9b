import { syncMode } from '../../cluster/settings/settings.ts'
import type { ClusterFacts } from '../leadership/facts.ts'

/** Synchronous mode is on and somebody maintains the `sync` key. */
export function isSyncActive(c: ClusterFacts): boolean {
  return syncMode(c.settings) !== 'off' && c.view.sync.leader !== null
}

/**
 * Votes are counted: also after a change to mode `on`, until a primary has rewritten the key that was made for a quorum. Off in a
 * standby cluster, whatever an old `sync` key says.
 */
export function isQuorumActive(c: ClusterFacts): boolean {
  return isSyncActive(c) && (isQuorumMode(c) || c.view.sync.quorum > 0)
}

export function isQuorumMode(c: ClusterFacts): boolean {
  return syncMode(c.settings) === 'quorum'
}
