import { KEYS } from '../../cluster/keys/view.ts'

/** Keys of a cluster that are one key each; the others are below `members/`. */
export const SINGLE_KEYS: readonly string[] = Object.values(KEYS).filter((key) => key !== KEYS.members)

/**
 * Whether a key, relative to the prefix, is one of the cluster's. What else lies there is nobody's business and of any
 * size: it is neither read nor kept.
 */
export function isKnownKey(key: string): boolean {
  return key.startsWith(KEYS.members) || SINGLE_KEYS.includes(key)
}
