import { isObject } from '../../cluster/json.ts'
import { bytesText } from '../../cluster/quantities.ts'
import type { ClusterView } from '../../cluster/view.ts'
import type { Differences } from '../../upgrade/core/differences.ts'
import { otherSide, type UpgradeRecord } from '../../upgrade/core/record.ts'
import { compareSides } from '../../upgrade/following/compare.ts'
import { type Follower, followers } from '../../upgrade/following/following.ts'
import { hasNewLeader } from '../../upgrade/following/side.ts'
import type { Session } from '../session.ts'
import type { ClusterSide } from './sides.ts'

const LINES_MAX = 10
const LOST_SLOT =
  'A replication slot was lost, so the other side lacks rows for good. End the upgrade where the clients are'
/** Clients would wait while the other side applies this. */
const LAG_MAX_BYTES = 4_000_000

export interface UpgradeStatus {
  readonly record: UpgradeRecord
  /** Of the side where clients are not. */
  readonly followers: readonly Follower[]
  readonly differences: readonly Differences[]
  /** Clusters that were promoted since clients last moved: they may lack rows. */
  readonly newLeaders: readonly string[]
  /** Routers that lead clients now, and do not hear the leader of the other side. */
  readonly strandedRouters: readonly string[]
}

export interface Obstacle {
  readonly text: string
  /** It may be over in a moment. */
  readonly passes: boolean
}

/** @param agents roles of the agents: each cluster has its own passwords for them */
export async function upgradeStatus(
  record: UpgradeRecord,
  sides: { readonly old: ClusterSide; readonly new: ClusterSide },
  agents: readonly string[],
): Promise<UpgradeStatus> {
  const [there, here] = [sides[record.clients].server, sides[otherSide(record.clients)].server]
  const promoted = await Promise.all(
    [sides.old, sides.new].map(async ({ scope, server }) => ((await hasNewLeader(server)) ? [scope] : [])),
  )
  const [leading, hearing] = [await sides[record.clients].routers(), await sides[otherSide(record.clients)].routers()]
  return {
    strandedRouters: leading.filter((router) => !hearing.includes(router)),
    newLeaders: promoted.flat(),
    record,
    followers: await followers(there, record.slots),
    differences: await compareSides(there, here, { databases: Object.keys(record.slots), agents }),
  }
}

/** @returns why clients cannot move now; empty: they can */
export function obstaclesOf(
  { record, followers: known, differences, newLeaders, strandedRouters }: UpgradeStatus,
  isAfterSwitchover = false,
): readonly Obstacle[] {
  const idle = known.filter(({ isActive }) => !isActive).map(({ database }) => database)
  return [
    ...(record.isMoving ? [{ text: 'a move is under way', passes: true }] : []),
    ...(record.isFinished ? [{ text: 'the upgrade is finished', passes: false }] : []),
    ...(idle.length > 0
      ? [{ text: `${idle.join(', ')}: the other side does not follow at the moment`, passes: true }]
      : []),
    ...known
      .filter(({ isActive, lagBytes }) => isActive && (lagBytes ?? 0) > LAG_MAX_BYTES)
      .map(({ database }) => ({ text: `${database}: the other side is too far behind`, passes: true })),
    ...(hasLostSlot(known) ? [{ text: LOST_SLOT, passes: false }] : []),
    ...strandedRouters.map((router) => ({ text: strandedText(router), passes: true })),
    ...differences.map(({ database }) => ({
      text: `${database ?? 'roles'}: the definitions of both sides differ`,
      passes: false,
    })),
    ...(isAfterSwitchover ? [] : newLeaders).map((scope) => ({
      text: `${scope} has a new leader, and rows may be missing. Was that a planned switchover? Then nothing is: add --after-switchover`,
      passes: false,
    })),
  ]
}

function hasLostSlot(known: readonly Follower[]): boolean {
  return known.some(({ lagBytes }) => lagBytes === null)
}

function strandedText(router: string): string {
  return `the router ${router} does not reach the REST port of the other side's leader`
}

export function statusText(scope: string, status: UpgradeStatus): string {
  const { record, followers: known, differences } = status
  const at = record.clients === 'old' ? scope : record.peer
  const other = record.clients === 'old' ? record.peer : scope
  const lines = [`Clients are on ${at}${record.isMoving ? ', and wait: they are being moved' : ''}`]
  for (const { database, isActive, lagBytes } of known)
    lines.push(
      `  ${database}: ${other} ${isActive ? `follows, ${bytesText(lagBytes ?? 0)} behind` : 'does not follow'}`,
    )
  for (const { database, onlyThere, onlyHere } of differences) {
    lines.push(`  ${database ?? 'roles and databases'}: the sides differ`)
    lines.push(...shown(`only on ${at}`, onlyThere), ...shown(`only on ${other}`, onlyHere))
  }
  const obstacles = obstaclesOf(status)
  for (const name of status.newLeaders)
    lines.push(
      `  ${name} has a new leader: after a failover rows may be missing. After a planned switchover, move with --after-switchover`,
    )
  for (const router of status.strandedRouters) lines.push(`  ${strandedText(router)}`)
  const command = record.clients === 'old' ? 'switch' : 'back'
  lines.push(
    obstacles.length === 0 ? `Clients can move: matriarchctl upgrade ${command} ${scope}` : 'Clients cannot move now',
  )
  if (hasLostSlot(known)) lines.push(LOST_SLOT)
  else if (known.some(({ isActive }) => !isActive))
    lines.push(
      `${at} keeps ${bytesText(Math.max(...known.map(({ lagBytes }) => lagBytes ?? 0)))} of WAL for ${other}. After a move, following begins within seconds. Otherwise see the log of PostgreSQL on the leader of ${other}`,
    )
  return `${lines.join('\n')}\n`
}

/** What the store alone says: the upgrade has ended, or the new cluster has no leader to ask. */
export function oneSideText(scope: string, { peer, clients, isFinished }: UpgradeRecord, next: ClusterView): string {
  const head = `Clients are on ${clients === 'old' ? scope : peer}`
  if (isFinished) return `${head}. The upgrade has ended\n`
  if (next.initialize) return `${head}\n  ${peer} has no leader: see matriarchctl list ${peer}\n`
  const state =
    next.initialize === null
      ? `${peer} is not made yet. Start an agent with the file from upgrade member. If you have, its log says why it makes no copy`
      : `The first member of ${peer} copies and converts the data. The log of its agent says how far it is`
  return `${head}\n  ${state}\nWhen ${peer} has a leader, run upgrade prepare again\n`
}

function shown(where: string, lines: readonly string[]): readonly string[] {
  const rest = lines.length - LINES_MAX
  return [
    ...lines.slice(0, LINES_MAX).map((line) => `    ${where}: ${line}`),
    ...(rest > 0 ? [`    ${where}: ${rest} more`] : []),
  ]
}

/** The roles that the configuration of a member names. */
export function agentRoles({ config: { document } }: Session): readonly string[] {
  const postgresql = isObject(document['postgresql']) ? document['postgresql'] : {}
  const authentication = isObject(postgresql['authentication']) ? postgresql['authentication'] : {}
  const named = Object.values(authentication).flatMap((user) => (isObject(user) ? [user['username']] : []))
  return ['postgres', ...named.filter((name) => typeof name === 'string')]
}
