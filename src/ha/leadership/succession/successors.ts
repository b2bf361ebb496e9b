/**
 * A leader gives up its lock only if another member can take over. This file asks the members for their WAL positions, lets succession.ts judge the
 * answers, and logs the result.
 */
import { actionName } from '../../../cluster/keys/failover-request.ts'
import type { Lsn } from '../../../cluster/wal/lsn.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import { type Cycle, considered } from '../../world.ts'
import { addressesOf, successorCandidates } from '../facts/known-members.ts'
import { askMembersUntil } from '../gathering/ask-members.ts'
import { requestInForce } from '../gathering/operator-request.ts'
import { judgeSuccession, type Succession, type SuccessionQuestion } from './succession.ts'

/** What the search for a successor needs. */
export type SuccessorSearch = Pick<
  Cycle,
  'name' | 'view' | 'settings' | 'clock' | 'signal' | 'journal' | 'log' | 'peers'
>

/**
 * What to ask `judgeSuccession` for a primary that has failed, and stops without an operator's request. `becomes` is what the asking member will be
 * during the election: only as a `standby` can it vote and confirm commits. The question ignores any request, because one that is scheduled for later
 * must not narrow the election.
 */
export function failoverQuestion({
  view,
  settings,
  name,
}: Pick<Cycle, 'name' | 'view' | 'settings'>): SuccessionQuestion {
  return { view, settings, name, request: null, becomes: 'stopped' }
}

/** What to ask `judgeSuccession` for a leader that carries out the switchover or failover request that is due, and then starts again as a standby. */
export function handoverQuestion(c: Pick<Cycle, 'name' | 'view' | 'settings' | 'clock'>): SuccessionQuestion {
  return { ...failoverQuestion(c), request: requestInForce(c), becomes: 'standby' }
}

/**
 * Why the request that is due cannot be carried out; `null`: it can. A switchover needs a successor that could also commit (`writers`), and not only
 * win the election (`winners`). A manual failover needs only a winner, because it is the way out of any state. A winner is also enough for a
 * switchover in a pause, in which no agent makes commits wait.
 */
export async function handoverObstacle(c: SuccessorSearch): Promise<string | null> {
  const question = handoverQuestion(c)
  const needsCommits = actionName(question.request) === 'switchover' && !c.settings.paused
  const isPossible = ({ winners, writers }: Succession): boolean => (needsCommits ? writers : winners).length > 0
  const succession = judgeSuccession(
    question,
    await askForSuccession(c, question, { isEnough: isPossible, hearsAllCandidates: true }),
  )
  logReasons(c, succession)
  return isPossible(succession) ? null : succession.because
}

/** Whether another member could take over from a primary that is down, by an election or by the request that is due. */
export async function isFailoverPossible(c: SuccessorSearch): Promise<boolean> {
  const [question, request] = [failoverQuestion(c), requestInForce(c)]
  for (const one of request ? [{ ...question, request }, question] : [question]) {
    const succession = await askAndJudge(c, one)
    logReasons(c, succession)
    if (hasWinner(succession)) return true
  }
  return false
}

/**
 * For a member that holds the lock but cannot be promoted: whether another member, whose own promotion has not failed yet, could take over. `terms`
 * may name the WAL position and the timeline that it needs.
 */
export async function hasUntriedSuccessor(
  c: SuccessorSearch,
  terms: Partial<Pick<SuccessionQuestion, 'requiredLsn' | 'requiredTimeline' | 'becomes'>>,
): Promise<boolean> {
  const succession = await askAndJudge(c, { ...failoverQuestion(c), ...terms, isUnpromoted: true })
  if (hasWinner(succession)) logReasons(c, succession)
  return hasWinner(succession)
}

/**
 * Judges which members could take over with the WAL up to `requiredLsn`. Callers poll this, so the result goes into the journal only once there is
 * such a member.
 */
export async function successionAt(
  c: SuccessorSearch,
  requiredLsn: Lsn,
  becomes: SuccessionQuestion['becomes'],
): Promise<Succession> {
  const succession = await askAndJudge(c, { ...handoverQuestion(c), requiredLsn, becomes })
  if (hasWinner(succession)) logReasons(c, { ...succession, notes: [] })
  return succession
}

export const hasWinner = ({ winners }: Succession): boolean => winners.length > 0

async function askAndJudge(c: SuccessorSearch, question: SuccessionQuestion): Promise<Succession> {
  return judgeSuccession(question, await askForSuccession(c, question))
}

/**
 * Asks all other members, because one that cannot lead may still vote, or have WAL for the winner. The wait ends as soon as the answers show a
 * successor, so that one silent member delays nothing.
 * @param hearsAllCandidates also wait for every candidate's answer, because the caller goes on to choose among them, or to tell why some cannot take
 * over
 */
export function askForSuccession(
  c: SuccessorSearch,
  question: SuccessionQuestion,
  { isEnough = hasWinner, hearsAllCandidates = false } = {},
): Promise<readonly PeerStatus[]> {
  const candidates = addressesOf(successorCandidates(question))
  const others = addressesOf(question.view.members.filter(({ name }) => name !== question.name))
  const awaited = hearsAllCandidates ? candidates : []
  return askMembersUntil(
    c,
    candidates.length > 0 ? others : [],
    (answers) =>
      awaited.every(({ name }) => answers.some((peer) => peer.name === name)) &&
      isEnough(judgeSuccession(question, answers)),
  )
}

/** Writes the reasons for a verdict to the log and the journal. */
export function logReasons(c: Pick<Cycle, 'journal' | 'log'>, verdict: Pick<Succession, 'notes' | 'considered'>): void {
  for (const { level, text } of verdict.notes) c.log[level](text)
  for (const one of verdict.considered) considered(c, one.member, one.verdict, one.detail)
}
