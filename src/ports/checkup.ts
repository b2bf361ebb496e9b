import * as v from 'valibot'
import { type MemberProblem, parseProblems } from '../cluster/reports/member-problem.ts'
import * as s from '../cluster/text/schema.ts'

const text = s.line(1000, s.nonEmptyText)
const texts = s.atMost(1000, s.listOf(s.line(1000)))

/** What a member finds in its own PostgreSQL. Each member checks itself, because a standby has the primary's catalogs but its own libraries. */
export type ServerCheckup = s.Output<typeof ServerCheckup>
const ServerCheckup = s.lazy(() =>
  s.object({
    /** PostgreSQL's version, such as `17.4`. */
    version: text,
    /** This lists only the settings that all members should agree on. None of them can hold a secret. */
    settings: v.pipe(
      s.mapOf(s.or(s.line(1000), '')),
      v.transform((all) => Object.fromEntries(Object.entries(all).filter(([name]) => /^\w{1,63}$/.test(name)))),
    ),
    archives_wal: s.flag,
    /** Libraries that C functions or logical slots need, and that are not installed. */
    missing_libraries: texts,
    /** Output plugins of logical slots that `output_plugin_libraries` does not allow. */
    unlisted_plugins: texts,
    /** Collations of databases, indexes and partition keys that have another version on this host than the catalog records. */
    changed_collations: texts,
    /** The first few unlogged tables of each database, as `database.schema.table`. */
    unlogged_tables: texts,
    /** Temporary slots are left out. */
    physical_slots: texts,
    /** What could not be checked, and why. */
    unchecked: texts,
  }),
)

/** A fault that shows only after a change of leader or agent, as `doctorFinding` makes it. */
export type LatentFault = s.Output<typeof LatentFault>
export const LatentFault = s.lazy(() =>
  s.object({
    code: text,
    severity: s.or(v.picklist(['error', 'unknown', 'warning', 'note']), 'warning'),
    text,
    todo: text,
    /** The pg_hba.conf rules that the text refers to. */
    quotes: s.orAbsent(texts),
  }),
)

/** The document of `GET /checkup`: the facts that `matriarchctl doctor` needs beyond those of `status`. */
export type Checkup = s.Output<typeof Checkup>
export const Checkup = s.lazy(() =>
  s.object({
    /** The findings, or a text that says why PostgreSQL could not be asked. */
    server: v.union([text, ServerCheckup]),
    memory_bytes: s.orNull(s.number),
    /** The member runs a lease guard, or requires a watchdog. */
    is_fenced: s.flag,
    is_standby_cluster: s.flag,
    /** `null` if the cluster has no section `backup`. pgBackRest also lacks its stanza on a share that is not mounted. */
    repository: s.orNull(
      s.object({ backups: s.or(s.number, 0), problem: s.orNull(text), lacks_stanza: s.optionalFlag }),
    ),
    latent_faults: s.orAbsent(s.atMost(1000, s.goodItems(LatentFault))),
    /** Why the leader refuses the logins that this replica would need for a rewind. */
    rewind_refusal: s.orAbsent(v.nullable(text)),
    /** These places, such as `ALTER ROLE app`, set the default of `synchronous_commit` to `off` or `local`. */
    local_commit_sources: texts,
    problems: s.or(s.parsed<readonly MemberProblem[]>(s.json, parseProblems), []),
  }),
)
