// The facts from which `upgrade check` judges whether a cluster can be upgraded to a new major version: those of the running cluster (the source),
// and those of the new version on this host (the target).

import type { JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'

const text = s.or(s.anyText, '')
const number = s.or(s.number, 0)

/** Lists of names are cut to this length. Their full count is still reported, except for `tablesWithoutKey`. */
export const NAMES_MAX = 100

/** A table without a usable replica identity, so that a replicated `UPDATE` cannot say which row it means. */
export type TableWithoutKey = s.Output<typeof TableWithoutKey>
export const TableWithoutKey = s.lazy(() =>
  s.snakeCase({
    /** The name is quoted for SQL. */
    name: text,
    bytes: number,
    /** The number of rows that were updated or deleted since the statistics began. */
    changes: number,
    /** A column without an equality operator, such as one of type json. With such a column, `REPLICA IDENTITY FULL` does not help. */
    incomparableColumn: s.orNull(s.text),
  }),
)

/** A list of names that may be cut short, with its full count. */
export type CountedNames = s.Output<typeof CountedNames>
export const CountedNames = s.lazy(() => s.object({ count: number, names: s.atMost(NAMES_MAX, s.listOf(text)) }))

export const namesOrNone = s.or(CountedNames, { count: 0, names: [] })

/** A function in an index, a constraint or a generated column that resolves a name by `search_path`. */
export type PathFunction = s.Output<typeof PathFunction>
export const PathFunction = s.lazy(() =>
  s.object({
    name: text,
    /** The schemas that have the names which the function uses, as a value for `search_path`. */
    schemas: text,
  }),
)

/** What one database has that matters to an upgrade. */
export type DatabaseFacts = s.Output<typeof DatabaseContents> & { readonly name: string; readonly bytes: number }
export const DatabaseContents = s.lazy(() =>
  s.snakeCase({
    tablesWithoutKey: s.listOf(TableWithoutKey),
    largeObjects: number,
    unloggedTables: namesOrNone,
    materializedViews: namesOrNone,
    /** Triggers that fire for replicated rows too. */
    replicaTriggers: namesOrNone,
    /** Tables whose row-level security also applies to their owner. */
    forcedPolicies: namesOrNone,
    /** Tables with a generated column in their key. */
    generatedKeys: namesOrNone,
    /** Tables with a generated column and `REPLICA IDENTITY FULL`. */
    generatedInFull: namesOrNone,
    pathFunctions: s.listOf(PathFunction),
    /** Columns and indexes with results of functions that change between major versions. */
    versionDependent: namesOrNone,
    /** Tables to which a foreign key of a partitioned table refers. */
    referredByPartitioned: namesOrNone,
    extensions: s.listOf(text),
    subscriptions: namesOrNone,
    /** Indexes whose order depends on a collation of the operating system. */
    sortedIndexes: number,
    /** Indexes whose order depends on ICU. */
    icuIndexes: namesOrNone,
  }),
)

/** The limits on the number of databases that a server can publish and subscribe to. */
export type Capacity = s.Output<typeof Capacity>
export const Capacity = s.lazy(() =>
  s.snakeCase({
    maxSlots: number,
    usedSlots: number,
    maxSenders: number,
    usedSenders: number,
    /** The limit on logical replication workers. */
    maxWorkers: number,
    maxProcesses: number,
    /** The number of background workers that extensions use. */
    usedProcesses: number,
    /** It is `null` before 18, where `maxSlots` limits the replication origins. */
    maxOrigins: s.orNull(s.number),
  }),
)

/** The facts about the running cluster, as its primary reports them. */
export interface SourceFacts extends Capacity, s.Output<typeof ClusterContents> {
  readonly databases: readonly DatabaseFacts[]
}

export const ClusterContents = s.lazy(() =>
  s.snakeCase({
    /** `150020` is 15.20. */
    version: number,
    walLevel: text,
    tablespaces: namesOrNone,
    /** The logical slots of other consumers, such as Debezium. */
    logicalSlots: namesOrNone,
    preparedTransactions: namesOrNone,
    /** The age of the oldest open transaction of a client. */
    oldestTransactionSeconds: number,
    /** The superuser roles under which clients are connected over the network. */
    superusers: namesOrNone,
    /** The version of the C library that sorts the text of the databases, or `null` if the server reports none. */
    collationVersion: s.orNull(s.text),
    icuVersion: s.orNull(s.text),
    databases: s.listOf(s.object({ name: text, bytes: number })),
  }),
)

/** A logical slot, as pg_upgrade would find it. */
export interface SlotFacts {
  readonly name: string
  readonly database: string
  /** `read` means that a consumer is connected. A slot without a consumer is `caught up`, has `unread` changes, or is in an `unknown` state. */
  readonly state: 'read' | 'caught up' | 'unread' | 'unknown' | 'invalid'
  /** The server's message, if the state is `unknown` or `invalid`. */
  readonly reason: string | null
}

/** What matters only to an upgrade in place. */
export interface InPlaceFacts {
  readonly slots: readonly SlotFacts[]
  /** The parameters of the agent's configuration. They include those that only the new version knows. */
  readonly parameters: JsonObject
}

/** The new version as this host has it. */
export type TargetFacts =
  | { readonly kind: 'missing'; readonly major: number; readonly searched: readonly string[] }
  | {
      readonly kind: 'installed'
      readonly major: number
      /** For example `17.12`. */
      readonly release: string
      /** It is `null` if the folder of the extensions was not found. */
      readonly extensions: readonly string[] | null
      /** The libraries that the cluster preloads and that this version lacks. */
      readonly missingLibraries: readonly string[]
      readonly collationVersion: string | null
      /** The result of restoring the schema into the new version, or `null` if that was not tried. */
      readonly trial: SchemaTrial | null
    }

/** An error from restoring the schema of one database into the new version. */
export interface TrialError {
  readonly database: string
  readonly message: string
}

export type SchemaTrial =
  | { readonly kind: 'tried'; readonly errors: readonly TrialError[]; readonly icuVersion: string | null }
  /** `isInitdbBroken` means that initdb of the new version has failed, so that the upgrade itself could not create its new cluster either. */
  | { readonly kind: 'impossible'; readonly reason: string; readonly isInitdbBroken?: true }
