// Made from docs/openapi.yaml: npm run generate.

/** The position in this list, from 0 to 14, is the value of the metric patroni_postgres_state. The state unknown (-1) occurs only in responses */
export type StateWord = 
  | 'initializing new cluster'
  | 'initdb failed'
  | 'running custom bootstrap script'
  | 'custom bootstrap failed'
  | 'creating replica'
  | 'running'
  | 'starting'
  | 'starting after custom bootstrap'
  | 'start failed'
  | 'restarting'
  | 'restart failed'
  | 'stopping'
  | 'stopped'
  | 'stop failed'
  | 'crashed'
  | 'unknown'

export type RoleWord = 'primary' | 'replica' | 'standby_leader' | 'demoted' | 'promoted' | 'uninitialized'

export interface Tags {
  readonly clonefrom?: unknown
  readonly nofailover?: unknown
  readonly noloadbalance?: unknown
  readonly nosync?: unknown
  readonly nostream?: unknown
  readonly replicatefrom?: string
  readonly failover_priority?: unknown
  readonly sync_priority?: unknown
  readonly [key: string]: unknown
}

export type PendingRestartReason = Readonly<Record<string, {
  readonly old_value: string
  readonly new_value: string
}>>

export interface ScheduledRestart {
  /** ISO 8601 with T and offset */
  readonly schedule: string
  readonly role?: string
  readonly postgres_version?: string
  readonly timeout?: number
  readonly restart_pending?: unknown
  /** Only in /cluster and in the DCS member key */
  readonly postmaster_start_time?: string | null
}

export interface ReplicationEntry {
  readonly usename: string | null
  readonly application_name: string | null
  readonly client_addr: string | null
  readonly state: string | null
  readonly sync_state: string | null
  readonly sync_priority: number | null
}

export interface XlogPrimary {
  /** Byte position in the WAL */
  readonly location: number
}

export interface XlogReplica {
  readonly received_location: number | null
  readonly replayed_location: number | null
  /** YYYY-MM-DD HH:MM:SS[.ffffff]+HH:MM */
  readonly replayed_timestamp: string | null
  readonly paused: boolean
}

