import { isSyncLeader, isSyncMember, type SyncState } from '../../cluster/keys/sync-state.ts'
import { failoverPriority } from '../../cluster/keys/tags.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { WalEnd } from '../../cluster/wal/wal-end.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { inability } from './member-rules.ts'
import type { Note } from './rule.ts'
import { type SiteRanks, siteAdvantage } from './site-preference.ts'

/** What a member compares the answers of the others with. */
export interface Ballot {
  readonly name: string
  readonly lsn: WalEnd
  /** `null`: not known, positions alone are compared. */
  readonly timeline: Timeline | null
  readonly priority: number
  /** `null`: votes are not counted. */
  readonly quorum: SyncState | null
  /** The leader that the `sync` key names; `null`: synchronous replication is off. */
  readonly syncLeader: string | null
  readonly formerLeader: string | null
  /** The highest timeline number that any member took for a promotion; `null`: none is known. */
  readonly reserved: Timeline | null
  /** Members that will not take over themselves: this one does not stand back for their priority. */
  readonly barred?: readonly string[]
  /** Between equal positions the site counts before the priority. */
  readonly siteRanks?: SiteRanks
}

/** How another member stands against this one. The names are those of the journal. */
export type Standing =
  | 'unreachable'
  | 'primary'
  | 'not-allowed'
  | 'watchdog-failed'
  | 'passed-over'
  | 'ahead'
  | 'behind'
  | 'equal'
  | 'equal-with-priority'
  | 'equal-in-preferred-site'

/** What one answer means for the member that asked. */
interface Weighed {
  readonly name: string
  readonly standing: Standing
  /** `blocks`: this member must not lead. `votes`: the other confirms that this member has every commit. */
  readonly effect: 'blocks' | 'votes' | 'none'
  readonly notes: readonly Note[]
}

export interface Comparison {
  readonly won: boolean
  /** Why not; `null` when it won. */
  readonly because: string | null
  readonly votes: number
  /** What each answer meant, in the words of the log, up to the one that decided. */
  readonly notes: readonly Note[]
}

/**
 * Compares this member with those that answered. A member that does not answer neither blocks
 * nor votes; a primary that still runs blocks every other member.
 *
 * Quorum, by example: `sync` names leader a, voters b, c, d, and 2 votes. The leader a is lost, d does not answer. Member b hears
 * that c is behind: 1 vote, not enough, since a commit may be on c and d alone. It waits for d.
 */
export function compare(own: Ballot, answers: readonly PeerStatus[]): Comparison {
  const { quorum } = own
  const notes: Note[] = []
  // A member that the key does not name starts one vote behind: it needs the word of one more.
  let votes = quorum && isSyncMember(quorum, own.name) ? 0 : -1
  let isAnyAhead = false
  for (const peer of answers) {
    const { standing, effect, notes: said } = weigh(peer, own)
    notes.push(...said)
    if (effect === 'blocks') return { won: false, because: said.at(-1)?.text ?? null, votes, notes }
    if (effect === 'votes') votes += 1
    if (peer.kind === 'reachable' && standing !== 'passed-over' && isAhead(peer, own)) isAnyAhead = true
  }
  const won = !quorum || votes >= quorum.quorum || (!isAnyAhead && isSyncLeader(quorum, own.name))
  const because = won ? null : `${Math.max(votes, 0)} of ${quorum.quorum} votes are not enough`
  return { won, because, votes, notes }
}

/** How one answer stands against this member, for the journal. */
export function standing(peer: PeerStatus, own: Ballot): Standing {
  return weigh(peer, own).standing
}

function weigh(peer: PeerStatus, own: Ballot): Weighed {
  const { name } = peer
  const info = (text: string): Note => ({ level: 'info', text })
  const weighed = (found: Standing, effect: Weighed['effect'] = 'none', ...notes: readonly Note[]): Weighed => ({
    name,
    standing: found,
    effect,
    notes,
  })
  if (peer.kind === 'unreachable') return weighed('unreachable')
  // Whatever its tags say: two primaries are two primaries.
  if (!peer.inRecovery)
    return weighed('primary', 'blocks', { level: 'warning', text: `Primary (${name}) is still alive` })
  if (isPassedOver(peer, own)) {
    const text = `Ignoring timeline ${peer.timeline} of ${name}: it was passed over when this node was elected`
    return weighed('passed-over', 'none', info(text))
  }
  const unable = inability(peer)
  // A member that may not lead has confirmed commits like any other, so it votes. Its WAL is fetched by `catchUpFirst`.
  if (unable) {
    const found = unable.rule === 'watchdog-failed' ? 'watchdog-failed' : 'not-allowed'
    return isAhead(peer, own) || !isVoting(peer, own) ? weighed(found) : weighed(found, 'votes', gotVote(peer))
  }
  if (isAhead(peer, own)) {
    const ahead = info(`Wal position of ${name} is ahead of my wal position`)
    // A synchronous standby has all that the leader has acknowledged. What the leader has beyond that, no client was told of.
    return name.toLowerCase() === own.syncLeader?.toLowerCase()
      ? weighed('ahead', 'none', ahead, info('Ignoring the former leader being ahead of us'))
      : weighed('ahead', 'blocks', ahead)
  }
  return weighEqualOrBehind(peer, own, weighed)
}

