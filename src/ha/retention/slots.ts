import { slotName } from '../../cluster/connections/slot-name.ts'
import { isStarting } from '../../cluster/instance.ts'
import { type ClusterView, leaderMember } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { isPrimary, type ServerScope } from '../local-server.ts'
import { isFailsafeActive } from '../lock/failsafe.ts'
import { type CycleResult, result } from '../messages.ts'
import { requestDivergenceCheck } from '../recovery/divergence.ts'
import type { Cycle, Ha } from '../world.ts'

/** What every good cycle does last: slots, and the first callback. */
export async function syncSlotsAndFirstCallback(
  c: ServerScope & Pick<Cycle, 'view' | 'settings' | 'actions' | 'clock' | 'log' | 'slots' | 'callbacks' | 'recovery'>,
  outcome: CycleResult,
): Promise<CycleResult> {
  const { actions, settings, postgres, slots, callbacks } = c
  const promoting = actions.running?.kind === 'promote'
  if ((actions.running !== null && !promoting) || isStarting(postgres.state) || !postgres.isAlive()) return outcome
  const missing = await slots.sync(c.view, settings, c.signal)
  if (!callbacks.attempted) {
    if (!promoting && !(await isPrimary(c))) await requestDivergenceCheck(c, c.signal)
    callbacks.fire('on_start', postgres.role)
  }
  // A copy restarts the server.
  if (settings.paused) return outcome
  const leader = leaderMember(c.view)
  if (promoting || missing.length === 0 || !leader || isFailsafeActive(c) || (await isPrimary(c))) return outcome
  const begun = actions.begin(longAction('copy_logical_slots'), (signal) => slots.copyLogical(missing, leader, signal))
  return begun.kind === 'begun' ? result('copying-slots', missing) : outcome
}

/**
 * Keeps the slots moving while the store is away, so that no WAL piles up behind them (spec postgres.md 7.4).
 * Only in failsafe mode: else nobody knows who leads. What is missing is not copied now.
 */
export async function syncSlotsWithoutStore(
  c: Pick<Cycle, 'settings' | 'memory' | 'clock' | 'signal' | 'actions' | 'postgres' | 'slots'>,
): Promise<void> {
  const { actions, memory, settings, postgres, slots } = c
  const known = memory.store.lockedView
  if (!settings.failsafeMode || !known) return
  if (actions.running !== null || isStarting(postgres.state) || !postgres.isAlive()) return
  await slots.sync(asTold(c, known), settings, c.signal)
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
