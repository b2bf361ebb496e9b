/**
 * A major upgrade by logical replication has two sides: the cluster of the old version and that of the new one. This module connects to their
 * leaders, and reads the upgrade record, which is in the old cluster's dynamic configuration. The new cluster has only a pointer to it.
 */

import { leaderMember } from '../../cluster/keys/view.ts'
import { withBudget } from '../../ports/clock.ts'
import { parseUpgradePointer, type Side, type UpgradeRecord } from '../../upgrade/core/record.ts'
import { databasesWithoutSubscription } from '../../upgrade/following/following.ts'
import type { MovingSide } from '../../upgrade/moving/move.ts'
import { readRecord, type StoredRecord, type Tree } from '../../upgrade/moving/record-store.ts'
import { sideServer } from '../../upgrade/moving/side-server.ts'
import { ServerRefused } from '../../upgrade/server.ts'
import { readGroup, STORE_LIMIT_MS } from '../dcs/reading.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { callMember, hasStatus, textOf } from '../members/calls.ts'
import { leaderFirst } from '../members/roles.ts'
import { withLimit } from '../poll.ts'
import type { Session } from '../session.ts'
import { type LeaderServer, leaderServer } from './leader-server.ts'

const REQUEST_LIMIT_MS = 8000

/** One cluster of an upgrade with its leader. */
export interface ClusterSide extends MovingSide {
  readonly scope: string
  readonly group: Group
  readonly server: LeaderServer
  /** Reads the names of the routers that are currently connected to its leader. */
  readonly routers: () => Promise<readonly string[]>
  /** Waits until these routers send their clients to this cluster. Returns `null` on success, and otherwise the reason. */
  readonly awaitRouters: (routers: readonly string[]) => Promise<string | null>
}

/** Opens the cluster's key tree in the DCS. */
export async function openTree({ stores, clock, signal }: Session, scope: string): Promise<Tree> {
  return withBudget(clock, STORE_LIMIT_MS, signal, (budget) => stores.open(scope, null, budget))
}

/** @throws {CtlError} when the DCS does not answer, or `scope` is the new cluster of an upgrade that is under way */
export async function readUpgradeRecordOf(session: Session, scope: string): Promise<StoredRecord | null> {
  const tree = await openTree(session, scope)
  const found = await withLimit(session, STORE_LIMIT_MS, (budget) => readRecord(tree, budget))
  if (found.kind !== 'done') throw new CtlError(`${session.stores.description} did not answer: ${found.reason}`)
  if (found.value) return found.value
  const { view } = await readGroup(session, scope)
  const pointer = parseUpgradePointer(view.config?.document['upgrade'])
  if (pointer?.finishedAt === null)
    throw new CtlError(`${scope} is the new cluster of an upgrade. Name the old one in this command: ${pointer.of}`)
  return null
}

/** Whether the cluster has a subscription for each database of the upgrade. */
export async function isSubscribed({ server }: ClusterSide, { slots }: UpgradeRecord): Promise<boolean> {
  return (await databasesWithoutSubscription(server, slots)).length === 0
}

/** @throws {CtlError} when the cluster has no leader */
async function openSide(session: Session, scope: string): Promise<ClusterSide> {
  const group = await readGroup(session, scope)
  const server = leaderServer(session, scope, group)
  const [leader] = leaderFirst(group)
  if (!leader) throw new CtlError(`The leader of ${scope} has no REST address`)
  // Calls the leader's agent. The result is `null` on success, and otherwise the reason.
  const post = async (endpoint: string): Promise<string | null> => {
    const answer = await callMember(session, leader, { method: 'POST', endpoint, limitMs: REQUEST_LIMIT_MS })
    if (hasStatus(answer, 200)) return null
    return `${leader.name}: ${textOf(answer)}`
  }
  return {
    scope,
    group,
    server,
    primary: sideServer(server),
    applyRecord: () => post('upgrade'),
    routers: async () => leaderMember((await readGroup(session, scope)).view)?.data.routers ?? [],
    awaitRouters: (routers) => post(`upgrade?routers=${encodeURIComponent(routers.join(','))}`),
  }
}

/** Connects to the leader of a cluster, runs `work`, and closes the connections. */
export async function withSide<T>(
  session: Session,
  scope: string,
  work: (side: ClusterSide) => Promise<T>,
): Promise<T> {
  const side = await openSide(session, scope)
  return side.server.closeAfter(() => work(side))
}

/** As `withSide`, for both clusters. */
export function withSides<T>(
  session: Session,
  scope: string,
  { peer }: UpgradeRecord,
  work: (sides: Readonly<Record<Side, ClusterSide>>) => Promise<T>,
): Promise<T> {
  const both = withSide(session, scope, (old) => withSide(session, peer, (next) => work({ old, new: next })))
  return both.catch((error: unknown) => {
    throw error instanceof ServerRefused ? new CtlError(`The command did not finish: ${error.message}`) : error
  })
}
