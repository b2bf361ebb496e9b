/*
 * `matriarchctl upgrade verify` compares the rows of the old and the new cluster of a logical upgrade, and checks indexes. This file sums up the
 * results for the single tables and indexes, and parses and prints that summary.
 */

import * as s from '../../cluster/text/schema.ts'
import { printUtcSeconds } from '../../cluster/text/timestamp.ts'
import { type CountedNames, namesOrNone } from './facts.ts'
import { count, nameListText } from './finding.ts'

/** The result of `upgrade verify`. Both clusters store it where any role can read it, so it has names of tables and indexes but no values. */
export type Verification = s.Output<typeof Verification>
export const Verification = s.lazy(() =>
  s.object({
    atMs: s.number,
    /** The numbers of the tables and rows that were found equal, and of the indexes that were found intact. */
    tables: s.number,
    rows: s.number,
    indexes: s.number,
    /** The tables and indexes that differ or are damaged: their number, and the first few names. `unchecked` has those that could not be checked. */
    different: namesOrNone,
    unchecked: namesOrNone,
  }),
)

/** The result for one table or index. */
export type RelationVerdict =
  | { readonly kind: 'equal'; readonly rows: number }
  | { readonly kind: 'intact' }
  | { readonly kind: 'different' | 'unchecked'; readonly reason: string }

const NAMES_KEPT = 5
const NONE: CountedNames = { count: 0, names: [] }

export function newVerification(atMs: number): Verification {
  return { atMs, tables: 0, rows: 0, indexes: 0, different: NONE, unchecked: NONE }
}

export function withVerdict(summary: Verification, name: string, verdict: RelationVerdict): Verification {
  if (verdict.kind === 'equal') return { ...summary, tables: summary.tables + 1, rows: summary.rows + verdict.rows }
  if (verdict.kind === 'intact') return { ...summary, indexes: summary.indexes + 1 }
  const list = summary[verdict.kind]
  return { ...summary, [verdict.kind]: { count: list.count + 1, names: [...list.names, name].slice(0, NAMES_KEPT) } }
}

export function hasPassed({ different, unchecked }: Verification): boolean {
  return different.count + unchecked.count === 0
}

export function hasDifference(verification: Verification | null): boolean {
  return verification !== null && verification.different.count > 0
}

/**
 * Whether the result `next` replaces the stored result `last`. A run of `upgrade verify` that could not check everything does not replace one that
 * found a difference.
 */
export function supersedesVerification(next: Verification, last: Verification | null): boolean {
  return hasPassed(next) || hasDifference(next) || !hasDifference(last)
}

export const parseVerification = s.reader(Verification)

export function verificationText({ tables, rows, indexes, different, unchecked }: Verification): string {
  return [
    ...(different.count > 0
      ? [`${count(different.count, 'difference', 'differences')} (${nameListText(different)})`]
      : []),
    ...(unchecked.count > 0 ? [`${unchecked.count} not checked (${nameListText(unchecked)})`] : []),
    `${count(tables, 'table', 'tables')} with ${count(rows, 'row', 'rows')} equal`,
    `${count(indexes, 'index', 'indexes')} intact`,
  ].join(', ')
}

export function lastVerificationText(scope: string, last: Verification | null): string {
  if (last === null) return `The rows of the two clusters were not compared: matriarchctl upgrade verify ${scope}`
  return `Last verify, ${printUtcSeconds(last.atMs)}: ${verificationText(last)}`
}