export interface MemberStatus {
  readonly state: StateWord
  /** YYYY-MM-DD HH:MM:SS[.ffffff]+HH:MM */
  readonly postmaster_start_time?: string
  readonly role: RoleWord
  readonly server_version?: number
  /** Absent when no SQL data is available */
  readonly xlog?: XlogPrimary | XlogReplica
  readonly sync_standby?: true
  readonly quorum_standby?: true
  readonly timeline?: number | null
  readonly replication_state?: 'streaming' | 'in archive recovery'
  readonly replication?: readonly ReplicationEntry[]
  readonly pause?: true
  readonly cluster_unlocked?: true
  readonly failsafe_mode_is_active?: true
  readonly dcs_last_seen: number
  readonly tags?: Tags
  readonly database_system_identifier?: string
  readonly pending_restart?: true
  readonly pending_restart_reason?: PendingRestartReason
  readonly problems?: Problems
  /** The settings that have no effect, and where they belong */
  readonly ignored_settings?: string
  /** Present while the server of this member runs and makes no progress (failover-timing.md) */
  readonly progress?: {
    /** The most serious first */
    readonly stalls: ReadonlyArray<{
      /** disk_stalled, not_responding, login_fails, unreachable, wal_stalled, commits_wait, replay_stuck, crash_loop, connections_full, connections_slow, logins_wait or probe_unavailable. Later versions may add causes */
      readonly cause: string
      readonly for_ms: number
      /** A second check has confirmed the stall, or this cause needs none */
      readonly confirmed: boolean
      readonly detail: string
      readonly is_process_halted?: boolean
      readonly blocker?: {
        readonly pid: number
        readonly is_active: boolean
      }
    }>
    /** Present on a primary whose stall leads to a failover */
    readonly failover?: {
      /** The time until the primary releases the leader lock, or null while that is unknown */
      readonly in_ms: number | null
      /** disabled, paused, rate_limit, no_candidate or candidate_stalled */
      readonly blocked_by: string | null
    }
  }
  /** The heartbeat silences of the last 24 hours, on a leader with fast failover (failover-timing.md) */
  readonly heartbeat_silences?: {
    readonly observed_seconds: number
    /** At most five, the longest first */
    readonly longest_seconds: readonly number[]
    /** Null if it would exceed 10 */
    readonly smallest_safe_timeout: number | null
  }
  readonly patroni: {
    readonly version: string
    readonly scope: string
    readonly name: string
  }
  readonly site?: string
  readonly scheduled_restart?: ScheduledRestart
  readonly watchdog_failed?: true
  /** Present on a leader whose commits wait, or will after its promotion, until another standby streams from it */
  readonly lacks_standby?: boolean
  /** What a standby tells the candidates of an election. Absent on a primary and while the server does not answer */
  readonly vote?: {
    /** Where the valid WAL on its disk ends, as a byte position; null while that is not proven */
    readonly wal_end: number | null
    /** The name of the new leader, once this standby has stopped confirming the previous primary's WAL */
    readonly follows: string | null
    /** Its data directory may lack WAL that it has confirmed; see the problem wal_incomplete */
    readonly incomplete?: boolean
    /** A position that this run of the server has replayed, and the timeline that it was still on afterwards */
    readonly replayed?: {
      readonly location: number
      readonly timeline: number
    }
    /** A timeline that its agent has heard of and the DCS lacks, as after a restore of the DCS */
    readonly heard_timeline?: number
    /** It has given the leader lock up because it could not be promoted, and has seen no primary since */
    readonly promotion_failed?: boolean
    /** A server that has shown this standby, less than ttl ago, that it is still a primary without the leader lock */
    readonly sees_primary?: string
    /** Its replay is delayed or paused, and until that ends it connects to no new leader */
    readonly replay_waits?: boolean
  }
  /** The least WAL position of a server that is about to start, or null until the agent has read it. Absent while the server answers, and if it stays stopped without a vote */
  readonly wal_on_disk?: {
    /** Byte position in the WAL */
    readonly location: number
    readonly timeline: number | null
    /** The position comes from the control file, and the agent is about to report the real end of the WAL */
    readonly measuring?: boolean
  } | null
  /** A timeline that the agent has heard of and the DCS lacks, as after a restore of the DCS. While the server answers, it is in vote instead */
  readonly heard_timeline?: number
  /** Only for the other members. What a primary had seen of the partner site when it lost the DCS */
  readonly partner_record?: Readonly<Record<string, unknown>>
  /** The progress of the base backup from which this member is being created. Absent at other times */
  readonly clone?: {
    readonly done_bytes: number
    /** An estimate; absent where there is none */
    readonly total_bytes?: number
  }
  readonly logger_queue_size?: number
  readonly logger_records_lost?: number
}

/** Problems of this member that need manual action; absent if there are none */
export type Problems = ReadonlyArray<{
  /** Later releases may add codes */
  readonly code: string
  /** A description in one line */
  readonly text: string
  /** Causes that need different advice. Only some codes have them, and later releases may add reasons */
  readonly reasons?: readonly string[]
  /** The names that it is about, such as missing libraries */
  readonly subjects?: readonly string[]
  /** What its text is made from. The form may change with any release */
  readonly facts?: Readonly<Record<string, unknown>>
}>

