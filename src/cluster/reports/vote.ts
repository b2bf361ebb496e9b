/**
 * An election must choose a standby that has every acknowledged commit, and the LSNs that PostgreSQL reports do not suffice for that: a restarted
 * standby can report less WAL than it has on disk. So each standby publishes a vote. It is no choice of a candidate, but says where the standby's WAL
 * ends for certain, and whether the standby has stopped streaming from the old primary.
 */

import * as v from 'valibot'
import type { Member } from '../keys/member.ts'
import { isSyncLeader } from '../keys/sync-state.ts'
import { type ClusterView, lockOwner } from '../keys/view.ts'
import * as s from '../text/schema.ts'
import { Lsn, ZERO_LSN } from '../wal/lsn.ts'
import { Timeline } from '../wal/timeline.ts'
import { provenWalEnd, runOf, type WalEnd, type WalProof } from '../wal/wal-end.ts'
import { memberAddress } from './member-rows.ts'

/** What a standby tells the candidates of an election, as `vote` in `GET /patroni`. */
export type Vote = s.Output<typeof Vote>
export const Vote = s.lazy(() =>
  s.snakeCase({
    /** Where the standby's WAL ends for certain; `null`: unknown. */
    walEnd: s.orNull(Lsn as s.Schema<WalEnd>),
    /** This names the holder of the lock once the standby has stopped confirming the previous primary's WAL. Until then it is `null`. */
    follows: s.orNull(s.text),
    /** The standby's data directory may lack WAL that the standby has confirmed, so it is useless to wait for its position. */
    isIncomplete: s.named('incomplete', s.sparse(s.flag)),
    /** An LSN that the standby has replayed, with the timeline that it was on by then. */
    replayed: s.orAbsent(
      s.snakeCase({ lsn: s.named('location', v.pipe(Lsn, v.notValue(ZERO_LSN))), timeline: Timeline }),
    ),
    /** A timeline that the standby's agent has heard of and the DCS lacks, as after a restore of the DCS. */
    heardTimeline: s.orAbsent(Timeline),
    /** The standby has given the lock up because it could not be promoted, and has seen no primary since. */
    promotionFailed: s.mark,
    /** A server that has shown this standby, less than `ttl` ago, that it is still a primary without the lock. */
    seesPrimary: s.sparse(s.orAbsent(s.line(NAME_MAX))),
    /** The standby's replay is delayed or paused. Until that ends, PostgreSQL connects to no new leader. */
    replayWaits: s.mark,
  }),
)

const NAME_MAX = 300

interface Address {
  readonly host: string
  readonly port: string
}

/** What the standby's PostgreSQL reports. `configuredSender` is the server in `primary_conninfo`, and `sender` the one that the WAL receiver uses. */
type Standby = Parameters<typeof provenWalEnd>[0] & {
  readonly walReceiver: { readonly sender?: Address | null } | null
  readonly configuredSender?: Address | null
  readonly replayDelayed?: boolean
  readonly replayPaused?: boolean
}

/** What the agent knows for its vote besides what PostgreSQL reports. `isIncomplete` is `null` until the agent has read the data directory. */
export interface VoteFacts {
  readonly view: ClusterView | null
  /** The end of this standby's WAL, if the agent has established it. It counts only until the server restarts or a backend crashes. */
  readonly proof: WalProof | null
  readonly isIncomplete: boolean | null
  readonly heardTimeline?: Timeline | undefined
  readonly promotionFailed?: boolean | undefined
  readonly seesPrimary?: string | undefined
}

/**
 * Builds a standby's vote. One SQL statement has read both its WAL position and the server that it streams from. So if the vote names a new leader in
 * `follows`, the position includes all WAL that the standby confirmed to the earlier primary.
 */
export function voteOf(
  standby: Standby,
  { view, proof, isIncomplete, heardTimeline, promotionFailed, seesPrimary }: VoteFacts,
): Vote {
  return {
    walEnd: isIncomplete === false ? provenWalEnd(standby, proof) : null,
    isIncomplete: isIncomplete === true,
    follows: view && followedLeader(standby, view),
    ...(proof?.replayed && proof.run === runOf(standby) ? { replayed: proof.replayed } : {}),
    ...(heardTimeline ? { heardTimeline } : {}),
    ...(promotionFailed ? { promotionFailed } : {}),
    ...(seesPrimary ? { seesPrimary } : {}),
    ...(standby.replayDelayed || standby.replayPaused ? { replayWaits: true } : {}),
  }
}

/**
 * Returns the leader if the standby no longer streams from a former primary, and otherwise `null`. Both `primary_conninfo` and the running WAL
 * receiver are checked, because the old receiver can outlive the reload that replaces it.
 */
function followedLeader({ walReceiver, configuredSender }: Standby, view: ClusterView): string | null {
  const leader = lockOwner(view)
  // The `sync` key may name a leader that was never promoted. The old primary can then be recognized only by the role in its member key.
  const mayBePrimary = ({ name, data }: Member): boolean =>
    isSyncLeader(view.sync, name) || data.role === 'primary' || data.role === 'promoted'
  // It is safe to stream from the lock's owner, from a member that cannot be a primary, or from no server. An unknown address is not safe.
  const safeUpstreams = view.members
    .filter((member) => member.name === leader || !mayBePrimary(member))
    .map(memberAddress)
  const isSafeUpstream = (sender: Address | null | undefined): boolean =>
    !sender ||
    safeUpstreams.some(({ host, port }) => host === sender.host.toLowerCase() && port === Number(sender.port))
  return isSafeUpstream(configuredSender) && isSafeUpstream(walReceiver?.sender) ? leader : null
}

/** Reads `null` for Patroni, which sends none. */
export const parseVote = s.reader(Vote)
