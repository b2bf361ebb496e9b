/** Warns of the commits that a command gives up while no member leads. */
import { lackWords, lastLeaderOf, provenLack, type ReportedEnd, sharedEnd } from '../../cluster/keys/last-leader.ts'
import type { Member } from '../../cluster/keys/member.ts'
import { isVoter } from '../../cluster/keys/sync-state.ts'
import { type ClusterView, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { hostOf } from '../../cluster/text/host-port.ts'
import { canonicalAddress } from '../../system/host-files.ts'

/** Returns `null` if a member leads, or if nothing suggests that the last leader has commits which the candidate lacks. */
export function failoverLoss(view: ClusterView, candidate: string | null): string | null {
  const member = memberNamed(view, candidate)
  const lack = member && lackOf(view, member)
  return lack && `${lack}. A failover gives up those commits. To keep them, start ${lastLeaderOf(view)} instead`
}

/** Returns `null` unless the host at this address is that of the last leader, and no member has taken its place. */
export function removalLoss(view: ClusterView, address: string): string | null {
  const { leader } = view.status
  if (!leader || leader.name !== lastLeaderOf(view)) return null
  if (![leader.apiUrl, leader.connUrl].some((url) => canonicalAddress(hostOf(url) ?? '') === address)) return null
  const ahead = (a: Member, b: Member): number => (sharedEnd(view, endOf(b)) ?? 0) - (sharedEnd(view, endOf(a)) ?? 0)
  const [best] = view.members.filter(({ name }) => name !== leader.name).sort(ahead)
  const lack = best && lackOf(view, best)
  return lack
    ? `${lack}. The cluster gives up those commits with that host. To keep them, start ${leader.name} instead`
    : null
}

function lackOf(view: ClusterView, member: Member): string | null {
  const last = lastLeaderOf(view)
  if (lockOwner(view) !== null || last === null || last === member.name) return null
  if (memberNamed(view, last)?.data.role === 'uninitialized') return null
  const bytes = provenLack(view, endOf(member))
  const isSynchronous = view.sync.leader === last && view.sync.quorum === 0 && isVoter(view.sync, member.name)
  const hasShutdownWal = view.status.shutdownLsn !== undefined && bytes === 0 && endOf(member).lsn !== null
  return isSynchronous || hasShutdownWal ? null : `By the positions in the DCS, ${lackWords(last, member.name, bytes)}`
}

function endOf({ data }: Member): ReportedEnd {
  return { lsn: data.xlogLocation, timeline: data.timeline }
}
