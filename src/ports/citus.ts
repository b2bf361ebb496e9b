import type { WorkerEvent } from '../cluster/keys/worker-event.ts'
import type { Budget } from './clock.ts'

/** The coordinator of a Citus formation, as the primary of a worker group sees it. */
export interface Coordinator {
  /** Whether this member belongs to a worker group. */
  readonly isWorker: boolean
  /**
   * Tells the coordinator that this primary is about to stop. Once the call returns, the coordinator holds the queries to this group,
   * unless it could not be reached within `limitMs`.
   */
  hold(limitMs: number, signal: AbortSignal): Promise<void>
  /** Tells the coordinator that this member is about to be promoted, without waiting for an answer. */
  announcePromotion(): void
  /** Tells the coordinator that clients can write here. Each cycle calls it, but it does not repeat what the coordinator knows. */
  announcePrimary(): void
}

/** For members that belong to no worker group. */
export const NO_COORDINATOR: Coordinator = {
  isWorker: false,
  hold: async () => {},
  announcePromotion: () => {},
  announcePrimary: () => {},
}

/** The REST server of a coordinator passes the events of worker groups to this interface. */
export interface CoordinatorApi {
  /** Resolves when the event is recorded. For `before_demote` it resolves only when the queries to the group are held. */
  receive(event: WorkerEvent, budget: Budget): Promise<void>
}

/** A row of `pg_dist_node`, where a coordinator has the servers of all groups. */
export interface NodeRow extends Node {
  readonly id: number
  readonly group: number
}

export interface Node {
  readonly host: string
  readonly port: number
  /** `other` stands for the remaining node roles of Citus. The agent has no use for such a row. */
  readonly role: 'primary' | 'secondary' | 'other'
}

export type NodeChange =
  /** Gives a row a new address, so it keeps its shards. If the row is a primary, queries to it wait until the transaction ends. */
  | { readonly kind: 'move'; readonly id: number; readonly host: string; readonly port: number }
  | { readonly kind: 'add'; readonly group: number; readonly node: Node }
  | { readonly kind: 'remove'; readonly host: string; readonly port: number }

/** One SQL statement that `NodeTable.run` executes. */
export type NodeStep = 'begin' | 'commit' | 'rollback' | NodeChange

/** `pg_dist_node` of the local server, over one connection. */
export interface NodeTable {
  /** @returns the rows, or why they cannot be read */
  read(signal: AbortSignal): Promise<readonly NodeRow[] | string>
  /**
   * Runs the steps in order until one fails. After a failure the connection is closed, which rolls back an open transaction.
   * @param cooldownMs transactions that block a step are terminated after this time
   * @returns the reason for the failure, or `null` on success
   */
  run(steps: readonly NodeStep[], cooldownMs: number, signal: AbortSignal): Promise<string | null>
  close(): void
}
