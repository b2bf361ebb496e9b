import { longAction } from '../../cluster/long-action.ts'
import { later } from '../../cluster/time.ts'
import { isWalUnreadable } from '../../cluster/wal-end.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import { type Cycle, did } from '../world.ts'
import { noteFailedRepair } from './divergence.ts'
import { askSource } from './examine.ts'
import { type ReplaceScope, replaceData } from './replace-data.ts'

const DAY_MS = 86_400_000

/**
 * Makes a new copy for data that must be neither started nor rewound.
 * @returns `null`: not now. The start that follows is refused, and reports why
 */
export async function replaceUnusableData(
  c: ReplaceScope & Pick<Cycle, 'settings' | 'signal' | 'actions'>,
  source: Upstream,
  { because, keepsOldData }: { readonly because: string; readonly keepsOldData: boolean },
): Promise<CycleResult | null> {
  const { memory, settings, clock, log } = c
  if (settings.paused || settings.standbyCluster || isWalUnreadable(memory.wal.doubt)) return null
  if (clock.now() < memory.divergence.retryAt) return null
  const leader = await askSource(c, source)
  const own = await c.dataDirectory.systemIdentifier(c.signal)
  if (leader.kind !== 'primary' || (leader.systemIdentifier ?? own) !== own) return null
  log.warning(`${because}. This member gets a new copy${keepsOldData ? ', and its old data are kept' : ''}`)
  const action = longAction('reinitialize')
  return beginOrBusy(c, action, result('action-in-progress', action.text), async (signal) => {
    const outcome = await replaceData(c, source, signal, { keepsOldData })
    if ('reason' in outcome) {
      log.error(`Keeping the data directory: ${outcome.reason}`)
      did(c, 'keep the data', { because: outcome.reason })
      noteFailedRepair(memory, outcome.reason, clock.now())
    } else if (outcome.kind === 'copied' && (await c.recovery.suspectFile(signal)) !== null)
      // A replica method has delivered a cold backup. Repeating that would fill the disk with kept data.
      noteFailedRepair(memory, 'the new copy has a suspect file too', later(clock.now(), DAY_MS))
    return outcome.kind === 'copied'
  })
}
