/**
 * With fast failover, the lease guard suspends a primary when its peer lease expires. The primary must not resume if another member has been promoted
 * meanwhile. The DCS alone cannot rule that out: if it was restored from a snapshot after a failover, it has the old leader key again. So the other
 * members are asked too.
 *
 * An epoch is one peer lease, with a fixed set of voters. To disarm it is to end it safely, so that the voters can no longer revoke the leader key.
 */
import { clusterTimeline } from '../../cluster/keys/history.ts'
import { lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { budgetOf, withBudget } from '../../ports/clock.ts'
import type { PeerAddress, PeerStatus } from '../../ports/peers.ts'
import { isOlder, walOf } from '../leadership/facts/dcs-trust.ts'
import { addressesOf } from '../leadership/facts/known-members.ts'
import { isLeader } from '../lease/lease.ts'
import { recordMemberTimelines } from '../view-loading.ts'
import type { PeerLeaseContext } from './context.ts'
import { isWitness } from './enrollment.ts'
import type { Epoch } from './epoch.ts'
import { DCS_REPEAT_MS, DCS_RESTORE_MIN_MS } from './timing.ts'

/**
 * Whether another member may have been promoted during the suspension. Usually the members are asked once, and silence counts as no.
 *
 * If the suspension was long enough for a failover and a restore of the DCS, every known member must answer that it was not promoted. A successful
 * disarm does not prove that, because the leader key may have been deleted by hand rather than revoked by the voters. The answers are not needed if
 * nothing hints at either: `isUnrestored` holds, and no voter has refused to release the primary.
 *
 * Without all answers this member keeps asking for `ttl`, and then assumes a successor. Any restore came before this wait, and a successor cannot
 * have renewed its lease since, so that lease has expired when the wait ends. The wait therefore goes on even if the guard kills the server
 * meanwhile.
 * @param reportAwaited is called in each round with the members whose answer is missing, or with `null`
 */
export async function mayHaveSuccessor(
  c: PeerLeaseContext,
  epoch: Epoch,
  reportAwaited: (who: string | null) => void,
): Promise<boolean> {
  const { guard, postgres, clock, signal, log } = c
  // An inherited epoch is that of an earlier agent on this host. While no agent ran, any kind of DCS may have been restored.
  const mayBeRestored = c.isDcsRestorable || epoch.isInherited
  const wasLong = mayBeRestored && guard.expiredForMs() > DCS_RESTORE_MIN_MS && postgres.isAlive()
  const askingSince = clock.now()
  let needsNoProof = wasLong ? null : true
  for (let round = 0; ; round++) {
    needsNoProof ??= await isUnrestored(c, epoch)
    const [{ hasSuccessor, silent, areAllKnown }, isRefused]: readonly [Answers, boolean] = await Promise.all([
      askMembers(c, epoch),
      wasLong && needsNoProof === true && epoch.isReleaseRefused(),
    ])
    if (isRefused) needsNoProof = false
    reportAwaited(null)
    if (hasSuccessor) return true
    if (needsNoProof) return false
    // No member was promoted. But the leader key of an inherited epoch may have been lost during the wait, so its disarm must succeed once more.
    if (areAllKnown && silent.length === 0) return epoch.isInherited && (await epoch.disarmAgain()) !== 'disarmed'
    if (signal.aborted || elapsedMs(askingSince, clock.now()) > c.memory.settings.ttlMs) return true
    const who = silent.join(', ') || 'the DCS to list all members'
    if (round === 0)
      log.warning(
        `Fast failover: the DCS may have been restored during the suspension, so PostgreSQL waits for ${who}, or is restarted after ttl`,
      )
    reportAwaited(who)
    await clock.sleep(DCS_REPEAT_MS, signal)
  }
}

/**
 * Whether the DCS is as recent as this agent last saw it before the suspension, and the primary still has its leader key and its lease there. A
 * silent member is then no reason to wait: its loss is what usually causes a suspension while the DCS stalls. This misses only the restore, within
 * that lease, of a snapshot from after the last change that this agent saw.
 * @returns `null` if the DCS does not answer
 */
async function isUnrestored(c: PeerLeaseContext, { lastView: last }: Epoch): Promise<boolean | null> {
  if (!last?.status.version || !isLeader(c)) return false
  // The members' answers may suffice, so a DCS that is down must not hold them up. An adapter needs the usual deadline to send the read at all.
  const read = await withBudget(c.clock, 2 * DCS_REPEAT_MS, c.signal, ({ signal }) =>
    c.lock.latestView(budgetOf(c.clock, c.memory.settings.retryTimeoutMs, signal)),
  )
  if (read.kind !== 'done') return null
  if (lockOwner(read.value) !== c.name) return false
  const { status, sync } = read.value
  const isRolledBack = isOlder(status.version, last.status.version) || isOlder(sync.version, last.sync.version)
  return status.version !== null && status.lastLsn >= last.status.lastLsn && !isRolledBack && isLeader(c)
}

interface Answers {
  /** Another member is a primary, or on a later timeline. */
  readonly hasSuccessor: boolean
  /** The members whose timeline is not known, because they did not tell it or could not be asked. */
  readonly silent: readonly string[]
  /**
   * Whether the list of members is complete. A list that lacks a member of the epoch, or has no other member, may also lack one that joined
   * later.
   */
  readonly areAllKnown: boolean
}

async function askMembers(c: PeerLeaseContext, { terms: { voters, nonVoters }, timing }: Epoch): Promise<Answers> {
  const { name, clock, signal } = c
  // An agent that has just started has no view yet.
  const freshRead = c.memory.store.lastLeaderView
    ? null
    : await withBudget(clock, timing.silenceMs, signal, (budget) => c.dcs.load(budget))
  const view = freshRead?.kind === 'done' ? freshRead.value : c.memory.store.lastLeaderView
  if (!view) return { hasSuccessor: false, silent: [], areAllKnown: false }
  // A successor is on a later timeline than this member. If this member's key has expired, the highest timeline that the view records stands in for
  // its own, because a successor's is later than that too.
  const recorded = Math.max(1, clusterTimeline(view.history), view.status.timeline ?? 0)
  const timeline = memberNamed(view, name)?.data.timeline ?? recorded
  // A DCS that was restored from a snapshot may lack members of the epoch.
  const listed = addressesOf(view.members.filter((member) => member.name !== name))
  const epochMembers = [...voters.filter((voter) => !isWitness(voter)), ...nonVoters]
  const unlisted = epochMembers.filter((member) => !listed.some((one) => one.name === member.name))
  const others: readonly PeerAddress[] = [...listed, ...unlisted.map(({ name, url }) => ({ name, apiUrl: url }))]
  const answers = await withBudget(clock, timing.silenceMs, signal, (budget) => c.peers.statuses(others, budget))
  // The timelines in the answers are remembered for the next election. That election asks only the members that the DCS lists, so it could miss
  // the successor and promote this member's server again.
  recordMemberTimelines(c.memory, answers)
  // A server that is about to start has its timeline from the control file, where a promotion records it before any commit.
  const isSuccessor = (peer: PeerStatus): boolean =>
    (peer.kind === 'reachable' && (!peer.inRecovery || peer.role === 'promoted')) ||
    (walOf(peer)?.timeline ?? 0) > timeline
  const answeredNames = answers.filter((peer) => walOf(peer)?.timeline != null).map((peer) => peer.name)
  // A synchronous standby whose member key has expired cannot be asked, and may have been elected all the same.
  const unasked = view.sync.voters.filter(
    (voter) => !others.some((one) => one.name.toLowerCase() === voter.toLowerCase()),
  )
  return {
    hasSuccessor: answers.some(isSuccessor),
    silent: [...others.map((one) => one.name).filter((one) => !answeredNames.includes(one)), ...unasked],
    areAllKnown: listed.length > 0 && unlisted.length === 0,
  }
}
