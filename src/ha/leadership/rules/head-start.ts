/**
 * Election rules that make this member wait briefly, so that a better rival can take the free lock first. A rival is better if it has libraries or
 * collation versions that this member lacks, or if it is silent (does not answer) but its member key shows more WAL. Other rules call `headStart`
 * with their own test of what is better. The wait has a time limit, because the cluster would stay without a primary if that rival never took the
 * lock.
 */

import {
  requiredSlots,
  type SlotShortfall,
  slotShortfall,
  slotShortfallText,
} from '../../../cluster/keys/logical-slots.ts'
import { isSyncLeader, isSyncMember } from '../../../cluster/keys/sync-state.ts'
import { failoverPriority, isNofailover, isNosync } from '../../../cluster/keys/tags.ts'
import { type ClusterView, memberNamed } from '../../../cluster/keys/view.ts'
import { defectsAsLeader, takeoverDefectsText } from '../../../cluster/reports/fitness.ts'
import { waitLimitMs } from '../../../cluster/reports/waits.ts'
import { later } from '../../../cluster/time.ts'
import { isSyncActive, type RaceFacts } from '../facts/facts.ts'
import { otherMembers, withEveryCommit } from '../facts/known-members.ts'
import { isAhead } from './comparison.ts'
import { whyCannotTakeOver } from './member-rules.ts'
import type { RaceRule } from './race-rules.ts'
import { returnWaitMs } from './returning-members.ts'
import { info, type Ruling, waitAtMost } from './rule.ts'
import { siteAdvantage, siteRanks } from './site-preference.ts'

/**
 * Gives a better member a few seconds to take the lock first, if it has the same WAL, and its site and priority are no worse.
 * @param lack what this member lacks, in words that follow its name; `null` if it lacks nothing
 * @param merit what the better member has
 * @returns `null` if this member need not wait
 */
function headStart(
  facts: RaceFacts,
  isBetter: (rival: string) => boolean,
  { lack, merit }: { readonly lack: string | null; readonly merit: string },
): Ruling | null {
  const { name, tags, position, answers, request, freeSince, settings } = facts
  if (position === null || lack === null) return null
  // In a synchronous mode only the members that the `sync` key names are rivals, because only they have every commit.
  const rivals = withEveryCommit(facts, otherMembers(facts)).map((member) => member.name)
  // The user's preferences come first, so a rival in a worse site or with a lower `failover_priority` gets no head start. Neither does the leader
  // that a switchover request asks to step down.
  const better = answers.find(
    (peer) =>
      peer.kind === 'reachable' &&
      rivals.includes(peer.name) &&
      peer.name !== request?.leader &&
      whyCannotTakeOver(peer) === null &&
      peer.lsn === position.lsn &&
      peer.timeline === position.timeline &&
      siteAdvantage(siteRanks(facts), peer.name, name) >= 0 &&
      failoverPriority(peer.tags) >= failoverPriority(tags) &&
      isBetter(peer.name),
  )
  if (!better) return null
  // The head start counts from when the lock was seen to be free (`freeSince`), but begins only once the rival's own waits are over. After an outage
  // of all members, each one that returns first waits for the others (`returnWaitMs`). The rival may return at the very end of this member's wait and
  // then wait as long itself, so that time counts twice. The rival also waits for a silent standby that is ahead.
  const delayMs = 2 * returnWaitMs(facts) + (silentStandbyAhead(facts) ? waitLimitMs('head start', settings) : 0)
  const because = `it ${lack}, and ${better.name} has the same WAL and ${merit}`
  const limitMs = delayMs + waitLimitMs('head start', settings)
  const text = `Leaving the lock to ${better.name} for at most ${limitMs / 1000} s: this member ${lack}`
  return waitAtMost('head start', later(freeSince, delayMs), facts, because, info(text))
}

export const fitMembersGoFirst: RaceRule = {
  name: 'among members with the same WAL one that has the libraries and collation versions gets a head start',
  prevents: 'Queries fail or indexes give wrong results on the new primary, although an equally good member was fit.',
  judge(facts) {
    const { view, name } = facts
    // A defect is a fault that clients would newly meet on that member as the leader, such as a missing library.
    const isBetter = (rival: string): boolean =>
      defectsAsLeader(view, rival).length < defectsAsLeader(view, name).length
    return headStart(facts, isBetter, { lack: takeoverDefectsText(view, name), merit: 'fewer defects' })
  },
}

export const silentCopyGoesFirst: RaceRule = {
  name: 'in asynchronous mode a silent standby that has published more WAL gets a head start',
  // Example: standby C reaches the DCS but no other member, while B streams on. When the leader is lost, neither can ask the other.
  prevents: 'A standby that is cut off from the others takes over, and loses commits that another standby has.',
  judge(facts) {
    const { settings, freeSince } = facts
    const better = silentStandbyAhead(facts)
    if (!better) return null
    const because = `${better} does not answer, but has published more WAL`
    const text = `Leaving the lock to ${better} for at most ${waitLimitMs('head start', settings) / 1000} s: it does not answer, but has published more WAL`
    return waitAtMost('head start', freeSince, facts, because, info(text))
  },
}

/**
 * In asynchronous mode, the name of a promotable standby that does not answer, although its member key shows more WAL than this member has. A peer
 * that is `stopped` is not silent, because its agent has answered.
 */
function silentStandbyAhead(facts: RaceFacts): string | undefined {
  const { position, view, answers, settings } = facts
  if (position === null || isSyncActive(facts) || settings.standbyCluster) return undefined
  return view.members.find(
    ({ name, data: { role, tags, xlogLocation, timeline } }) =>
      role === 'replica' &&
      !isNofailover(tags) &&
      answers.some((peer) => peer.name === name && peer.kind === 'unreachable' && !peer.stopped) &&
      xlogLocation !== null &&
      isAhead({ lsn: xlogLocation, timeline }, position),
  )?.name
}

/*
 * A consumer of a logical replication slot misses changes if the new primary has no copy of that slot. So elections prefer a member that has the slots.
 * A member that lacks slots waits briefly (`headStart`), so that an equally current rival can take the lock first.
 */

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

export const synchronousStandbysGoFirst: RaceRule = {
  name: 'a member tagged nosync gives a synchronous standby with the same WAL a head start',
  // In a converted cluster, the standbys of a distant leader all tag themselves `nosync`.
  prevents: 'A distant standby takes over beside a near one, so that commits have one copy and no failover follows.',
  judge(facts) {
    const { view, name, tags } = facts
    if (!isSyncActive(facts) || !isNosync(tags) || isSyncMember(view.sync, name)) return null
    const missingSlots = (one: string): number =>
      shortfallOf(view, requiredSlots(view.status.logicalSlots), one).missing.length
    const isBetter = (rival: string): boolean =>
      !isSyncLeader(view.sync, rival) &&
      defectsAsLeader(view, rival).length <= defectsAsLeader(view, name).length &&
      missingSlots(rival) <= missingSlots(name)
    return headStart(facts, isBetter, { lack: 'has the tag nosync', merit: 'confirms commits' })
  },
}