export interface TopologyMember {
  readonly name: string
  readonly role: 'leader' | 'standby_leader' | 'sync_standby' | 'quorum_standby' | 'replica'
  /** A state such as `running`, or `streaming`, `in archive recovery` or empty */
  readonly state: string
  readonly api_url: string | null
  readonly host?: string
  readonly port?: number
  readonly timeline?: number
  readonly pending_restart?: boolean
  readonly pending_restart_reason?: PendingRestartReason
  readonly scheduled_restart?: ScheduledRestart
  readonly tags?: Tags
  readonly site?: string
  readonly problems?: Problems
  /** Logical slots that it lacks or has not verified */
  readonly unready_slots?: readonly string[]
  readonly receive_lag?: number | 'unknown'
  readonly receive_lsn?: string
  readonly replay_lag?: number | 'unknown'
  readonly replay_lsn?: string
  readonly lag?: number | 'unknown'
  readonly lsn?: string
}

export interface ClusterTopology {
  readonly members: readonly TopologyMember[]
  readonly pause?: true
  readonly scheduled_switchover?: {
    /** ISO 8601 with T and offset */
    readonly at: string
    readonly from?: string
    readonly to?: string
  }
  readonly scope: string
}

export type History = ReadonlyArray<readonly [timeline: number, lsnInBytes: number, reason: string, isoTimeStamp?: string, newLeader?: string]>

/** Shares are from 0 to 1, sizes in bytes. Rates count since the previous request, or over half a second if there was none for 10 seconds. */
export interface Activity {
  readonly member: string
  readonly access: 'open' | 'guarded'
  readonly host: {
    readonly processors: number
    /** The shares of the time of all processors */
    readonly busy: {
      readonly work: number
      /** Idle while a process waits for the disk */
      readonly disk: number
      /** Given to other machines of the same host */
      readonly stolen: number
    } | null
    readonly load: readonly number[]
    readonly memory: {
      readonly freeBytes: number
      readonly totalBytes: number
    } | null
    /** Share of the last 10 seconds in which some process had to wait */
    readonly stalled: {
      readonly cpu: number
      readonly disk: number
      readonly memory: number
    } | null
  }
  /** null where PostgreSQL does not answer */
  readonly sessions: {
    readonly connections: number
    readonly connectionsMax: number
    readonly active: number
    /** At most 100, the longest transactions first */
    readonly sessions: ReadonlyArray<{
      readonly pid: number
      readonly database: string
      readonly user: string
      readonly application: string
      readonly client: string
      readonly state: string
      readonly forMs: number
      readonly transactionMs: number | null
      readonly waitsFor: string | null
      readonly blockedBy: readonly number[]
      /** The beginning, with passwords blanked out */
      readonly query: string | null
      readonly isQueryCut: boolean
      /** Share of one processor */
      readonly cpu: number | null
      /** Without shared memory */
      readonly memoryBytes: number | null
      /** From the disk, not from the page cache */
      readonly readBytesPerSecond: number | null
      /** Page cache that it has dirtied, which may be more than the disk gets */
      readonly writtenBytesPerSecond: number | null
    }>
    /** Processes without a database, such as the checkpointer */
    readonly background: ReadonlyArray<{
      readonly pid: number
      readonly type: string
      readonly cpu: number | null
      readonly memoryBytes: number | null
      readonly readBytesPerSecond: number | null
      readonly writtenBytesPerSecond: number | null
    }>
  } | null
  /** The processes of a server that does not answer queries */
  readonly processes: {
    readonly all: number
    readonly inDiskWait: number
  } | null
  /** The block devices of the data directory and of pg_wal */
  readonly devices: ReadonlyArray<{
    readonly of: 'data' | 'wal'
    readonly name: string | null
    readonly rates: {
      readonly readBytesPerSecond: number
      readonly writtenBytesPerSecond: number
      readonly requestsPerSecond: number
      /** Mean time of a read or write, queueing included */
      readonly waitMs: number | null
      readonly utilization: number
      readonly inFlight: number
    } | null
    /** Why there is no name */
    readonly reason: string | null
  }>
  /** Errors of the files in /proc whose figures are missing */
  readonly unreadable: readonly string[]
}

