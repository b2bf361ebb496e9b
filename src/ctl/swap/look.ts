/**
 * Reads the state of the primary cluster (the source) and of its standby cluster (the target) before each step of `swap-clusters`, which exchanges
 * their roles. `wanted` is the cluster that the user wants as the primary cluster, and `other` is its partner.
 */

import { type ClusterView, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { askStore } from '../dcs/reading.ts'
import { groupOf } from '../dcs/snapshot.ts'
import { CtlError, messageOf } from '../errors.ts'
import { callAt } from '../members/calls.ts'
import type { Session } from '../session.ts'
import { parseServer, type Server, type Side, type Sides } from './facts.ts'

/** A cluster, and the session that reaches its DCS and its members. */
export interface Site {
  readonly session: Session
  readonly scope: string
}

export type Sites = Readonly<Record<keyof Sides, Site>>

const STATUS_LIMIT_MS = 3000
const READS_MAX = 10

/**
 * Reads both clusters. Two DCSs cannot be read atomically, so the first is read again after the second. If its configuration is unchanged, both
 * configurations were in force when the second was read.
 * @throws {CtlError} when a DCS does not answer, or does not have the cluster
 */
export async function readBothClusters({ wanted, other }: Sites): Promise<Sides> {
  // If both clusters have the same name, the messages tell them apart by their DCS.
  const label = ({ scope, session }: Site): string =>
    wanted.scope === other.scope ? `${scope} (${session.stores.description})` : scope
  let before = await read(wanted, label(wanted))
  for (let reads = 0; reads < READS_MAX; reads++) {
    const second = await read(other, label(other))
    const first = await read(wanted, label(wanted))
    if (first.config?.version === before.config?.version) {
      // While the target awaits its promotion, a source that has published its shutdown checkpoint is not asked for its status, because a slow
      // answer would delay the promotion.
      const awaitsPromotion = (view: ClusterView): boolean =>
        groupOf(null, view).settings.clusterSwap?.phase === 'prepared'
      const [one, two] = await Promise.all([
        sideOf(wanted, label(wanted), first, awaitsPromotion(second)),
        sideOf(other, label(other), second, awaitsPromotion(first)),
      ])
      return { wanted: one, other: two }
    }
    before = first
  }
  throw new CtlError(`The configuration of cluster ${label(wanted)} keeps changing`)
}

async function read({ session, scope }: Site, name: string): Promise<ClusterView> {
  const view = await askStore(session, { cluster: scope, group: null }, (store, budget) => store.load(budget)).catch(
    (error: unknown) => {
      throw new CtlError(`Cluster ${name} is unreachable: ${messageOf(error)}`)
    },
  )
  if (!view.config?.valid) throw new CtlError(`Cluster ${name} has no configuration in ${session.stores.description}`)
  return view
}

/** Describes one cluster, with the state of its leader's server. `peerAwaitsPromotion` is about the other cluster. */
async function sideOf(
  { session, scope }: Site,
  name: string,
  view: ClusterView,
  peerAwaitsPromotion: boolean,
): Promise<Side> {
  const { settings } = groupOf(null, view)
  const side = { scope, name, view, settings, document: view.config?.document ?? {} }
  const swap = settings.clusterSwap
  if (swap?.shutdown && peerAwaitsPromotion)
    return { ...side, leader: { kind: 'down', reason: 'its primary has shut down' }, formerLeader: null }
  const owner = lockOwner(view)
  // `swap.leader` is the source's last primary. If another member or none has the lock now, that former primary is asked too.
  const former = swap?.leader ?? owner
  const [leader, formerLeader] = await Promise.all([
    askServerState(session, view, owner),
    former === owner ? null : askServerState(session, view, former),
  ])
  return { ...side, leader, formerLeader }
}

async function askServerState(session: Session, view: ClusterView, member: string | null): Promise<Server> {
  if (member === null) return { kind: 'silent', reason: 'it has no leader' }
  const apiUrl = memberNamed(view, member)?.data.apiUrl
  if (!apiUrl) return { kind: 'silent', reason: `${member} has no REST address` }
  const answer = await callAt(session, apiUrl, { method: 'GET', endpoint: 'patroni', limitMs: STATUS_LIMIT_MS })
  return answer.kind === 'answered'
    ? parseServer(member, answer.body)
    : { kind: 'silent', reason: `${member} is unreachable: ${answer.reason}` }
}
