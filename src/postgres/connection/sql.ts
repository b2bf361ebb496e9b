import type { Lsn } from '../../cluster/wal/lsn.ts'
import { type Budget, budgetOf, type Clock } from '../../ports/clock.ts'
import type { ConnectionKeywords } from './conninfo.ts'

export type SqlRow = Readonly<Record<string, unknown>>

/**
 * Why the agent's own client has ended an attempt. `guard`: a `LoginGuard` has forbidden the login. `sends WAL`: a `START_REPLICATION` has
 * succeeded, and the connection was closed at its first data.
 */
export type OwnCause = 'timeout' | 'cancelled' | 'guard' | 'no password' | 'sends WAL'

export type SqlFailure =
  /** The server answered with an error. */
  | { readonly kind: 'error'; readonly sqlState: string; readonly message: string }
  /**
   * There is no usable answer, because the connection failed or was lost, or the deadline passed. `sqlState` is the code with which the
   * server refused. `noListener`: the host has refused the TCP connection.
   */
  | {
      readonly kind: 'unreachable'
      readonly reason: string
      readonly sqlState?: string
      readonly noListener?: true
      readonly ownCause?: OwnCause
      /** DETAIL of the server's error. */
      readonly detail?: string
      /** Where in PostgreSQL's source the error was raised. */
      readonly sourceFile?: string
    }

export type SqlOutcome = { readonly kind: 'rows'; readonly rows: readonly SqlRow[] } | SqlFailure

/** One kept connection that is opened when needed. A query that misses its deadline destroys the connection. */
export interface SqlConnection {
  readonly isOpen: boolean
  /** The version of the server last connected to, as in `version.ts`; 0 before the first connection. */
  readonly serverVersion: number
  /** Connects now if it is not connected. `null`: connected. */
  open(budget: Budget): Promise<SqlFailure | null>
  /**
   * @param name for a long statement without parameters that runs often. Each session prepares it once, so that the server neither
   * plans nor logs its text again.
   */
  query(sql: string, parameters: readonly unknown[], budget: Budget, name?: string): Promise<SqlOutcome>
  /**
   * Streams WAL over this open replication connection, and confirms it as flushed and replayed without keeping any of it.
   * @returns why the stream has ended
   */
  confirmWal(from: Lsn, signal: AbortSignal): Promise<string>
  /** Drops the connection; the next query opens a new one. */
  close(): void
  /** The listener is called when an open connection ends without `close`, as it does when the server exits. */
  onLost(listener: () => void): void
}

/** Asked right before each login, also one that a query makes by itself. @returns why it must not be tried; `null`: go on */
export type LoginGuard = () => string | null

/** Makes connections to the local or a remote server. If `keywords` is a function, it is called at each connect. */
export interface SqlConnector {
  connection(keywords: ConnectionKeywords | (() => ConnectionKeywords), guard?: LoginGuard): SqlConnection
}

export function failureText(failure: SqlFailure): string {
  return failure.kind === 'error' ? failure.message : failure.reason
}

export function ownCauseOf(failure: SqlFailure): OwnCause | undefined {
  return failure.kind === 'unreachable' ? failure.ownCause : undefined
}

export function rowsOrThrow(outcome: SqlOutcome): readonly SqlRow[] {
  if (outcome.kind !== 'rows') throw new Error(failureText(outcome))
  return outcome.rows
}

/** Runs one query on a connection of its own. @param limitMs `null`: it may take as long as it must */
export async function queryOnce(
  { connector, clock }: { readonly connector: SqlConnector; readonly clock: Clock },
  keywords: ConnectionKeywords,
  question: { readonly sql: string; readonly parameters?: readonly unknown[]; readonly limitMs: number | null },
  signal: AbortSignal,
): Promise<SqlOutcome> {
  const connection = connector.connection(keywords)
  try {
    return await connection.query(question.sql, question.parameters ?? [], budgetOf(clock, question.limitMs, signal))
  } finally {
    connection.close()
  }
}

/** A column as text; `''` for NULL. */
export function textColumn(row: SqlRow, name: string): string {
  return nullableText(row, name) ?? ''
}

export function nullableText(row: SqlRow, name: string): string | null {
  const value = row[name]
  if (typeof value === 'string') return value
  return typeof value === 'number' || typeof value === 'boolean' || typeof value === 'bigint' ? String(value) : null
}

/** Taking a transaction ID forces a commit record, and needs no privilege. That commit waits for no standby. */
export const WRITE_WAL = `SELECT pg_catalog.txid_current() FROM pg_catalog.set_config('synchronous_commit', 'off', true)`
