/**
 * A consumer of a logical replication slot misses changes if the new primary has no copy of that slot. So elections prefer a member that has the slots.
 * A member that lacks slots waits briefly (`headStart`), so that an equally current rival can take the lock first.
 */
import {
  requiredSlots,
  type SlotShortfall,
  slotShortfall,
  slotShortfallText,
} from '../../../cluster/keys/logical-slots.ts'
import { type ClusterView, memberNamed } from '../../../cluster/keys/view.ts'
import { defectsAsLeader } from '../../../cluster/reports/fitness.ts'
import { headStart } from './head-start.ts'
import type { RaceRule } from './race-rules.ts'

/** Which of the `required` slots a member lacks or has not verified, by its member key. One that publishes no slots, as Patroni, lacks none. */
export function shortfallOf(view: ClusterView, required: readonly string[], name: string): SlotShortfall {
  return slotShortfall(required, memberNamed(view, name)?.data.logicalSlots ?? null)
}

export const slotsGoFirst: RaceRule = {
  name: 'among members with the same WAL one that has the logical slots gets a head start',
  prevents: 'Change data capture has a gap although an equally good member had its slot.',
  judge(facts) {
    const { view, name } = facts
    // These are the slots that the leader has recorded in the DCS, except those that it no longer had itself.
    const required = requiredSlots(view.status.logicalSlots)
    const own = shortfallOf(view, required, name)
    // An unfit rival is no better, whatever slots it has. Otherwise two members could each give the other a head start.
    const isBetter = (rival: string): boolean =>
      defectsAsLeader(view, rival).length <= defectsAsLeader(view, name).length &&
      memberNamed(view, rival)?.data.logicalSlots != null &&
      shortfallOf(view, required, rival).missing.length < own.missing.length
    return headStart(facts, isBetter, { lack: slotShortfallText(own), merit: 'more slots' })
  },
}
