import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { type Cycle, considered } from '../world.ts'
import { askMembers, askMembersUntil } from './ask-members.ts'
import { requestInForce } from './operator-request.ts'
import { judgeSuccession, type Succession, type SuccessionQuestion, successorsToAsk } from './succession.ts'

/** What the search for a successor needs. */
export type SuccessorSearch = Pick<
  Cycle,
  'name' | 'view' | 'settings' | 'clock' | 'signal' | 'journal' | 'log' | 'peers'
>

/**
 * Whether another member could take over. The primary still works, so this waits for every answer, and logs which members cannot take over
 * and why.
 */
export async function isSwitchoverPossible(c: SuccessorSearch): Promise<boolean> {
  const question = { ...questionOf(c), ...requestedSite(c) }
  return told(c, judgeSuccession(question, await askMembers(c, successorsToAsk(question))))
}

/** Whether another member could take over from a primary that is down. The wait for answers ends as soon as one member can. */
export async function isFailoverPossible(c: SuccessorSearch): Promise<boolean> {
  return told(c, await firstSuccessor(c, questionOf(c)))
}

/** Whether a successor has received everything up to `requiredLsn`. */
export async function successorHas(c: SuccessorSearch, requiredLsn: Lsn): Promise<boolean> {
  return (await successionAt(c, requiredLsn)).possible
}

/** Whether a member that has not failed yet could take the lock from this one, which cannot be promoted. */
export async function hasUntriedSuccessor(
  c: SuccessorSearch,
  terms: Pick<SuccessionQuestion, 'requiredLsn' | 'requiredTimeline' | 'votes'>,
): Promise<boolean> {
  const succession = await firstSuccessor(c, { ...questionOf(c), ...terms, isUnpromoted: true })
  return succession.possible && told(c, succession)
}

/** Which successors have received `requiredLsn`. Callers poll this, so the result is recorded only once a successor has that position. */
export async function successionAt(c: SuccessorSearch, requiredLsn: Lsn): Promise<Succession> {
  const succession = await firstSuccessor(c, { ...questionOf(c), requiredLsn, ...requestedSite(c) })
  if (succession.possible) told(c, { ...succession, notes: [] })
  return succession
}

async function firstSuccessor(c: SuccessorSearch, question: SuccessionQuestion): Promise<Succession> {
  const isEnough = (answers: readonly PeerStatus[]): boolean => judgeSuccession(question, answers).possible
  return judgeSuccession(question, await askMembersUntil(c, successorsToAsk(question), isEnough))
}

function questionOf({ view, settings, name }: Pick<Cycle, 'name' | 'view' | 'settings'>): SuccessionQuestion {
  return { view, settings, name }
}

function requestedSite(c: Pick<Cycle, 'view' | 'settings' | 'clock'>): Pick<SuccessionQuestion, 'site'> {
  const site = requestInForce(c)?.site
  return site === undefined ? {} : { site }
}

function told(c: Pick<Cycle, 'journal' | 'log'>, succession: Succession): boolean {
  for (const { level, text } of succession.notes) c.log[level](text)
  for (const { member, verdict, detail } of succession.considered) considered(c, member, verdict, detail)
  return succession.possible
}
