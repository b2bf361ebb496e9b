import { isNoloadbalance } from '../../cluster/keys/tags.ts'
import { type ClusterView, leaderMember, memberNamed } from '../../cluster/keys/view.ts'
import { closesSite } from '../../cluster/reports/member-problem.ts'
import { standbyStall } from '../../cluster/reports/progress.ts'
import { maxLsn } from '../../cluster/wal/lsn.ts'
import type { Config } from '../../config/types.ts'
import { progressVerdict } from '../../ha/progress/watch.ts'
import type { Ha } from '../../ha/world.ts'
import type { UpgradeRouting } from '../../upgrade/moving/keeper.ts'
import { knownMembers, latestView } from '../ha-facts.ts'
import type { RoutingFacts } from './routing.ts'

interface Upgrades {
  readonly logical: UpgradeRouting | null
  readonly inPlaceEpoch: number
}

/** What this member reports to the routers, the programs that direct clients to the primary. */
export function routingFacts(
  ha: Ha,
  { name, scope }: Config,
  address: Pick<RoutingFacts, 'host' | 'port'>,
  { logical, inPlaceEpoch }: Upgrades,
): RoutingFacts {
  const { settings, store, bootstrap } = ha.memory
  const isSiteClosed = ha.problems.list.some(closesSite)
  return {
    // During a logical upgrade both clusters report one `scope`, so that routers see them as one.
    scope: logical?.scope ?? scope,
    // It grows with the steps of a major upgrade, so that routers prefer the newer state.
    epoch: Math.max(logical?.step ?? 0, inPlaceEpoch),
    isClosed: logical?.isOpen === false,
    // A closed site and a standby cluster take no writes, so routers may turn to the partner site.
    ...((isSiteClosed || settings.standbyCluster) && { yieldsToPartner: true }),
    member: name,
    systemIdentifier: bootstrap.systemIdentifier,
    ...address,
    members: { ...logical?.members, ...knownMembers(ha) },
    reads:
      standbyStall(progressVerdict(ha)) === null &&
      isGoodForReaders(store.lastLeaderView, name, settings.routingMaxLagBytes),
    readsWithoutPrimary: isNearPrimary(latestView(ha), name, settings.routingMaxLagBytes),
  }
}

/** Whether clients that only read may be sent to this member: a standby that streams and is near the primary. */
export function isGoodForReaders(view: ClusterView | null, name: string, maxLagBytes: number): boolean {
  const isStreaming = view !== null && memberNamed(view, name)?.data.replicationState === 'streaming'
  return isStreaming && isNearPrimary(view, name, maxLagBytes)
}

/** Without a primary no standby streams. Readers may then use one that is near the last position that the primary has published. */
export function isNearPrimary(view: ClusterView | null, name: string, maxLagBytes: number): boolean {
  const member = view && memberNamed(view, name)
  if (!member) return false
  const { role, state, replayLsn, tags } = member.data
  if (role !== 'replica' || state !== 'running' || isNoloadbalance(tags)) return false
  return (replayLsn ?? 0) + maxLagBytes >= maxLsn(view.status.lastLsn, leaderMember(view)?.data.xlogLocation)
}
