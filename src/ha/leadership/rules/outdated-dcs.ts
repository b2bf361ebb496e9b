/**
 * After a restore from a snapshot, the DCS has the `sync`, `status` and `failover` keys of an earlier time. An election that believed them could
 * promote a member that lacks commits, and the member that has them would be rewound. These rules look for signs of a restore, and then compare the
 * members' WAL instead. `trust.isConfirmed` means that this agent has seen a running primary keep the keys current, so none of this applies.
 */
import { slotName } from '../../../cluster/connections/slot-name.ts'
import { clusterTimeline } from '../../../cluster/keys/history.ts'
import { isSyncLeader } from '../../../cluster/keys/sync-state.ts'
import { waitLimitMs } from '../../../cluster/reports/waits.ts'
import { syncMode } from '../../../cluster/settings/settings.ts'
import { elapsedMs, type Instant, later } from '../../../cluster/time.ts'
import { printLsn } from '../../../cluster/wal/lsn.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import { isOlder, walOf } from '../facts/dcs-trust.ts'
import { type ClusterFacts, isSyncActive, primaryAmong, type RaceFacts } from '../facts/facts.ts'
import { isAhead } from './comparison.ts'
import {
  ELECTION_POLL_MS,
  info,
  type Rule,
  type Ruling,
  standBack,
  waitAtMost,
  waitWithoutEnd,
  warning,
  withPolling,
} from './rule.ts'
import { timelineOfPitr } from './shutdown-wal.ts'

/** What shows whether the DCS is older than the members' data, as after a restore from a snapshot. */
export type OutdatedDcsFacts = Pick<RaceFacts, 'view' | 'settings' | 'name' | 'trust' | 'position' | 'answers'>

/**
 * The DCS is outdated if this agent has seen newer keys, or a member on a timeline that the DCS has not recorded. Timelines are compared only if the
 * DCS is sure to have recorded the last one (`highestDcsTimeline`). A timeline that the DBA has begun on this member, by a PITR after its clean
 * shutdown as the last leader, counts as recorded (`timelineOfPitr`).
 * @returns the evidence that the DCS is older than the data; `null`: there is none
 */
export function whyDcsIsOutdated(facts: OutdatedDcsFacts): string | null {
  const { view, settings, name, trust, position, answers } = facts
  if (trust.isConfirmed || settings.standbyCluster) return null
  if (isOlder(view.sync.version, trust.syncVersion)) return 'its sync key was rolled back'
  const dcsTimeline = timelineOfPitr(facts) ?? highestDcsTimeline(facts)
  if (dcsTimeline === null) return null
  const timelines = answers.map((peer) => ({ name: peer.name, timeline: walOf(peer)?.timeline }))
  const newer = [{ name, timeline: position?.timeline }, ...timelines].find(
    ({ timeline }) => (timeline ?? 0) > dcsTimeline,
  )
  if (newer) return `it ends at timeline ${dcsTimeline}, ${newer.name} is on ${newer.timeline}`
  return trust.timeline > dcsTimeline ? `it was rolled back from timeline ${trust.timeline} to ${dcsTimeline}` : null
}

/**
 * The highest timeline that the DCS knows. It is `null` if `last_leader` is missing or the `sync` key names another leader. The last leader may then
 * be Patroni, which records a timeline only after the promotion and can be lost before it has done so.
 */
function highestDcsTimeline({ view: { status, sync, history } }: ClusterFacts): number | null {
  if (!status.leader || (sync.leader !== null && !isSyncLeader(sync, status.leader.name))) return null
  return Math.max(status.timeline ?? 1, clusterTimeline(history))
}

