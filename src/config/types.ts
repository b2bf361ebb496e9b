import type { Tags } from '../cluster/keys/tags.ts'
import type { KeyProblem } from '../cluster/reports/problem.ts'
import type { Timing } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'

/**
 * The effective configuration of one member, merged from file, environment and DCS (spec configuration.md 2.3), with every section typed.
 * It is immutable, and a reload makes a new one. `document` is the merged tree itself, including unknown keys.
 */
export interface Config {
  readonly document: JsonObject
  /** The dynamic configuration from the DCS, with the timings of `timing`, and the last good value where the given one is unusable. */
  readonly dynamic: JsonObject
  /**
   * `ttl`, `loop_wait` and `retry_timeout` in seconds, adjusted to their minimums and to each other. `clusterSettings` takes them together with
   * `dynamic`.
   */
  readonly timing: Timing
  /** The local configuration that `document` was built from. */
  readonly local: JsonObject
  /** The warnings about keys and values that came up while the sections were parsed. They are kept so that a reload reports only new ones. */
  readonly findings: readonly KeyProblem[]
  /** The warnings about values of the dynamic configuration that cannot be used, and so are ignored. */
  readonly unusable: readonly KeyProblem[]
  readonly name: string
  readonly scope: string
  readonly site: string | null
  readonly namespace: string
  /** `/<namespace>/<scope>/`, followed by the Citus group if there is one. */
  readonly storePrefix: string
  readonly citus: { readonly group: number; readonly database: string } | null
  readonly log: LogConfig
  readonly restapi: RestapiConfig
  readonly ctl: CtlConfig
  readonly store: StoreConfig
  readonly bootstrap: BootstrapConfig | null
  readonly postgresql: PostgresqlConfig
  readonly watchdog: WatchdogConfig
  readonly fence: FenceConfig
  readonly journal: JournalConfig
  readonly divergedWal: DivergedWalConfig
  readonly virtualIp: VirtualIpConfig | null
  readonly tags: Tags
}

export interface LogConfig {
  readonly type: 'plain' | 'json'
  readonly level: string
  readonly tracebackLevel: 'DEBUG' | 'ERROR'
  /** Python %-style text, or the list form of json logging. */
  readonly format: JsonObject[keyof JsonObject]
  readonly dateFormat: string | null
  readonly staticFields: JsonObject
  readonly maxQueueSize: number
  readonly dir: string | null
  /** The permissions of the log files. */
  readonly mode: number | null
  readonly fileNum: number
  readonly fileSize: number
  readonly loggers: Readonly<Record<string, string>>
  readonly deduplicateHeartbeatLogs: boolean
}

export interface Credentials {
  readonly username: string
  readonly password: string
}

export interface TlsFiles {
  readonly certfile: string | null
  readonly keyfile: string | null
  readonly keyfilePassword: string | null
}

export interface RestapiConfig extends TlsFiles {
  readonly listen: string
  readonly connectAddress: string
  readonly authentication: Credentials | null
  /** The restricted credentials of `matriarch router`, which only needs to learn where the primary is. */
  readonly routers: Credentials | null
  readonly cafile: string | null
  readonly ciphers: string | null
  readonly verifyClient: 'none' | 'optional' | 'required'
  readonly allowlist: readonly string[]
  readonly allowlistIncludeMembers: boolean
  readonly httpExtraHeaders: Readonly<Record<string, string>>
  readonly httpsExtraHeaders: Readonly<Record<string, string>>
  readonly requestQueueSize: number
  readonly serverTokens: 'original' | 'minimal' | 'productonly'
}

/** How this member and the command-line tool call other members' REST servers. */
export interface CtlConfig extends TlsFiles {
  readonly authentication: Credentials | null
  readonly insecure: boolean
  readonly cacert: string | null
}

/** The kind of DCS and its merged section, which each adapter parses itself. `kind` is `null` if no DCS is configured. */
export interface StoreConfig {
  readonly kind: 'consul' | 'etcd' | 'etcd3' | 'exhibitor' | 'kubernetes' | 'raft' | 'zookeeper' | null
  readonly section: JsonObject
}

