/** Checks that a WAL volume that is added to a running cluster has room for the WAL that each member moves into it when it restarts. */
import { bytesText } from '../../../cluster/text/quantities.ts'
import { amountOf } from '../manifest/quantity.ts'
import type { ClaimSpec } from './spec.ts'

const MI = 2 ** 20
/** An agent moves its WAL only if this much stays free. */
const HEADROOM_BYTES = 64 * MI
/** The volume must be at least this many times as large as the WAL and the headroom, which leaves room for the file system's own blocks. */
const MIN_SIZE_FACTOR = 1.1
/** A volume that has to be enlarged for the WAL gets this multiple of the needed space, so that it does not have to grow again at once. */
const GROWTH_FACTOR = 1.5

export type WalMoveVerdict = { readonly size: string } | { readonly refusal: string }

/**
 * Decides whether the new WAL volume is large enough, or can be made so within `maxSize`. A refusal names the size that is needed.
 * @param walBytes the most WAL that any member has
 * @returns the size with which the WAL claims are created, or a refusal
 */
export function judgeWalMove({ size, maxSize }: ClaimSpec, walBytes: number): WalMoveVerdict {
  const needed = walBytes + HEADROOM_BYTES
  if (amountOf(size) >= needed * MIN_SIZE_FACTOR) return { size }
  if (maxSize === null || amountOf(maxSize) < needed * MIN_SIZE_FACTOR) {
    const field = maxSize === null ? `size is ${size}` : `maxSize is ${maxSize}`
    return {
      refusal: `spec.walVolume.${field}: expected at least ${Math.ceil((needed * MIN_SIZE_FACTOR) / MI)}Mi for ${bytesText(walBytes)} of WAL. No pod is replaced until then`,
    }
  }
  const ample = needed * GROWTH_FACTOR
  const grown = ample < 1024 * MI ? `${Math.ceil(ample / MI)}Mi` : `${Math.ceil(ample / MI / 1024)}Gi`
  return { size: amountOf(grown) < amountOf(maxSize) ? grown : maxSize }
}
