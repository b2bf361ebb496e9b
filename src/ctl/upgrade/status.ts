/**
 * The state of a major upgrade by logical replication, and whether clients can move to the other cluster without losing rows. `upgrade status` prints
 * it, and `switch` and `back` refuse by it.
 */

import type { ClusterView } from '../../cluster/keys/view.ts'
import { isObject } from '../../cluster/text/json.ts'
import { bytesText } from '../../cluster/text/quantities.ts'
import { searchPathFunctions } from '../../upgrade/check/stored-expressions.ts'
import type { Differences } from '../../upgrade/core/differences.ts'
import type { PathFunction } from '../../upgrade/core/facts.ts'
import { otherSide, type UpgradeRecord } from '../../upgrade/core/record.ts'
import { hasDifference, lastVerificationText, type Verification } from '../../upgrade/core/verification.ts'
import { compareSides } from '../../upgrade/following/compare.ts'
import { type SubscriptionState, subscriptionStates } from '../../upgrade/following/following.ts'
import { ALLOW_DDL_SETTING } from '../../upgrade/following/guard.ts'
import { localWrites } from '../../upgrade/following/local-writes.ts'
import { hasNewLeader } from '../../upgrade/following/side.ts'
import { lastVerification } from '../../upgrade/verify/result.ts'
import type { Session } from '../session.ts'
import type { ClusterSide } from './sides.ts'

const LINES_MAX = 10
const LOST_SLOT =
  'A replication slot was lost, so the other cluster lacks rows permanently. End the upgrade where the clients are'
/** The highest replication lag that allows a cutover. Clients wait while the cluster that they move to applies that backlog. */
const LAG_MAX_BYTES = 4_000_000

export interface UpgradeStatus {
  readonly record: UpgradeRecord
  /** The subscriptions of the cluster that has no clients. */
  readonly followers: readonly SubscriptionState[]
  readonly differences: readonly Differences[]
  readonly verification: Verification | null
  /** Further reasons to believe that the rows of the two clusters differ, such as writes that were not replicated. */
  readonly mismatchRisks: readonly string[]
  /** The clusters in which another member was promoted since clients last moved. They may lack rows. */
  readonly newLeaders: readonly string[]
  /** Routers that serve clients now, and are not connected to the leader of the cluster that the clients would move to. */
  readonly strandedRouters: readonly string[]
}

/** The checks that the user waives. */
export interface Waivers {
  /** The user confirms that every change of leader was a planned switchover, which loses nothing. */
  readonly isAfterSwitchover?: boolean
  readonly acceptsDifferences?: boolean
}

export interface Obstacle {
  readonly text: string
  /** The obstacle is temporary: it may pass by itself in a moment. */
  readonly passes: boolean
}

/**
 * Queries both clusters for the state of the upgrade.
 * @param agents the database roles that the agents log in with, for which each cluster has its own passwords
 */
export async function upgradeStatus(
  record: UpgradeRecord,
  sides: { readonly old: ClusterSide; readonly new: ClusterSide },
  agents: readonly string[],
): Promise<UpgradeStatus> {
  // The publisher is the primary of the cluster that has the clients.
  const [publisher, subscriber] = [sides[record.clients].server, sides[otherSide(record.clients)].server]
  const promoted = await Promise.all(
    [sides.old, sides.new].map(async ({ scope, server }) => ((await hasNewLeader(server)) ? [scope] : [])),
  )
  const [publisherRouters, subscriberRouters] = [
    await sides[record.clients].routers(),
    await sides[otherSide(record.clients)].routers(),
  ]
  const mismatchRisks = [...(await localWriteTexts(sides.old, record)), ...(await localWriteTexts(sides.new, record))]
  for (const database of Object.keys(record.slots))
    for (const one of await searchPathFunctions(publisher, database))
      mismatchRisks.push(pathFunctionText(database, one))
  return {
    mismatchRisks,
    verification: await lastVerification([publisher, subscriber]),
    strandedRouters: publisherRouters.filter((router) => !subscriberRouters.includes(router)),
    newLeaders: promoted.flat(),
    record,
    followers: await subscriptionStates(publisher, record.slots),
    differences: await compareSides(publisher, subscriber, { databases: Object.keys(record.slots), agents }),
  }
}

