import type { Heartbeat, VoterRequest } from '../../cluster/keys/peer-lease.ts'
import { type Instant, later } from '../../cluster/time.ts'

/** What a voter knows of one epoch. It is kept in memory only: after a restart no ticket is valid, so nothing is granted. */
export interface Vote {
  readonly ticket: string
  readonly leader: string
  readonly timeoutMs: number
  /** `consented` and `released` are final, and exclude each other. */
  readonly state: 'promised' | 'consented' | 'released'
  /** No consent before this moment. */
  readonly promisedUntil: Instant
  /** The newest one; `null`: the primary has not armed this epoch yet. */
  readonly heartbeat: Heartbeat | null
}

export function newVote(ticket: string, leader: string, timeoutMs: number, now: Instant): Vote {
  return { ticket, leader, timeoutMs, state: 'promised', promisedUntil: later(now, timeoutMs), heartbeat: null }
}

/** The other voters are enough for a revocation. */
export function mayBeOutvoted({ heartbeat }: Vote): boolean {
  return heartbeat?.consents !== undefined && heartbeat.consents < heartbeat.voters.length
}

const CONSENTED = 'this member has consented to revoke the lease'
const RELEASED = 'this member has released the primary from this epoch'

/** The voter's rules. @returns the vote after the request is granted, or why it is refused */
export function judgeRequest(
  vote: Vote | null,
  request: Exclude<VoterRequest, { kind: 'enroll' }>,
  now: Instant,
): Vote | string {
  if (vote?.ticket !== request.ticket) return 'the ticket is of an earlier epoch, or from before this agent started'
  switch (request.kind) {
    case 'heartbeat':
      if (vote.state !== 'promised') return vote.state === 'released' ? RELEASED : CONSENTED
      if (request.sequence <= (vote.heartbeat?.sequence ?? 0)) return 'a newer heartbeat has arrived already'
      return { ...vote, heartbeat: request, promisedUntil: later(now, vote.timeoutMs) }
    case 'consent':
      if (vote.state === 'released') return RELEASED
      if (now < vote.promisedUntil) return 'this member still hears the primary'
      return { ...vote, state: 'consented' }
    case 'release':
      return vote.state === 'consented' ? CONSENTED : { ...vote, state: 'released' }
    case 'revoked':
      return vote.state === 'consented' || mayBeOutvoted(vote) ? vote : 'this member has not consented'
  }
}
