/** A deliberate difference between two agents. It must occur in each of its scenarios. */
export interface Difference {
  readonly scenarios: readonly string[]
  /** Matches `step | member fact: earlier agent's value -> later agent's value`. */
  readonly change: RegExp
  readonly reason: string
  /** Some runs do not show it. */
  readonly dependsOnTiming?: true
}

/** From release 5.6.0 to today's build. */
export const CORRECTIONS: readonly Difference[] = [
  {
    scenarios: ['standby-cluster'],
    change:
      /^(a new standby cluster .*|a slot|commands and a delay) \| n\d pending in pg_settings: (max_connections -> \(as before\)|\(as before\) -> max_connections)$/,
    reason:
      'pg_settings shows this restart from the first reload on, which in both releases may or may not follow the start. The REST API reports it from the start.',
    dependsOnTiming: true,
  },
  {
    scenarios: ['standby-cluster'],
    change: /^a slot \| n2 effect: (nothing -> reload|reload -> nothing)$/,
    reason: 'If that first reload has not followed the start, both releases make it at the next change.',
    dependsOnTiming: true,
  },
]

/** From Patroni 4.1 to release 5.6.0. */
export const FROM_PATRONI: readonly Difference[] = [
  {
    scenarios: ['values'],
    change: /^(the same in other (units|spellings)|a name in another case) \| n\d effect: reload -> nothing$/,
    reason: 'The server already has these values, so Matriarch does not reload it.',
  },
  {
    scenarios: ['values'],
    change: /^the pending parameters are removed \| n1 pending in REST: huge_pages 'try' to 'try', .* -> \(gone\)$/,
    reason: 'A restart would change nothing, so Matriarch reports none as pending.',
  },
  {
    scenarios: ['values'],
    change: /^a removed parameter comes back \| n2 (effect: nothing -> reload|pending in pg_settings: .* -> \(gone\))$/,
    reason: 'Matriarch writes the parameter again. Under Patroni, pg_settings still shows the restart for its removal.',
  },
  {
    scenarios: ['sources'],
    change: /^(.*ALTER SYSTEM.*|both restart) \| n1 pending in REST: /,
    reason: "Matriarch notices a DBA's own reload. Patroni reports the same restart only after its next reload.",
  },
  {
    scenarios: ['sources', 'following', 'standby-cluster'],
    change: /^(values for each role.*|a switchover|the cluster is promoted) \| \S+ work_mem: \(as before\) -> 1\dMB$/,
    reason: 'Patroni 4.1.6 ignores parameters_primary, parameters_replica and parameters_standby_leader.',
  },
  {
    scenarios: ['following'],
    change: /^(values for each role, .* \| n1|a switchover \| n2) effect: nothing -> reload$/,
    reason: "The reload brings the primary's own parameters, which Patroni 4.1.6 ignores.",
  },
  {
    scenarios: ['sources'],
    change: /^a program appends to postgresql\.conf \| n1 effect: nothing -> reload$/,
    reason:
      'Matriarch undoes at once an edit of a setting on which HA depends. Patroni drops it when it next writes the file.',
  },
  {
    scenarios: ['sources'],
    change:
      /read-only parameters \| n\d (errors in files: |effect: reload -> nothing$|GET \/patroni names server_encoding: no -> yes$)/,
    reason: 'Matriarch leaves out a read-only parameter, because PostgreSQL refuses it, and reports that.',
  },
  {
    scenarios: ['sources'],
    change: /^a program appends to postgresql\.conf \| n1 GET \/patroni names effective_cache_size: no -> yes$/,
    reason: 'Matriarch reports an edit that it drops.',
  },
  {
    scenarios: ['sources', 'standby-cluster'],
    change:
      /^(a dynamic change below (a local value|ALTER SYSTEM)|an unknown parameter, .*|a slot|several hosts.*|only the archive) \| n\d effect: reload -> nothing$/,
    reason:
      "The member's parameters are the same as before. While a restart is pending, Patroni reloads at each change.",
  },
  {
    scenarios: ['recovery-conf', 'following', 'standby-cluster'],
    change: /restore_command: (.*) -> wrapped: \1$/,
    reason:
      "Matriarch runs a member's restore_command in a line of shell, so that it can pass over an archive that hangs.",
  },
  {
    scenarios: ['recovery-conf'],
    change:
      /^(a recovery setting among the parameters|all recovery settings are removed) \| n2 recovery_min_apply_delay: /,
    reason:
      'Such a setting replaces the whole recovery_conf under Patroni. Matriarch merges them, and keeps the delay.',
  },
  {
    scenarios: ['recovery-conf'],
    change: /^an invalid delay and an unknown name \| n2 effect: reloads without end -> nothing$/,
    reason: 'Both leave the invalid value out, and Matriarch does not try to apply it again.',
  },
  {
    scenarios: ['following'],
    change: /^another password file \| n2 primary_conninfo: \(as before\) -> .* passfile=\.\/n2\/pgpass2 /,
    reason: 'Matriarch takes a new postgresql.pgpass at a reload, whereas Patroni keeps the old file.',
  },
  {
    scenarios: ['standby-cluster'],
    change: /^(a new standby cluster .*|a slot) \| n2 pending in pg_settings: /,
    reason: 'Matriarch reloads a new replica once, so pg_settings shows earlier what both REST APIs report.',
  },
  {
    scenarios: ['adoption', 'adoption-debian'],
    change: /^(an agent adopts n2|a dynamic change) \| n2 (pending in \w+|wal_keep_size|wal_retrieve_retry_interval): /,
    reason: 'Matriarch gives an adopted standby the configured parameters at once, and Patroni at the next change.',
  },
  {
    scenarios: ['custom-bootstrap'],
    change: /\| debian restore_command: (cp \S+ %p|\(gone\)) -> \(as before\)$/,
    reason: "Under Patroni the bootstrap's restore_command stays in force until a restart, and Matriarch removes it.",
  },
]
