import * as v from 'valibot'
import * as s from '../cluster/text/schema.ts'

const text = s.line(1000, s.nonEmptyText)
const figure = s.orNull(s.number)
const amount = s.or(s.number, 0)
const name = s.or(text, '')

/** What a host and its PostgreSQL are busy with at one moment. */
export type Activity = s.Output<typeof Activity>
export const Activity = s.lazy(() =>
  s.object({
    host: HostActivity,
    /** `null` if the server does not answer. The state of its processes then shows why. */
    sessions: s.orNull(SessionList),
    processes: s.orNull(ServerProcesses),
    devices: s.listOf(DeviceActivity),
    /** These errors occurred in reading /proc, so the figures from those files are missing. */
    unreadable: s.listOf(text),
  }),
)

/** The block device of the data directory or of pg_wal. */
export type DeviceActivity = s.Output<typeof DeviceActivity>
export const DeviceActivity = s.lazy(() =>
  s.object({
    of: s.or(v.picklist(['data', 'wal']), 'data'),
    /** A name such as `nvme0n1`. If the name is `null`, `reason` says why. */
    name: s.orNull(text),
    rates: s.orNull(DeviceRates),
    reason: s.orNull(text),
  }),
)

/** The rates cover all processes that use the device, since the previous sample. */
export type DeviceRates = s.Output<typeof DeviceRates>
export const DeviceRates = s.lazy(() =>
  s.object({
    readBytesPerSecond: amount,
    writtenBytesPerSecond: amount,
    requestsPerSecond: amount,
    /** The mean time of a read or write, its queueing included; `null`: none has ended. */
    waitMs: figure,
    /** The share of the time in which a request was under way. */
    utilization: amount,
    /** The number of requests that are under way at the moment of the sample. */
    inFlight: amount,
  }),
)

/** What one process of PostgreSQL uses. Rates count since the sample before. */
export type BackendUse = Pick<Session, keyof typeof USE>
const USE = {
  /** A fraction of one CPU. */
  cpu: figure,
  /** This counts the process's private memory, without the shared buffers. */
  memoryBytes: figure,
  /** This counts reads from the disk, but not hits in the page cache. */
  readBytesPerSecond: figure,
  writtenBytesPerSecond: figure,
}

export const UNMEASURED: BackendUse = {
  cpu: null,
  memoryBytes: null,
  readBytesPerSecond: null,
  writtenBytesPerSecond: null,
}

/** A process of PostgreSQL that is connected to no database. */
export type BackgroundProcess = s.Output<typeof BackgroundProcess>
export const BackgroundProcess = s.lazy(() =>
  s.object({
    pid: s.number,
    /** `checkpointer`, `walsender`, … */
    type: name,
    ...USE,
  }),
)

/** The host's load and memory. A share is a fraction (0 to 1) of all processors together, and sizes are in bytes. */
export type HostActivity = s.Output<typeof HostActivity>
export const HostActivity = s.lazy(() =>
  s.object({
    processors: s.or(s.number, 1),
    /**
     * The shares of time spent working, waiting for the disk (iowait) and taken by the hypervisor (steal), since the previous sample. `null` if there
     * was no sample in the last seconds.
     */
    busy: s.orNull(s.object({ work: s.number, disk: amount, stolen: amount })),
    /** The load averages over 1, 5 and 15 minutes. */
    load: s.listOf(s.number),
    memory: s.orNull(s.object({ freeBytes: amount, totalBytes: s.number })),
    /**
     * Pressure stall information (PSI): the share of the last 10 seconds in which some process waited for the resource. `null` if the kernel
     * does not report it.
     */
    stalled: s.orNull(s.object({ cpu: s.number, disk: amount, memory: amount })),
  }),
)

export type ServerProcesses = s.Output<typeof ServerProcesses>
export const ServerProcesses = s.lazy(() =>
  s.object({
    all: s.number,
    /** These processes are in uninterruptible sleep (state D): they wait for the disk, and no signal can end them. */
    inDiskWait: amount,
  }),
)

export type SessionList = s.Output<typeof SessionList>
export const SessionList = s.lazy(() =>
  s.object({
    connections: amount,
    connectionsMax: amount,
    active: amount,
    /** Sessions in a transaction come first, the longest at the top. A long list is truncated. */
    sessions: s.atMost(1000, s.listOf(Session)),
    background: s.atMost(1000, s.listOf(BackgroundProcess)),
  }),
)

/** A session of `pg_stat_activity` with a database. */
export type Session = s.Output<typeof Session>
export const Session = s.lazy(() =>
  s.object({
    pid: s.number,
    database: name,
    user: name,
    application: name,
    /** The client's address, which is empty for a Unix socket. */
    client: name,
    /** `active`, `idle in transaction`, … */
    state: name,
    /** The session has been in its state for this long. */
    forMs: amount,
    /** The age of the session's transaction, or `null` outside a transaction. */
    transactionMs: figure,
    /** The wait event, such as `Lock: transactionid`, or `null` if the session is not waiting. */
    waitsFor: s.orNull(text),
    /** These processes hold the lock that the session waits for, or are ahead of it in the lock's queue. */
    blockedBy: s.listOf(s.number),
    /** The beginning of the current or last query, with passwords masked. `null` if the caller may not see queries. */
    query: s.orNull(text),
    /** `pg_stat_activity` has more of the query. */
    isQueryCut: s.flag,
    ...USE,
  }),
)