/** Of the members that have more WAL than this one, the one with the most. */
export function memberAhead(facts: OutdatedDcsFacts): { readonly peer: PeerStatus; readonly because: string } | null {
  const { position, answers } = facts
  if (position === null) return null
  const dcsTimeline = highestDcsTimeline(facts) ?? Number.POSITIVE_INFINITY
  const [best] = answers
    .flatMap((peer) => {
      const wal = walOf(peer)
      // A member with less WAL on a newer timeline that the DCS knows has had a failed promotion. The usual comparison judges that case.
      const hasMore = wal && isAhead(wal, position) && (wal.lsn > position.lsn || (wal.timeline ?? 0) > dcsTimeline)
      return hasMore ? [{ peer, wal }] : []
    })
    .sort((a, b) => Number(isAhead(b.wal, a.wal)) - Number(isAhead(a.wal, b.wal)))
  if (best) {
    const where = `${printLsn(best.wal.lsn)} on timeline ${best.wal.timeline ?? 'unknown'}`
    const how = best.wal.lsn > position.lsn ? 'has more WAL' : 'is on a newer timeline'
    return { peer: best.peer, because: `${best.peer.name} ${how} (${where})` }
  }
  const unread = answers.find((peer) => peer.kind === 'unreachable' && peer.aboutToStartFrom === null)
  return unread ? { peer: unread, because: `${unread.name} is about to start and may have more WAL` } : null
}

/**
 * The known members that have not answered with their timeline. Member keys expire, so the names also come from `sync`, and from the slots that are
 * retained for members. Those give only a slot's name, so members are compared by their slot names.
 */
function silentMembers({ view, name, answers }: OutdatedDcsFacts): readonly string[] {
  const { sync, status } = view
  const named = [...status.retainSlots, ...sync.voters, sync.leader ?? name, ...answers.map((peer) => peer.name)]
  const silent = new Map(named.map((member) => [slotName(member), member]))
  silent.delete(slotName(name))
  for (const peer of answers)
    if (peer.kind === 'reachable' && peer.timeline !== null) silent.delete(slotName(peer.name))
  return [...silent.values()].sort()
}

/** Why promoting this member may lose commits: another member has more WAL, or its position is unknown. `null`: neither is the case. */
function possibleLoss(facts: OutdatedDcsFacts): string | null {
  const silent = silentMembers(facts)
  const unknown = silent.length > 0 ? `the WAL position of ${silent.join(', ')} is unknown` : null
  return memberAhead(facts)?.because ?? unknown
}

/**
 * Reports a timeline that this agent has heard of, but that neither the DCS nor an answering member has reached. The members on that timeline may be
 * missing from a restored DCS, and would publish their keys within `ttl`. The timeline may also have been reserved and never begun.
 */
function unexplainedTimeline(facts: OutdatedDcsFacts): string | null {
  const { trust, position, answers } = facts
  const explained = [highestDcsTimeline(facts), position?.timeline, ...answers.map((peer) => walOf(peer)?.timeline)]
  const isExplained = explained.some((timeline) => (timeline ?? 0) >= trust.timeline)
  return isExplained ? null : `no member that answers is on timeline ${trust.timeline}`
}

/** The waits count from when this member noticed the restore, because the lock may have been free for long before. */
function waitBegin({ outdatedSeenAt, freeSince }: RaceFacts): Instant {
  return outdatedSeenAt ?? freeSince
}

/**
 * What the member does during its wait. It polls for a limited time. It also streams from a standby that is ahead, because the `sync` key or its tags
 * may not allow that member to lead. Streaming is safe whether or not the key is current.
 */
function waitAndCatchUp(facts: RaceFacts): Pick<Ruling, 'lookAgainAt' | 'catchUpFrom'> {
  const peer = memberAhead(facts)?.peer
  const hasJustBegun = elapsedMs(waitBegin(facts), facts.now) < waitLimitMs('doubtful DCS', facts.settings)
  return {
    ...(hasJustBegun ? { lookAgainAt: later(facts.now, ELECTION_POLL_MS) } : {}),
    ...(peer?.kind === 'reachable' && peer.inRecovery ? { catchUpFrom: peer.name } : {}),
  }
}

function primaryAlive({ answers }: OutdatedDcsFacts): string | null {
  const primary = primaryAmong(answers)
  return primary ? `${primary.name} is still a primary` : null
}

/**
 * What the operator should do about an outdated DCS. A silent member may be a primary, such as one that was promoted in a disaster recovery.
 * If all members answer, the advice names the candidate, because the highest LSN can mislead: the crash recovery of a former primary extends
 * its old timeline, although that member lacks the last commits. Positions cannot prove that this extra WAL holds no commit, so only an
 * operator may give it up.
 */
