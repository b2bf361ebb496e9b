import { entryForSlot } from '../../cluster/keys/logical-slots.ts'
import { type ClusterView, leaderMember } from '../../cluster/keys/view.ts'
import { isSameDefinition } from '../../cluster/removed-slots.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { isObject } from '../../cluster/text/json.ts'
import { spanText } from '../../cluster/text/quantities.ts'
import { isTruthy } from '../../cluster/text/values.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { changesOnlySlots, removedSlotEntries, unusedLimitMs } from '../../config/slot-edit.ts'
import { permanentSlots } from '../../postgres/core/wanted-slots.ts'
import { readSnapshot } from '../dcs/reading.ts'
import type { Group } from '../dcs/snapshot.ts'
import type { Session } from '../session.ts'
import { isSameValue } from './config-edit.ts'

/** The slot of this entry, as the agents read it. One that is physical or invalid has neither a database nor a plugin. */
function slotOf(configured: JsonObject, name: string) {
  return { database: null, plugin: null, ...permanentSlots(configured, []).find((slot) => slot.name === name) }
}

/** Says which replication slots the agents drop because of this change, one sentence for each cause. */
export function droppedSlotWarnings(before: JsonObject, after: JsonObject): readonly string[] {
  const [old, next] = [clusterSettings(before, DEFAULT_TIMING), clusterSettings(after, DEFAULT_TIMING)]
  const later = `after ${spanText(unusedLimitMs(next))} without a consumer`
  const when = changesOnlySlots(before, after) ? 'as soon as no consumer is connected' : later
  const redefined = Object.keys(old.permanentSlots)
    .filter((name) => Object.hasOwn(next.permanentSlots, name))
    .filter((name) => !isSameDefinition(slotOf(old.permanentSlots, name), slotOf(next.permanentSlots, name)))
  const unignored = old.ignoreSlots.filter((rule) => !next.ignoreSlots.some((one) => isSameValue(one, rule)))
  const causes: readonly (readonly [string, readonly string[]])[] = [
    [`drops these replication slots ${when}`, removedSlotEntries(before, after)],
    ['replaces these replication slots, and their unread changes are lost', redefined],
    [
      'drops the slots that ignore_slots no longer matches, logical ones only if they are unused and fill the disk',
      unignored.map((rule) => JSON.stringify(rule)),
    ],
    [
      'drops all physical slots, and the copies of logical slots on standbys',
      old.useSlots && !next.useSlots ? ['use_slots is off'] : [],
    ],
  ]
  return causes.flatMap(([effect, names]) => (names.length > 0 ? [`This change ${effect}: ${names.join(', ')}`] : []))
}

/* After `edit-config` has added or changed a permanent logical slot, tells the user if the primary cannot create it. */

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
