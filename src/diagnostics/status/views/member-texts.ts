/** The texts about single members and hosts that `status` and the dashboard share. */
import { namesText } from '../../../cluster/text/quantities.ts'
import type { Witness } from '../reading/read-state.ts'
import type { ClusterState, MemberState } from '../state.ts'

/** A standby with this share of the primary's hot blocks is as fast as users expect, so its cache is not mentioned. */
const WARM_ENOUGH_RATIO = 0.9

/** The text in the column "Could take over". A "yes" is followed by its caveat, if any, such as a missing logical slot. */
export function takeoverCell({ takeover, warmRatio }: Pick<MemberState, 'takeover' | 'warmRatio'>): string {
  if (takeover === null) return ''
  if (takeover.unknown !== undefined) return `unknown: ${takeover.unknown}`
  const { can, words, onlyBySwitchover, reservation } = takeover
  if (onlyBySwitchover) return `no: ${reservation ?? words}`
  const warm =
    warmRatio === null || warmRatio >= WARM_ENOUGH_RATIO ? '' : ` (cache only ${Math.floor(warmRatio * 100)} % loaded)`
  return can ? `yes${warm}${reservation ? `, but ${reservation}` : ''}` : `no: ${words}`
}

/** The text in the column "Role". Scripts compare the field `role` with the values of earlier releases, so only people see "last leader". */
export function roleCell({ role, ledLast }: Pick<MemberState, 'role' | 'ledLast'>): string {
  return ledLast ? 'last leader' : role
}

/**
 * The cells under Member, Role and State for a voter of the built-in Raft that is not listed as a member, such as a
 * witness.
 */
export function witnessWords({ address, isConnected }: Witness): [name: string, role: string, state: string] {
  return isConnected ? [address, 'witness', 'voting'] : [address, 'Raft voter', 'not connected']
}

/** Describes the loss of each host but the leader's, with one sentence for each outcome. The list is empty unless the cluster is writable. */
export function otherLosses({ forecasts, lockOwner, verdict }: ClusterState): readonly string[] {
  if (verdict.code !== 'writable') return []
  const hosts = new Map<string, readonly string[]>()
  for (const { host, writes, because, provided } of forecasts) {
    const outcome = `${writes === 'unknown' ? writes : `writes ${writes}`}${because === null ? '' : `, because ${because}`}${provided ? `, provided that ${provided}` : ''}`
    if (host !== lockOwner) hosts.set(outcome, [...(hosts.get(outcome) ?? []), host])
  }
  return [...hosts].map(([outcome, names]) => `If ${namesText(names, 'or')} were lost now: ${outcome}.`)
}
