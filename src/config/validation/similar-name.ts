/** A name with more differences than this is not taken for a typing error. */
const MISTAKES_MAX = 2

/** Returns the warning for an unknown key, with the key that was probably meant. */
export function unknownKey(written: string, known: Iterable<string>): string {
  const meant = similarName(written, known)
  return `unknown key, it has no effect${meant === null ? '' : `; is ${meant} meant?`}`
}

/** Returns `null` if no name is similar enough. */
export function similarName(written: string, names: Iterable<string>): string | null {
  const limit = Math.min(MISTAKES_MAX, Math.floor(written.length / 3))
  const near = Array.from(names, (name) => ({ name, distance: distance(written, name, limit) }))
    .filter((one) => one.distance <= limit)
    .sort((a, b) => a.distance - b.distance)
  return near[0]?.name ?? null
}

/** Returns the Levenshtein distance. If that exceeds `limit`, the result may be any number above `limit`. */
function distance(one: string, other: string, limit: number): number {
  if (Math.abs(one.length - other.length) > limit) return limit + 1
  let row = Array.from({ length: other.length + 1 }, (_, i) => i)
  for (const [i, letter] of Array.from(one).entries()) {
    const next = [i + 1]
    for (const [j, against] of Array.from(other).entries()) {
      const replaced = (row[j] ?? 0) + (letter === against ? 0 : 1)
      next.push(Math.min(replaced, (row[j + 1] ?? 0) + 1, (next[j] ?? 0) + 1))
    }
    row = next
  }
  return row.at(-1) ?? 0
}
