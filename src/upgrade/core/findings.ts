/*
 * Turns the facts about a cluster and the new major version into the findings of `upgrade check`. Each `of…` function judges one subject.
 */
import { capacityFindings, inPlaceLockFindings, inPlaceOriginFindings } from './capacity.ts'
import type { DatabaseFacts, InPlaceFacts, SourceFacts, TargetFacts, TrialError } from './facts.ts'
import { blocker, count, type Finding, nameListText, warning } from './finding.ts'
import { lostSlotFindings, migratedSlotFindings, SLOTS_CARRIED_FROM } from './slots.ts'

const OLD_TRANSACTION_S = 300
/** With `REPLICA IDENTITY FULL` each changed row is searched for in the whole table. */
const LARGE_BYTES = 1e9
const MANY_CHANGES = 100_000

/** Extensions that make or change tables by themselves. */
const PARTITION_MANAGERS = ['pg_partman', 'timescaledb']

/** Judges whether a logical upgrade can move the clients to the new version and back. Errors come before warnings. */
export function findingsOf(source: SourceFacts, target: TargetFacts): readonly Finding[] {
  const found = [
    ...ofTarget(source, target),
    ...ofCollation(source, target, 'The new cluster rebuilds them before the cutover; that takes time'),
    ...ofLibraries(target, 'warning', 'Install them, or take them out of the files of the new members'),
    ...ofServer(source),
    ...source.databases.flatMap((database) => [
      ...ofDatabase(database),
      ...ofGenerated(database, target),
      ...ofPolicies(database, target),
      ...ofSearchPath(database, 'error', 'Replication'),
      ...ofExtensions(database, target),
      ...ofJobs(database),
      ...ofStoredResults(database),
      ...ofTruncate(database),
    ]),
  ]
  return [
    ...found.filter(({ severity }) => severity === 'error'),
    ...found.filter(({ severity }) => severity !== 'error'),
  ]
}

/** Judges an upgrade in place. It replicates no rows, so keys, large objects and triggers do not matter. */
export function findingsInPlace(source: SourceFacts, target: TargetFacts, more: InPlaceFacts): readonly Finding[] {
  const subscribers = source.databases.filter(({ subscriptions }) => subscriptions.count > 0)
  return [
    ...ofTarget(source, target),
    ...ofCollation(source, target, 'Rebuild them: reindexdb --all --concurrently'),
    ...ofLibraries(target, 'error', 'Install them on every host, or stop preloading them and restart the members'),
    ...ofCommonBlockers(source),
    ...(source.version < SLOTS_CARRIED_FROM ? lostSlotFindings(source) : migratedSlotFindings(more.slots)),
    ...inPlaceOriginFindings(source, target, more.parameters),
    ...inPlaceLockFindings(source, target, more.parameters),
    ...source.databases.flatMap((database) => ofExtensions(database, target)),
    ...source.databases.flatMap(ofStoredResults),
    ...(target.major < 17 ? [] : source.databases).flatMap((database) =>
      ofSearchPath(database, 'warning', 'From PostgreSQL 17 on, ANALYZE'),
    ),
    ...subscribers.map(({ name, subscriptions }) =>
      warning(
        name,
        `pg_upgrade keeps the state of subscriptions only from PostgreSQL 17 on: ${nameListText(subscriptions)}`,
        [
          'Stop the writes at their publisher first. Afterwards: ALTER SUBSCRIPTION ... ENABLE, and REFRESH PUBLICATION',
        ],
      ),
    ),
  ]
}

