/**
 * A consumer of a logical replication slot misses changes if the new primary has no copy of that slot. So elections and switchovers prefer a member
 * that has the slots. In an election a member that lacks slots waits briefly (`headStart`), so that an equally current rival can take the lock first.
 */
import {
  requiredSlots,
  type SlotShortfall,
  slotShortfall,
  slotShortfallText,
} from '../../../cluster/keys/logical-slots.ts'
import type { MemberData } from '../../../cluster/keys/member.ts'
import { failoverPriority } from '../../../cluster/keys/tags.ts'
import { type ClusterView, memberNamed } from '../../../cluster/keys/view.ts'
import { defectsAsLeader } from '../../../cluster/reports/fitness.ts'
import type { ClusterFacts } from '../facts/facts.ts'
import { successorCandidates } from '../facts/known-members.ts'
import { headStart } from './head-start.ts'
import type { RaceRule } from './race-rules.ts'

/** Which of the `required` slots a member lacks or has not verified, by its member key. One that publishes no slots, as Patroni, lacks none. */
function shortfallOf(view: ClusterView, required: readonly string[], name: string): SlotShortfall {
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

export type SlotVerdict =
  | { readonly kind: 'ready' }
  /** The request names no candidate, and only some of the possible successors have the slots. */
  | { readonly kind: 'choose'; readonly candidate: string }
  /** `isVerifying`: a candidate has every slot, and is expected to be ready within seconds. */
  | { readonly kind: 'lacking'; readonly because: string; readonly isVerifying: boolean }

/** Whether the successor in the pending switchover has the `required` logical slots. @param name the leader */
export function judgeSlots(facts: ClusterFacts, name: string, required: readonly string[]): SlotVerdict {
  const { view } = facts
  const candidates = successorCandidates({ ...facts, name, request: view.failover })
  const isLocal = (data: MemberData): number => Number(data.site === view.status.currentSite)
  // `words` describes the slots that a candidate lacks or has not verified. It is `null` if the candidate is ready.
  const judged = candidates.map((member) => {
    const shortfall = shortfallOf(view, required, member.name)
    return { member, shortfall, words: slotShortfallText(shortfall) }
  })
  if (judged.every(({ words }) => words === null)) return { kind: 'ready' }
  // Among the ready candidates, one in the current site goes first, then the highest `failover_priority`, and then the most WAL.
  const [best] = judged
    .filter(({ member, words }) => words === null && member.data.state === 'running')
    .map(({ member }) => member)
    .sort(
      ({ data: a }, { data: b }) =>
        isLocal(b) - isLocal(a) ||
        failoverPriority(b.tags) - failoverPriority(a.tags) ||
        (b.xlogLocation ?? 0) - (a.xlogLocation ?? 0),
    )
  if (best) return { kind: 'choose', candidate: best.name }
  const reasons = judged.map(({ member, words }) => `${member.name} ${words ?? 'is not running'}`)
  const isVerifying = judged.some(({ shortfall }) => shortfall.missing.length === 0)
  return { kind: 'lacking', because: reasons.join('; '), isVerifying }
}
