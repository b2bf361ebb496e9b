import { slotName } from '../../cluster/connections/slot-name.ts'
import { isStarting } from '../../cluster/instance.ts'
import { type ClusterView, leaderMember } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { isPrimary, type ServerScope } from '../local-server.ts'
import { isFailsafeActive } from '../lock/failsafe.ts'
import { type CycleResult, result } from '../messages.ts'
import type { Cycle, Ha } from '../world.ts'
import { keepsEverySlot } from './doubtful-read.ts'

/** @returns the logical slots that this server lacks */
export function syncSlots(
  c: Pick<Cycle, 'view' | 'settings' | 'memory' | 'signal' | 'slots'>,
): Promise<readonly string[]> {
  return c.slots.sync(c.view, c.settings, c.signal, keepsEverySlot(c.memory.store, c.view))
}

/** @param missing the logical slots that this server lacks */
export async function copyMissingSlots(
  c: ServerScope & Pick<Cycle, 'view' | 'settings' | 'actions' | 'clock' | 'log' | 'slots'>,
  missing: readonly string[],
): Promise<CycleResult | null> {
  const { actions, settings, slots } = c
  // A copy restarts the server.
  if (settings.paused || actions.running) return null
  const leader = leaderMember(c.view)
  if (missing.length === 0 || !leader || isFailsafeActive(c) || (await isPrimary(c))) return null
  const begun = actions.begin(longAction('copy_logical_slots'), (signal) => slots.copyLogical(missing, leader, signal))
  return begun.kind === 'begun' ? result('copying-slots', missing) : null
}

/**
 * Keeps the slots moving while the store is away, so that no WAL piles up behind them (spec postgres.md 7.4).
 * Only in failsafe mode: else nobody knows who leads. What is missing is not copied now.
 */
export async function syncSlotsWithoutStore(
  c: Pick<Cycle, 'settings' | 'memory' | 'clock' | 'signal' | 'actions' | 'postgres' | 'slots'>,
): Promise<void> {
  const { actions, memory, settings, postgres } = c
  const known = memory.store.lockedView
  if (!settings.failsafeMode || !known) return
  if (actions.running !== null || isStarting(postgres.state) || !postgres.isAlive()) return
  await syncSlots({ ...c, view: asTold(c, known) })
}

/** The cluster as it was last read, with the leader and the positions that questions for consent, or their answers, told. */
function asTold(ha: Pick<Ha, 'memory' | 'clock'>, view: ClusterView): ClusterView {
  const { leader, slots } = ha.memory.failsafe
  if (!isFailsafeActive(ha)) return view
  // A leader tells positions by slot, members tell theirs by name.
  const told = slots && Object.fromEntries(Object.entries(slots).map(([name, lsn]) => [slotName(name), lsn]))
  return {
    ...view,
    leader: leader ? { name: leader.name, version: null, session: null } : view.leader,
    status: { ...view.status, slots: told ?? view.status.slots },
  }
}
