import { replicatefrom } from '../../cluster/keys/tags.ts'
import type { MemberRow } from '../../cluster/reports/member-rows.ts'
import { isObject } from '../../cluster/text/json.ts'

export interface TreeRow {
  readonly row: MemberRow
  /** The member's name, preceded by the indentation of the tree. */
  readonly label: string
}

/**
 * Arranges one group as a replication tree (spec ctl.md 4.6). Members whose `replicatefrom` tags form a cycle come
 * last, below the root, so that no member is hidden.
 */
export function replicationTree(rows: readonly MemberRow[]): TreeRow[] {
  const root = rows.find((row) => row.role.endsWith('leader')) ?? null
  const others = rows.filter((row) => row !== root)
  const parentOf = (row: MemberRow): MemberRow | null => {
    const tags = row.published['tags']
    const from = isObject(tags) ? replicatefrom(tags) : null
    return others.find((other) => other !== row && other.name === from) ?? null
  }
  const drawn: TreeRow[] = root ? [{ row: root, label: root.name }] : []
  const below = (parent: MemberRow | null, depth: number): void => {
    for (const row of others.filter((one) => parentOf(one) === parent)) {
      drawn.push({ row, label: `${'  '.repeat(depth - 1)}+ ${row.name}` })
      below(row, depth + 1)
    }
  }
  below(null, 1)
  const isDrawn = new Set(drawn.map(({ row }) => row))
  const circling = others.filter((row) => !isDrawn.has(row))
  return [...drawn, ...circling.map((row) => ({ row, label: `+ ${row.name}` }))]
}
