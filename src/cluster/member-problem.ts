import { isObject, type Json, type JsonObject } from './json.ts'
import { inOneLine } from './values.ts'

/**
 * What can be wrong with a member so that a person has to mend it. Published in the member key and by `GET /patroni`, as
 * `problems`; each code has one part of the agent that reports and clears it.
 */
export const PROBLEM_CODES = [
  /** A value of the dynamic configuration cannot be used. */
  'dynamic_configuration',
  /** PostgreSQL refuses lines of pg_hba.conf or pg_ident.conf. */
  'access_file_refused',
  /** PostgreSQL refuses values of parameters. */
  'parameter_refused',
  /** postgresql.auto.conf defeats synchronous mode or the configured access rules. */
  'parameter_overridden',
  /** The agent cannot log in to its own PostgreSQL. */
  'cannot_log_in',
  /** The agent cannot log in to the leader's PostgreSQL. */
  'cannot_reach_leader',
  'cannot_rewind',
  'cannot_copy',
  'cannot_start',
  /** The data directory cannot be read, or holds no whole database. */
  'data_unusable',
  /** PostgreSQL cannot hand its WAL to the archive. */
  'archive_fails',
  /** PostgreSQL ends when its disk is full. */
  'disk_full',
  /** No backup can be made, or one that was made cannot be restored. */
  'backup_fails',
  /** The coordinator of a Citus formation does not know the servers of a group as they are now. */
  'citus_nodes',
  /** Nothing would end this primary if its agent were killed. */
  'no_lease_guard',
  /** It keeps the old data after an upgrade in place, and its server is stopped. */
  'way_back',
  /** A step of an upgrade in place fails again and again. */
  'upgrade_stuck',
  /** The other side of an upgrade does not follow, and its slots keep WAL here. */
  'upgrade_unfollowed',
  /** The last router has gone, or one cannot control its PgBouncer. */
  'router_fails',
  /** A shutdown of PostgreSQL takes long: the text says what it waits for. */
  'shutdown_waits',
  /** Killed processes of PostgreSQL hang in I/O. */
  'processes_hang',
  /** The DCS is older than the data, and this member does not take the lock. */
  'dcs_outdated',
  /** The DCS answers reads, and writes fail. */
  'dcs_write_fails',
  /** The consumer of a logical slot cannot get every change. It lasts until the gap is acknowledged. */
  'slot_gap',
  /** A wanted replication slot cannot be created, or an unwanted one is the last copy. */
  'slot_unusable',
  /** For minutes this standby could not have served a logical slot after a promotion. */
  'slot_not_ready',
  /** From a newer agent. */
  'other',
] as const
export type ProblemCode = (typeof PROBLEM_CODES)[number]

export interface MemberProblem {
  readonly code: ProblemCode
  /** One line that says what is wrong, and what to do. Never a secret. */
  readonly text: string
}

/** All members read each key in every cycle: it stays small. */
const TEXT_MAX = 300

/**
 * What is wrong with this member now. In the order of the codes, so that the same state always prints the same text.
 */
export class MemberProblems {
  #list: readonly MemberProblem[] = []

  /** The list is replaced, never changed: it may be kept and compared. */
  get list(): readonly MemberProblem[] {
    return this.#list
  }

  /**
   * @param text `null`: all is well again
   * @returns whether this is news: a problem that was not there, or has another text now
   */
  report(code: ProblemCode, text: string | null): boolean {
    const shown = text === null ? null : inOneLine(text, TEXT_MAX)
    if ((this.#list.find((one) => one.code === code)?.text ?? null) === shown) return false
    const others = this.#list.filter((one) => one.code !== code)
    const next = shown === null ? others : [...others, { code, text: shown }]
    this.#list = next.toSorted((a, b) => PROBLEM_CODES.indexOf(a.code) - PROBLEM_CODES.indexOf(b.code))
    return shown !== null
  }
}

/** The part of a document about a member; nothing where all is well. */
export function problemsJson(problems: readonly MemberProblem[]): JsonObject {
  return problems.length === 0 ? {} : { problems: problems.map(({ code, text }) => ({ code, text })) }
}

/** Reads `problems` of a member key. What is no problem is left out; texts are cut to what a person reads. */
export function parseProblems(value: Json | undefined): readonly MemberProblem[] {
  if (!Array.isArray(value)) return []
  return (value as readonly Json[]).slice(0, PROBLEM_CODES.length).flatMap((one): MemberProblem[] => {
    if (!isObject(one) || typeof one['text'] !== 'string' || one['text'] === '') return []
    const code = PROBLEM_CODES.find((known) => known === one['code']) ?? 'other'
    return [{ code, text: inOneLine(one['text'], TEXT_MAX) }]
  })
}
