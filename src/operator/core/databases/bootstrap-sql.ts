/**
 * A manifest can name SQL scripts that run once in a new cluster. This file decides `status.bootstrapSQL`, which says
 * whether the scripts are still to run, and words their errors.
 */

import type { BootstrapRecord, ClusterStatus } from '../kinds/status.ts'
import type { BootstrapScript, ClusterSpec } from '../manifest/manifest.ts'

export const SKIPPED = { phase: 'Skipped', message: 'the data were not created by initdb for this manifest' } as const

/**
 * The operator decides once, before the first pod exists, whether the scripts run. The decision stays until the section is removed.
 * @returns `status.bootstrapSQL`
 */
export function bootstrapRecord(
  { bootstrapSql, clone, standby }: ClusterSpec,
  { status, hasData }: { readonly status: ClusterStatus; readonly hasData: boolean },
  nowIso: string,
): BootstrapRecord | null {
  if (bootstrapSql.length === 0) return null
  if (status.bootstrapSQL?.phase) return status.bootstrapSQL
  // The status has a `majorVersion` once the cluster has existed.
  const isNew = !hasData && !clone && !standby && !status.majorVersion
  return isNew ? { phase: 'Pending', since: nowIso } : SKIPPED
}

/** This allows for a node whose clock is behind the operator's. */
const SKEW_S = 60

/**
 * Tells whether initdb has run since this time. A cluster on retained volumes, or a clone configured by variables, looks like a new cluster until
 * PostgreSQL runs, and only the time of initdb shows that its data are older.
 * @param system the system identifier, whose upper 32 bits are the Unix time of initdb
 */
export function isInitializedSince(system: string, sinceIso: string): boolean {
  return Number(BigInt.asUintN(64, BigInt(system)) >> 32n) >= Date.parse(sinceIso) / 1000 - SKEW_S
}

export interface SqlError {
  readonly code?: string | undefined
  readonly message: string
  /** The position of the error in the script, in characters from 1. */
  readonly internalPosition?: string | undefined
  readonly internalQuery?: string | undefined
}

/** These SQLSTATEs mean a lost connection, a read-only server, a deadlock, lack of resources or a shutdown, so the script itself may be right. */
export const isTransient = ({ code = '08' }: SqlError): boolean => /^(08|25006|40|53|57P)/.test(code)

/**
 * PostgreSQL's messages quote names and values, so the message is withheld if the script comes from a Secret. The status then has only the SQLSTATE,
 * and the line of a syntax error.
 */
export function failureText({ kind }: BootstrapScript, sql: string, error: SqlError): string {
  const { code, message, internalPosition, internalQuery } = error
  // The script's text before the error. The position counts only if it refers to the script itself, and not to a function that the script calls.
  const before =
    internalQuery === sql && internalPosition ? Array.from(sql).slice(0, Number(internalPosition) - 1) : null
  const line = before ? ` in line ${before.filter((one) => one === '\n').length + 1}` : ''
  const words = kind === 'Secret' ? 'the message is withheld, since it can quote the Secret' : message.slice(0, 300)
  return `SQLSTATE ${code}${line}: ${words}`
}
