import type { JsonObject } from '../../cluster/text/json.ts'

/** A table from which changed rows cannot be told apart: nothing says which row an `UPDATE` means. */
export interface TableWithoutKey {
  /** Quoted as SQL wants it. */
  readonly name: string
  readonly bytes: number
  /** Rows updated and deleted since the statistics began. */
  readonly changes: number
  /** A column without equality, such as one of json: `REPLICA IDENTITY FULL` does not help then. */
  readonly incomparableColumn: string | null
}

/** Some names out of many: lists are cut, numbers are not. */
export interface Named {
  readonly count: number
  readonly names: readonly string[]
}

/** A function in an index, a constraint or a generated column that resolves a name by `search_path`. */
export interface PathFunction {
  readonly name: string
  /** Where these names are, as a value for `search_path`. */
  readonly schemas: string
}

/** What one database has that matters to an upgrade. */
export interface DatabaseFacts {
  readonly name: string
  readonly bytes: number
  readonly tablesWithoutKey: readonly TableWithoutKey[]
  readonly largeObjects: number
  readonly unloggedTables: Named
  readonly materializedViews: Named
  /** Triggers that fire for replicated rows too. */
  readonly eagerTriggers: Named
  /** Tables whose row-level security binds their owner too. */
  readonly forcedPolicies: Named
  /** Tables with a generated column in their key. */
  readonly generatedKeys: Named
  /** Tables with a generated column and `REPLICA IDENTITY FULL`. */
  readonly generatedInFull: Named
  readonly pathFunctions: readonly PathFunction[]
  /** Columns and indexes with results of functions that change between major versions. */
  readonly versionDependent: Named
  /** Tables to which a foreign key of a partitioned table refers. */
  readonly referredByPartitioned: Named
  readonly extensions: readonly string[]
  readonly subscriptions: Named
  /** Indexes whose order depends on a collation of the operating system. */
  readonly sortedIndexes: number
  /** Indexes whose order depends on ICU. */
  readonly icuIndexes: Named
}

/** What limits the number of databases that a server can send and follow. */
export interface Capacity {
  readonly maxSlots: number
  readonly usedSlots: number
  readonly maxSenders: number
  readonly usedSenders: number
  /** Processes that can apply what another server sends. */
  readonly maxWorkers: number
  readonly maxProcesses: number
  /** Background workers of extensions. */
  readonly usedProcesses: number
  /** `null`: before 18, where `maxSlots` limits the replication origins. */
  readonly maxOrigins: number | null
}

/** What the running cluster is, as its primary says. */
export interface SourceFacts extends Capacity {
  /** `150020` is 15.20. */
  readonly version: number
  readonly walLevel: string
  readonly tablespaces: Named
  /** Logical slots that somebody else reads, such as Debezium. */
  readonly consumers: Named
  readonly preparedTransactions: Named
  /** Of the oldest transaction that is open, of a client. */
  readonly oldestTransactionSeconds: number
  /** Roles with the right of a superuser under which clients are connected from elsewhere. */
  readonly superusers: Named
  /** Of the C library when the databases were made; `null`: their order does not depend on it, or nobody noted it. */
  readonly collationVersion: string | null
  readonly icuVersion: string | null
  readonly databases: readonly DatabaseFacts[]
}

/** A logical slot, as pg_upgrade would find it. */
export interface SlotFacts {
  readonly name: string
  readonly database: string
  /** `read`: a consumer is connected. Without one it is `caught up`, or has `unread` changes, or that is `unknown`. */
  readonly state: 'read' | 'caught up' | 'unread' | 'unknown' | 'invalid'
  /** What the server said, where the state is `unknown` or `invalid`. */
  readonly reason: string | null
}

/** What matters only to an upgrade in place. */
export interface InPlaceFacts {
  readonly slots: readonly SlotFacts[]
  /** Of the agent's configuration: they include those that only the new version knows. */
  readonly parameters: JsonObject
}

/** The new version as this host has it. */
export type TargetFacts =
  | { readonly kind: 'missing'; readonly major: number; readonly searched: readonly string[] }
  | {
      readonly kind: 'installed'
      readonly major: number
      /** `17.12`. */
      readonly release: string
      /** `null`: the folder of its extensions was not found. */
      readonly extensions: readonly string[] | null
      /** Those that the cluster preloads, and this version lacks. */
      readonly missingLibraries: readonly string[]
      readonly collationVersion: string | null
      /** What the new version said when it was given the tables without their rows; `null`: it was not tried. */
      readonly trial: SchemaTrial | null
    }

/** The definitions of one database, taken over by the new version. */
export interface TrialError {
  readonly database: string
  readonly message: string
}

export type SchemaTrial =
  | { readonly kind: 'tried'; readonly errors: readonly TrialError[]; readonly icuVersion: string | null }
  | { readonly kind: 'impossible'; readonly reason: string }
