import { divergedCommitsText, savedWalText } from '../../cluster/diverged-wal.ts'
import { type Upstream, upstreamName } from '../../ports/upstream.ts'
import { did, type Ha } from '../world.ts'

/**
 * Saves and reports the commits that only this stopped server has, before its data are overwritten. The rejoin goes on whatever
 * comes of it: a cluster without its replica risks more commits than these.
 */
export async function saveDivergedWal(
  ha: Pick<Ha, 'memory' | 'recovery' | 'journal' | 'log'>,
  leader: Upstream,
  by: string,
  signal: AbortSignal,
): Promise<void> {
  const { state, source, numberUsedTwice } = ha.memory.divergence
  const isCompared = (state === 'needed' || state === 'failed') && source?.name === upstreamName(leader)
  const known = { knownFork: isCompared ? (source.fork ?? null) : null, numberUsedTwice: isCompared && numberUsedTwice }
  const report = await ha.recovery.saveDivergedWal({ leader, by, ...known }, signal)
  if (!report) return
  did(ha, 'save diverged WAL', report)
  const level = report.save_error === null ? 'warning' : 'error'
  ha.log[level](`Diverged WAL: ${divergedCommitsText(report)}. ${savedWalText(report)}`)
}
