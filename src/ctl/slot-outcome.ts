import { isObject, type JsonObject } from '../cluster/json.ts'
import { ofSlot } from '../cluster/logical-slots.ts'
import { clusterSettings, DEFAULT_TIMING } from '../cluster/settings.ts'
import { elapsedMs } from '../cluster/time.ts'
import { isTruthy } from '../cluster/values.ts'
import { type ClusterView, leaderMember } from '../cluster/view.ts'
import { isSameValue } from './config-edit.ts'
import { readSnapshot } from './reading.ts'
import type { Session } from './session.ts'
import type { Group } from './snapshot.ts'

const POLL_MS = 500
/** Beyond `loop_wait`: the attempt itself, and the member key. */
const MARGIN_MS = 3000

function slotProblem(view: ClusterView): string | null {
  return leaderMember(view)?.data.problems.find(({ code }) => code === 'slot_unusable')?.text ?? null
}

/** Only the primary knows whether the database and the plugin of a logical slot exist: waits for its next cycle. */
export async function tellSlotOutcome(
  session: Session,
  cluster: string,
  before: Group,
  after: JsonObject,
): Promise<void> {
  const { clock, log, signal } = session
  const old = before.settings.permanentSlots
  const changed = Object.entries(clusterSettings(after, DEFAULT_TIMING).permanentSlots)
    .filter(
      ([name, slot]) => isObject(slot) && isTruthy(slot['plugin']) && !isSameValue(slot, ofSlot(old, name) ?? null),
    )
    .map(([name]) => name)
  const had = leaderMember(before.view)?.data.logicalSlots
  if (changed.length === 0 || !had || before.settings.standbyCluster) return
  const since = clock.now()
  let { view } = before
  while (elapsedMs(since, clock.now()) < before.settings.loopWaitMs + MARGIN_MS && !signal.aborted) {
    await clock.sleep(POLL_MS, signal)
    // The change is stored: a DCS that fails now does not make it fail.
    const snapshot = await readSnapshot(session, cluster, before.number).catch(() => null)
    view = snapshot?.groups[0].view ?? view
    const has = leaderMember(view)?.data.logicalSlots
    if (changed.every((name) => !ofSlot(had, name) && ofSlot(has, name))) return
    if (slotProblem(view) !== null && slotProblem(view) !== slotProblem(before.view)) break
  }
  const problem = slotProblem(view)
  if (problem !== null) log.warning(problem)
}
