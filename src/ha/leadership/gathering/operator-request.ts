/**
 * A DBA asks for a switchover or a manual failover in the DCS key `failover`. This file finds whether such a request is due, and clears the key once
 * the request is carried out or refused.
 */
import { type FailoverRequest, pendingRequest, printFailoverRequest } from '../../../cluster/keys/failover-request.ts'
import { parseEpochMs } from '../../../cluster/text/timestamp.ts'
import { type Cycle, withDcsBudget } from '../../world.ts'

const NO_REQUEST = { leader: null, candidate: null, scheduledAt: null }

/**
 * The request that is due, or `null`. One that is scheduled for later does not affect an election before that time. A scheduled request is never due
 * in a pause, or if its time cannot be parsed.
 */
export function requestInForce(c: Pick<Cycle, 'view' | 'settings' | 'clock'>): FailoverRequest | null {
  const request = pendingRequest(c.view.failover)
  if (!request || request.scheduledAt === null) return request
  const plannedMs = c.settings.paused ? null : parseEpochMs(request.scheduledAt)
  return plannedMs !== null && plannedMs <= c.clock.wallMs() ? request : null
}

/**
 * Empties the `failover` key, if it is still the one that was read.
 * @param refusal why the request failed, for the member that waits for its outcome
 */
export async function clearFailoverRequest(
  c: Pick<Cycle, 'view' | 'memory' | 'clock' | 'signal' | 'dcs'>,
  refusal?: string,
): Promise<void> {
  const blank = { ...NO_REQUEST, ...(refusal ? { refusal } : {}) }
  await withDcsBudget(c, (budget) => c.dcs.writeFailover(blank, c.view.failover?.version ?? null, budget))
}

/**
 * The new lock owner removes the request. After a switchover in a pause it leaves the candidate's name in the key, because a paused cluster promotes
 * only a member that a request names.
 */
export async function clearRequestAsWinner(
  c: Pick<Cycle, 'view' | 'settings' | 'memory' | 'clock' | 'signal' | 'dcs' | 'journal' | 'log'>,
): Promise<void> {
  const request = pendingRequest(c.view.failover)
  if (!request) return
  c.journal.record({ kind: 'saw', what: 'failover request', detail: printFailoverRequest(request) })
  if (c.settings.paused && request.leader !== null && request.candidate !== null) {
    c.log.info(
      'This member has the leader lock. The cluster is paused, so the failover key stays, and now names only the candidate',
    )
    const rest = { ...NO_REQUEST, candidate: request.candidate }
    await withDcsBudget(c, (budget) => c.dcs.writeFailover(rest, request.version, budget))
    return
  }
  c.log.info('This member has the leader lock, so the request is removed from the failover key')
  await withDcsBudget(c, (budget) => c.dcs.writeFailover(NO_REQUEST, null, budget))
}
