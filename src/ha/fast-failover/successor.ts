import { memberNamed } from '../../cluster/keys/view.ts'
import { withBudget } from '../../ports/clock.ts'
import type { PeerAddress, PeerStatus } from '../../ports/peers.ts'
import { addressesOf } from '../leadership/known-members.ts'
import { noteTimelines } from '../view-loading.ts'
import type { PeerLeaseContext } from './context.ts'
import { isWitness } from './enrollment.ts'
import type { Epoch } from './epoch.ts'
import { DCS_REPEAT_MS, RESTORE_MS } from './timing.ts'

type Scope = Pick<
  PeerLeaseContext,
  'name' | 'clock' | 'signal' | 'memory' | 'dcs' | 'peers' | 'guard' | 'postgres' | 'log' | 'isDcsRestorable'
>

/**
 * Asked before a suspended server resumes: a DCS that was restored after a revocation has the old leader key again, and confirms
 * its rewrite. Where there was time for both, only the other members can rule that out. The server stays suspended until they do,
 * or until a guard has killed it.
 */
export async function mayHaveSuccessor(c: Scope, epoch: Epoch): Promise<boolean> {
  const { guard, postgres, clock, signal, log } = c
  // Between two agents every DCS can be restored.
  const mayBeRestored = c.isDcsRestorable || epoch.isInherited
  const needsVoters = mayBeRestored && guard.expiredForMs() > RESTORE_MS && postgres.isAlive()
  for (let round = 0; ; round++) {
    if (needsVoters) epoch.askForRelease()
    const { hasSuccessor, silent, areAllKnown } = await askMembers(c, epoch)
    if (hasSuccessor) return true
    if (!needsVoters) return false
    if (epoch.isReleased || (areAllKnown && silent.length === 0))
      return epoch.isInherited && (await epoch.disarmAgain()) !== 'disarmed'
    if (signal.aborted || !postgres.isAlive() || guard.expiredForMs() > c.memory.settings.ttlMs) return true
    if (round === 0) {
      const who = silent.join(', ') || 'the replicas'
      log.warning(
        `Fast failover: PostgreSQL stays suspended until it is certain that nobody was promoted; waiting for ${who}`,
      )
    }
    await clock.sleep(DCS_REPEAT_MS, signal)
  }
}

interface Answers {
  /** Another member is a primary, or on a later timeline. */
  readonly hasSuccessor: boolean
  readonly silent: readonly string[]
  /** A list that lacks a member of the epoch, or has nobody else, may lack a later one as well. */
  readonly areAllKnown: boolean
}

async function askMembers(c: Scope, { terms: { voters, nonVoters }, timing }: Epoch): Promise<Answers> {
  const { name, clock, signal } = c
  // An agent that has just started has run no cycle yet.
  const read = c.memory.store.lockedView
    ? null
    : await withBudget(clock, timing.silenceMs, signal, (budget) => c.dcs.load(budget))
  const view = read?.kind === 'done' ? read.value : c.memory.store.lockedView
  if (!view) return { hasSuccessor: false, silent: [], areAllKnown: false }
  const timeline = memberNamed(view, name)?.data.timeline ?? Number.POSITIVE_INFINITY
  // A snapshot may lack members of the epoch, and the successor may have joined after it.
  const listed = addressesOf(view.members.filter((member) => member.name !== name))
  const ofEpoch = [...voters.filter((voter) => !isWitness(voter)), ...nonVoters]
  const unlisted = ofEpoch.filter((member) => !listed.some((one) => one.name === member.name))
  const others: readonly PeerAddress[] = [...listed, ...unlisted.map(({ name, url }) => ({ name, apiUrl: url }))]
  const answers = await withBudget(clock, timing.silenceMs, signal, (budget) => c.peers.statuses(others, budget))
  // Or the cycle, which asks only the members that the DCS lists, would promote the killed server again.
  noteTimelines(c.memory, answers)
  const isSuccessor = (peer: PeerStatus): boolean =>
    peer.kind === 'reachable' && (!peer.inRecovery || peer.role === 'promoted' || (peer.timeline ?? 0) > timeline)
  const heard = answers.filter((peer) => peer.kind === 'reachable' && peer.timeline !== null).map((peer) => peer.name)
  return {
    hasSuccessor: answers.some(isSuccessor),
    silent: others.map((one) => one.name).filter((one) => !heard.includes(one)),
    areAllKnown: listed.length > 0 && unlisted.length === 0,
  }
}
