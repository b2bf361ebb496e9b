import { closest, distance } from 'fastest-levenshtein'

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
  const ofSimilarLength = [...names].filter((name) => Math.abs(name.length - written.length) <= limit)
  if (ofSimilarLength.length === 0) return null
  const nearest = closest(written, ofSimilarLength)
  return distance(written, nearest) <= limit ? nearest : null
}
