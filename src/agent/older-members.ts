import { isVersionBelow } from '../cluster/member.ts'
import { NameSet } from '../cluster/name-set.ts'
import { type ClusterView, memberNamed } from '../cluster/view.ts'

/** The first release that removes the gate's block from a copied pg_hba.conf. */
const KNOWS_GATE = [5, 1]

/**
 * Members under Patroni or an earlier release. One whose key has expired counts while the `sync` key names it: a failed
 * primary comes back and runs pg_rewind just when the gate is closed.
 * @param before the result for the view before
 */
export function olderMembers(before: readonly string[], view: ClusterView | null, own: string): readonly string[] {
  if (!view) return before
  const { leader, voters } = view.sync
  const expected = new NameSet(leader === null ? voters : [leader, ...voters])
  const absent = before.filter((name) => !memberNamed(view, name) && expected.has(name))
  const present = view.members.filter(({ name, data }) => name !== own && isVersionBelow(data.agentVersion, KNOWS_GATE))
  return [...present.map(({ name }) => name), ...absent]
}