/** Positions and sizes are in bytes, and times in milliseconds. `at` counts from 1970 */
export interface ClusterState {
  readonly at: number
  /** The member whose view this is */
  readonly teller: string
  readonly scope: string
  readonly verdict: {
    readonly code: 
      | 'writable'
      | 'writable-without-store'
      | 'follows'
      | 'commits-wait'
      | 'not-writable'
      | 'no-primary'
      | 'two-primaries'
      | 'not-known'
    readonly sentence: string
  }
  /** All problems and notices, worst first */
  readonly problems: ReadonlyArray<{
    readonly code: string
    /** A stable code for the conclusion, or else the same as `code`. More may be added */
    readonly reason: string
    readonly severity: 'error' | 'warning' | 'note'
    readonly member: string | null
    readonly text: string
    readonly todo: string
    readonly command: string | null
    /** The ways out, in order, those without loss first */
    readonly ways: ReadonlyArray<{
      /** A stable code, such as `start_host`, `failover` or `reinit`. More may be added */
      readonly action: string
      /** The member to act on */
      readonly member: string | null
      readonly text: string
      readonly command: string | null
      /** What this way gives up; null if nothing */
      readonly loses: {
        readonly what: string
        /** The WAL of existing commits that is lost; null if unknown */
        readonly bytes: number | null
        /** `at_least` or `at_most`; null without `bytes` */
        readonly bound: string | null
      } | null
    }>
    /** The item that causes this one */
    readonly causedBy?: {
      readonly code: string
      readonly member: string | null
    }
    /** Summaries of the items that this one causes */
    readonly consequences?: ReadonlyArray<{
      readonly code: string
      readonly reason: string
      readonly severity: 'error' | 'warning' | 'note'
      readonly member: string | null
      readonly text: string
      readonly todo: string
      readonly command: string | null
      /** As above; empty unless a way ends the outage while the cause lasts */
      readonly ways: ReadonlyArray<Readonly<Record<string, unknown>>>
    }>
  }>
  readonly ifLeaderIsLost: string | null
  /** While fast failover is armed: its timeout, its voters and the heartbeat statistics, for people */
  readonly fastFailover?: string
  /** What the loss of each member and witness would mean now */
  readonly forecasts: ReadonlyArray<{
    /** A member's name or a witness's Raft address */
    readonly host: string
    /** The members of which one would become the leader */
    readonly leaders: readonly string[]
    readonly writes: 'continue' | 'stop' | 'unknown'
    /** Why writes would stop or why that is unknown */
    readonly because: string | null
    /** A condition for continued writes that the agent cannot check */
    readonly provided: string | null
    /** The most WAL of acknowledged commits that would be lost; null if unknown */
    readonly lostBytes: number | null
  }>
  /** Whether the members' last new replication logins to each possible leader worked. Absent without a leader or a second running member */
  readonly rehearsal?: {
    readonly result: 'passed' | 'failed' | 'unknown'
    /** The age of the oldest login that decides the result; null if that is unknown */
    readonly ageMs: number | null
    readonly text: string
  }
  /** The loss of the leader would stop writes, and expect_redundancy is not false */
  readonly lacksFailover?: boolean
  readonly members: ReadonlyArray<{
    readonly name: string
    readonly isLeader: boolean
    readonly role: string
    readonly state: string
    readonly answers: boolean
    readonly takeover: {
      /** It could become the leader */
      readonly can: boolean
      readonly words: string
      /** Writes would stop if the leader's host were lost */
      readonly onlyBySwitchover?: boolean
      /** Why only a switchover works, or which logical slots it lacks */
      readonly reservation?: string
      /** Why `can` is only an estimate */
      readonly unknown?: string
    } | null
  }>
  /** The Raft voters that run no PostgreSQL */
  readonly witnesses: ReadonlyArray<{
    readonly address: string
    readonly isConnected: boolean
  }>
  /** Only with partner_site. What the leader of this site knows about the other site */
  readonly otherSite?: {
    /** The name of its cluster */
    readonly name: string | null
    readonly role: 'primary' | 'standby' | 'unknown'
    /** The member name of a standby leader, or host:port of a primary */
    readonly leader: string | null
    readonly lag: SiteLag | null
    /** All of this in one line */
    readonly text: string
  }
  readonly lockOwner: string | null
  readonly storeHeardMsAgo: number
  readonly settings: Readonly<Record<string, unknown>>
  /** A line for each interval and gap */
  readonly recoveryWindow: readonly string[]
  /** null if no leader reports on managed backups */
  readonly backups: {
    /** Since the last usable backup finished; null if there is none */
    readonly lastMsAgo: number | null
  } | null
  /** The routers that are connected to the leader; null if unknown */
  readonly routers: readonly string[] | null
}

