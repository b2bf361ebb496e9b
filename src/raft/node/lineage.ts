/**
 * When most hosts are lost for good, `matriarchctl recover` surveys the surviving members and lets one of them found a new Raft group, the successor,
 * in place of the old one. These are the requests and answers of that exchange, and their parsers.
 */
import { isCount, isObject, isTexts, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { type NodeId, nodeId } from '../core/types.ts'
import type { Refounding } from '../replica/refounding.ts'

/** A group that `matriarchctl recover` has founded. */
export interface Successor {
  readonly group: string
  /** The IDs of the groups that it replaces. */
  readonly replaces: readonly string[]
  readonly members: readonly NodeId[]
  readonly lastIndex: number
}

/** What a member reports about itself to `matriarchctl recover`. It can answer this `survey` without a majority. */
export interface Survey {
  readonly id: NodeId
  readonly group: string | null
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
  readonly hasLeader: boolean
  /** The time since the member last had a leader, or since its start. */
  readonly leaderlessMs: number
  readonly lastIndex: number
  /** The group that `matriarchctl recover` has founded: either the member's own group, or the one that has replaced the member's group. */
  readonly successor: Successor | null
  /** What the member's agent says about its data. `null` for a witness. */
  readonly host: Json
  /** This member's copy of the DCS keys. `isLeased` means that the key would have expired with its writer's lease. */
  readonly keys: readonly { readonly key: string; readonly value: string; readonly isLeased: boolean }[]
}

/** The requests about the replacement of a group by `matriarchctl recover`. Releases before 5.1 answer them with `failed`. */
export type SuccessionRequest =
  | { readonly do: 'successor' }
  | { readonly do: 'survey' }
  /** Asks the member to found a new group. It refuses unless it still belongs to the group whose ID is given in the field `instead`. */
  | { readonly do: 'refound'; readonly instead: string | null; readonly refounding: Refounding }

export function parseSuccessor(value: Json | undefined): Successor | null {
  if (!isObject(value)) return null
  const { group, replaces, members, lastIndex } = value
  if (typeof group !== 'string' || !isTexts(replaces) || !isTexts(members) || !isCount(lastIndex)) return null
  return { group, replaces, members: members.map(nodeId), lastIndex }
}

export function parseRefounding(value: Json | undefined): Refounding | null {
  if (!isObject(value) || !isObject(value['keys'])) return null
  const { group, replaces, learners, lastIndex, keys } = value
  if (
    typeof group !== 'string' ||
    !isTexts(replaces) ||
    !isTexts(learners) ||
    !isCount(lastIndex) ||
    !isTexts(Object.values(keys))
  )
    return null
  return { group, replaces, learners: learners.map(nodeId), lastIndex, keys: keys as Refounding['keys'] }
}

export function parseSurvey(answer: JsonObject): Survey | null {
  const { id, group, voters, learners, leaderlessMs, lastIndex, host = null, keys } = answer
  if (typeof id !== 'string' || !isTexts(voters) || !isTexts(learners) || !isCount(leaderlessMs) || !isCount(lastIndex))
    return null
  if (!Array.isArray(keys)) return null
  return {
    id: nodeId(id),
    group: typeof group === 'string' ? group : null,
    voters: voters.map(nodeId),
    learners: learners.map(nodeId),
    hasLeader: answer['hasLeader'] === true,
    leaderlessMs,
    lastIndex,
    successor: parseSuccessor(answer['successor']),
    host,
    keys: (keys as readonly Json[])
      .filter(isObject)
      .flatMap(({ key, value, isLeased }) =>
        typeof key === 'string' && typeof value === 'string' ? [{ key, value, isLeased: isLeased === true }] : [],
      ),
  }
}

/** Whether `matriarchctl recover` has replaced the group of this member, and has left the member out of the new group. */
export function isDismissed({ id, group, successor }: Pick<Survey, 'id' | 'group' | 'successor'>): boolean {
  return successor !== null && successor.group !== group && !successor.members.includes(id)
}
