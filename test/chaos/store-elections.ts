// A new leader of etcd begins every lease anew, so a lost primary keeps its lock for another `ttl`. A server that returns from a fault can force
// such an election at any time, so the elections are observed.
import type { Etcd } from '../harness/etcd.ts'
import { type End, endAll, repeat } from './gray-faults.ts'
import type { FaultRecord, Moment } from './history.ts'

const LOOK_EVERY_MS = 250

/** Calls `elected` for each leader after the first. */
export function watchElections(stores: readonly Etcd[], elected: (store: Etcd) => void): End {
  let newest: number | null = null
  const look = async (store: Etcd): Promise<void> => {
    const term = await store.termAsLeader()
    if (term === null || (newest !== null && term <= newest)) return
    if (newest !== null) elected(store)
    newest = term
  }
  return endAll(...stores.map((store) => repeat(LOOK_EVERY_MS, () => look(store))))
}

/** The checker restarts its count of an outage when etcd elects a leader, as after a new fault, but counts no member or etcd server as faulty. */
export function electionAt(from: Moment, on: string): FaultRecord {
  return { number: 0, kind: 'etcd-election', on, from, to: from + 1, members: [], stores: [], isUnavoidable: false }
}
