/** Something in a tree, with its place there. */
export interface Placed<T> {
  readonly item: T
  /** 0: the root. */
  readonly depth: number
  /** How many stand below it, at any depth. */
  readonly below: number
}

/**
 * Puts each item below the one that it names, in the order in which they are given. Each is there once, whatever they say: one
 * that names nobody who is there is a root, and of a circle the first is.
 * @returns a list for each tree, the root first, each followed by those below it
 */
export function treesOf<T, K>(
  items: readonly T[],
  keyOf: (item: T) => K,
  parentOf: (item: T) => K | null,
): readonly (readonly Placed<T>[])[] {
  const keys = new Set(items.map(keyOf))
  const below = new Map<K, T[]>()
  const roots: T[] = []
  for (const item of items) {
    const parent = parentOf(item)
    if (parent === null || parent === keyOf(item) || !keys.has(parent)) roots.push(item)
    else below.set(parent, [...(below.get(parent) ?? []), item])
  }
  const placed = new Set<T>()
  const treeFrom = (root: T): readonly Placed<T>[] => {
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