/** Reports tables that a superuser has changed in a cluster while it was closed, that is read-only for clients. Such writes are not replicated. */
export async function localWriteTexts(
  { scope, server }: ClusterSide,
  record: UpgradeRecord,
): Promise<readonly string[]> {
  // The slots are not searched for local writes during a cutover. The cluster that clients leave is then closed already, but its slots still hold
  // the last commits of those clients.
  const tables = await localWrites(server, record.isMoving ? {} : record.slots, record.step)
  if (tables.length === 0) return []
  return [
    `a superuser wrote to ${scope} while it was closed, and that is not replicated (${tables.join(', ')}). upgrade verify shows the rows; --accept-differences goes on without a repair`,
  ]
}

/** The finding for a function that depends on `search_path`. The apply worker of logical replication runs with an empty one. */
export function pathFunctionText(database: string, { name, schemas }: PathFunction): string {
  return `${database}: ${name} needs search_path, and replication runs without it. On both clusters: BEGIN READ WRITE; SET LOCAL ${ALLOW_DDL_SETTING} = on; ALTER FUNCTION ${name} SET search_path = ${schemas}; COMMIT. Then run upgrade verify`
}

export const KNOWN_DIFFERENCE =
  'the last verify found a difference. Repair it and verify again, or add --accept-differences'

/** Returns the reasons why clients cannot move now. The list is empty if they can. */
export function obstaclesOf(
  {
    record,
    followers: subscriptions,
    differences,
    newLeaders,
    strandedRouters,
    verification,
    mismatchRisks,
  }: UpgradeStatus,
  { isAfterSwitchover, acceptsDifferences }: Waivers = {},
): readonly Obstacle[] {
  const idle = subscriptions.filter(({ isActive }) => !isActive).map(({ database }) => database)
  const differenceTexts = [
    ...differences.map(({ database }) => `${database ?? 'roles'}: the schemas of the two clusters differ`),
    ...mismatchRisks,
    ...(hasDifference(verification) ? [KNOWN_DIFFERENCE] : []),
  ]
  return [
    ...(record.isMoving ? [{ text: 'a move is under way', passes: true }] : []),
    ...(record.isFinished ? [{ text: 'the upgrade is finished', passes: false }] : []),
    ...(idle.length > 0 ? [{ text: `${idle.join(', ')}: the other cluster is not replicating`, passes: true }] : []),
    ...subscriptions
      .filter(({ isActive, lagBytes }) => isActive && (lagBytes ?? 0) > LAG_MAX_BYTES)
      .map(({ database }) => ({ text: `${database}: the replication lag is too high`, passes: true })),
    ...(hasLostSlot(subscriptions) ? [{ text: LOST_SLOT, passes: false }] : []),
    ...strandedRouters.map((router) => ({ text: strandedText(router), passes: true })),
    ...(acceptsDifferences ? [] : differenceTexts).map((text) => ({ text, passes: false })),
    ...(isAfterSwitchover ? [] : newLeaders).map((scope) => ({
      text: `${scope} has a new leader, and rows may be missing. Run upgrade verify, or after a planned switchover add --after-switchover`,
      passes: false,
    })),
  ]
}

/** `lagBytes` is `null` for a database whose slot on the publisher is missing or lost. */
function hasLostSlot(subscriptions: readonly SubscriptionState[]): boolean {
  return subscriptions.some(({ lagBytes }) => lagBytes === null)
}

function strandedText(router: string): string {
  return `the router ${router} does not reach the REST port of the other cluster's leader`
}

