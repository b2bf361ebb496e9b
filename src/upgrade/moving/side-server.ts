import type { UpgradeRecord } from '../core/record.ts'
import {
  advanceSubscriptionsTo,
  laggards,
  type PeerClusterAccess,
  type SubscriptionState,
  setHosts,
  setSubscriptionsEnabled,
  subscriptionStates,
} from '../following/following.ts'
import { skipOwnWal } from '../following/local-writes.ts'
import { readSequences, type Sequences, setSequences } from '../following/sequences.ts'
import {
  closedPosition,
  countClientTransactions,
  finalClientLsn,
  hasNewLeader,
  type ObservedSideState,
  type SideState,
  setSide,
  sideState,
} from '../following/side.ts'
import type { Server } from '../server.ts'

/**
 * What the agent and `matriarchctl` need from the primary of one cluster of a logical upgrade. A request can be delayed for any length of time,
 * so each change names the `step` of its upgrade record, and a cluster that has seen a later step refuses it. Each method rejects with
 * `ServerRefused`.
 */
export interface SideServer {
  /** Whether this cluster is open to clients, and at which `step`. It is `null` if the cluster is not prepared for an upgrade. */
  state(): Promise<ObservedSideState | null>
  set(state: SideState): Promise<void>
  /** Whether the cluster has had a change of primary that was not accepted yet. The new primary may lack replicated rows. */
  hasNewLeader(): Promise<boolean>
  /** Enables or disables this cluster's subscriptions to the other cluster. */
  setFollowing(record: UpgradeRecord, isEnabled: boolean): Promise<void>
  /** Makes the disabled subscriptions continue at this LSN of the other cluster. */
  followFrom(record: UpgradeRecord, position: string): Promise<void>
  /** Gives the subscriptions the present addresses of the other cluster's members. */
  setHosts(record: UpgradeRecord, hosts: PeerClusterAccess['hosts']): Promise<void>
  /** Advances the slots of a closed cluster past its WAL so far, so that what it has received is not sent back. */
  skipOwnWal(record: UpgradeRecord): Promise<void>
  /** An LSN before which this closed cluster has written only what it received from the other one; `null` if that is not certain. */
  closedPosition(step: number): Promise<string | null>
  /** How many transactions of clients have been open for this long. Closing the cluster would end them. */
  transactionsOlderThan(ageMs: number): Promise<number>
  /** Ends the remaining client sessions of a closed cluster, and returns an LSN after all their writes; `null` until that is possible. */
  lastPosition(step: number): Promise<string | null>
  /** Names the subscriptions and standbys that have not reached this LSN; `null` if all have. */
  laggards(record: UpgradeRecord, position: string): Promise<string | null>
  /** The state of each subscription, as the publishing cluster sees it. */
  followers(record: UpgradeRecord): Promise<readonly SubscriptionState[]>
  sequences(database: string): Promise<Sequences>
  setSequences(database: string, values: Sequences, step: number): Promise<void>
}

/** Implements the interface with SQL. */
export function sideServer(server: Server): SideServer {
  return {
    state: () => sideState(server),
    set: (state) => setSide(server, state),
    hasNewLeader: () => hasNewLeader(server),
    setFollowing: ({ step, slots }, isEnabled) =>
      setSubscriptionsEnabled(server, Object.keys(slots), { step, isEnabled }),
    followFrom: ({ step }, position) => advanceSubscriptionsTo(server, step, position),
    setHosts: ({ slots }, hosts) => setHosts(server, slots, hosts),
    skipOwnWal: ({ step, slots }) => skipOwnWal(server, slots, step),
    closedPosition: (step) => closedPosition(server, step),
    transactionsOlderThan: (ageMs) => countClientTransactions(server, ageMs),
    lastPosition: (step) => finalClientLsn(server, step),
    laggards: ({ slots }, position) => laggards(server, slots, position),
    followers: ({ slots }) => subscriptionStates(server, slots),
    sequences: (database) => readSequences(server, database),
    setSequences: (database, values, step) => setSequences(server, database, values, step),
  }
}
