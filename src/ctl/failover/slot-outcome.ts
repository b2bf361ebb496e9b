/** After `edit-config` has added or changed a permanent logical slot, tells the user if the primary cannot create it. */

import { entryForSlot } from '../../cluster/keys/logical-slots.ts'
import { type ClusterView, leaderMember } from '../../cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { isTruthy } from '../../cluster/text/values.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { readSnapshot } from '../dcs/reading.ts'
import type { Group } from '../dcs/snapshot.ts'
import { isSameValue } from '../edit-config/config-edit.ts'
import type { Session } from '../session.ts'

const POLL_MS = 500
/** How much longer than `loop_wait` the command waits, so that the primary can try to create the slot and update its member key. */
const MARGIN_MS = 3000

function slotProblem(view: ClusterView): string | null {
  return leaderMember(view)?.data.problems.find(({ code }) => code === 'slot_unusable')?.text ?? null
}

/**
 * Waits for the primary's next cycle and reports a slot that it cannot create. Only the primary knows whether the database and the plugin exist.
 */
export async function warnIfSlotUnusable(
  session: Session,
  cluster: string,
  before: Group,
  after: JsonObject,
): Promise<void> {
  const { clock, log, signal } = session
  const configuredBefore = before.settings.permanentSlots
  const changed = Object.entries(clusterSettings(after, DEFAULT_TIMING).permanentSlots)
    .filter(
      ([name, slot]) =>
        isObject(slot) && isTruthy(slot['plugin']) && !isSameValue(slot, entryForSlot(configuredBefore, name) ?? null),
    )
    .map(([name]) => name)
  const slotsBefore = leaderMember(before.view)?.data.logicalSlots
  if (changed.length === 0 || !slotsBefore || before.settings.standbyCluster) return
  const since = clock.now()
  let { view } = before
  while (elapsedMs(since, clock.now()) < before.settings.loopWaitMs + MARGIN_MS && !signal.aborted) {
    await clock.sleep(POLL_MS, signal)
    // The change is already stored, so a DCS failure now does not fail the command.
    const snapshot = await readSnapshot(session, cluster, before.number).catch(() => null)
    view = snapshot?.groups[0].view ?? view
    const slotsNow = leaderMember(view)?.data.logicalSlots
    if (changed.every((name) => !entryForSlot(slotsBefore, name) && entryForSlot(slotsNow, name))) return
    if (slotProblem(view) !== null && slotProblem(view) !== slotProblem(before.view)) break
  }
  const problem = slotProblem(view)
  if (problem !== null) log.warning(problem)
}
