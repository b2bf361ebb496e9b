/**
 * In a fast failover, the voters (the standbys that grant the primary its short peer lease) stop renewing that lease for a silent primary, and end
 * its leader lock early. After this revocation the old primary is fenced, so the election need not wait for its answer. But that member may win the
 * lock again, and an old revocation must not then pass for proof that it is fenced. So a revocation counts only briefly, and only for the versions of
 * the leader key that were known when it happened.
 */
import type { Version } from '../../cluster/keys/stored.ts'
import type { LeaderKey } from '../../cluster/keys/view.ts'
import { type Instant, later } from '../../cluster/time.ts'
import type { Vote } from './vote.ts'

/** The last leader key that this member and the other voters revoked. */
export interface Revocation {
  readonly leader: string
  /** The version that was revoked, and the one that this member had last read. Any other version of the key may come from a later election. */
  readonly versions: readonly Version[]
  readonly until: Instant
}

/**
 * How long a revocation counts as proof that the old leader is fenced. That is long enough for a leader race. Later the old leader may have
 * won the lock again without this member having seen it.
 */
const VALID_MS = 3000

/** @param last the last leader key that this member has read */
export function revocationOf(vote: Vote, last: LeaderKey | null, now: Instant): Revocation {
  const versions = [vote.heartbeat?.lock, last?.version].filter((one) => one != null)
  return { leader: vote.leader, versions, until: later(now, VALID_MS) }
}

/** The former leader if it is known to be fenced; else `null`. */
export function fencedLeader(revocation: Revocation | null, last: LeaderKey | null, now: Instant): string | null {
  if (!revocation || now >= revocation.until) return null
  return last?.name === revocation.leader && revocation.versions.some((one) => one === last.version) ? last.name : null
}