/** Judges the new version: it must be newer and installed, and a trial restore of the schema on it must not have failed. */
function ofTarget(source: SourceFacts, target: TargetFacts): readonly Finding[] {
  const currentMajor = Math.floor(source.version / 10_000)
  if (currentMajor >= target.major)
    return [blocker(null, `The cluster has PostgreSQL ${currentMajor} already`, ['Name a newer one: --to'])]
  if (currentMajor < 10)
    return [blocker(null, `PostgreSQL ${currentMajor} cannot replicate tables`, ['Use pg_upgrade itself'])]
  if (target.kind === 'missing')
    return [
      blocker(null, `PostgreSQL ${target.major} is not installed on this host: ${target.searched.join(', ')}`, [
        `Install it, or name its directory: --bin-dir. On Debian: apt-get install postgresql-${target.major}`,
      ]),
    ]
  const { trial } = target
  if (trial === null) return []
  if (trial.kind === 'tried') return ofTrial(trial.errors, target.release)
  return [
    trial.isInitdbBroken
      ? blocker(null, `initdb of PostgreSQL ${target.major} fails on this host: ${trial.reason}`, [
          'Repair that installation, or name another: --bin-dir',
        ])
      : warning(null, `The schema restore was not tested: ${trial.reason}`, []),
  ]
}

function ofLibraries(target: TargetFacts, severity: Finding['severity'], todo: string): readonly Finding[] {
  if (target.kind === 'missing' || target.missingLibraries.length === 0) return []
  const text = `PostgreSQL ${target.major} on this host lacks preloaded libraries: ${target.missingLibraries.join(', ')}`
  return [{ severity, database: null, text, todo: [todo] }]
}

/**
 * Turns the errors of the trial restore of the schema into findings. An unknown parameter gets a separate finding, because a minor release can
 * add a storage option that an earlier release of the next major version does not have.
 */
function ofTrial(errors: readonly TrialError[], release: string): readonly Finding[] {
  const unknown = errors.filter(({ message }) => message.startsWith('unrecognized parameter '))
  const messages = [...new Set(unknown.map(({ message }) => message))].join('; ')
  const tooOld = blocker(null, `PostgreSQL ${release} is too old for the release that the cluster runs: ${messages}`, [
    'Install a newer minor release of the new version. If you set this option yourself, RESET it',
  ])
  const others = errors
    .filter((one) => !unknown.includes(one))
    .map(({ database, message }) =>
      blocker(database, `Schema restore failed on PostgreSQL ${release}: ${message}`, [
        'Change or drop what it names. If it names nothing that you have made, install a newer minor release',
      ]),
    )
  return unknown.length > 0 ? [tooOld, ...others] : others
}

/** Warns of columns and indexes that store the results of functions whose output can change between major versions. */
function ofStoredResults({ name, versionDependent }: DatabaseFacts): readonly Finding[] {
  if (versionDependent.count === 0) return []
  return [
    warning(
      name,
      `Text search, unaccent and Unicode functions can give other results in the new version. Stored results: ${nameListText(versionDependent)}`,
      ['After the upgrade, compute these columns again with UPDATE, and REINDEX these indexes'],
    ),
  ]
}

/**
 * Warns about tables that a foreign key of a partitioned table refers to. A replicated TRUNCATE of such a table fails on the subscriber, because it
 * lists the referring partitions but not their parent, which also has the foreign key.
 */
function ofTruncate({ name, referredByPartitioned }: DatabaseFacts): readonly Finding[] {
  if (referredByPartitioned.count === 0) return []
  return [
    warning(
      name,
      `TRUNCATE stops replication if a partitioned table refers to the table: ${nameListText(referredByPartitioned)}`,
      ['Until the upgrade is finished, use TRUNCATE ... CASCADE or DELETE'],
    ),
  ]
}

/** Warns of indexes on text that would be out of order, because the version of ICU or of the C library differs on the new side. */
function ofCollation(source: SourceFacts, target: TargetFacts, todo: string): readonly Finding[] {
  if (target.kind === 'missing') return []
  const found: Finding[] = []
  const { trial } = target
  for (const { name, icuIndexes } of source.databases)
    if (trial?.kind === 'tried' && trial.icuVersion !== source.icuVersion && icuIndexes.count > 0)
      found.push(
        warning(
          name,
          `Text sorts by ICU ${source.icuVersion} now, and by ${trial.icuVersion} then. These indexes may be wrong: ${nameListText(icuIndexes)}`,
          [todo],
        ),
      )
  const indexes = source.databases.reduce((sum, { sortedIndexes }) => sum + sortedIndexes, 0)
  const isSortedAnew =
    source.collationVersion !== null &&
    target.collationVersion !== null &&
    source.collationVersion !== target.collationVersion
  if (isSortedAnew && indexes > 0)
    found.push(
      warning(
        null,
        `Text sorts differently on this host (C library ${source.collationVersion} there, ${target.collationVersion} here): ${count(indexes, 'index', 'indexes')} would be wrong`,
        [todo],
      ),
    )
  return found
}

