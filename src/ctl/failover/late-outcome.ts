/** Follows a switchover or failover in the DCS, if the member's answer has left its outcome open. */
import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import { type ClusterView, lockOwner } from '../../cluster/keys/view.ts'
import { isStatusUnknown, type ManualAction } from '../../cluster/switchover-check.ts'
import { whyNoWrites } from '../../cluster/switchover-writes.ts'
import { awaitLateSwitchover, type LateOutcome, type Leadership } from '../../ports/late-switchover.ts'
import { type KeyTreeId, tryStore } from '../dcs/reading.ts'
import { groupOf } from '../dcs/snapshot.ts'
import { callAt } from '../members/calls.ts'
import type { MemberAnswer, Session } from '../session.ts'

const LIMIT_MS = 600_000

export const DROPPED = 'the request has ended without a new leader; matriarchctl why gives the reason'

export function leavesOutcomeOpen(answer: MemberAnswer): boolean {
  return answer.kind === 'answered' ? isStatusUnknown(answer.body) : answer.kind === 'unknown'
}

export function leadershipIn(view: ClusterView): Leadership {
  return { leader: lockOwner(view), isRequested: pendingRequest(view.failover) !== null }
}

export async function lateOutcome(
  session: Session,
  place: KeyTreeId,
  { action, leader: leaderBefore }: { readonly action: ManualAction; readonly leader: string | null },
  answer: MemberAnswer,
): Promise<LateOutcome> {
  const { clock, log, signal } = session
  const look = async (): Promise<Leadership | null> => {
    const read = await tryStore(session, place, (store, budget) => store.load(budget))
    if (read.kind !== 'done') return null
    const { view, settings } = groupOf(place.group, read.value)
    const now = leadershipIn(view)
    if (now.leader === null || now.leader === leaderBefore) return now
    const obstacle = await whyNoWrites(view, settings, action, async (apiUrl, endpoint) => {
      const reply = await callAt(session, apiUrl, { method: 'GET', endpoint })
      return reply.kind === 'answered' ? reply : null
    })
    return { ...now, obstacle }
  }
  let shown = ''
  const request = { leaderBefore, wasStored: answer.kind === 'answered', limitMs: LIMIT_MS, signal }
  const outcome = await awaitLateSwitchover(clock, request, async () => {
    const now = await look()
    if (stateText(now) !== shown) log.warning(`Waiting up to ${LIMIT_MS / 1000} s for the ${action}: ${stateText(now)}`)
    shown = stateText(now)
    return now
  })
  signal.throwIfAborted()
  return outcome
}

function stateText(now: Leadership | null): string {
  if (now === null) return 'the DCS does not answer'
  if (now.leader === null) return 'no member leads'
  return `${now.leader} has the leader lock${now.obstacle ? ` and takes no writes yet: ${now.obstacle}` : ''}`
}
