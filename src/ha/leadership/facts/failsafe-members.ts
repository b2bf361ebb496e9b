/**
 * In failsafe mode a primary that has lost the DCS goes on while every member in the `failsafe` key (the failsafe record) consents, and so promises
 * not to lead. A free lock therefore does not prove that there is no primary. A member that the record leaves out was never asked, and a restarted
 * agent has forgotten its promise. These pure rules find from the other members' answers whether such a primary may run.
 */
import { failsafeMembers } from '../../../cluster/keys/view.ts'
import { isLeftOutOfFailsafe } from '../../../cluster/second-primary.ts'
import { later } from '../../../cluster/time.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import type { ClusterFacts, OwnFacts } from './facts.ts'

/**
 * Whether a member must ask the members of the failsafe record: either it was left out, or its agent started less than `ttl` ago and may have
 * forgotten a consent that it gave.
 */
export function mustAskFailsafeMembers(
  own: Pick<OwnFacts, 'view' | 'settings' | 'name' | 'now' | 'agentStartedAt'>,
): boolean {
  const { view, settings, name, now, agentStartedAt } = own
  if (!settings.failsafeMode || failsafeMembers(view) === null) return false
  return now < later(agentStartedAt, settings.ttlMs) || isLeftOutOfFailsafe(own, name)
}

/**
 * Whether this peer may be a primary in failsafe mode, or has consented to one. A server that is being promoted is still in recovery.
 *
 * Invariant: only a member's own answer, or a fence, shows that it is no such primary. `shutdown_lsn` in the DCS does not. A primary that gets no
 * answer when it writes that field starts its server again, and may then lead by failsafe consent without ever correcting the field. A restored DCS
 * can have an outdated `shutdown_lsn` too. The agent of a former leader therefore stays up to answer (demotion/shutdown.ts).
 */
export function mayBeFailsafePrimary(peer: PeerStatus): boolean {
  return peer.kind === 'unreachable' ? peer.stopped !== true : !peer.inRecovery || peer.failsafeActive === true
}

/**
 * No primary runs without the DCS if every member of the failsafe record answers that it is no primary and has consented to none.
 * @param name the member that asks
 * @returns a member that may be such a primary, or have consented to one; `null`: there is none
 */
export function possibleFailsafePrimary(
  { view }: Pick<ClusterFacts, 'view'>,
  name: string,
  answers: readonly PeerStatus[],
): string | null {
  const others = Object.keys(failsafeMembers(view) ?? {}).filter((other) => other !== name)
  const unsure = others.find((other) => {
    const answer = answers.find((one) => one.name === other)
    return answer === undefined || mayBeFailsafePrimary(answer)
  })
  return unsure ?? null
}

/**
 * The members that answered and will stand back themselves, because the failsafe record leaves them out. The list is empty if the answers rule out a
 * primary in failsafe mode, because those members may then lead too.
 */
export function barredByFailsafe(
  cluster: ClusterFacts,
  name: string,
  answers: readonly PeerStatus[],
): readonly string[] {
  if (possibleFailsafePrimary(cluster, name, answers) === null) return []
  return answers.map((answer) => answer.name).filter((other) => isLeftOutOfFailsafe(cluster, other))
}
