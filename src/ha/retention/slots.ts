/**
 * Keeps this server's replication slots as the DCS describes them. A standby needs them too, so that the other members and the logical consumers lose
 * no WAL when it is promoted.
 */
import { slotName } from '../../cluster/connections/slot-name.ts'
import { isStarting } from '../../cluster/instance.ts'
import { type ClusterView, leaderMember } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { isFailsafeActive, isInForce } from '../lease/failsafe.ts'
import { isPrimary, type ServerScope } from '../local-server.ts'
import { type CycleResult, result } from '../messages.ts'
import type { Cycle, Ha } from '../world.ts'
import { keepsEverySlot } from './doubtful-read.ts'

/**
 * Creates, advances and drops this server's slots. None is dropped while the DCS has no leader, or its keys are not trusted.
 * @returns the logical slots that this server lacks
 */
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
  // Copying a slot restarts the server. A member that may lack WAL first has to stream: it may be the leader's only
  // synchronous standby, and once the leader is lost, it can no longer prove that it has caught up.
  if (settings.paused || actions.running || c.memory.wal.incomplete !== null) return null
  const leader = leaderMember(c.view)
  if (missing.length === 0 || !leader || isFailsafeActive(c) || (await isPrimary(c))) return null
  const begun = actions.begin(longAction('copy_logical_slots'), (signal) => slots.copyLogical(missing, leader, signal))
  return begun.kind === 'begun' ? result('copying-slots', missing) : null
}

/**
 * Advances the slots during a DCS outage, so that no WAL piles up behind them. That is done only in failsafe mode,
 * because otherwise the leader is unknown. Missing slots are not copied meanwhile.
 */
export async function syncSlotsWithoutStore(
  c: Pick<Cycle, 'settings' | 'memory' | 'clock' | 'signal' | 'actions' | 'postgres' | 'slots'>,
): Promise<void> {
  const { actions, memory, settings, postgres } = c
  const lastViewWithLeader = memory.store.lastLeaderView
  if (!settings.failsafeMode || !lastViewWithLeader) return
  if (actions.running !== null || isStarting(postgres.state) || !postgres.isAlive()) return
  await syncSlots({ ...c, view: withFailsafePositions(c, lastViewWithLeader) })
}

/** The cluster as it was last read, updated with the leader and the positions from failsafe requests and their answers. */
function withFailsafePositions(ha: Pick<Ha, 'memory' | 'clock'>, view: ClusterView): ClusterView {
  const [{ given }, { received }] = [ha.memory.consent, ha.memory.failsafe]
  const consent = isInForce(ha, received) ? received : given
  if (!isInForce(ha, consent)) return view
  // A leader reports positions by slot name, and the members report theirs by member name.
  const reported = Object.fromEntries(Object.entries(consent.slots).map(([name, lsn]) => [slotName(name), lsn]))
  return {
    ...view,
    leader: given ? { name: given.name, version: null, session: null } : view.leader,
    status: { ...view.status, slots: reported },
  }
}
