// The facts from which `upgrade check` judges whether a cluster can be upgraded to a new major version: those of the running cluster (the source),
// and those of the new version on this host (the target).

import type { JsonObject } from '../../cluster/text/json.ts'

/** A table without a usable replica identity, so that a replicated `UPDATE` cannot say which row it means. */
export interface TableWithoutKey {
  /** The name is quoted for SQL. */
  readonly name: string
  readonly bytes: number
  /** The number of rows that were updated or deleted since the statistics began. */
  readonly changes: number
  /** A column without an equality operator, such as one of type json. With such a column, `REPLICA IDENTITY FULL` does not help. */
  readonly incomparableColumn: string | null
}

/** A list of names that may be cut short, with its full count. */
export interface CountedNames {
  readonly count: number
  readonly names: readonly string[]
}

/** A function in an index, a constraint or a generated column that resolves a name by `search_path`. */
export interface PathFunction {
  readonly name: string
  /** The schemas that have the names which the function uses, as a value for `search_path`. */
  readonly schemas: string
}

/** What one database has that matters to an upgrade. */
export interface DatabaseFacts {
  readonly name: string
  readonly bytes: number
  readonly tablesWithoutKey: readonly TableWithoutKey[]
  readonly largeObjects: number
  readonly unloggedTables: CountedNames
  readonly materializedViews: CountedNames
  /** Triggers that fire for replicated rows too. */
  readonly eagerTriggers: CountedNames
  /** Tables whose row-level security also applies to their owner. */
  readonly forcedPolicies: CountedNames
  /** Tables with a generated column in their key. */
  readonly generatedKeys: CountedNames
  /** Tables with a generated column and `REPLICA IDENTITY FULL`. */
  readonly generatedInFull: CountedNames
  readonly pathFunctions: readonly PathFunction[]
  /** Columns and indexes with results of functions that change between major versions. */
  readonly versionDependent: CountedNames
  /** Tables to which a foreign key of a partitioned table refers. */
  readonly referredByPartitioned: CountedNames
  readonly extensions: readonly string[]
  readonly subscriptions: CountedNames
  /** Indexes whose order depends on a collation of the operating system. */
  readonly sortedIndexes: number
  /** Indexes whose order depends on ICU. */
  readonly icuIndexes: CountedNames
}

/** The limits on the number of databases that a server can publish and subscribe to. */
export interface Capacity {
  readonly maxSlots: number
  readonly usedSlots: number
  readonly maxSenders: number
  readonly usedSenders: number
  /** The limit on logical replication workers. */
  readonly maxWorkers: number
  readonly maxProcesses: number
  /** The number of background workers that extensions use. */
  readonly usedProcesses: number
  /** It is `null` before 18, where `maxSlots` limits the replication origins. */
  readonly maxOrigins: number | null
}

/** The facts about the running cluster, as its primary reports them. */
export interface SourceFacts extends Capacity {
  /** `150020` is 15.20. */
  readonly version: number
  readonly walLevel: string
  readonly tablespaces: CountedNames
  /** The logical slots of other consumers, such as Debezium. */
  readonly consumers: CountedNames
  readonly preparedTransactions: CountedNames
  /** The age of the oldest open transaction of a client. */
  readonly oldestTransactionSeconds: number
  /** The superuser roles under which clients are connected over the network. */
  readonly superusers: CountedNames
  /** The version of the C library that sorts the text of the databases, or `null` if the server reports none. */
  readonly collationVersion: string | null
  readonly icuVersion: string | null
  readonly databases: readonly DatabaseFacts[]
}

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
