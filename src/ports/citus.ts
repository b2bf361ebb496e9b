import type { WorkerEvent } from '../cluster/keys/worker-event.ts'
import type { Budget } from './clock.ts'

/** The coordinator of a Citus formation, as the primary of a worker group sees it. */
export interface Coordinator {
  /** Whether this member belongs to a worker group. */
  readonly isThere: boolean
  /**
   * This primary is about to stop: queries to its group wait at the coordinator from when this returns, if it can be reached
   * within `limitMs`.
   */
  hold(limitMs: number, signal: AbortSignal): Promise<void>
  /** A new primary is about to be promoted here. Nobody waits for the answer. */
  announcePromotion(): void
  /** Clients can write here. To be called in each cycle: what is known is not told again. */
  announcePrimary(): void
}

/** For members that belong to no worker group. */
export const NO_COORDINATOR: Coordinator = {
  isThere: false,
  hold: async () => {},
  announcePromotion: () => {},
  announcePrimary: () => {},
}

/** What the REST server of a coordinator hands over. */
export interface CoordinatorApi {
  /** Returns when the event is known; for `before_demote` when the queries wait. */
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
  /** Citus has others too; such a row is of no use. */
  readonly role: 'primary' | 'secondary' | 'other'
}

export type NodeChange =
  /** The same row, so the same shards, at another address. Of a primary: queries to it wait until the transaction ends. */
  | { readonly kind: 'move'; readonly id: number; readonly host: string; readonly port: number }
  | { readonly kind: 'add'; readonly group: number; readonly node: Node }
  | { readonly kind: 'remove'; readonly host: string; readonly port: number }

/** One statement on the connection to the table. */
export type NodeStep = 'begin' | 'commit' | 'rollback' | NodeChange

/** `pg_dist_node` of the local server, over one connection. */
export interface NodeTable {
  /** @returns the rows, or why they cannot be read */
  read(signal: AbortSignal): Promise<readonly NodeRow[] | string>
  /**
   * Does one step after the other, up to the first that fails. Then the connection is closed, and with it an open transaction is
   * rolled back.
   * @param cooldownMs transactions that stand in the way are ended after this time
   * @returns why it failed; `null`: all is done
   */
  run(steps: readonly NodeStep[], cooldownMs: number, signal: AbortSignal): Promise<string | null>
  close(): void
}