export interface MemberReport {
  readonly state: string
  readonly role: string
  readonly patroni: Readonly<Record<string, unknown>>
  readonly dashboard: {
    /** Milliseconds since 1970 by its clock */
    readonly now: number
    readonly holds_lock: boolean
    readonly lease_left_ms: number
    readonly store_heard_ms_ago: number
    readonly recovery_window?: RecoveryWindow
    /** Of a leader that has read the backup repository */
    readonly backups?: {
      /** Since the last usable backup finished; null if there is none */
      readonly age_seconds: number | null
    }
    /** The routers that are connected to this member */
    readonly routers?: readonly string[]
    /** The DCS has stopped answering while this member was watched */
    readonly store_silent?: boolean
    readonly action?: string | null
    readonly upstream?: string | null
    /** The file that PostgreSQL's logging collector writes */
    readonly server_log?: string
    /** The measured round trip to each other member */
    readonly round_trips_ms?: Readonly<Record<string, number>>
    /** The time for which no commit has completed */
    readonly stuck_ms?: number
    /** Its postmaster was stopped by a signal and takes no new connections */
    readonly suspended?: boolean
    /** Clients belong to the other cluster of an upgrade */
    readonly closed?: boolean
    readonly stuck_on?: 'disk' | 'standby'
    /** Replay waits for recovery_min_apply_delay */
    readonly replay_delayed?: boolean
    /** In a standby cluster, for how long this member has had neither a stream nor new WAL */
    readonly without_wal_ms?: number
    /** Of the leader of a cluster with partner_site */
    readonly other_site?: {
      readonly name: string | null
      readonly role: 'primary' | 'standby' | 'unknown'
      readonly leader: string | null
      readonly lag: SiteLag | null
      /** Why the sites do not replicate as they should */
      readonly fault: Readonly<Record<string, unknown>> | null
      /** This leader archives its WAL */
      readonly archives: boolean | null
    }
    /** The ports of other standbys that this standby could not reach at its last check */
    readonly unreached_ports?: ReadonlyArray<{
      readonly member: string
      readonly port: 'rest' | 'postgres'
    }>
    /** Its last rehearsed replication login to each possible leader */
    readonly replication_logins?: readonly ReplicationLogin[]
    /** Its agent has not checked the libraries and collation versions since it started */
    readonly checkup_pending?: boolean
    /** What keeps this member from taking the free leader lock, or from being promoted (waits.md) */
    readonly wait?: {
      /** Later versions may add names */
      readonly name: string
      readonly because: string
      /** Null if the wait has no time limit */
      readonly left_ms: number | null
      /** What follows at the limit, or why there is none */
      readonly outlook: string
    }
    /** Its agent is shutting down */
    readonly agent_stopping?: boolean
    /** On the leader, the present state of fast failover. Null if the setting is off */
    readonly fast_failover?: {
      readonly armed: boolean
      /** Why it is not armed */
      readonly reason?: string
      readonly voters?: readonly string[]
      /** The Raft address of a witness that votes too */
      readonly witness?: string
      /** Why fast_failover_agent_grace is set but has no effect */
      readonly no_grace?: string
      /** The fast_failover_timeout that the leader has read */
      readonly configured_ms?: number | null
      /** The longer timeout that is in force instead, in seconds */
      readonly fallback?: {
        readonly timeout: number
        readonly reason: string
      }
    } | null
    /** In a synchronous mode or with synchronous_standby_names, the settings that decide whether an acknowledged commit is safe */
    readonly commit_settings?: {
      /** The recovery_min_apply_delay of a standby that has one */
      readonly apply_delay_ms?: number
      readonly fsync: boolean
      readonly synchronous_standby_names: string
      /** What has set synchronous_standby_names */
      readonly standby_names_source?: string
      /** Which sessions have the library matriarch_commit_wait */
      readonly commit_wait?: {
        /** The server's configuration gives it to new sessions */
        readonly loaded: boolean
        /** What sets session_preload_libraries without it */
        readonly overridden_by: readonly string[]
        /** Clients' sessions that began before it was loaded */
        readonly older_sessions: number
      }
      /** What makes synchronous_commit off or local by default */
      readonly local_commit_sources: readonly string[]
    }
    /** Commits that a rewind or a new copy discarded, as in `report.json` */
    readonly diverged_wal?: ReadonlyArray<Readonly<Record<string, unknown>>>
    readonly slots: ReadonlyArray<Readonly<Record<string, unknown>>>
    readonly disks: ReadonlyArray<Readonly<Record<string, unknown>>>
    /** Long operations in progress */
    readonly work?: readonly WorkProgress[]
  }
}

