/**
 * The DCS gives the free lock to the first candidate that asks, even if it lacks commits, or the old primary still runs. So each member first
 * judges its own candidacy: by what it knows itself, and then by the answers of the others. This file gathers those facts, lets the tables in
 * rules/ decide, and records the verdict.
 */
import { leaderMember } from '../../cluster/keys/view.ts'
import { reportWait } from '../waiting.ts'
import { type Cycle, decided } from '../world.ts'
import type { OwnFacts } from './facts/facts.ts'
import { forgetFreeLock, noteWin, updateFreeLock } from './facts/free-lock.ts'
import { addressesOf, otherAddresses } from './facts/known-members.ts'
import { type ElectionSources, gatherOwnFacts, gatherRaceFacts } from './gather.ts'
import { askMembers, FORMER_LEADER_MS } from './gathering/ask-members.ts'
import { clearFailoverRequest } from './gathering/operator-request.ts'
import { ownPosition } from './gathering/own-position.ts'
import { probeSuspectedPrimary } from './gathering/unattended-server.ts'
import { contestOf, elect } from './rules/contests.ts'
import { outdatedDcs } from './rules/outdated-dcs.ts'
import { OWN_RULES } from './rules/own-rules.ts'
import { hasOldPrimaryEnded } from './rules/promise-rule.ts'
import {
  OLD_PRIMARY_RULES,
  primaryWithLease,
  primaryWithoutAgent,
  type SuspensionFacts,
  unknownToSuspendedPrimary,
} from './rules/race-rules.ts'
import { decide, type Verdict } from './rules/rule.ts'
import { logReasons } from './succession/successors.ts'

type Candidate = ElectionSources & Pick<Cycle, 'dcs' | 'alarm' | 'problems'>

/**
 * Whether this member should try to take the free lock. `OWN_RULES` judge it first, without asking any other member. Three cases follow:
 * 1. They let a standby lead, which they do only for an order in a pause. `judgeOrderInPause` then checks that the old primary has stopped.
 * 2. They decide otherwise, and their verdict stands.
 * 3. They do not decide. The member asks the others, and `elect` compares them (the race).
 *
 * An order is a manual failover, or any request in a pause, that names this member. It skips the comparison of WAL, and `noteWin` records whether the
 * lock would be won that way or by the usual rules (`votes`).
 */
export async function judgeCandidacy(c: Candidate): Promise<boolean> {
  const own = await gatherOwnFacts(c)
  // The candidate of a new request gets the whole time to take the lock.
  const request = own.request?.version ?? null
  if (request !== c.memory.freeLock.request) updateFreeLock(c.memory, { request, gaveWayAt: null })
  const rivals = otherAddresses(own)
  const ownVerdict = decide(OWN_RULES, own)
  await recordVerdict(c, ownVerdict)
  // `OWN_RULES` say `lead` for a server that is not a primary only if it has an order in a pause.
  if (ownVerdict.verdict === 'lead' && own.server.kind !== 'primary') {
    const verdict = await judgeOrderInPause(c, own)
    await recordVerdict(c, verdict)
    noteWin(c.memory, 'order', rivals)
    return verdict.verdict !== 'stand-back'
  }
  if (ownVerdict.verdict !== 'undecided') {
    // A standby that does not enter the race still probes the old primary and measures its own WAL. It must go on following that primary if it still
    // takes writes, and its answer to the candidates (its vote) needs a proven WAL position. In a pause, the candidate of a manual failover also
    // needs to know whether this standby sees that primary.
    if (own.server.kind === 'standby') await Promise.all([probeSuspectedPrimary(c), ownPosition(c)])
    noteWin(c.memory, 'votes', rivals)
    return ownVerdict.verdict === 'lead'
  }
  const facts = await gatherRaceFacts(c, own)
  const verdict = elect(facts)
  // A leader whose key fast failover has revoked was not asked, so it does not count as having ended. The end of its peer lease is no proof either,
  // because its machine may have been frozen, together with the lease guard.
  const heard = facts.answers.filter(({ name }) => name !== facts.revokedLeader)
  noteWin(c.memory, contestOf(own) === 'ordered-to-me' ? 'order' : 'votes', rivals)
  if (hasOldPrimaryEnded(own.view, heard)) updateFreeLock(c.memory, { isOldPrimaryStopped: true })
  updateFreeLock(c.memory, { catchUpFrom: verdict.catchUpFrom })
  reportOutdatedDcs(c, verdict.objection)
  await recordVerdict(c, verdict)
  return verdict.verdict !== 'stand-back'
}

