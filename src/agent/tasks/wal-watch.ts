import { slotName } from '../../cluster/connections/slot-name.ts'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import type { LongActionKind } from '../../cluster/reports/long-action.ts'
import type { Ha } from '../../ha/world.ts'
import type { RaftGroup } from '../../ports/insight.ts'
import type { WalKeeperHost } from '../../postgres/wal-space/keeper.ts'
import { latestView } from '../ha-facts.ts'

const STARTS: readonly LongActionKind[] = ['start-primary', 'start-replica', 'start-after-demotion', 'promote']

/** Gives the task that guards against a full WAL disk its access to this agent. */
export function walWatch(
  { memory, actions }: Pick<Ha, 'memory' | 'actions'>,
  given: Pick<WalKeeperHost, 'wake' | 'onSample' | 'signal'>,
  raftGroup: () => RaftGroup | null,
): WalKeeperHost {
  return {
    cluster: () => ({ view: latestView({ memory }) ?? EMPTY_VIEW, settings: memory.settings }),
    isRepairing: () => actions.running !== null && !STARTS.includes(actions.running.kind),
    // Only the built-in Raft knows which hosts belong to the cluster. While one of them is away, the slot may be its own.
    isOfRemovedMember: (slot) =>
      raftGroup()?.members.every(({ isConnected }) => isConnected) === true &&
      memory.store.view?.members.every(({ name }) => slotName(name) !== slot) === true,
    ...given,
  }
}