/** What `upgrade status` prints: each database's lag, the differences in schema, roles and privileges, and the last result of `upgrade verify`. */
export function statusText(scope: string, status: UpgradeStatus): string {
  const { record, followers: subscriptions, differences } = status
  const activeCluster = record.clients === 'old' ? scope : record.peer
  const other = record.clients === 'old' ? record.peer : scope
  const lines = [`Clients are on ${activeCluster}${record.isMoving ? ', and wait: they are being moved' : ''}`]
  for (const { database, isActive, lagBytes } of subscriptions)
    lines.push(
      `  ${database}: ${other} ${isActive ? `follows, ${bytesText(lagBytes ?? 0)} behind` : 'does not follow'}`,
    )
  lines.push(...differenceLines(differences, activeCluster, other), ...status.mismatchRisks.map((text) => `  ${text}`))
  const obstacles = obstaclesOf(status)
  for (const name of status.newLeaders)
    lines.push(
      `  ${name} has a new leader: after a failover rows may be missing. Run upgrade verify, or after a planned switchover move with --after-switchover`,
    )
  for (const router of status.strandedRouters) lines.push(`  ${strandedText(router)}`)
  const command = record.clients === 'old' ? 'switch' : 'back'
  lines.push(
    obstacles.length === 0 ? `Clients can move: matriarchctl upgrade ${command} ${scope}` : 'Clients cannot move now',
  )
  if (hasLostSlot(subscriptions)) lines.push(LOST_SLOT)
  else if (subscriptions.some(({ isActive }) => !isActive))
    lines.push(
      `${activeCluster} keeps ${bytesText(Math.max(...subscriptions.map(({ lagBytes }) => lagBytes ?? 0)))} of WAL for ${other}. After a move, following begins within seconds. Otherwise see the log of PostgreSQL on the leader of ${other}`,
    )
  lines.push(lastVerificationText(scope, status.verification))
  return `${lines.join('\n')}\n`
}

/**
 * Lists the definitions that only one cluster has. `activeCluster` names the cluster that has the clients. `onlyThere` has its definitions, and
 * `onlyHere` those of the `other` cluster.
 */
export function differenceLines(
  differences: readonly Differences[],
  activeCluster: string,
  other: string,
): readonly string[] {
  return differences.flatMap(({ database, onlyThere, onlyHere }) => [
    `  ${database ?? 'roles and databases'}: the schemas differ`,
    ...limitedLines(`only on ${activeCluster}`, onlyThere),
    ...limitedLines(`only on ${other}`, onlyHere),
  ])
}

/** Describes the upgrade from the DCS alone, when it has ended or the new cluster has no leader to ask. */
export function oneSideText(
  scope: string,
  { peer, clients, isFinished }: UpgradeRecord,
  newCluster: ClusterView,
): string {
  const head = `Clients are on ${clients === 'old' ? scope : peer}`
  if (isFinished) return `${head}. The upgrade has ended\n`
  // The `initialize` key is missing before a bootstrap, empty during it, and has the system identifier afterwards.
  if (newCluster.initialize) return `${head}\n  ${peer} has no leader: see matriarchctl list ${peer}\n`
  const state =
    newCluster.initialize === null
      ? `${peer} is not made yet. Start an agent with the file from upgrade member. If you have, its log says why it makes no copy`
      : `The first member of ${peer} copies and converts the data. The log of its agent says how far it is`
  return `${head}\n  ${state}\nWhen ${peer} has a leader, run upgrade prepare again\n`
}

function limitedLines(where: string, lines: readonly string[]): readonly string[] {
  const rest = lines.length - LINES_MAX
  return [
    ...lines.slice(0, LINES_MAX).map((line) => `    ${where}: ${line}`),
    ...(rest > 0 ? [`    ${where}: ${rest} more`] : []),
  ]
}

/** The roles that the agents may log in with: `postgres`, and each user in this member's `postgresql.authentication`. */
export function agentRoles({ config: { document } }: Session): readonly string[] {
  const postgresql = isObject(document['postgresql']) ? document['postgresql'] : {}
  const authentication = isObject(postgresql['authentication']) ? postgresql['authentication'] : {}
  const named = Object.values(authentication).flatMap((user) => (isObject(user) ? [user['username']] : []))
  return ['postgres', ...named.filter((name) => typeof name === 'string')]
}
