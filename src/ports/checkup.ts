import { type DoctorFinding } from '../cluster/problems/doctor.ts'
import { type MemberProblem } from '../cluster/reports/member-problem.ts'
/** What a member finds in its own PostgreSQL. Each member checks itself, because a standby has the primary's catalogs but its own libraries. */
export type ServerCheckup = {
  /** PostgreSQL's version, such as `17.4`. */
  readonly version: string
  /** This lists only the settings that all members should agree on. None of them can hold a secret. */
  readonly settings: Readonly<Record<string, string>>
  readonly archives_wal: boolean
  /** Libraries that C functions or logical slots need, and that are not installed. */
  readonly missing_libraries: readonly string[]
  /** Output plugins of logical slots that `output_plugin_libraries` does not allow. */
  readonly unlisted_plugins: readonly string[]
  /** Collations of databases, indexes and partition keys that have another version on this host than the catalog records. */
  readonly changed_collations: readonly string[]
  /** The first few unlogged tables of each database, as `database.schema.table`. */
  readonly unlogged_tables: readonly string[]
  /** Temporary slots are left out. */
  readonly physical_slots: readonly string[]
  /** What could not be checked, and why. */
  readonly unchecked: readonly string[]
}

/** A fault that shows only after a change of leader or agent. docs/problems.md lists the values of `code`. */
export type LatentFault = DoctorFinding & {
  /** The pg_hba.conf rules that the text refers to. */
  readonly quotes?: readonly string[]
}

/** The document of `GET /checkup`: the facts that `matriarchctl doctor` needs beyond those of `status`. */
export type Checkup = {
  /** The findings, or a text that says why PostgreSQL could not be asked. */
  readonly server: ServerCheckup | string
  readonly memory_bytes: number | null
  /** The member runs a lease guard, or requires a watchdog. */
  readonly is_fenced: boolean
  readonly is_standby_cluster: boolean
  /** The backup repository as this member reads it, or `null` if the cluster has no section `backup`. */
  readonly repository: {
    readonly backups: number
    readonly problem: string | null
    /** pgBackRest finds no stanza, which is also what it says of a share that is not mounted. */
    readonly lacks_stanza?: boolean
  } | null
  readonly latent_faults?: readonly LatentFault[]
  /** Why the leader refuses the logins that this replica would need for a rewind. */
  readonly rewind_refusal?: string | null
  /** These places, such as `ALTER ROLE app`, set the default of `synchronous_commit` to `off` or `local`. */
  readonly local_commit_sources: readonly string[]
  readonly problems: readonly MemberProblem[]
}