/**
 * Judges a manual failover in a pause. The candidate skips the race, but the old primary may still run. So it first probes that server itself, and
 * `unattended` is the result. If the server is down or a standby, that is enough. Otherwise the other members are asked, whose own probes have had
 * time meanwhile, and `OLD_PRIMARY_RULES` decide. They also decide if `unknownToSuspendedPrimary` objects. That rule makes a new member wait, because
 * a primary that fast failover has suspended would not ask it before resuming.
 */
async function judgeOrderInPause(c: ElectionSources, own: OwnFacts): Promise<Verdict> {
  const factsWithoutAnswers = { ...own, unattended: await probeSuspectedPrimary(c), position: null, answers: [] }
  const verdict = decide<SuspensionFacts>([unknownToSuspendedPrimary], factsWithoutAnswers)
  const hasEnded =
    factsWithoutAnswers.unattended?.role === 'not-running' || factsWithoutAnswers.unattended?.role === 'standby'
  return hasEnded && !verdict.objection ? verdict : decide(OLD_PRIMARY_RULES, await gatherRaceFacts(c, own))
}

/**
 * After fast failover has revoked the leader key, the election does not wait for the old primary's answer. If that answer has arrived since, the
 * winner asks again before its promotion.
 * @returns why the old primary may still take writes; `null`: nothing shows that
 */
export async function whyRevokedPrimaryMayWrite(c: ElectionSources): Promise<string | null> {
  await c.fastFailover?.awaitFenceCheck(c.signal)
  const member = c.fastFailover?.unfencedLeader()?.primary
  if (!member) return null
  const [unattended, answers] = await Promise.all([
    probeSuspectedPrimary(c),
    askMembers(c, addressesOf([member]), FORMER_LEADER_MS),
  ])
  const facts = { unattended, answers, settings: c.settings, now: c.clock.now(), request: null }
  return decide([primaryWithoutAgent, primaryWithLease], facts).objection?.because ?? null
}

/** Forgets the state of the election, because a member has the lock. */
export function endElection(c: Pick<Cycle, 'view' | 'memory' | 'problems'>): void {
  forgetFreeLock(c.memory)
  if (leaderMember(c.view)?.data.role === 'primary') updateFreeLock(c.memory, { promotionFailedAt: null })
  c.problems.report('dcs_outdated', null)
}

/** The wait that an outdated DCS causes may need an operator, so `status` shows it. */
function reportOutdatedDcs(c: Pick<Cycle, 'problems' | 'log'>, objection: Verdict['objection']): void {
  const problem = objection?.rule === outdatedDcs.name ? { objection: objection.because } : null
  c.problems.report('dcs_outdated', problem, (text) => c.log.error(`Not taking the lock: ${text}`))
}

/** Logs and journals a verdict, schedules the next cycle if it waits, and clears the `failover` key if it withdraws the request. */
async function recordVerdict(c: Candidate, verdict: Verdict): Promise<void> {
  const { objection, lookAgainAt } = verdict
  logReasons(c, verdict)
  if (lookAgainAt !== null) c.alarm.set(lookAgainAt)
  const wait = verdict.wait?.name
  if (wait === 'better member') updateFreeLock(c.memory, { gaveWayAt: c.memory.freeLock.gaveWayAt ?? c.clock.now() })
  // A wait for the old primary has held up the better member too, so its time starts again.
  if (wait === 'living primary' || wait === 'old lease') updateFreeLock(c.memory, { gaveWayAt: null })
  if (verdict.wait) reportWait(c, verdict.wait)
  if (objection) decided(c, 'stand back', objection)
  if (verdict.withdrawsRequest) await clearFailoverRequest(c)
}