type Answering = Extract<PeerStatus, { kind: 'reachable' }>

function weighEqualOrBehind(
  peer: Answering,
  own: Ballot,
  weighed: (found: Standing, effect?: Weighed['effect'], ...notes: readonly Note[]) => Weighed,
): Weighed {
  const priority = failoverPriority(peer.tags)
  const isLevel = peer.lsn === own.lsn && peer.timeline === own.timeline
  const advantage = siteAdvantage(own.siteRanks, peer.name, own.name)
  const isPreferred = advantage === 0 ? own.priority < priority : advantage > 0 && !isAhead(own, peer)
  const preferredStanding = advantage === 0 ? 'equal-with-priority' : 'equal-in-preferred-site'
  const levelStanding = isPreferred ? preferredStanding : 'equal'
  const found = isLevel ? levelStanding : 'behind'
  if (peer.lsn === 0) return weighed(found)
  const notes: Note[] = []
  if (peer.lsn === own.lsn && isPreferred) {
    if (peer.name === own.formerLeader) {
      const text = `Ignoring former leader ${peer.name} having priority ${priority} higher than this nodes ${own.priority} priority`
      if (advantage === 0) notes.push({ level: 'info', text })
    } else if (!own.barred?.includes(peer.name) && (!own.quorum || isSyncMember(own.quorum, peer.name))) {
      const text =
        advantage > 0
          ? `${peer.name} has the same WAL position and is in the preferred site`
          : `${peer.name} has equally tolerable WAL position and priority ${priority}, while this node has priority ${own.priority}`
      return weighed(found, 'blocks', { level: 'info', text })
    }
  }
  return isVoting(peer, own) ? weighed(found, 'votes', ...notes, gotVote(peer)) : weighed(found, 'none', ...notes)
}

function isVoting(peer: Answering, own: Ballot): boolean {
  return own.quorum !== null && isSyncMember(own.quorum, peer.name) && isConfirming(peer, own)
}

function gotVote({ name }: Answering): Note {
  return { level: 'info', text: `Got quorum vote from ${name}` }
}

/** Whether a member that is behind shows by that that this one has every commit that it has confirmed. */
export function isConfirming(peer: Answering, own: Pick<Ballot, 'lsn' | 'timeline' | 'reserved'>): boolean {
  if (peer.lsn === 0) return false
  if (peer.lsn > own.lsn) return hasOnlyAbandonedWal(peer, own)
  // A member that does not know its timeline may have begun it a moment ago, and have acknowledged commits on it.
  return (peer.timeline === null) === (own.timeline === null)
}

/**
 * This member is on the timeline of the last election, which began with every commit acknowledged before it. A peer that has replayed
 * an older timeline past that beginning cannot have received the new one, so its extra WAL was never acknowledged.
 * `peer.timeline` does not prove that: it is remembered, and the position beside it may already be on the new timeline.
 */
function hasOnlyAbandonedWal({ replayed }: Answering, own: Pick<Ballot, 'lsn' | 'timeline' | 'reserved'>): boolean {
  if (!replayed || own.timeline === null || own.timeline !== own.reserved) return false
  return replayed.timeline < own.timeline && replayed.lsn > own.lsn
}

/**
 * Positions on different timelines do not compare: what a member wrote beyond the point where its timeline ended was
 * given up when the next one began, however much it is.
 *
 * Example: timeline 2 began at 0/5000. Member b is on it, at 0/5100; member c is still on timeline 1, at 0/9000. b is ahead.
 */
export function isAhead(
  peer: { readonly lsn: Lsn; readonly timeline: Timeline | null },
  own: { readonly lsn: Lsn; readonly timeline: Timeline | null },
): boolean {
  if (own.timeline !== null && peer.timeline !== null && own.timeline !== peer.timeline)
    return peer.timeline > own.timeline
  return peer.lsn > own.lsn
}

/**
 * Member b was elected with every acknowledged commit, and the `sync` key names it as leader since: no other member was promoted
 * after that, or the key would name that one. For its promotion b had taken timeline number 11, which it never began. Member a
 * is on timeline 10, newer than b's 9, but begun before that election: nothing was acknowledged on it. So b, which was yesterday's
 * leader, does not wait for a.
 *
 * Two cases are not passed over: a has more WAL than b (it may hold what b had when it was elected and has lost since), and
 * a's timeline has reached the number that b took (a store put back from a backup names such a number).
 */
function isPassedOver(peer: Answering, own: Ballot): boolean {
  if (!own.quorum || !isSyncLeader(own.quorum, own.name)) return false
  if (own.timeline === null || peer.timeline === null || own.reserved === null) return false
  return own.timeline < peer.timeline && peer.timeline < own.reserved && peer.lsn <= own.lsn
}
