import { memberNamed } from '../../cluster/view.ts'
import { withBudget } from '../../ports/clock.ts'
import { addressesOf } from '../leadership/known-members.ts'
import type { PeerLeaseContext } from './context.ts'

/**
 * Asked before a suspended server resumes: a DCS that was restored after a revocation has the old leader key again, and confirms
 * its rewrite.
 * @returns whether another member is a primary, or on a later timeline
 */
export async function hasSuccessor(
  c: Pick<PeerLeaseContext, 'name' | 'clock' | 'signal' | 'memory' | 'dcs' | 'peers'>,
  limitMs: number,
): Promise<boolean> {
  const { name, clock, signal } = c
  // An agent that has just started has run no cycle yet.
  const read = c.memory.store.lockedView
    ? null
    : await withBudget(clock, limitMs, signal, (budget) => c.dcs.load(budget))
  const view = read?.kind === 'done' ? read.value : c.memory.store.lockedView
  if (!view) return false
  const timeline = memberNamed(view, name)?.data.timeline ?? Number.POSITIVE_INFINITY
  const others = addressesOf(view.members.filter((member) => member.name !== name))
  const answers = await withBudget(clock, limitMs, signal, (budget) => c.peers.statuses(others, budget))
  return answers.some((peer) => peer.kind === 'reachable' && (!peer.inRecovery || (peer.timeline ?? 0) > timeline))
}
