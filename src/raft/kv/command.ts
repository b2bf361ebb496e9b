/*
 * The commands of the key-value store that the built-in Raft replicates, and their results. As in etcd, a write is a conditional transaction, and a
 * key may be bound to a lease with which it expires.
 */

/**
 * The log stores these commands as JSON. A client first opens a session and then numbers its requests, so that a request which it repeats
 * after a lost answer is not carried out twice.
 */
export type Command =
  | { readonly kind: 'open' }
  | {
      readonly kind: 'transaction'
      readonly session: number
      readonly request: number
      /** The client has the answers to all its requests below this number, so their results need not be kept. */
      readonly answeredBelow: number
      readonly transaction: Transaction
    }
  /** Only the leader proposes this, for a lease that has run out since the entry `renewal` renewed it. */
  | { readonly kind: 'expire'; readonly lease: string; readonly renewal: number }

/** The first branch whose conditions hold is carried out atomically. If no branch matches, nothing happens. */
export interface Transaction {
  readonly branches: readonly Branch[]
}

export interface Branch {
  readonly conditions: readonly Condition[]
  readonly changes: readonly Change[]
}

export type Condition =
  | { readonly kind: 'absent'; readonly key: string }
  | { readonly kind: 'version'; readonly key: string; readonly version: number }
  | { readonly kind: 'value'; readonly key: string; readonly value: string }

export type Change =
  | { readonly kind: 'put'; readonly key: string; readonly value: string; readonly lease: string | null }
  /** Moves the key to another lease; its value and version stay. */
  | { readonly kind: 'bind'; readonly key: string; readonly lease: string }
  | { readonly kind: 'delete'; readonly key: string }
  | { readonly kind: 'delete-prefix'; readonly prefix: string }
  /** Grants the lease, or prolongs it to `ttlMs` from now. */
  | { readonly kind: 'lease'; readonly lease: string; readonly ttlMs: number }

export type Result =
  | { readonly kind: 'opened'; readonly session: number }
  /** `branch` is the index of the branch that ran, or `null` if none matched. Every key that it put has `version`. */
  | { readonly kind: 'carried-out'; readonly branch: number | null; readonly version: number }
  /** Nothing was done, because the session is unknown or the result of this request is no longer kept. */
  | { readonly kind: 'no-session' }
  | { readonly kind: 'expired' }

export function printCommand(command: Command): string {
  return JSON.stringify(command)
}

/** This needs no validation, because the member that put the command into the log has checked it. */
export function readCommand(text: string): Command {
  return JSON.parse(text) as Command
}
