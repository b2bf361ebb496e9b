// Questions about the state of the HA cycle that several parts of the agent ask.

import type { ClusterView } from '../cluster/keys/view.ts'
import { isLeader } from '../ha/lease/lease.ts'
import type { Ha } from '../ha/world.ts'

/** The current view of the DCS, or during an outage the last one that had a leader. */
export function latestView({ memory: { store } }: Pick<Ha, 'memory'>): ClusterView | null {
  return store.view ?? store.lastLeaderView
}

/** The REST address of each member, from the last view that had a leader. */
export function knownMembers({ memory }: Pick<Ha, 'memory'>): Readonly<Record<string, string>> {
  const members = memory.store.lastLeaderView?.members ?? []
  return Object.fromEntries(members.flatMap(({ name, data }) => (data.apiUrl ? [[name, data.apiUrl]] : [])))
}

export function leadsAsRunningPrimary(ha: Pick<Ha, 'memory' | 'clock' | 'postgres'>): boolean {
  return isLeader(ha) && ha.postgres.role === 'primary' && ha.postgres.state === 'running'
}
