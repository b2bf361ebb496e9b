import { isObject, type Json } from '../text/json.ts'
import { namesText } from '../text/quantities.ts'
import { printUtcSeconds } from '../text/timestamp.ts'
import { inOneLine } from '../text/values.ts'

/**
 * Reports the WAL that a member had beyond the fork point of its leader's timeline, when it was rewound or copied anew. The report is
 * stored in `report.json` and in the journal, and is sent to other members. So you may add fields, but must not change the meaning of old
 * ones. Times are milliseconds since 1970.
 */
export type DivergedWal = {
  readonly found_at: number
  /** `pg_rewind`, `new copy`, or the setting that removed the data directory. */
  readonly discarded_by: string
  /** The last timeline of this member. */
  readonly timeline: number
  /** As PostgreSQL prints an LSN; `null`: not known. */
  readonly fork_lsn: string | null
  /** The number of commits after the fork point, which the leader lacks. */
  readonly commits: number
  /** This many transactions were prepared after the fork point, and neither committed nor rolled back. */
  readonly prepared: number
  readonly first_commit_at: number | null
  readonly last_commit_at: number | null
  /** The tables that the discarded commits changed, those with the most commits first. */
  readonly tables: readonly DivergedTable[]
  /** How many tables the list leaves out. */
  readonly more_tables: number
  /** Why there may be more commits than were counted; `null`: all WAL was read. */
  readonly read_error: string | null
  /** Where the diverged WAL segments were saved, so that a DBA can still examine them. */
  readonly directory: string
  readonly saved_bytes: number
  /** Why WAL segments are missing from `directory`; `null`: none is. */
  readonly save_error: string | null
  /** The leader's timeline history shows that a PITR has undone the discarded commits. */
  readonly undone_by_pitr?: true
}

export type DivergedTable = { readonly name: string; readonly commits: number }

/** `TEXT_MAX` and `TABLES_MAX` bound what is parsed. The other two limit the tables in a report that is passed on, and in a message. */
const TEXT_MAX = 500
const TABLES_MAX = 1000
const TABLES_SENT = 10
const TABLES_SHOWN = 5
/** A report's numbers above this are ignored. It is the latest time, in milliseconds since 1970, that JavaScript can print as a date. */
const NUMBER_MAX = 8.64e15

/** @returns `null` if the value is not a report */
export function parseDivergedWal(value: Json | undefined): DivergedWal | null {
  if (!isObject(value)) return null
  const [foundAt, commits] = [count(value['found_at']), count(value['commits'])]
  if (foundAt === null || commits === null) return null
  const tables = Array.isArray(value['tables']) ? (value['tables'] as readonly Json[]) : []
  return {
    found_at: foundAt,
    discarded_by: text(value['discarded_by']) ?? 'the agent',
    timeline: count(value['timeline']) ?? 0,
    fork_lsn: text(value['fork_lsn']),
    commits,
    prepared: count(value['prepared']) ?? 0,
    first_commit_at: count(value['first_commit_at']),
    last_commit_at: count(value['last_commit_at']),
    tables: tables
      .slice(0, TABLES_MAX)
      .filter(isObject)
      .map((table) => ({ name: text(table['name']) ?? '?', commits: count(table['commits']) ?? 0 })),
    more_tables: count(value['more_tables']) ?? 0,
    read_error: text(value['read_error']),
    directory: text(value['directory']) ?? '',
    saved_bytes: count(value['saved_bytes']) ?? 0,
    save_error: text(value['save_error']),
    ...(value['undone_by_pitr'] === true && { undone_by_pitr: true }),
  }
}

/** The reports in a list from another member; anything else in it is left out. */
export function parseDivergedWalList(value: Json | undefined): readonly DivergedWal[] {
  return Array.isArray(value) ? (value as readonly Json[]).flatMap((one) => parseDivergedWal(one) ?? []) : []
}

function count(value: Json | undefined): number | null {
  return typeof value === 'number' && value >= 0 && value <= NUMBER_MAX ? value : null
}

function text(value: Json | undefined): string | null {
  return typeof value === 'string' && value !== '' ? inOneLine(value, TEXT_MAX) : null
}

/** Shortens the list of tables, so that the report fits into the journal and a status document. */
export function abridged(report: DivergedWal, most = TABLES_SENT): DivergedWal {
  const tables = report.tables.slice(0, most)
  return { ...report, tables, more_tables: report.more_tables + report.tables.length - tables.length }
}

/** How many commits, when, and in which tables. */
export function divergedCommitsText(report: DivergedWal): string {
  const { commits, prepared, read_error: readError, timeline, discarded_by: by } = report
  const unread = readError === null ? '' : `; the count is incomplete: ${readError}`
  if (commits + prepared === 0) return `commits of timeline ${timeline} may be missing on the leader (${by})${unread}`
  const what = [
    ...(commits > 0 ? [plural(commits, 'commit')] : []),
    ...(prepared > 0 ? [plural(prepared, 'prepared transaction')] : []),
  ]
  const missing = `${namesText(what)} of timeline ${timeline} ${commits + prepared === 1 ? 'is' : 'are'} missing on the leader`
  return `${readError === null ? '' : 'at least '}${missing} (${by})${timesText(report)}${tablesText(report)}${unread}`
}

/** Where the WAL is, or why it is not there. A whole sentence. */
export function savedWalText({ directory, saved_bytes: bytes, save_error: error }: DivergedWal): string {
  if (error === null) return `The diverged WAL is saved in ${directory}.`
  if (bytes === 0) return `The diverged WAL is not saved: ${error}.`
  return `Only part of the diverged WAL is saved in ${directory}: ${error}.`
}

function timesText({ first_commit_at: first, last_commit_at: last }: DivergedWal): string {
  if (first === null || last === null) return ''
  const [from, to] = [printUtcSeconds(first), printUtcSeconds(last)]
  return from === to ? `, made at ${from}` : `, made from ${from} to ${to}`
}

function tablesText(report: DivergedWal): string {
  const { tables, more_tables: more } = abridged(report, TABLES_SHOWN)
  if (tables.length === 0) return report.commits === 0 ? '' : ', with no table change found'
  const names = tables.map(({ name, commits }) => `${name} (${commits})`)
  return `, in ${namesText([...names, ...(more > 0 ? [plural(more, 'more table')] : [])])}`
}

function plural(n: number, noun: string): string {
  return `${n} ${noun}${n === 1 ? '' : 's'}`
}
