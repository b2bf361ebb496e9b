import * as v from 'valibot'
import { namesText } from '../text/quantities.ts'
import * as s from '../text/schema.ts'
import { printUtcSeconds } from '../text/timestamp.ts'

/**
 * Reports the WAL that a member had beyond the fork point of its leader's timeline, when it was rewound or copied anew. The report is
 * stored in `report.json` and in the journal, and is sent to other members. So you may add fields, but must not change the meaning of old
 * ones. Times are milliseconds since 1970.
 */
export type DivergedWal = s.Output<typeof DivergedWal>
export const DivergedWal = s.lazy(() => {
  const count = v.pipe(s.nonNegative, v.maxValue(NUMBER_MAX))
  const text = s.line(TEXT_MAX, s.nonEmptyText)
  return s.object({
    found_at: count,
    /** `pg_rewind`, `new copy`, or the setting that removed the data directory. */
    discarded_by: s.or(text, 'the agent'),
    /** The last timeline of this member. */
    timeline: s.or(count, 0),
    /** As PostgreSQL prints an LSN; `null`: not known. */
    fork_lsn: s.orNull(text),
    /** The number of commits after the fork point, which the leader lacks. */
    commits: count,
    /** This many transactions were prepared after the fork point, and neither committed nor rolled back. */
    prepared: s.or(count, 0),
    first_commit_at: s.orNull(count),
    last_commit_at: s.orNull(count),
    /** The tables that the discarded commits changed, those with the most commits first. */
    tables: s.atMost(TABLES_MAX, s.listOf(s.object({ name: s.or(text, '?'), commits: s.or(count, 0) }))),
    /** How many tables the list leaves out. */
    more_tables: s.or(count, 0),
    /** Why there may be more commits than were counted; `null`: all WAL was read. */
    read_error: s.orNull(text),
    /** Where the diverged WAL segments were saved, so that a DBA can still examine them. */
    directory: s.or(text, ''),
    saved_bytes: s.or(count, 0),
    /** Why WAL segments are missing from `directory`; `null`: none is. */
    save_error: s.orNull(text),
    /** The leader's timeline history shows that a PITR has undone the discarded commits. */
    undone_by_pitr: s.mark,
  })
})

export type DivergedTable = DivergedWal['tables'][number]

/** `TEXT_MAX` and `TABLES_MAX` bound what is parsed. The other two limit the tables in a report that is passed on, and in a message. */
const TEXT_MAX = 500
const TABLES_MAX = 1000
const TABLES_SENT = 10
const TABLES_SHOWN = 5
/** A report's numbers above this are ignored. It is the latest time, in milliseconds since 1970, that JavaScript can print as a date. */
const NUMBER_MAX = 8.64e15

export const parseDivergedWal = s.reader(DivergedWal)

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

export const UNACKNOWLEDGED =
  'No client was told that they succeeded, unless its session turned synchronous_commit off or its wait was cancelled: they were still waiting for a synchronous standby.'