export interface ReplicationLogin {
  /** The member whose PostgreSQL was tried */
  readonly member: string
  /** Only `refused` proves that replication would fail */
  readonly outcome: 'passed' | 'refused' | 'unanswered' | 'untried'
  readonly age_ms: number | null
  readonly error?: string
  /** A stream from that member is open */
  readonly streaming?: boolean
}

/** The WAL of the primary site that the standby site has not received */
export interface SiteLag {
  readonly bytes: number
  /** The age of the oldest of that WAL; null if it is older than the measurements */
  readonly ms: number | null
  /** at_least or at_most while the other site gives no position, and otherwise null */
  readonly bound: string | null
}

export interface WorkProgress {
  readonly operation?: string
  /** The other fields describe this step */
  readonly step: string
  readonly elapsed_ms: number
  /** Null where nothing measures the step */
  readonly done_bytes: number | null
  /** An estimate; null where it is unknown */
  readonly total_bytes: number | null
  readonly bytes_per_second: number | null
  /** Replaces the bytes if the step is measured in files */
  readonly done_files?: number
  readonly total_files?: number | null
  readonly files_per_second?: number | null
  readonly seconds_left: number | null
}

export interface WalHistory {
  readonly name: string
  readonly samples: ReadonlyArray<{
    /** End of the interval, in milliseconds since 1970 */
    readonly at: number
    /** Length of the interval */
    readonly ms: number
    /** Written by a primary, received by a replica */
    readonly walBytes: number
    readonly isPrimary: boolean
    /** WAL not yet replayed; the peak in a merged sample */
    readonly lag: ReadonlyArray<{
      readonly member: string
      readonly bytes: number
    }>
  }>
}

export interface Journal {
  readonly name: string
  readonly scope: string
  /** Milliseconds since 1970 by the clock of this member */
  readonly now: number
  /** There are earlier records that did not fit into this answer */
  readonly earlier: boolean
  /** The REST address of each member by name, as last read from the DCS. Present during a DCS outage too */
  readonly members?: Readonly<Record<string, string>>
  readonly records: readonly CycleRecord[]
}

export interface CycleRecord {
  /** Increases with each record, also across restarts of the agent */
  readonly number: number
  /** When the first of these cycles ended, milliseconds since 1970 */
  readonly at: number
  /** When the last of them ended */
  readonly until: number
  readonly times: number
  /** Stable name of the rule that decided */
  readonly rule: string
  /** The line of the log */
  readonly text: string
  readonly tookMs: number
  readonly entries: ReadonlyArray<{
    readonly at: number
    readonly kind: 'saw' | 'asked' | 'considered' | 'decided' | 'did'
    readonly what: string
    readonly detail?: unknown
  }>
}