function adviceFor(facts: OutdatedDcsFacts, hasTimeLimit: boolean): string {
  if (primaryAlive(facts) !== null) return 'Do not fail over: that would make a second primary'
  if (hasTimeLimit) return 'Waiting, at most ttl'
  const best = silentMembers(facts).length === 0 ? memberAhead(facts)?.peer.name : undefined
  return best === undefined
    ? 'Start all members. Only if no host runs a primary, promote the one with the most data: matriarchctl failover --candidate NAME'
    : `If this lasts, the WAL may have diverged. If no host runs a primary, give up the old branch: matriarchctl failover --candidate ${best}`
}

export const outdatedDcs: Rule<RaceFacts> = {
  name: 'with a DCS that is older than the data a member leads only with the WAL of all members',
  prevents: 'Keys from a snapshot elect a member that lacks commits, and the member that has them is rewound.',
  judge(facts) {
    const { settings } = facts
    const evidence = whyDcsIsOutdated(facts)
    if (evidence === null) return null
    const outdated = `the DCS is older than the data (${evidence})`
    const doubtAboutMembers = possibleLoss(facts)
    const doubt = doubtAboutMembers ?? unexplainedTimeline(facts)
    // Asynchronous mode prefers availability, as in any failover. The wait also has a limit if the only doubt is a timeline that no member is on.
    const hasTimeLimit = syncMode(settings) === 'off' || doubtAboutMembers === null
    const runningPrimary = primaryAlive(facts)
    const because = `${outdated}, and ${runningPrimary ?? doubt}. ${adviceFor(facts, hasTimeLimit)}`
    const waitForMissingWal = hasTimeLimit
      ? waitAtMost('doubtful DCS', waitBegin(facts), facts, because)
      : waitWithoutEnd('acknowledged commits', because)
    // The member waits for as long as a primary runs. Otherwise it waits only if WAL may be lost, and until the time limit if there is one.
    const waiting =
      runningPrimary === null ? doubt !== null && waitForMissingWal : waitWithoutEnd('living primary', because)
    if (waiting) return { ...waiting, ...waitAndCatchUp(facts) }
    const text = `Racing for the lock although ${outdated}: ${doubt ?? 'no member has more WAL'}`
    return { verdict: 'undecided', notes: [warning(text)] }
  },
}

export const unconfirmedSyncKey: Rule<RaceFacts> = {
  name: 'a synchronous standby that cannot vouch for the sync key first fetches the WAL that other members have',
  // Example: the snapshot names B as synchronous. C has replaced B since, on the same timeline, and all agents were restarted.
  prevents: 'A sync key from a snapshot elects a former synchronous standby that lacks commits.',
  judge(facts) {
    const { trust, freeSince } = facts
    if (trust.isConfirmed || !isSyncActive(facts)) return null
    const obstacle = primaryAlive(facts) ?? memberAhead(facts)?.because
    if (obstacle === undefined) return null
    const because = `${obstacle}, and the sync key may be outdated`
    const waiting = waitAtMost('doubtful DCS', freeSince, facts, because, info(`${because}: waiting, at most ttl`))
    return waiting && { ...waiting, ...waitAndCatchUp(facts) }
  },
}

export const outdatedRequest: Rule<RaceFacts> = {
  name: 'a request in a DCS that is older than the data is withdrawn',
  prevents: 'A switchover or failover from a snapshot is carried out again, to a member that lacks commits by now.',
  judge(facts) {
    const { request, trust } = facts
    const evidence = whyDcsIsOutdated(facts)
    // An operator ends the wait for a lost member by requesting a manual failover after the DCS was restored. Such a request names no leader, and is
    // not the `failover` key that was already there at the restore (`staleRequestVersion`).
    const isNewOrder = request?.leader === null && request.version !== trust.staleRequestVersion
    if (evidence === null || isNewOrder) return null
    const because = `the DCS is older than the data (${evidence}), and its failover key may come from a snapshot`
    return {
      ...withPolling(facts.now, standBack(because, warning(`Withdrawing the request: ${because}`))),
      withdrawsRequest: true,
    }
  },
}
