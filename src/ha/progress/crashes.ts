/**
 * PostgreSQL restarts by itself after the crash of a backend, so a server that crashes again and again can look healthy in every cycle. These pure
 * rules count the crashes by the process IDs that change, and find a crash loop: three crashes within five minutes.
 */
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { StartingProcesses } from '../../ports/postgres-probes.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import type { StallSign } from './findings.ts'

export interface Crashes {
  /** The times of the crashes within the time window that counts for a crash loop, oldest first. */
  readonly at: readonly Instant[]
  /** The server as last seen running; `null`: it has gone down since. */
  readonly last: { readonly startTime: string; readonly checkpointerPid: number | null } | null
  /** When it was last seen running. */
  readonly ranAt?: Instant
  /** The processes last seen during the present start. */
  readonly starting?: StartingProcesses
}

export const NO_CRASHES: Crashes = { at: [], last: null }

const WINDOW_MS = 300_000
const LOOP_CRASHES = 3
/** A crash loop lasts at least this long after its last crash, however quickly the crashes followed each other. */
const QUIET_MS = 30_000

/**
 * Records that the server runs, and counts a crash if the same postmaster has a new checkpointer. After the crash of a backend the postmaster
 * restarts all its children, often unseen between two cycles.
 */
export function crashesAfterRunning(before: Crashes, seen: Observation): Crashes {
  const last = { startTime: seen.postmasterStartTime, checkpointerPid: seen.activity?.checkpointerPid ?? null }
  const earlierPid = before.last?.startTime === last.startTime ? before.last.checkpointerPid : null
  const hasCrashed = earlierPid !== null && last.checkpointerPid !== null && earlierPid !== last.checkpointerPid
  return { at: [...recent(before, seen.at), ...(hasCrashed ? [seen.at] : [])], last, ranAt: seen.at }
}

/** Records that the server is down, and counts a crash if it ran before and the stop was not planned. */
export function crashesAfterDown(before: Crashes, now: Instant, isPlanned: boolean): Crashes {
  return { ...before, at: [...recent(before, now), ...(before.last && !isPlanned ? [now] : [])], last: null }
}

/**
 * Records that the server is starting, and counts a crash if its startup process or checkpointer was replaced. Otherwise a server that crashes
 * again before any cycle has seen it run would look like one long start.
 */
export function crashesAfterStarting(before: Crashes, seen: StartingProcesses, now: Instant): Crashes {
  // The processes of another postmaster are not compared. A process that is missing in this sample keeps its last known ID.
  const known = before.starting?.postmaster === seen.postmaster ? before.starting : seen
  const starting = {
    postmaster: seen.postmaster,
    startup: seen.startup ?? known.startup,
    checkpointer: seen.checkpointer ?? known.checkpointer,
  }
  const isReplaced = (child: 'startup' | 'checkpointer'): boolean =>
    known[child] !== null && known[child] !== starting[child]
  const hasCrashed = isReplaced('startup') || isReplaced('checkpointer')
  return { ...before, at: [...recent(before, now), ...(hasCrashed ? [now] : [])], starting }
}

/**
 * Returns the sign of a crash loop for the stall detection, or an empty list.
 * @param diskFault what keeps PostgreSQL from writing on this host
 * @param ongoing the crash loop that the previous cycle found. Its start time is kept, even when its first crashes have become too old to count.
 */
export function crashLoop(
  crashes: Crashes,
  now: Instant,
  diskFault: string | null = null,
  ongoing?: StallSign,
): readonly StallSign[] {
  const at = recent(crashes, now)
  // This is the third-newest crash, and `undefined` if there are fewer than three.
  const loopedAt = at.at(-LOOP_CRASHES)
  // A crash loop that this host's disk explains is local: it would not follow a failover to another host.
  const isLocal = diskFault !== null
  // A server that stays down on a faulty disk has no further crashes. The crash loop must still count, so that it leads to a failover.
  const staysDown = isLocal && crashes.last === null
  if (loopedAt === undefined || (isOver(at, now) && !staysDown)) return []
  const since = ongoing?.isLocal === isLocal ? ongoing.since : loopedAt
  const detail = `PostgreSQL has crashed at least ${at.length} times in the last 5 minutes${isLocal ? `, and ${diskFault}` : ''}`
  return [{ cause: 'crash_loop', since, confirmed: true, detail, isLocal }]
}

/**
 * A crash loop is over when the server has gone without a crash for twice the longest time between two of its crashes, and for at least `QUIET_MS`.
 */
function isOver(at: readonly Instant[], now: Instant): boolean {
  const gapsMs = at.map((one, i) => elapsedMs(one, at[i + 1] ?? now))
  return (gapsMs.pop() ?? 0) > Math.max(QUIET_MS, 2 * Math.max(...gapsMs))
}

function recent({ at }: Crashes, now: Instant): readonly Instant[] {
  return at.filter((one) => elapsedMs(one, now) < WINDOW_MS)
}