export interface Routing {
  /** Changes whenever another field of this answer changes */
  readonly seq: string
  readonly scope: string
  readonly member: string
  readonly system_identifier: string | null
  /** Grows when clients move between the clusters of an upgrade */
  readonly epoch: number
  /** As in the dynamic configuration. A member with a lower value was left behind by a disaster recovery */
  readonly recovered_at?: number
  /** Its cluster is a standby cluster, or stays closed because its partner site was promoted, or may have been. Absent otherwise */
  readonly yields_to_partner?: boolean
  /** The state of this member's server, as the agent has queried it */
  readonly server: 'writable' | 'standby' | 'away'
  /** The timeline, if the server is writable */
  readonly timeline: number | null
  /** A standby that may serve read-only clients */
  readonly reads: boolean
  /** A standby near the last known position of the primary, which may serve readers while there is none. Absent otherwise */
  readonly reads_without_primary?: boolean
  /** Where clients reach this server */
  readonly host: string
  readonly port: number
  /** The REST addresses of all members by name */
  readonly members: Readonly<Record<string, string>>
  /** Present before a planned stop. Routers should hold this server's clients, and the server stops when they have answered */
  readonly handover: {
    readonly id: string
    readonly because: 'switchover' | 'shutdown' | 'restart' | 'upgrade'
    /** For how long the primary waits for the routers at most */
    readonly limit_ms: number
    /** The time since the handover was announced */
    readonly age_ms?: number
  } | null
}

export interface HoldAnswer {
  readonly router: string
  /** The ID of the handover */
  readonly handover: string
  readonly outcome: 'held' | 'busy' | 'failed'
  /** Transactions that have not ended */
  readonly open: number
}

export interface Arrival {
  readonly router: string
  /** The epoch in which the router has led its clients to this member */
  readonly epoch: number
}

export interface WorkerEvent {
  readonly type: 'before_demote' | 'before_promote' | 'after_promote'
  readonly group: number
  /** The member that reports it */
  readonly leader: string
  /** How many seconds queries to the group may wait for the next event */
  readonly timeout: number
  /** The seconds after which blocking transactions are terminated */
  readonly cooldown: number
}

export interface BackupOrder {
  readonly work: 'full' | 'incremental' | 'test' | 'archive'
}

export interface Backups {
  readonly tool: 'pgbackrest' | 'wal-g'
  readonly stanza: string
  /** This member is the leader, so it takes the backups that are due */
  readonly makes_backups: boolean
  /** When the repository was last read */
  readonly asked_at: string | null
  /** The series of `backups`. A major upgrade begins a new one */
  readonly series: {
    readonly id: string
    /** The major version of PostgreSQL */
    readonly version: string
  } | null
  readonly running: {
    readonly progress?: WorkProgress
    readonly work: 'full' | 'incremental' | 'test'
    readonly since: string
  } | null
  /** The last work that `POST /backups` began on this agent; absent before the first */
  readonly requested?: {
    readonly work: 'full' | 'incremental' | 'test'
    readonly state: 'running' | 'done' | 'failed'
    readonly reason: string | null
  }
  readonly failure: {
    readonly work: 'full' | 'incremental' | 'test' | 'look'
    readonly at: string
    readonly reason: string
  } | null
  readonly due: {
    readonly type: 'full' | 'incremental'
    readonly at: string
    readonly is_due: boolean
  } | null
  readonly archiving: {
    readonly state: 'working' | 'failing' | 'standing still'
    readonly last_archived_at: string | null
  } | null
  /** The end of the oldest backup. `recovery_window` says which later moments can be restored */
  readonly restorable_from: string | null
  /** null: this member does not lead, or has not checked the WAL archive yet */
  readonly recovery_window?: RecoveryWindow | null
  /** Oldest first */
  readonly backups: readonly Backup[]
  /** Those from before a major upgrade or its rollback, oldest first; absent if there are none */
  readonly earlier_backups?: readonly Backup[]
}

