import { EMPTY_VIEW, memberNamed } from '../cluster/keys/view.ts'
import { elapsedMs } from '../cluster/time.ts'
import type { WalHistory } from '../diagnostics/status/views/wal-history.ts'
import { previewStandbys, previewSuccession } from '../ha/leadership/succession/preview.ts'
import type { Ha } from '../ha/world.ts'
import { readPeerStatus } from '../peers/status.ts'
import { aborted, withBudget } from '../ports/clock.ts'
import type { Insight, RaftGroup } from '../ports/insight.ts'
import { processStat } from '../postgres/processes/process-table.ts'
import { collectorFiles, type LogFile } from '../postgres/server-log/log-files.ts'
import type { ActivityWatch } from './activity.ts'
import { DataSize } from './data-size.ts'
import type { StoreProbe } from './store-probe.ts'
import type { Disks } from './tasks/disks.ts'
import type { LostMembers } from './tasks/lost-members.ts'

/** A request waits this long for a fact that needs the disk. */
const DISK_MS = 300

interface InsightParts {
  readonly dataDir: () => string
  readonly disks: Disks
  /** Members that have vanished from the DCS. */
  readonly lost: LostMembers
  readonly raftGroup: () => RaftGroup | null
  readonly history: Pick<WalHistory, 'since'>
  readonly work: Insight['work']
  /** Checks between cycles whether the DCS answers. */
  readonly probe: StoreProbe
  readonly activity: ActivityWatch
  /** The postmaster's PID. */
  readonly postmaster: () => number | null
  readonly ask: Insight['ask']
}

/**
 * Implements `Insight`, through which the REST API reads what this agent knows for `status` and the dashboard: the last view of the DCS, the lease,
 * disks, lost members and previews of an election. A hung disk must not hold up those requests.
 */
export function createInsight(
  { memory, clock, recovery, sql, fastFailover, probes }: Ha,
  { disks, lost, raftGroup, history, work, probe, activity, ask, postmaster, dataDir }: InsightParts,
): Insight {
  const view = (): ReturnType<Insight['view']> => memory.store.view ?? memory.store.lastLeaderView
  const startedAt = clock.now()
  let logFiles: Promise<readonly LogFile[]> | null = null
  const size = new DataSize(clock, dataDir)
  const unlessDiskIsSlow = <T>(answer: Promise<T>): Promise<T | null> =>
    withBudget(clock, DISK_MS, new AbortController().signal, ({ signal }) =>
      Promise.race([answer, aborted(signal).then(() => null)]),
    )
  return {
    view,
    async serverLog() {
      // Requests share one read, so that a disk that hangs occupies only one thread of the pool.
      logFiles ??= collectorFiles(dataDir())
        .catch(() => [])
        .finally(() => (logFiles = null))
      return unlessDiskIsSlow(logFiles.then(([first]) => first?.path ?? null))
    },
    dataSize: () => unlessDiskIsSlow(size.bytes()),
    streamError: async () => (probes.streamError ? unlessDiskIsSlow(probes.streamError()) : null),
    storeHeardMsAgo: () => probe.silentForMs ?? elapsedMs(view() ? memory.store.trust.readAt : startedAt, clock.now()),
    isStoreSilent() {
      probe.onStatusRequest()
      return probe.silentForMs !== null
    },
    freshView: (budget) => probe.readOnce(budget),
    leaseLeftMs: () => Math.max(0, elapsedMs(clock.now(), memory.lease.until)),
    lostMembers: () => lost.list(clock.now(), memory.settings, raftGroup()),
    raftGroup,
    isServerSuspended() {
      const pid = postmaster()
      return pid !== null && processStat(pid)?.state === 'T'
    },
    fastFailover: () => fastFailover?.state() ?? null,
    disks: () => disks.found,
    walHistory: (sinceMs) => history.since(sinceMs),
    work,
    activity: () => activity.get(),
    ask,
    commitSettings: async (signal) => (await sql.commitSettings?.(signal)) ?? null,
    async serverRole(name, { signal }) {
      const member = memberNamed(view() ?? EMPTY_VIEW, name)
      return member?.data.connUrl ? recovery.roleOf({ kind: 'member', member }, signal) : 'unknown'
    },
    standbysOf: (primary, gone) =>
      previewStandbys({ view: view() ?? EMPTY_VIEW, settings: memory.settings }, primary, gone),
    successors(leader, documents) {
      const known = view()
      if (!known) return []
      const statuses = [...documents].map(([name, document]) => readPeerStatus(name, document))
      return previewSuccession({ view: known, settings: memory.settings }, leader, statuses)
    },
  }
}
