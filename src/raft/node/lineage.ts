/**
 * When most hosts are lost for good, `matriarchctl recover` surveys the surviving members and lets one of them found a new Raft group, the successor,
 * in place of the old one. These are the requests and answers of that exchange, and their parsers.
 */

import * as v from 'valibot'
import * as s from '../../cluster/text/schema.ts'
import { NodeId } from '../core/types.ts'
import { Refounding } from '../replica/refounding.ts'

/** A group that `matriarchctl recover` has founded. */
export type Successor = s.Output<typeof Successor>
export const Successor = s.lazy(() =>
  s.object({
    group: s.text,
    /** The IDs of the groups that it replaces. */
    replaces: v.array(s.text),
    members: v.array(NodeId),
    lastIndex: s.count,
  }),
)

/** What a member reports about itself to `matriarchctl recover`. It can answer this `survey` without a majority. */
export type Survey = s.Output<typeof Survey>
export const Survey = s.lazy(() =>
  s.object({
    id: NodeId,
    group: s.orNull(s.text),
    voters: v.array(NodeId),
    learners: v.array(NodeId),
    hasLeader: s.flag,
    /** The time since the member last had a leader, or since its start. */
    leaderlessMs: s.count,
    lastIndex: s.count,
    /** The group that `matriarchctl recover` has founded: either the member's own group, or the one that has replaced the member's group. */
    successor: s.orNull(Successor),
    /** What the member's agent says about its data. `null` for a witness. */
    host: s.or(s.json, null),
    /** This member's copy of the DCS keys. `isLeased` means that the key would have expired with its writer's lease. */
    keys: s.goodItems(s.object({ key: s.text, value: s.text, isLeased: s.flag })),
  }),
)

/** The requests about the replacement of a group by `matriarchctl recover`. */
export type SuccessionRequest =
  | { readonly do: 'successor' }
  | { readonly do: 'survey' }
  /** Asks the member to found a new group. It refuses unless it still belongs to the group whose ID is given in the field `instead`. */
  | { readonly do: 'refound'; readonly instead: string | null; readonly refounding: Refounding }

export const parseSuccessor = s.reader(Successor)
export const parseRefounding = s.reader(Refounding)
export const parseSurvey = s.reader(Survey)

/** Whether `matriarchctl recover` has replaced the group of this member, and has left the member out of the new group. */
export function isDismissed({ id, group, successor }: Pick<Survey, 'id' | 'group' | 'successor'>): boolean {
  return successor !== null && successor.group !== group && !successor.members.includes(id)
}
