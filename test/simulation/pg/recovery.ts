import { isStarting } from '../../../src/cluster/instance.ts'
import { ZERO_LSN } from '../../../src/cluster/wal/lsn.ts'
import { walEnd } from '../../../src/cluster/wal/wal-end.ts'
import type { LocalServer } from '../../../src/ports/postgres.ts'
import type { Recovery, RewindOutcome, RewindSource } from '../../../src/ports/postgres-recovery.ts'
import type { Upstream } from '../../../src/ports/upstream.ts'
import {
  judgeCompletion,
  judgeFailure,
  judgeResumption,
  judgeSource,
  type RewindVerdict,
} from '../../../src/postgres/core/rewind-outcome.ts'
import { positionWhileStarting, stoppedPosition } from '../../../src/postgres/core/stopped-position.ts'
import { askServer, type Local, limit, pause, readFile, serverOf } from './context.ts'
import { canReach, pgRewind, recoverAlone } from './copying.ts'
import type { SimDataDirectory } from './data-directory.ts'
import { rewindState, stepForDamaged } from './marked-data.ts'
import type { PgServer } from './server.ts'
import { branchAt, historyOf, includes } from './wal.ts'

export function simRecovery(local: Local, postgres: LocalServer, dataDirectory: SimDataDirectory): Recovery {
  const { server } = local
  return {
    rewindObstacle: async () => (server.canRewind ? null : 'use_pg_rewind is off'),
    ...server.removal,
    startGuard: {
      isMarked: async () => Boolean(server.files?.damaged),
      cleanUp: async (replacements) => (stepForDamaged(server, replacements, false) === 'leave' ? 'rewind' : null),
      // As on a real disk, only the agent's marker file shows that a rewind was interrupted.
      isHalfRewound: async () =>
        Boolean(server.files?.damaged) && stepForDamaged(server, 'hands off', false) !== 'forget the marker',
      giveUpRewind: () => dataDirectory.moveAside().then(() => true),
    },
    async localPosition(signal) {
      if (server.postmaster !== null) {
        const running = await askServer(local, limit(local, signal), 1.5, (pm) =>
          pm.inRecovery ? { timeline: pm.files.position.branch.timeline, lsn: pm.replayLsn, inRecovery: true } : null,
        )
        if (running !== null || !isStarting(postgres.state)) return running
      }
      const recorded = stoppedPosition(await dataDirectory.controlData(signal))
      if (!recorded || !server.postmaster?.hasReplayedLocalWal) return recorded
      const { branch, lsn } = server.postmaster.files.position
      return positionWhileStarting(recorded, { from: recorded.lsn, end: { timeline: branch.timeline, lsn } })
    },
    measureWal: (_replayed, signal) =>
      readFile(local, { signal }, () => {
        const at = server.files?.damaged || !server.canReadWal ? null : server.files?.position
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
    readIncompleteWalMarker: async () => server.files?.doubt ?? null,
    async writeIncompleteWalMarker(doubt) {
      if (server.files) server.files.doubt = doubt
    },
    shutdownCheckpointEnd: async () => (server.files?.state === 'shut down' ? server.files.checkpoint.end : ZERO_LSN),
    lastChange: async () => null,
    saveDivergedWal: async () => null,
    async rewindSource(upstream, signal) {
      const source = serverOf(local, upstream)
      await pause(local, 3, signal)
      return describeSource(local, source)
    },
    async compareWal(upstream, { end }, signal) {
      const other = serverOf(local, upstream)
      await pause(local, 3, signal)
      const theirs = other?.passwords === server.passwords && canReach(local, other) ? other.files?.position : null
      if (!theirs) return 'no answer'
      const own = server.files?.damaged ? null : server.files?.position
      if (!own || own.lsn < end || theirs.lsn < end) return 'unknown'
      return includes(theirs, { branch: branchAt(own.branch, end), lsn: end }) ? 'same' : 'differs'
    },
    async historyOf(upstream, signal) {
      const other = serverOf(local, upstream)
      await pause(local, 3, signal)
      const branch =
        other?.passwords === server.passwords && canReach(local, other) ? other.files?.position.branch : null
      if (!branch) return 'no connection'
      return { systemIdentifier: branch.systemIdentifier, timeline: branch.timeline, history: historyOf(branch) }
    },
    async roleOf(upstream, signal) {
      const other = serverOf(local, upstream)
      await pause(local, 3, signal)
      if (!other || !local.around.network.isOpenBothWays(server.host, other.host)) return 'unknown'
      if (!other.postmaster) return 'not-running'
      if (!canReach(local, other)) return 'unknown'
      return other.postmaster.inRecovery ? 'standby' : 'primary'
    },
    async roleAfterPause(upstream, signal) {
      const role = await this.roleOf(upstream, signal)
      const files = serverOf(local, upstream)?.files
      return role === 'standby' && files?.restore && !files.standbySignal ? 'restoring' : role
    },
    async rewind(upstream, signal) {
      const { outcome, data } = await rewind(local, upstream, signal)
      if (data === 'move aside') await dataDirectory.moveAside()
      return outcome
    },
    recoverSingleUser: async (signal) => ((await recoverAlone(local, signal)) ? 'done' : 'failed'),
    countUnarchived: async () => 0,
    archiveBacklog: async () => {},
    isArchiving: async () => false,
    archiveLatestCheckpoint: async () => false,
  }
}

function describeSource(local: Local, source: PgServer | null): RewindSource {
  const postmaster = source && canReach(local, source) ? source.postmaster : null
  if (!postmaster) return { kind: 'unreachable', reason: 'no connection' }
  if (postmaster.server.passwords !== local.server.passwords)
    return { kind: 'unreachable', reason: 'password authentication failed', refused: true }
  if (postmaster.inRecovery) return { kind: 'in-recovery' }
  const { branch, lsn } = postmaster.files.position
  const { timeline, systemIdentifier } = branch
  return { kind: 'primary', timeline, lsn, history: historyOf(branch), systemIdentifier }
}

async function rewind(
  local: Local,
  upstream: Upstream,
  signal: AbortSignal,
): Promise<{ readonly outcome: RewindOutcome; readonly data?: RewindVerdict['data'] }> {
  const { files, postmaster, removal } = local.server
  const source = serverOf(local, upstream)
  if (postmaster) return { outcome: { kind: 'postponed', reason: 'PostgreSQL is still running' } }
  if (!source) return { outcome: { kind: 'postponed', reason: 'it has no address' } }
  const found = judgeSource(describeSource(local, source), files?.systemIdentifier ?? null)
  if (found.kind === 'postponed') return { outcome: found }
  const { timeline } = found
  const isLost = rewindState(local.server) === 'lost'
  const refusal = files?.damaged && judgeResumption({ timeline: files.damaged.timeline, isLost }, timeline, removal)
  if (refusal) return refusal
  const wasHalfDone = Boolean(files?.damaged)
  const failure = await pgRewind(local, upstream, signal)
  // A simulated pg_rewind that has rewound anything replaces the `files` object. That stands for the backup_label that a real one writes.
  const ended = { wasHalfDone, hasBackupLabel: local.server.files !== files }
  if (failure === null) return judgeCompletion(ended, removal) ?? { outcome: { kind: 'done' } }
  const { reason, isOutage } = failure
  const failed = { reason, timeline, isHalfDone: Boolean(files?.damaged), isCancelled: signal.aborted }
  const now = isOutage ? ({ kind: 'outage', reason } as const) : describeSource(local, source)
  return judgeFailure({ ...failed, isRewindable: true, source: now }, removal)
}