export interface BootstrapConfig {
  readonly dcs: JsonObject | null
  /** The name of the section with the custom method, or `initdb`. */
  readonly method: string
  readonly custom: JsonObject | null
  readonly initdb: ToolOptions
  readonly postBootstrap: string | null
  /** The members that must be present and empty before a cluster is created; `null`: the Raft partners. */
  readonly members: readonly string[] | null
  readonly pgHba: readonly string[]
}

/** Options for initdb, pg_basebackup and pg_rewind as written: a list or a mapping (spec configuration.md 3.12). */
export type ToolOptions = JsonObject[keyof JsonObject]

/** The libpq keywords of one of the agent's roles, as text (spec configuration.md 14.1). */
export interface PgUser {
  readonly username: string | null
  readonly password: string | null
  /** The other keywords by their libpq names, such as sslmode, sslcert and channel_binding. */
  readonly options: Readonly<Record<string, string>>
}

export interface PostgresqlConfig {
  readonly listen: string
  readonly connectAddress: string | null
  readonly proxyAddress: string | null
  /** An absolute path. */
  readonly dataDir: string
  /** The directory that holds the target of the `pg_wal` link. If it is `null`, `pg_wal` stays where it is. */
  readonly walDir: string | null
  readonly configDir: string
  readonly configBaseName: string
  /** If it is empty, the binaries are looked up in PATH. */
  readonly binDir: string
  readonly binName: Readonly<Record<string, string>>
  readonly database: string
  readonly pgpass: string
  readonly useUnixSocket: boolean
  readonly useUnixSocketRepl: boolean
  /** The merged parameters. Those that must be equal in the whole cluster come only from the DCS. */
  readonly parameters: JsonObject
  readonly pgHba: readonly string[] | null
  readonly pgIdent: readonly string[] | null
  readonly pgHosts: readonly string[] | null
  readonly customConf: string | null
  readonly recoveryConf: JsonObject
  readonly superuser: PgUser
  readonly replication: PgUser
  readonly rewind: PgUser | null
  readonly krbsrvname: string | null
  readonly callbacks: Readonly<Record<string, string>>
  readonly createReplicaMethods: readonly string[]
  /** Sections of replica methods, by name. */
  readonly methodSections: Readonly<Record<string, JsonObject>>
  readonly basebackup: ToolOptions
  readonly rewindOptions: ToolOptions
  readonly useRewind: boolean
  readonly removeOnRewindFailure: boolean
  readonly removeOnDivergedTimelines: boolean
  readonly pgCtlTimeoutMs: number
  readonly prePromote: string | null
  readonly beforeStop: string | null
  readonly useSlots: boolean
  /** The whole merged section, role-specific keys included; see `forRole` in config/. */
  readonly section: JsonObject
}

/** The lease guard's settings, which Patroni ignores. */
export interface FenceConfig {
  readonly mode: 'on' | 'off'
  /** The guard ends PostgreSQL this long before the lease ends. */
  readonly safetyMarginMs: number
}

/** An IPv4 address that moves with the primary. Patroni ignores these settings. */
export interface VirtualIpConfig {
  readonly ip: string
  /** The prefix length of its subnet. */
  readonly prefix: number
  /** The network interface. */
  readonly device: string
}

/** Where the agent journals what it did and why. Patroni ignores these settings. */
export interface JournalConfig {
  /** An absolute path. */
  readonly dir: string
  /** The total size of the files in bytes. With 0, nothing is written. */
  readonly size: number
}

/** Where the agent keeps WAL that rewinding or reinitializing discards. Patroni ignores these settings. */
export interface DivergedWalConfig {
  /** An absolute path. */
  readonly dir: string
  /** The total size of the saved segments. With 0, commits are only counted. */
  readonly maxBytes: number
  readonly retentionMs: number
}

export interface WatchdogConfig {
  readonly mode: 'off' | 'automatic' | 'required'
  readonly device: string
  /** The watchdog resets the host this many seconds before the lease ends. With -1, it does so after half of `ttl`. */
  readonly safetyMargin: number
  readonly driver: 'default' | 'testing'
}

export type { KeyProblem as Problem }
