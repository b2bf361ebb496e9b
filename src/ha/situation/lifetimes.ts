/**
 * The agent remembers some things only for as long as a situation lasts. A wait that outlived its situation would count
 * as elapsed the next time, and a permission would count for a lock that it was not given for. So in each cycle, every
 * row of this table whose `lastsWhile` is false runs its `ends`, and the code that leaves a situation need not clear
 * anything. situation.ts defines the facts. A *term* is one unbroken tenure of the lock.
 */
import { isLocked } from '../../cluster/keys/view.ts'
import { endCatchUp } from '../admission/catch-up.ts'
import { endComparison, forgetDivergence } from '../data/divergence.ts'
import { restartSuspectWait } from '../leadership/facts/free-lock.ts'
import { endElection } from '../leadership/take-lock.ts'
import { endFailsafeOutage } from '../lease/failsafe.ts'
import { endPromotionAttempt, endPromotionInPause } from '../promotion/attempt.ts'
import { forgetFirstCheckpoint } from '../promotion/first-checkpoint.ts'
import { endIdleness } from '../promotion/passing-on.ts'
import { clearStartRequest } from '../recovery/start.ts'
import { endInquiry, endOrdinaryFailover, endPartnerQuestions } from '../site/inquiry.ts'
import { endRejoinWait } from '../site/rejoining.ts'
import { recordDcsOutage } from '../site/watch.ts'
import { consumeResumeFlag } from '../view-loading.ts'
import type { Cycle } from '../world.ts'
import { type Facts, isLockConfirmed, type Situation } from './situation.ts'

type Scope = Pick<Cycle, 'view' | 'memory' | 'problems' | 'postgres' | 'clock' | 'settings'>

interface CycleFacts extends Facts {
  readonly situation: Situation
  readonly hasLeader: boolean
}

interface Lifetime {
  readonly lastsWhile: (now: CycleFacts) => boolean
  readonly ends: readonly ((c: Scope) => void)[]
}

/** Whether this member still has the lock that it won in its last election. A silent DCS does not count as losing it. */
const isSameTerm = ({ lock }: CycleFacts): boolean => lock === 'renewed' || lock === 'idle' || lock === 'unknown'

const LIFETIMES: readonly Lifetime[] = [
  // What was noted during an election is still kept in the cycle that wins the lock. The winner may have to release the lock at once, and the
  // election's waits must then continue instead of beginning anew.
  { lastsWhile: (now) => !now.hasLeader || now.lock === 'won', ends: [endElection] },
  // The promotion attempt, and the time for which the lock was held without a primary, belong to one term.
  { lastsWhile: isSameTerm, ends: [endPromotionAttempt, endIdleness] },
  // The winner waits for its standbys to catch up only until it is promoted. The wait goes on while the winner is `cut off` from the DCS.
  { lastsWhile: (now) => isSameTerm(now) && ['elected', 'cut off'].includes(now.situation), ends: [endCatchUp] },
  // The record that this member was promoted during a pause holds only for that term and that pause.
  { lastsWhile: (now) => now.lock === 'unknown' || (isSameTerm(now) && now.isPaused), ends: [endPromotionInPause] },
  // In failsafe mode, the members' consent stands in for the DCS only until the DCS confirms the lock again.
  { lastsWhile: (now) => !isLockConfirmed(now), ends: [endFailsafeOutage] },
  // A start that the agent has ordered is remembered until a cycle has found the server up, or down again.
  {
    lastsWhile: (now) => now.lock === 'unknown' || ['busy', 'opening', 'unkillable'].includes(now.server),
    ends: [clearStartRequest],
  },
  // A primary writes WAL that no check for divergence has seen, so the results of earlier checks are dropped. They are kept for a crashed primary,
  // which can still have that role while its repair runs.
  {
    lastsWhile: (now) => now.role !== 'primary' || (now.server === 'busy' && !isLockConfirmed(now)),
    ends: [endComparison],
  },
  // A primary's first checkpoint on its timeline no longer counts once the server is a standby.
  {
    lastsWhile: (now) => !['following', 'elected', 'standby leader'].includes(now.situation),
    ends: [forgetFirstCheckpoint],
  },
  // A silent DCS ends the present round of questions to the partner site, which may be promoted unnoticed during the outage. So a member that was the
  // primary until recently also records the outage.
  { lastsWhile: (now) => now.lock !== 'unknown', ends: [endPartnerQuestions, endOrdinaryFailover, recordDcsOutage] },
  // A standby cluster need not ask whether its partner was promoted.
  { lastsWhile: (now) => !now.isStandbyCluster, ends: [endInquiry] },
  // A member of a rejoining site reports that it waits, so that the other members go on without it. The report must last while its disk hangs
  // or the DCS is silent.
  {
    lastsWhile: (now) =>
      now.lock === 'unknown' || (now.isStandbyCluster && ['rejoining', 'unusable'].includes(now.server)),
    ends: [endRejoinWait],
  },
]

export function endExpiredState(c: Scope, facts: Facts, situation: Situation): void {
  const now = { ...facts, situation, hasLeader: isLocked(c.view) }
  for (const { lastsWhile, ends } of LIFETIMES) if (!lastsWhile(now)) for (const end of ends) end(c)
}

/**
 * In a pause the DBA controls the host and may stop the agent, so the fence is switched off. The DBA may also replace the data, so when the
 * pause ends the agent forgets what it knows about them. This runs before the cycle gathers its facts, which would otherwise be outdated.
 */
export async function handlePauseAndResume(
  c: Pick<Cycle, 'settings' | 'memory' | 'clock' | 'fence' | 'slots' | 'dataDirectory'>,
): Promise<void> {
  if (c.settings.paused) return c.fence.disable()
  // The rest runs only in the first cycle after a pause. The wait for a silent old primary begins anew, because its silence may have been
  // maintenance.
  if (!consumeResumeFlag(c.memory)) return
  restartSuspectWait(c.memory, c.clock.now())
  forgetDivergence(c.memory)
  c.dataDirectory.forgetSystemIdentifier()
  c.slots.scheduleReload()
}