/** Judges the settings and the sessions of the whole server, for a logical upgrade. */
function ofServer(source: SourceFacts): readonly Finding[] {
  const found: Finding[] = []
  if (source.walLevel !== 'logical')
    found.push(
      blocker(null, `wal_level is ${source.walLevel}`, [
        'matriarchctl edit-config -s postgresql.parameters.wal_level=logical, then restart the members: matriarchctl restart CLUSTER_NAME --pending',
      ]),
    )
  found.push(...capacityFindings(source), ...ofCommonBlockers(source), ...lostSlotFindings(source))
  if (source.superusers.count > 0)
    found.push(
      warning(null, `Clients are connected as superusers: ${nameListText(source.superusers)}`, [
        'Nothing keeps a superuser out of the closed cluster. Give applications roles of their own',
      ]),
    )
  if (source.oldestTransactionSeconds > OLD_TRANSACTION_S)
    found.push(
      warning(null, `A transaction has been open for ${source.oldestTransactionSeconds} s`, [
        'Preparing waits for its end, and so would clients during the switch',
      ]),
    )
  return found
}

/** These block a logical upgrade as well as one in place. */
function ofCommonBlockers(source: SourceFacts): readonly Finding[] {
  const found: Finding[] = []
  if (source.tablespaces.count > 0)
    found.push(
      blocker(null, `The copy cannot have tablespaces: ${nameListText(source.tablespaces)}`, [
        'ALTER TABLE ... SET TABLESPACE pg_default, or use pg_upgrade itself',
      ]),
    )
  if (source.preparedTransactions.count > 0)
    found.push(
      blocker(null, `Prepared transactions wait for their end: ${nameListText(source.preparedTransactions)}`, [
        'COMMIT PREPARED or ROLLBACK PREPARED',
      ]),
    )
  return found
}

/** Judges the objects of one database that logical replication cannot carry, or carries wrongly. */
function ofDatabase(database: DatabaseFacts): readonly Finding[] {
  const { name, tablesWithoutKey, largeObjects, unloggedTables, materializedViews, replicaTriggers, subscriptions } =
    database
  const found: Finding[] = []
  if (tablesWithoutKey.length > 0) {
    found.push(
      blocker(
        name,
        `${count(tablesWithoutKey.length, 'table has', 'tables have')} no primary key, or a deferrable one, so changed rows cannot be followed`,
        tablesWithoutKey.map(({ name: table, incomparableColumn }) =>
          incomparableColumn === null
            ? `ALTER TABLE ${table} REPLICA IDENTITY FULL;`
            : `Give ${table} a primary key. REPLICA IDENTITY FULL does not help: PostgreSQL cannot compare its column ${incomparableColumn}`,
        ),
      ),
    )
    const slow = tablesWithoutKey.filter(({ bytes, changes }) => bytes > LARGE_BYTES && changes > MANY_CHANGES)
    if (slow.length > 0)
      found.push(
        warning(name, `Large tables without a key have many changes: ${slow.map((table) => table.name).join(', ')}`, [
          'The new version may not keep up. Give them a primary key',
        ]),
      )
  }
  if (largeObjects > 0)
    found.push(
      blocker(name, `${count(largeObjects, 'large object', 'large objects')}: these are not replicated`, [
        'Upgrade in place, or move them into a column: SELECT lo_get(oid). Orphans: vacuumlo',
      ]),
    )
  if (replicaTriggers.count > 0)
    found.push(
      blocker(name, `Triggers would fire a second time for replicated rows: ${nameListText(replicaTriggers)}`, [
        'ALTER TABLE ... ENABLE TRIGGER, or ALTER EVENT TRIGGER ... ENABLE, without ALWAYS or REPLICA',
      ]),
    )
  if (subscriptions.count > 0)
    found.push(
      blocker(name, `It follows another database: ${nameListText(subscriptions)}`, [
        'Both clusters would apply these changes. End the subscription first, or upgrade in place',
      ]),
    )
  if (unloggedTables.count > 0)
    found.push(
      warning(name, `Unlogged tables will be empty: ${nameListText(unloggedTables)}`, ['Fill them after the switch']),
    )
  if (materializedViews.count > 0)
    found.push(
      warning(name, `Materialized views will be as old as the copy: ${nameListText(materializedViews)}`, [
        'REFRESH MATERIALIZED VIEW after the switch',
      ]),
    )
  return found
}

