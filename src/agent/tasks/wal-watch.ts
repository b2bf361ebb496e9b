import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import type { LongActionKind } from '../../cluster/reports/long-action.ts'
import type { Ha } from '../../ha/world.ts'
import type { WalWatch } from '../../postgres/wal-space/keeper.ts'

const STARTS: readonly LongActionKind[] = ['start-primary', 'start-replica', 'start-after-demotion', 'promote']

/** Gives the task that guards against a full WAL disk its access to this agent. */
export function walWatch(
  { memory, actions }: Pick<Ha, 'memory' | 'actions'>,
  given: Pick<WalWatch, 'wake' | 'onSample' | 'signal'>,
): WalWatch {
  return {
    cluster: () => ({ view: memory.store.view ?? memory.store.lockedView ?? EMPTY_VIEW, settings: memory.settings }),
    isRepairing: () => actions.running !== null && !STARTS.includes(actions.running.kind),
    ...given,
  }
}
