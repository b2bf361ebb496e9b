import { EMPTY_VIEW, memberNamed } from '../cluster/keys/view.ts'
import { elapsedMs } from '../cluster/time.ts'
import type { WalHistory } from '../diagnostics/status/views/wal-history.ts'
import { previewStandbys, previewSuccession } from '../ha/leadership/succession/preview.ts'
import type { Ha } from '../ha/world.ts'
import { readPeerStatus } from '../peers/status.ts'
import { inTime } from '../ports/clock.ts'
import type { Insight, RaftGroup } from '../ports/insight.ts'
import { processStat } from '../postgres/processes/process-table.ts'
import { collectorFiles, type LogFile } from '../postgres/server-log/log-files.ts'
import type { ActivityWatch } from './activity.ts'
import { DataSize } from './data-size.ts'
import { latestView } from './ha-facts.ts'
import type { StoreProbe } from './store-probe.ts'
import type { Disks } from './tasks/disks.ts'
import type { LostMembers } from './tasks/lost-members.ts'

/** A request waits this long for a fact that needs the disk. */
const DISK_MS = 300

interface InsightParts {
  readonly dataDir: () => string
  readonly disks: Disks
  readonly lostMembers: LostMembers
  readonly raftGroup: () => RaftGroup | null
  readonly history: Pick<WalHistory, 'since'>
  readonly work: Insight['work']
  readonly dcsProbe: StoreProbe
  readonly activity: ActivityWatch
  readonly postmasterPid: () => number | null
  readonly ask: Insight['ask']
}

/**
 * Implements `Insight`, through which the REST API reads what this agent knows for `status` and the dashboard: the last view of the DCS, the lease,
 * disks, lost members and previews of an election. A hung disk must not hold up those requests.
 */
export function createInsight(
  { memory, clock, recovery, sql, fastFailover, probes }: Ha,
  { disks, lostMembers, raftGroup, history, work, dcsProbe, activity, ask, postmasterPid, dataDir }: InsightParts,
): Insight {
  const view = (): ReturnType<Insight['view']> => latestView({ memory })
  const startedAt = clock.now()
  let logFiles: Promise<readonly LogFile[]> | null = null
  const size = new DataSize(clock, dataDir)
  const unlessDiskIsSlow = <T>(answer: Promise<T>): Promise<T | null> => inTime(clock, DISK_MS, answer)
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
    storeHeardMsAgo: () =>
      dcsProbe.silentForMs ?? elapsedMs(view() ? memory.store.trust.readAt : startedAt, clock.now()),
    isStoreSilent() {
      dcsProbe.onStatusRequest()
      return dcsProbe.silentForMs !== null
    },
    freshView: (budget) => dcsProbe.readOnce(budget),
    leaseLeftMs: () => Math.max(0, elapsedMs(clock.now(), memory.lease.until)),
    lostMembers: () => lostMembers.list(clock.now(), memory.settings, raftGroup()),
    raftGroup,
    isServerSuspended() {
      const pid = postmasterPid()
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
