/** What a host and its PostgreSQL are busy with at one moment. */
export interface Activity {
  readonly host: HostActivity
  /** `null` if the server does not answer. The state of its processes then shows why. */
  readonly sessions: SessionList | null
  readonly processes: ServerProcesses | null
  readonly devices: readonly DeviceActivity[]
  /** These errors occurred in reading /proc, so the figures from those files are missing. */
  readonly unreadable: readonly string[]
}

/** The block device of the data directory or of pg_wal. */
export interface DeviceActivity {
  readonly of: 'data' | 'wal'
  /** A name such as `nvme0n1`. If the name is `null`, `reason` says why. */
  readonly name: string | null
  readonly rates: DeviceRates | null
  readonly reason: string | null
}

/** The rates cover all processes that use the device, since the previous sample. */
export interface DeviceRates {
  readonly readBytesPerSecond: number
  readonly writtenBytesPerSecond: number
  readonly requestsPerSecond: number
  /** The mean time of a read or write, its queueing included; `null`: none has ended. */
  readonly waitMs: number | null
  /** The share of the time in which a request was under way. */
  readonly utilization: number
  /** The number of requests that are under way at the moment of the sample. */
  readonly inFlight: number
}

/** What one process of PostgreSQL uses. Rates count since the sample before. */
export interface BackendUse {
  /** A fraction of one CPU. */
  readonly cpu: number | null
  /** This counts the process's private memory, without the shared buffers. */
  readonly memoryBytes: number | null
  /** This counts reads from the disk, but not hits in the page cache. */
  readonly readBytesPerSecond: number | null
  readonly writtenBytesPerSecond: number | null
}

export const UNMEASURED: BackendUse = {
  cpu: null,
  memoryBytes: null,
  readBytesPerSecond: null,
  writtenBytesPerSecond: null,
}

/** A process of PostgreSQL that is connected to no database. */
export interface BackgroundProcess extends BackendUse {
  readonly pid: number
  /** `checkpointer`, `walsender`, … */
  readonly type: string
}

/** The host's load and memory. A share is a fraction (0 to 1) of all processors together, and sizes are in bytes. */
export interface HostActivity {
  readonly processors: number
  /**
   * The shares of time spent working, waiting for the disk (iowait) and taken by the hypervisor (steal), since the previous sample. `null` if there
   * was no sample in the last seconds.
   */
  readonly busy: { readonly work: number; readonly disk: number; readonly stolen: number } | null
  /** The load averages over 1, 5 and 15 minutes. */
  readonly load: readonly number[]
  readonly memory: { readonly freeBytes: number; readonly totalBytes: number } | null
  /**
   * Pressure stall information (PSI): the share of the last 10 seconds in which some process waited for the resource. `null` if the kernel
   * does not report it.
   */
  readonly stalled: { readonly cpu: number; readonly disk: number; readonly memory: number } | null
}

export interface ServerProcesses {
  readonly all: number
  /** These processes are in uninterruptible sleep (state D): they wait for the disk, and no signal can end them. */
  readonly inDiskWait: number
}

export interface SessionList {
  readonly connections: number
  readonly connectionsMax: number
  readonly active: number
  /** Sessions in a transaction come first, the longest at the top. A long list is truncated. */
  readonly sessions: readonly Session[]
  readonly background: readonly BackgroundProcess[]
}

/** A session of `pg_stat_activity` with a database. */
export interface Session extends BackendUse {
  readonly pid: number
  readonly database: string
  readonly user: string
  readonly application: string
  /** The client's address, which is empty for a Unix socket. */
  readonly client: string
  /** `active`, `idle in transaction`, … */
  readonly state: string
  /** The session has been in its state for this long. */
  readonly forMs: number
  /** The age of the session's transaction, or `null` outside a transaction. */
  readonly transactionMs: number | null
  /** The wait event, such as `Lock: transactionid`, or `null` if the session is not waiting. */
  readonly waitsFor: string | null
  /** These processes hold the lock that the session waits for, or are ahead of it in the lock's queue. */
  readonly blockedBy: readonly number[]
  /** The beginning of the current or last query, with passwords masked. `null` if the caller may not see queries. */
  readonly query: string | null
}
