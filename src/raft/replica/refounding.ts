/**
 * A group whose majority is lost for good goes on as a new group that replaces it. One surviving member installs a snapshot in which it is the
 * only voter, and which names the replaced groups.
 *
 * Invariant: the snapshot's index lies beyond every index that a replaced group can reach. So no entry of an old log ever matches one of the new
 * log, and a member that moves to the new group gets the whole snapshot.
 */

import * as v from 'valibot'
import { isObject, isTexts, parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { NodeId, type Snapshot } from '../core/types.ts'
import { KeyValues } from '../kv/key-values.ts'
import { GROUP_KEY } from './group.ts'
import type { Replica } from './replica.ts'

const REPLACES_KEY = 'raft-replaces'
/**
 * The distance between the log indexes of a replaced group and of its successor. At about one entry a second, the old group needs decades to advance
 * this far.
 */
const INDEX_STEP = 1e9

export type Refounding = s.Output<typeof Refounding>
export const Refounding = s.lazy(() =>
  s.object({
    group: s.text,
    replaces: v.array(s.text),
    /** The other surviving members. They become voters once they have the snapshot. */
    learners: v.array(NodeId),
    /** The highest index known of any replaced group. */
    lastIndex: s.count,
    keys: v.custom<Readonly<Record<string, string>>>((keys) => isObject(keys) && isTexts(Object.values(keys))),
  }),
)

/** @param term must already be on the disk of `self`, because a crash may keep the snapshot and lose the hard state written with it */
export function refoundingSnapshot(self: NodeId, term: number, refounding: Refounding): Snapshot {
  const { group, replaces, learners, lastIndex } = refounding
  const index = (Math.floor(lastIndex / INDEX_STEP) + 1) * INDEX_STEP
  const keys = { ...refounding.keys, [GROUP_KEY]: group, [REPLACES_KEY]: JSON.stringify(replaces) }
  const data = KeyValues.snapshotOf(
    Object.entries(keys).map(([key, value]) => ({ key, value, version: index, lease: null })),
  )
  return { index, term: Math.max(1, term), membership: { voters: [self], learners }, data }
}

/** The IDs of the groups that `matriarchctl recover` has replaced with this one; `null`: this group was founded in the ordinary way. */
export function replacedGroups({ kvs }: Pick<Replica, 'kvs'>): readonly string[] | null {
  return s.read(s.goodItems(s.text), parseJson(kvs.get(REPLACES_KEY)?.value ?? ''))
}

/**
 * Returns the keys as they are after applying the whole log. Without a majority this member cannot tell which entries were committed, so it applies
 * all.
 */
export function latestKeys({ kvs, raft: { log } }: Pick<Replica, 'kvs' | 'raft'>): KeyValues {
  const latest = new KeyValues(kvs.snapshot(), kvs.index)
  for (const { index, body } of log.slice(Math.max(kvs.index + 1, log.firstIndex), Number.POSITIVE_INFINITY))
    latest.apply(index, body.kind === 'command' ? body.command : null)
  return latest
}
