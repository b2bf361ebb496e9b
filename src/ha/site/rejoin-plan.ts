/**
 * After its standby cluster (the partner) was promoted, a former primary site rejoins as a standby cluster with `demote-cluster --rejoin`. This pure
 * module decides a member's part in that: it stops its server, sets its data aside, and adds its name to `standby_cluster.rejoined`. It then copies
 * the partner like any empty member.
 * Invariant: a member that is not in that list neither starts nor copies. So any data that it has is from before the rejoin, and an agent that is
 * killed between the steps repeats them safely. Nothing is rewound: both sites may have used one timeline ID.
 */
import type { ClusterView } from '../../cluster/keys/view.ts'
import { rejoinedMembers, upgradedPartner } from '../../cluster/partner-site.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import type { RewindSource } from '../../ports/postgres-recovery.ts'

export interface SiteRecords {
  readonly name: string
  readonly view: Pick<ClusterView, 'config'>
  readonly settings: Pick<ClusterSettings, 'standbyCluster' | 'paused'>
}

/** @returns the members that have rejoined, if this one has still to do so; otherwise `null` */
export function rejoinedIfStillPending({ name, view: { config }, settings }: SiteRecords): readonly string[] | null {
  const rejoined = config && settings.standbyCluster && !settings.paused ? rejoinedMembers(config.document) : null
  return rejoined?.includes(name) ? null : rejoined
}

/**
 * Whether the data that a member sets aside may be deleted later (`replaced`). They may only if `demote-cluster --rejoin` has found that the member
 * was merely a standby of the partner before the partner's upgrade.
 */
export function fateOfData({ name, view }: Pick<SiteRecords, 'name' | 'view'>): 'replaced' | 'kept' {
  return upgradedPartner(view.config?.document ?? {})?.replaces.includes(name) ? 'replaced' : 'kept'
}

export type RejoinStep = 'set data aside' | 'reset records' | 'record name'

/**
 * The steps that remain for a member whose server is down. Each needs the success of the one before it. The first member to rejoin resets the WAL
 * positions and the history in the DCS. They describe the abandoned data, and compared with them the new copies would lose every election.
 */
export function rejoinSteps(f: {
  readonly hasData: boolean
  readonly rejoined: readonly string[]
}): readonly RejoinStep[] {
  return [
    ...(f.hasData ? (['set data aside'] as const) : []),
    ...(f.rejoined.length === 0 ? (['reset records'] as const) : []),
    'record name',
  ]
}

/** Returns why a copy of this partner cannot replace the member's data, or `null` if it can. */
export function whyPartnerCannotBeCopied(partner: RewindSource, systemIdentifier: string | null): string | null {
  if (partner.kind === 'unreachable') return `the partner has no primary that answers: ${partner.reason}`
  if (partner.kind !== 'primary') return 'the partner is not a primary'
  return partner.systemIdentifier === systemIdentifier
    ? null
    : `the partner has another system identifier, ${partner.systemIdentifier}`
}
