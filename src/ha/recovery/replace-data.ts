import { leaderMember } from '../../cluster/view.ts'
import type { Upstream } from '../../ports/upstream.ts'
import type { Ha } from '../world.ts'
import { type CopyScope, cloneAndFollow, fateOfOldData, obstacleToCopy } from './clone.ts'
import { saveDivergedWal } from './save-wal.ts'

export type ReplaceScope = CopyScope & Pick<Ha, 'recovery'>

interface ReplaceOptions {
  readonly basebackupOnly?: boolean
  /** For good. Where that is impossible, no copy is made. */
  readonly keepsOldData?: boolean
  /** Asked just before the server is stopped: the checks before that may take as long as a base backup. */
  readonly isStillDue?: () => Promise<boolean>
}

export type Replacement =
  | { readonly kind: 'copied' | 'copy failed' | 'called off' }
  /** The data are unchanged. `refused`: the check that says so is too costly to be repeated in each cycle. */
  | { readonly kind: 'obstacle' | 'refused'; readonly reason: string }

/** Replaces the data with a new copy, unless the source cannot deliver one or the old data must stay (docs/data-safety.md). */
export async function replaceData(
  ha: ReplaceScope,
  source: Upstream,
  signal: AbortSignal,
  { basebackupOnly = false, keepsOldData = false, isStillDue }: ReplaceOptions,
): Promise<Replacement> {
  const obstacle = await obstacleToCopy(ha, source, { basebackupOnly }, signal)
  if (obstacle !== null) return { kind: 'obstacle', reason: obstacle }
  const fate = await fateOfOldData(ha, source, { basebackupOnly, keepsOldData }, signal)
  if (signal.aborted) return { kind: 'called off' }
  if (fate.kind === 'refused') return fate
  if (isStillDue && (!(await isStillDue()) || signal.aborted)) return { kind: 'called off' }
  const stop = { mode: 'immediate', checkpoint: false, limitMs: ha.memory.settings.retryTimeoutMs } as const
  if ((await ha.lifecycle.stop(stop, signal)) !== 'stopped')
    return { kind: 'obstacle', reason: 'PostgreSQL did not stop' }
  // The source may be a replica that is still on the old timeline.
  const leader = ha.memory.store.view && leaderMember(ha.memory.store.view)
  await saveDivergedWal(ha, leader ? { kind: 'member', member: leader } : source, 'new copy', signal)
  if (signal.aborted) return { kind: 'called off' }
  if (fate.kind !== 'overwritten') await ha.copies.setOldDataAside(fate.kind)
  return { kind: (await cloneAndFollow(ha, source, signal, { basebackupOnly })) ? 'copied' : 'copy failed' }
}