/** Generated columns are not replicated, so they must not be in a replica identity. From 18 on, that also holds for `REPLICA IDENTITY FULL`. */
function ofGenerated({ name, generatedKeys, generatedInFull }: DatabaseFacts, target: TargetFacts): readonly Finding[] {
  return [generatedKeys, ...(target.major < 18 ? [] : [generatedInFull])]
    .filter((tables) => tables.count > 0)
    .map((tables) =>
      blocker(
        name,
        `A generated column is part of the replica identity, so changed rows cannot be followed: ${nameListText(tables)}`,
        ['Upgrade in place, or ALTER TABLE ... REPLICA IDENTITY USING INDEX with a unique index on other columns'],
      ),
    )
}

/** From 16 on a subscription writes as the owner of each table, so row-level security that is forced on the owner stops it. */
function ofPolicies({ name, forcedPolicies }: DatabaseFacts, target: TargetFacts): readonly Finding[] {
  if (target.major < 16 || forcedPolicies.count === 0) return []
  return [
    blocker(
      name,
      `Rows cannot be replicated into tables with FORCE ROW LEVEL SECURITY: ${nameListText(forcedPolicies)}`,
      [
        'Upgrade in place. Or give these tables to a role with NOLOGIN BYPASSRLS, and GRANT the former owner its privileges',
      ],
    ),
  ]
}

/** Finds functions in indexes, constraints and generated columns that rely on `search_path`. `actor` names what will run them without it. */
function ofSearchPath(
  { name, pathFunctions }: DatabaseFacts,
  severity: Finding['severity'],
  actor: string,
): readonly Finding[] {
  if (pathFunctions.length === 0) return []
  const text = `${actor} runs without your search_path, and functions in indexes, constraints or generated columns need it. Name the schemas that they use`
  const todo = pathFunctions.map((one) => `ALTER FUNCTION ${one.name} SET search_path = ${one.schemas};`)
  return [{ severity, database: name, text, todo }]
}

function ofExtensions({ name, extensions }: DatabaseFacts, target: TargetFacts): readonly Finding[] {
  const available = target.kind === 'installed' ? target.extensions : null
  const missing = available ? extensions.filter((extension) => !available.includes(extension)) : []
  if (missing.length === 0) return []
  return [
    blocker(name, `PostgreSQL ${target.major} on this host lacks the extensions ${missing.join(', ')}`, [
      `Install them, or DROP EXTENSION. On Debian: apt-cache search postgresql-${target.major}`,
    ]),
  ]
}

/** Warns of extensions that create tables or run jobs by themselves during a logical upgrade. */
function ofJobs({ name, extensions }: DatabaseFacts): readonly Finding[] {
  const found: Finding[] = []
  const managers = extensions.filter((extension) => PARTITION_MANAGERS.includes(extension))
  if (managers.length > 0)
    found.push(
      warning(name, `${managers.join(', ')} makes tables by itself`, [
        'Make the partitions of the next days ahead: no table can be made between prepare and finish',
      ]),
    )
  if (extensions.includes('pg_cron'))
    found.push(
      warning(name, 'pg_cron runs jobs only on the cluster that has the clients, and each job stores its port', [
        'If the clusters have different ports, after each cutover: UPDATE cron.job SET nodeport = PORT',
        'Before pg_cron 1.6.1, restart the leader after a rollback or an aborted cutover, or no job runs',
      ]),
    )
  if (extensions.includes('pg_timetable'))
    found.push(warning(name, 'pg_timetable runs jobs', ['Switch the jobs off on the new version until the switch']))
  return found
}
