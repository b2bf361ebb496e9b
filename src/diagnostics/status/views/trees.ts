/** An item with its place in a tree. */
export interface TreeEntry<T> {
  readonly item: T
  /** A root has depth 0. */
  readonly depth: number
  /** The number of its descendants. */
  readonly below: number
}

/**
 * Puts each item below its parent, and keeps their order. Each item appears exactly once, whatever the input is. An item whose parent is
 * missing becomes a root, and so does the first item of a cycle.
 * @returns a list for each tree, in depth-first order
 */
export function treesOf<T, K>(
  items: readonly T[],
  keyOf: (item: T) => K,
  parentOf: (item: T) => K | null,
): readonly (readonly TreeEntry<T>[])[] {
  const keys = new Set(items.map(keyOf))
  const below = new Map<K, T[]>()
  const roots: T[] = []
  for (const item of items) {
    const parent = parentOf(item)
    if (parent === null || parent === keyOf(item) || !keys.has(parent)) roots.push(item)
    else below.set(parent, [...(below.get(parent) ?? []), item])
  }
  const placed = new Set<T>()
  const treeFrom = (root: T): readonly TreeEntry<T>[] => {
    const rows: { item: T; depth: number; below: number }[] = []
    const visit = (item: T, depth: number): void => {
      if (placed.has(item)) return
      placed.add(item)
      const row = { item, depth, below: 0 }
      const before = rows.push(row)
      for (const next of below.get(keyOf(item)) ?? []) visit(next, depth + 1)
      row.below = rows.length - before
    }
    visit(root, 0)
    return rows
  }
  const trees = roots.map(treeFrom)
  for (const item of items) if (!placed.has(item)) trees.push(treeFrom(item))
  return trees
}
