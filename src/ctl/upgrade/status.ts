/**
 * The state of a major upgrade by logical replication, and whether clients can move to the other cluster without losing rows. `upgrade status` prints
 * it, and `switch` and `back` refuse by it. One cluster is *serving* the clients. The other is *waiting*, and subscribes to it.
 */

import type { ClusterView } from '../../cluster/keys/view.ts'
import { isObject, sectionOf } from '../../cluster/text/json.ts'
import { bytesText } from '../../cluster/text/quantities.ts'
import { searchPathFunctions } from '../../upgrade/check/stored-expressions.ts'
import type { Differences } from '../../upgrade/core/differences.ts'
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
  readonly subscriptions: readonly SubscriptionState[]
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
  /** It may go away by itself in a moment, so a cutover waits for that. */
  readonly isTemporary: boolean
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
  const [serving, waiting] = [sides[record.clients], sides[otherSide(record.clients)]]
  const databases = Object.keys(record.slots)
  const newLeaders: string[] = []
  for (const { scope, server } of [sides.old, sides.new]) if (await hasNewLeader(server)) newLeaders.push(scope)
  const [servingRouters, waitingRouters] = [await serving.routers(), await waiting.routers()]
  return {
    record,
    newLeaders,
    strandedRouters: servingRouters.filter((router) => !waitingRouters.includes(router)),
    mismatchRisks: [
      ...(await localWriteTexts(sides.old, record)),
      ...(await localWriteTexts(sides.new, record)),
      ...(await searchPathTexts(serving, databases)),
    ],
    verification: await lastVerification([serving.server, waiting.server]),
    subscriptions: await subscriptionStates(serving.server, record.slots),
    differences: await compareSides(serving.server, waiting.server, { databases, agents }),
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

/** Reports the functions that depend on `search_path`. The apply worker of logical replication runs with an empty one. */
export async function searchPathTexts({ server }: ClusterSide, databases: readonly string[]): Promise<string[]> {
  const texts: string[] = []
  for (const database of databases)
    for (const { name, schemas } of await searchPathFunctions(server, database))
      texts.push(
        `${database}: ${name} needs search_path, and replication runs without it. On both clusters: BEGIN READ WRITE; SET LOCAL ${ALLOW_DDL_SETTING} = on; ALTER FUNCTION ${name} SET search_path = ${schemas}; COMMIT. Then run upgrade verify`,
      )
  return texts
}

export const KNOWN_DIFFERENCE =
  'the last verify found a difference. Repair it and verify again, or add --accept-differences'

/** Returns the reasons why clients cannot move now. The list is empty if they can. */
export function obstaclesOf(status: UpgradeStatus, waivers: Waivers = {}): readonly Obstacle[] {
  const { record, subscriptions } = status
  const obstacles: Obstacle[] = []
  const waitFor = (text: string): void => void obstacles.push({ text, isTemporary: true })
  const refuse = (text: string): void => void obstacles.push({ text, isTemporary: false })

  if (record.isMoving) waitFor('a move is under way')
  if (record.isFinished) refuse('the upgrade is finished')

  const idle = subscriptions.filter(({ isActive }) => !isActive).map(({ database }) => database)
  if (idle.length > 0) waitFor(`${idle.join(', ')}: the other cluster is not replicating`)
  for (const { database, isActive, lagBytes } of subscriptions)
    if (isActive && (lagBytes ?? 0) > LAG_MAX_BYTES) waitFor(`${database}: the replication lag is too high`)
  if (hasLostSlot(subscriptions)) refuse(LOST_SLOT)
  for (const router of status.strandedRouters) waitFor(strandedText(router))

  if (!waivers.acceptsDifferences) {
    for (const { database } of status.differences)
      refuse(`${database ?? 'roles'}: the schemas of the two clusters differ`)
    for (const risk of status.mismatchRisks) refuse(risk)
    if (hasDifference(status.verification)) refuse(KNOWN_DIFFERENCE)
  }
  for (const scope of waivers.isAfterSwitchover ? [] : status.newLeaders)
    refuse(
      `${scope} has a new leader, and rows may be missing. Run upgrade verify, or after a planned switchover add --after-switchover`,
    )
  return obstacles
}

function hasLostSlot(subscriptions: readonly SubscriptionState[]): boolean {
  return subscriptions.some(({ lagBytes }) => lagBytes === null)
}

function strandedText(router: string): string {
  return `the router ${router} does not reach the REST port of the other cluster's leader`
}

/** What `upgrade status` prints: each database's lag, the differences in schema, roles and privileges, and the last result of `upgrade verify`. */
export function statusText(scope: string, status: UpgradeStatus): string {
  const { record, subscriptions } = status
  const [serving, waiting] = record.clients === 'old' ? [scope, record.peer] : [record.peer, scope]
  const command = `matriarchctl upgrade ${record.clients === 'old' ? 'switch' : 'back'} ${scope}`
  const lagLine = ({ database, isActive, lagBytes }: SubscriptionState): string =>
    `  ${database}: ${waiting} ${isActive ? `follows, ${bytesText(lagBytes ?? 0)} behind` : 'does not follow'}`
  const newLeaderLine = (name: string): string =>
    `  ${name} has a new leader: after a failover rows may be missing. Run upgrade verify, or after a planned switchover move with --after-switchover`
  return `${[
    `Clients are on ${serving}${record.isMoving ? ', and wait: they are being moved' : ''}`,
    ...subscriptions.map(lagLine),
    ...differenceLines(status.differences, serving, waiting),
    ...status.mismatchRisks.map((text) => `  ${text}`),
    ...status.newLeaders.map(newLeaderLine),
    ...status.strandedRouters.map((router) => `  ${strandedText(router)}`),
    obstaclesOf(status).length === 0 ? `Clients can move: ${command}` : 'Clients cannot move now',
    ...replicationAdvice(subscriptions, serving, waiting),
    lastVerificationText(scope, status.verification),
  ].join('\n')}\n`
}

function replicationAdvice(subscriptions: readonly SubscriptionState[], serving: string, waiting: string): string[] {
  if (hasLostSlot(subscriptions)) return [LOST_SLOT]
  if (subscriptions.every(({ isActive }) => isActive)) return []
  const retained = bytesText(Math.max(...subscriptions.map(({ lagBytes }) => lagBytes ?? 0)))
  return [
    `${serving} keeps ${retained} of WAL for ${waiting}. After a move, following begins within seconds. Otherwise see the log of PostgreSQL on the leader of ${waiting}`,
  ]
}

/** Lists the definitions that only one of the two clusters has. */
export function differenceLines(differences: readonly Differences[], serving: string, waiting: string): string[] {
  return differences.flatMap(({ database, onlyOnPublisher, onlyOnSubscriber }) => [
    `  ${database ?? 'roles and databases'}: the schemas differ`,
    ...limitedLines(`only on ${serving}`, onlyOnPublisher),
    ...limitedLines(`only on ${waiting}`, onlyOnSubscriber),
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
  const authentication = sectionOf(sectionOf(document, 'postgresql'), 'authentication')
  const named = Object.values(authentication).flatMap((user) => (isObject(user) ? [user['username']] : []))
  return ['postgres', ...named.filter((name) => typeof name === 'string')]
}