export interface RecoveryWindow {
  /** The moments that PITR can reach, oldest first */
  readonly intervals: ReadonlyArray<{
    readonly from: string
    /** null: it is open, or its last commit could not be read */
    readonly until: string | null
    /** It grows with each archived segment */
    readonly is_open: boolean
  }>
  readonly gaps: ReadonlyArray<{
    /** null: unknown */
    readonly from: string | null
    /** null: no backup has been taken since */
    readonly until: string | null
    /** The WAL file that is missing or damaged, or the first and last of a range */
    readonly missing: string
  }>
  /** Why nothing is known */
  readonly unknown: string | null
}

export interface Backup {
  readonly label: string
  readonly type: 'full' | 'incremental'
  readonly started_at: string
  readonly finished_at: string
  /** Bytes of the database */
  readonly size: number
  /** Bytes that this backup takes in the repository */
  readonly stored_size: number
  readonly timeline: number | null
  readonly has_errors: boolean
  /** Only in `earlier_backups` */
  readonly series?: {
    readonly id: string
    /** The major version of PostgreSQL */
    readonly version: string
  }
  /** It is from the cluster whose repository this one has taken over */
  readonly is_inherited?: boolean
  /** It counts toward the recovery window; null: not checked */
  readonly is_restorable?: boolean | null
  readonly test: {
    readonly at: string
    /** Null if the backup was restored and read without an error */
    readonly problem: string | null
  } | null
}

export type DynamicConfig = Readonly<Record<string, unknown>>

/** A null value removes its key, objects are merged recursively, and any other value replaces the old one */
export type DynamicConfigPatch = Readonly<Record<string, unknown>>

export type DynamicConfigBody = Readonly<Record<string, unknown>>

export type FailsafeTopology = Readonly<Record<string, string>>

export interface FailsafePing {
  readonly name: string
  readonly conn_url: string
  readonly api_url: string
  /** The same in all requests of one DCS outage */
  readonly outage?: number
  readonly slots?: Readonly<Record<string, number>> | null
}

export interface RestartRequest {
  /** Time stamp with zone */
  readonly schedule?: string
  readonly role?: 'primary' | 'standby_leader' | 'replica'
  readonly postgres_version?: string
  /** Seconds, or a duration such as 1min */
  readonly timeout?: number | string
  /** With any value, the member restarts only if a restart is pending */
  readonly restart_pending?: unknown
}

export interface ReinitializeRequest {
  /** Cancels a running action */
  readonly force?: boolean | string | number
  /** Allows the loss of logical slots that the primary lacks. The default is the value of `force` */
  readonly allow_slot_loss?: boolean | string | number
  readonly from_leader?: boolean | string | number
}

export interface SwitchoverRequest {
  readonly leader: string
  readonly candidate?: string | null
  /** Alias of candidate */
  readonly member?: string | null
  /** Time stamp with zone; empty means now */
  readonly scheduled_at?: string | null
  /** The site of the next leader; ignored with a candidate */
  readonly site?: string | null
  /** With `true`, the switchover is refused if it would end a client's transaction. It needs routers */
  readonly gentle?: boolean
  /** With `true`, the candidate may lack logical replication slots */
  readonly allow_slot_loss?: boolean
  /** With `true`, the candidate may lack a library or have other collation versions than the leader */
  readonly allow_unfit?: boolean
}

export interface FailoverRequest {
  /** Turns the request into a switchover */
  readonly leader?: string | null
  readonly candidate?: string
  /** Alias of candidate */
  readonly member?: string | null
  /** States that PostgreSQL is stopped on the old primary, so a candidate whose agent has just started does not wait for it. In failsafe mode, a candidate that the `failsafe` key leaves out is refused with 412 unless this is `true` */
  readonly old_primary_is_down?: boolean
}
