/**
 * Handles `matriarchctl reinit`, which destroys this member's data and copies them anew. The request arrives outside the HA cycle, so the member may
 * just have become the leader, or a cycle may have begun another long action. Therefore the checks and the start of the copy happen together under
 * the cycle's mutex, on a fresh view of the DCS.
 */
import { isLocked, leaderMember } from '../../cluster/keys/view.ts'
import { lastSlotCopiesText } from '../../cluster/last-slots.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import type { ReinitializeRequest } from '../../ports/control.ts'
import type { RequestAnswer } from '../../ports/request-answer.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { usableSlots } from '../member-key.ts'
import { type CopyScope, chooseCloneSource, isPromotionAhead, obstacleToCopy } from '../recovery/clone.ts'
import { reinitializeFrom } from '../recovery/replace-data.ts'
import { freshCycle } from '../view-loading.ts'
import { type Ha, holdsLock } from '../world.ts'

type Scope = CopyScope & Pick<Ha, 'random' | 'mutex' | 'actions' | 'recovery' | 'slots'>

/**
 * How many long actions `force` cancels in a row. Between the end of one action and the start of the copy, a cycle can begin another, such as
 * a rewind.
 */
const CANCELLATIONS_MAX = 3

/** Throws this member's data away and copies it anew, at the operator's request. */
export async function reinitialize(
  ha: Scope,
  request: ReinitializeRequest,
  signal: AbortSignal,
  attempt = 1,
): Promise<RequestAnswer> {
  if (request.force) {
    // The request is checked first, so that one that will be refused cancels nothing.
    const plan = await ha.mutex.run(() => planCopy(ha, request, signal))
    if ('ok' in plan) return plan
    // This runs outside the mutex, because the action that is cancelled may be waiting for it.
    await ha.actions.cancel()
  }
  const answer = await ha.mutex.run(async (): Promise<RequestAnswer | null> => {
    const plan = await planCopy(ha, request, signal)
    if ('ok' in plan) return plan
    const begun = ha.actions.begin(longAction('reinitialize'), (running) =>
      reinitializeFrom(ha, plan.source, running, request.fromLeader),
    )
    // `null` starts over: a cycle has begun another action since the cancellation.
    if (begun.kind === 'busy' && request.force && attempt < CANCELLATIONS_MAX) return null
    if (begun.kind === 'busy') return refusal(`${begun.running.text} already in progress`)
    if (plan.lastSlots !== null) ha.log.warning(`Reinitializing as requested, although ${plan.lastSlots}`)
    return { ok: true, text: 'reinitialize started' }
  })
  return answer ?? reinitialize(ha, request, signal, attempt + 1)
}

/** `lastSlots` names the logical slots that the primary lacks, and that are therefore lost with this member's data. */
type CopyPlan = { readonly source: Upstream; readonly lastSlots: string | null }

async function planCopy(
  ha: Scope,
  { force, fromLeader, allowSlotLoss = force }: ReinitializeRequest,
  signal: AbortSignal,
): Promise<CopyPlan | RequestAnswer> {
  const c = await freshCycle(ha, signal)
  if (!c || !isLocked(c.view)) return refusal('Cluster has no leader, can not reinitialize')
  if (holdsLock(c)) return refusal('I am the leader, can not reinitialize')
  // A base backup fails at its end if its source was promoted meanwhile.
  if (isPromotionAhead(c)) return refusal('Can not reinitialize: the leader is not promoted yet; try again')
  const lastSlots = lastSlotCopiesText(c, c.name, usableSlots(ha))
  if (lastSlots !== null && !allowSlotLoss)
    return refusal(`Can not reinitialize: ${lastSlots}; use allow_slot_loss to go on`)
  const leader = leaderMember(c.view)
  const source = fromLeader ? leader && { kind: 'member' as const, member: leader } : chooseCloneSource(c)?.source
  if (!source) return refusal('Cluster has no leader, can not reinitialize')
  const obstacle = await obstacleToCopy(ha, source, { basebackupOnly: fromLeader }, signal)
  return obstacle === null ? { source, lastSlots } : refusal(`Can not reinitialize: ${obstacle}`)
}

function refusal(text: string): RequestAnswer {
  return { ok: false, text }
}
