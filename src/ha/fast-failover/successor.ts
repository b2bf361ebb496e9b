import { memberNamed } from '../../cluster/view.ts'
import { withBudget } from '../../ports/clock.ts'
import type { PeerAddress, PeerStatus } from '../../ports/peers.ts'
import { addressesOf } from '../leadership/known-members.ts'
import type { PeerLeaseContext } from './context.ts'
import type { Epoch } from './epoch.ts'
import { DCS_REPEAT_MS, RESTORE_MS } from './timing.ts'

type Scope = Pick<
  PeerLeaseContext,
  'name' | 'clock' | 'signal' | 'memory' | 'dcs' | 'peers' | 'guard' | 'postgres' | 'log' | 'isDcsRestorable'
>

/**
 * Asked before a suspended server resumes: a DCS that was restored after a revocation has the old leader key again, and confirms
 * its rewrite. Where there was time for both, only the voters can rule that out. The server stays suspended until they do, or
 * until a guard has killed it.
 */
export async function mayHaveSuccessor(c: Scope, epoch: Epoch): Promise<boolean> {
  const { guard, postgres, clock, signal, log } = c
  // An epoch without voters is that of an earlier agent, and between two agents every DCS can be restored.
  const mayBeRestored = c.isDcsRestorable || epoch.voters.length === 0
  const needsVoters = mayBeRestored && guard.expiredForMs() > RESTORE_MS && postgres.isAlive()
  for (let round = 0; ; round++) {
    const { hasSuccessor, asked, heard } = await askMembers(c, epoch.timing.silenceMs)
    if (hasSuccessor) return true
    // The voters of an earlier agent's epoch are not known, so any member may be the successor.
    const voters = epoch.voters.length > 0 ? epoch.voters : asked
    const areHeard = heard.length > 0 && voters.every(({ name }) => heard.includes(name))
    if (!needsVoters || epoch.isReleased || areHeard) return false
    if (signal.aborted || !postgres.isAlive() || guard.expiredForMs() > c.memory.settings.ttlMs) return true
    if (round === 0)
      log.warning('Fast failover: PostgreSQL stays suspended until the replicas confirm that none of them was promoted')
    epoch.askForRelease()
    await clock.sleep(DCS_REPEAT_MS, signal)
  }
}

interface Answers {
  /** Another member is a primary, or on a later timeline. */
  readonly hasSuccessor: boolean
  readonly asked: readonly PeerAddress[]
  readonly heard: readonly string[]
}

async function askMembers(c: Scope, limitMs: number): Promise<Answers> {
  const { name, clock, signal } = c
  // An agent that has just started has run no cycle yet.
  const read = c.memory.store.lockedView
    ? null
    : await withBudget(clock, limitMs, signal, (budget) => c.dcs.load(budget))
  const view = read?.kind === 'done' ? read.value : c.memory.store.lockedView
  if (!view) return { hasSuccessor: false, asked: [], heard: [] }
  const timeline = memberNamed(view, name)?.data.timeline ?? Number.POSITIVE_INFINITY
  const others = addressesOf(view.members.filter((member) => member.name !== name))
  const answers = await withBudget(clock, limitMs, signal, (budget) => c.peers.statuses(others, budget))
  const isSuccessor = (peer: PeerStatus): boolean =>
    peer.kind === 'reachable' && (!peer.inRecovery || peer.role === 'promoted' || (peer.timeline ?? 0) > timeline)
  return {
    hasSuccessor: answers.some(isSuccessor),
    asked: others,
    heard: answers.filter((peer) => peer.kind === 'reachable' && peer.timeline !== null).map((peer) => peer.name),
  }
}
