/*
 * The interface that every DCS adapter implements, and what an adapter needs to be created. "Store" is the code's other word for the DCS.
 */
import type { ClusterView } from '../../cluster/keys/view.ts'
import type { MemberProblems } from '../../cluster/reports/member-problem.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Budget, Clock, Random } from '../../ports/clock.ts'
import type { Dcs, DcsTiming, StoreOutcome } from '../../ports/dcs.ts'
import type { RaftGroup } from '../../ports/insight.ts'
import type { Log } from '../../ports/log.ts'
import type { RevocableLock, SendPeerLease } from '../../ports/peer-lease.ts'
import type { RaftHost } from '../../ports/raft-host.ts'

/**
 * `member`: holds a lease, keeps a copy of the tree that a watch feeds, may take the lock.
 * `client`: the command-line tool; no lease, no watch, each read asks the store for its latest state.
 */
export type StoreMode = 'member' | 'client'

export type StartOutcome =
  /** `undo` takes back what the start itself has changed in the DCS, for an agent that must not go on. */
  | { readonly kind: 'ready'; readonly undo?: () => Promise<void> }
  /** The signal ended the wait. `reason`: why the store could not be reached until then. */
  | { readonly kind: 'stopped'; readonly reason: string }
  /** Waiting longer cannot help, such as wrong credentials. The text is for the log, level critical. */
  | { readonly kind: 'fatal'; readonly text: string }

/** A DCS adapter as the agent and the command-line tool use it. Creating one does nothing; `start` connects. */
export interface Store extends Dcs, RevocableLock {
  /** Waits, for ever unless the signal ends it, until the store can be used. Logs `waiting on ...` every 5 s. */
  start(signal: AbortSignal): Promise<StartOutcome>
  /** Reads every Citus group below the prefix, by number. It is for a prefix that names no group. */
  loadGroups(budget: Budget): Promise<StoreOutcome<ReadonlyMap<number, ClusterView>>>
  /** The names of the clusters below the prefix. It is for a prefix that names only a namespace. */
  clusters(budget: Budget): Promise<StoreOutcome<readonly string[]>>
  /** Applies the settings of a reloaded local configuration that can change at run time, such as the credentials. */
  reload(section: JsonObject): void
  /** Only a member of the built-in Raft has this. */
  raftGroup?(): RaftGroup | null
  /** Sends one message of fast failover to the witness at a Raft address. Only a member of the built-in Raft has this. */
  readonly sendToWitness?: SendPeerLease
  /** If this member leads Raft, it passes that role to another voter. A transfer that fails changes nothing. */
  transferRaftLeadership?(): Promise<void>
  /** Only an external DCS that lists its servers has this. */
  readonly voters?: Voters
}

/** The voting servers of an external DCS. */
export interface Voters {
  /** Asks each server for a sign of life. Returns `null` if the servers are unknown, as behind a proxy. */
  ask(budget: Budget): Promise<readonly Voter[] | null>
}

export interface Voter {
  /** `host:port`, for messages. */
  readonly address: string
  /** The names and addresses by which clients and the other servers reach it. */
  readonly hosts: readonly string[]
  /** Whether it takes part in the DCS; `null`: nothing shows that or the opposite. */
  readonly isUp: boolean | null
}

export interface StoreIdentity {
  /** The name of this member. A client may use any name. */
  readonly name: string
  readonly scope: string
  /** The Citus group; `null`: there is none, or it is not known. */
  readonly group: number | null
  /** `/<namespace>/<scope>/`, group included where there is one. */
  readonly prefix: string
  readonly mode: StoreMode
  readonly timing: DcsTiming
}

export interface StoreDeps {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  /** Sent to stores that speak HTTP. */
  readonly userAgent: string
  /** The member's problems. A client has none. */
  readonly problems?: Pick<MemberProblems, 'report'>
  /** Lets the built-in Raft ask the agent for a report on its data, and stop PostgreSQL if the Raft group was replaced. */
  readonly host?: RaftHost
}

/** The pause between attempts to reach the DCS at the start. It is short, so that hosts which boot together do not wait long for each other. */
export const START_PAUSE_MS = 1000
/** How often the start logs that it is still waiting for the DCS (spec dcs.md 3.1). */
export const LOG_WAITING_EVERY_MS = 5000
