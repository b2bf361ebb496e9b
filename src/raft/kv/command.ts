/*
 * The commands of the key-value store that the built-in Raft replicates, and their results. As in etcd, a write is a conditional transaction, and a
 * key may be bound to a lease with which it expires.
 */

import * as v from 'valibot'
import * as s from '../../cluster/text/schema.ts'

/**
 * The log stores these commands as JSON. A client first opens a session and then numbers its requests, so that a request which it repeats
 * after a lost answer is not carried out twice.
 */
export type Command =
  | ClientCommand
  /** Only the leader proposes this, for a lease that has run out since the entry `renewal` renewed it. */
  | { readonly kind: 'expire'; readonly lease: string; readonly renewal: number }

/** A command from the network is checked whole, because a malformed one would stay in the log of every member forever. */
type ClientCommand = s.Output<typeof ClientCommand>
export const ClientCommand = s.lazy(() =>
  s.tagged('kind', {
    open: {},
    transaction: {
      session: s.count,
      request: s.count,
      /** The client has the answers to all its requests below this number, so their results need not be kept. */
      answeredBelow: s.count,
      transaction: Transaction,
    },
  }),
)

/** The first branch whose conditions hold is carried out atomically. If no branch matches, nothing happens. */
export type Transaction = s.Output<typeof Transaction>
export const Transaction = s.lazy(() => s.object({ branches: v.array(Branch) }))

export type Branch = s.Output<typeof Branch>
export const Branch = s.lazy(() => s.object({ conditions: v.array(Condition), changes: v.array(Change) }))

export type Condition = s.Output<typeof Condition>
const Condition = s.lazy(() =>
  s.tagged('kind', {
    absent: { key: s.text },
    version: { key: s.text, version: s.count },
    value: { key: s.text, value: s.text },
  }),
)

export type Change = s.Output<typeof Change>
const Change = s.lazy(() =>
  s.tagged('kind', {
    put: { key: s.text, value: s.text, lease: v.nullable(s.text) },
    /** Moves the key to another lease; its value and version stay. */
    bind: { key: s.text, lease: s.text },
    delete: { key: s.text },
    'delete-prefix': { prefix: s.text },
    /** Grants the lease, or prolongs it to `ttlMs` from now. */
    lease: { lease: s.text, ttlMs: s.positiveCount },
  }),
)

export type Result = s.Output<typeof Result>
export const Result = s.lazy(() =>
  s.tagged('kind', {
    opened: { session: s.number },
    /** `branch` is the index of the branch that ran, or `null` if none matched. Every key that it put has `version`. */
    'carried-out': { branch: v.nullable(s.number), version: s.number },
    /** Nothing was done, because the session is unknown or the result of this request is no longer kept. */
    'no-session': {},
    expired: {},
  }),
)

export function printCommand(command: Command): string {
  return JSON.stringify(command)
}

/** This needs no validation, because the member that put the command into the log has checked it. */
export function readCommand(text: string): Command {
  return JSON.parse(text) as Command
}
