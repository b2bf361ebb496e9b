import { ZERO_LSN } from '../../../src/cluster/wal/lsn.ts'
import { walEnd } from '../../../src/cluster/wal/wal-end.ts'
import type { LocalPosition, Recovery } from '../../../src/ports/postgres-recovery.ts'
import { askServer, type Local, limit, pause, readFile, serverOf } from './context.ts'
import { canReach, recoverAlone, rewindTo } from './copying.ts'
import type { SimDataDirectory } from './data-directory.ts'
import { stepForDamaged } from './marked-data.ts'
import { historyOf } from './wal.ts'

export function simRecovery(local: Local, dataDirectory: SimDataDirectory): Recovery {
  const { server } = local

  async function stoppedPosition(signal: AbortSignal): Promise<LocalPosition | null> {
    const control = await dataDirectory.controlData(signal)
    if (!control || !/^shut down|^in archive recovery/.test(control.clusterState)) return null
    const inRecovery = control.clusterState !== 'shut down' && (control.minRecoveryLsn ?? 0) > 0
    const timeline = inRecovery ? control.minRecoveryTimeline : control.checkpointTimeline
    const lsn = inRecovery ? control.minRecoveryLsn : control.checkpointLsn
    return timeline === null || lsn === null ? null : { timeline, lsn, inRecovery }
  }

  return {
    rewindObstacle: async () => (server.canRewind ? null : 'use_pg_rewind is off'),
    removeOnRewindFailure: true,
    removeOnDivergedTimelines: true,
    unfinished: {
      isMarked: async () => server.files?.damaged ?? false,
      settle: async (replacements) => (stepForDamaged(replacements, null) === 'leave' ? 'rewind' : null),
    },
    async localPosition(signal) {
      if (server.postmaster !== null) {
        const running = await askServer(local, limit(local, signal), 1.5, (pm) => ({
          timeline: pm.files.position.branch.timeline,
          lsn: pm.inRecovery ? pm.replayLsn : pm.files.position.lsn,
          inRecovery: pm.inRecovery,
        }))
        if (running !== null || server.postmaster?.phase !== 'starting') return running
        const { hasReplayedLocalWal, files, replayLsn } = server.postmaster
        if (hasReplayedLocalWal) return { timeline: files.position.branch.timeline, lsn: replayLsn, inRecovery: true }
      }
      return stoppedPosition(signal)
    },
    measureWal: (_replayed, signal) =>
      readFile(local, { signal }, () => {
        const at = server.files?.damaged ? null : server.files?.position
        return at
          ? {
              lsn: walEnd(at.lsn),
              timeline: at.branch.timeline,
              damage: null,
              pagesEnd: at.lsn,
              opensAsStandby: true,
            }
          : null
      }),
    suspectFile: async () => null,
    readDoubt: async () => server.files?.doubt ?? null,
    async writeDoubt(doubt) {
      if (server.files) server.files.doubt = doubt
    },
    shutdownCheckpointEnd: async () => (server.files?.state === 'shut down' ? server.files.checkpoint.end : ZERO_LSN),
    lastChange: async () => null,
    saveDivergedWal: async () => null,
    async rewindSource(upstream, signal) {
      const source = serverOf(local, upstream)
      await pause(local, 3, signal)
      const postmaster = source && canReach(local, source) ? source.postmaster : null
      if (!postmaster) return { kind: 'unreachable', reason: 'no connection' }
      if (postmaster.inRecovery) return { kind: 'in-recovery' }
      const { branch, lsn } = postmaster.files.position
      return { kind: 'primary', timeline: branch.timeline, lsn, history: historyOf(branch) }
    },
    async roleOf(upstream, signal) {
      const other = serverOf(local, upstream)
      await pause(local, 3, signal)
      if (!other || !local.around.network.isOpenBothWays(server.host, other.host)) return 'unknown'
      if (!other.postmaster) return 'not-running'
      if (!canReach(local, other)) return 'unknown'
      return other.postmaster.inRecovery ? 'standby' : 'primary'
    },
    async rewind(upstream, signal) {
      const source = serverOf(local, upstream)
      if (!source) return { kind: 'failed', reason: 'no such host', sourceHealthy: false }
      return rewindTo(local, source, signal)
    },
    recoverAlone: async (signal) => ((await recoverAlone(local, signal)) ? 'done' : 'failed'),
    countUnarchived: async () => 0,
    archiveBacklog: async () => {},
    isArchiving: async () => false,
    archiveLatestCheckpoint: async () => false,
  }
}
