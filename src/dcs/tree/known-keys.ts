import { KEYS } from '../../cluster/keys/view.ts'

/** The keys of a cluster that have a fixed name. The others are below `members/`. */
export const SINGLE_KEYS: readonly string[] = Object.values(KEYS).filter((key) => key !== KEYS.members)

/** Whether a key, relative to the prefix, is one of the cluster's. Other keys there may be of any size, so they are neither read nor kept. */
export function isKnownKey(key: string): boolean {
  return key.startsWith(KEYS.members) || SINGLE_KEYS.includes(key)
}
