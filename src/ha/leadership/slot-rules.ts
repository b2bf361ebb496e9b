import { requiredSlots, type SlotShortfall, shortfallWords, slotShortfall } from '../../cluster/logical-slots.ts'
import type { MemberData } from '../../cluster/member.ts'
import { failoverPriority } from '../../cluster/tags.ts'
import { later } from '../../cluster/time.ts'
import { type ClusterView, memberNamed } from '../../cluster/view.ts'
import type { ClusterFacts } from './facts.ts'
import { otherMembers, withEveryCommit } from './known-members.ts'
import { inability } from './member-rules.ts'
import type { RaceRule } from './race-rules.ts'
import { siteAdvantage, siteRanks } from './site-preference.ts'
import { successorsToAsk } from './succession.ts'

/** Counted from when the lock became free, so that slots never keep a cluster without a primary. */
const HEAD_START_MS = 3000

function shortfallOf(view: ClusterView, required: readonly string[], name: string): SlotShortfall {
  return slotShortfall(required, memberNamed(view, name)?.data.logicalSlots ?? null)
}

export const slotsGoFirst: RaceRule = {
  name: 'among members with the same WAL one that has the logical slots gets a head start',
  prevents: 'Change data capture has a gap although an equally good member had its slot.',
  judge(facts) {
    const { view, name, tags, position, answers, request, freeSince, now } = facts
    const required = requiredSlots(view.status.logicalSlots)
    const isOver = later(freeSince, HEAD_START_MS)
    const own = shortfallOf(view, required, name)
    if (position === null || now >= isOver || own.missing.length === 0) return null
    const rivals = withEveryCommit(facts, otherMembers(facts)).map((member) => member.name)
    const better = answers.find(
      (peer) =>
        peer.kind === 'reachable' &&
        rivals.includes(peer.name) &&
        peer.name !== request?.leader &&
        inability(peer) === null &&
        peer.lsn === position.lsn &&
        peer.timeline === position.timeline &&
        siteAdvantage(siteRanks(facts), peer.name, name) >= 0 &&
        failoverPriority(peer.tags) >= failoverPriority(tags) &&
        memberNamed(view, peer.name)?.data.logicalSlots != null &&
        shortfallOf(view, required, peer.name).missing.length < own.missing.length,
    )
    if (!better) return null
    const because = `it ${shortfallWords(own)}, and ${better.name} has the same WAL and more slots`
    const text = `Leaving the lock to ${better.name} for at most ${HEAD_START_MS / 1000} s: this member ${shortfallWords(own)}`
    return { verdict: 'stand-back', because, notes: [{ level: 'info', text }], lookAgainAt: isOver }
  },
}

export type SlotVerdict =
  | { readonly kind: 'ready' }
  /** No candidate was named, and only some would do. */
  | { readonly kind: 'choose'; readonly candidate: string }
  /** `isVerifying`: one has every slot, and is expected to be ready within seconds. */
  | { readonly kind: 'lacking'; readonly because: string; readonly isVerifying: boolean }

/** Whether the pending switchover keeps these slots. @param name the leader */
export function judgeSlots(facts: ClusterFacts, name: string, required: readonly string[]): SlotVerdict {
  const { view } = facts
  const site = view.failover?.site
  const candidates = successorsToAsk({ ...facts, name })
    .flatMap((one) => memberNamed(view, one.name) ?? [])
    .filter(({ data }) => site === undefined || data.site === site)
  const isLocal = (data: MemberData): number => Number(data.site === view.status.currentSite)
  const judged = candidates.map((member) => {
    const shortfall = shortfallOf(view, required, member.name)
    return { member, shortfall, words: shortfallWords(shortfall) }
  })
  if (judged.every(({ words }) => words === null)) return { kind: 'ready' }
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
