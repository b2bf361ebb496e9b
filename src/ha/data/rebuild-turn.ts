/**
 * A rebuild replaces a standby's data by a new copy. Members rebuild one at a time, so that the cluster keeps its other copies, and they need no
 * separate lock in the DCS for that. A member writes a claim into its member key, and goes on only when one view shows that claim and no other. The
 * DCS orders any two claims, so a view that shows the later one shows both. Then the member with the greater name withdraws. Each claim has a new
 * number, because a view may still show one that was withdrawn.
 */
import type { Member } from '../../cluster/keys/member.ts'

export type RebuildTurn =
  /** `claim`: no other member copies or has a claim, and the DCS does not show this member's claim yet. */
  { readonly kind: 'go' | 'claim' } | { readonly kind: 'wait'; readonly member: string; readonly keepsClaim: boolean }

export const CLAIM_KEY = 'rebuild_claim'

export function turnOf(members: readonly Member[], name: string, claim: number | null): RebuildTurn {
  const ahead = members.filter((one) => one.name !== name && (isCopying(one) || claimOf(one) !== null))
  const [first] = ahead
  if (first)
    return { kind: 'wait', member: first.name, keepsClaim: ahead.every((one) => !isCopying(one) && one.name > name) }
  const isShown = claim !== null && members.some((one) => one.name === name && claimOf(one) === claim)
  return { kind: isShown ? 'go' : 'claim' }
}

function claimOf({ data }: Member): number | null {
  const claim = data.raw[CLAIM_KEY]
  return typeof claim === 'number' ? claim : null
}

/** Whether a member is making a copy or about to. That includes copies without a claim: after `reinit`, by a new member, and under Patroni. */
function isCopying({ data }: Member): boolean {
  return data.state === 'creating replica' || data.role === 'uninitialized'
}
