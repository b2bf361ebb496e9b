import { lastLeaderOf } from '../cluster/keys/last-leader.ts'
import { type ClusterView, lockOwner } from '../cluster/keys/view.ts'
import type { Journal } from '../ports/journal.ts'

/**
 * Adds to a journal which member led while this agent was down or did not reach the DCS. The next election overwrites that name in the DCS, and
 * the journal of that leader may be gone with its host, so `matriarchctl why` would have no other source for it.
 */
export function withLastLeaderNotes(journal: Journal, viewOf: () => ClusterView | null): Journal {
  // Whether this agent has only just started, or had no view of the DCS at the previous journal entry.
  let mayHaveMissedLeader = true
  const recordMissedLeader = (): void => {
    const view = viewOf()
    const owner = view && lockOwner(view)
    // After `matriarchctl recover`, the `sync` key names the member that the cluster was recovered from, which need not be the last leader.
    const member = view && mayHaveMissedLeader && !view.failover?.recovery ? (owner ?? lastLeaderOf(view)) : null
    if (member !== null)
      journal.record({ kind: 'saw', what: 'last leader', detail: { member, hasKey: owner !== null } })
    mayHaveMissedLeader = view === null
  }
  return {
    record(event) {
      recordMissedLeader()
      journal.record(event)
    },
    endCycle(result) {
      recordMissedLeader()
      journal.endCycle(result)
    },
  }
}
