// Lists which rules a standby must pass before it takes the free leader lock. They protect against a second primary and against lost commits, and a
// manual failover or a switchover waives some of them.

import type { OwnFacts, RaceFacts } from '../facts/facts.ts'
import { bestCopy, betterCopyStarts, catchUpFirst } from './best-copy.ts'
import { fitMembersGoFirst, silentCopyGoesFirst, slotsGoFirst, synchronousStandbysGoFirst } from './head-start.ts'
import { outdatedDcs, outdatedRequest, unconfirmedSyncKey } from './outdated-dcs.ts'
import {
  awaitFailsafeConsentEnd,
  currentTimeline,
  enoughWal,
  failsafeRecord,
  knownPosition,
  OLD_PRIMARY_RULES,
  type RaceRule,
  synchronousStandby,
  synchronousStandbyOrVotes,
  workingWatchdog,
} from './race-rules.ts'
import {
  awaitConsentEndOnFailover,
  bestCopyForRequest,
  candidateHasLastWal,
  candidateHasVotes,
  leaveToCandidate,
  noSecondPrimary,
  oldLeaderComesLast,
  orWithdrawsRequest,
} from './request-rules.ts'
import { othersMayReturn } from './returning-members.ts'
import { decide, type Verdict } from './rule.ts'
import { hasShutdownWal } from './shutdown-wal.ts'
/**
 * The kind of election for a free lock. An operator's request changes which member may take the lock, and what that member must prove.
 * - `open`: there is no request, so any member may win.
 * - `ordered-to-me`, `ordered-to-another`: a manual failover to this member, or to another.
 * - `switchover-to-me`: a switchover to this member.
 * - `switchover`: a switchover that names another candidate, or none.
 */
export type Contest = 'open' | 'ordered-to-me' | 'ordered-to-another' | 'switchover-to-me' | 'switchover'

export function contestOf({ request, name }: Pick<OwnFacts, 'request' | 'name'>): Contest {
  if (!request) return 'open'
  // A request that names no leader to switch away from is a manual failover, which happens at the operator's risk.
  if (request.leader === null) return request.candidate === name ? 'ordered-to-me' : 'ordered-to-another'
  return request.candidate === name ? 'switchover-to-me' : 'switchover'
}

/**
 * The rules of each contest, in the order in which they are asked. The first rule that decides ends the election. Each rule states, where it is
 * declared, what it demands (`name`) and what would go wrong without it (`prevents`).
 */
export const RACE_RULES: Readonly<Record<Contest, readonly RaceRule[]>> = {
  open: [
    awaitFailsafeConsentEnd,
    ...OLD_PRIMARY_RULES,
    workingWatchdog,
    synchronousStandbyOrVotes,
    failsafeRecord,
    knownPosition,
    outdatedDcs,
    unconfirmedSyncKey,
    catchUpFirst,
    hasShutdownWal,
    enoughWal,
    currentTimeline,
    betterCopyStarts,
    bestCopy,
    othersMayReturn,
    silentCopyGoesFirst,
    fitMembersGoFirst,
    slotsGoFirst,
    synchronousStandbysGoFirst,
  ],
  'ordered-to-me': [outdatedRequest, awaitConsentEndOnFailover, ...OLD_PRIMARY_RULES, noSecondPrimary],
  'ordered-to-another': [
    outdatedRequest,
    awaitConsentEndOnFailover,
    ...OLD_PRIMARY_RULES,
    leaveToCandidate,
    failsafeRecord,
    knownPosition,
    hasShutdownWal,
    outdatedDcs,
    currentTimeline,
    bestCopyForRequest,
    noSecondPrimary,
  ],
  'switchover-to-me': [
    outdatedRequest,
    awaitFailsafeConsentEnd,
    ...OLD_PRIMARY_RULES,
    orWithdrawsRequest(synchronousStandbyOrVotes),
    orWithdrawsRequest(failsafeRecord),
    candidateHasLastWal,
    candidateHasVotes,
    noSecondPrimary,
  ],
  switchover: [
    outdatedRequest,
    awaitFailsafeConsentEnd,
    ...OLD_PRIMARY_RULES,
    synchronousStandby,
    failsafeRecord,
    leaveToCandidate,
    oldLeaderComesLast,
    knownPosition,
    hasShutdownWal,
    currentTimeline,
    bestCopyForRequest,
    fitMembersGoFirst,
    noSecondPrimary,
  ],
}

/** Decides whether this standby takes the free lock, and why. It does so unless a rule tells it to stand back. */
export function elect(facts: RaceFacts): Verdict {
  return decide(RACE_RULES[contestOf(facts)], facts)
}
