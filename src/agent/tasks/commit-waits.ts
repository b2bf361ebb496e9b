import { slotName } from '../../cluster/connections/slot-name.ts'
import { parseStandbyNames, wouldCommitsWait } from '../../cluster/connections/standby-names.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { doCommitsWait } from '../../diagnostics/status/forecast/commit-safety.ts'
import { type Ha, journalSeen } from '../../ha/world.ts'
import type { Observation } from '../../ports/postgres-sql.ts'

type Scope = Pick<Ha, 'memory' | 'sql' | 'journal' | 'problems' | 'name'>

/**
 * Writes a journal entry whenever the commits of this primary begin or cease to wait for a standby. After a failover, only these entries tell whether
 * the commits that the new primary lacks were made with synchronous replication. On a standby it reports a `synchronous_standby_names` of the
 * user's with which that member could not commit as the primary.
 */
export class CommitWaits {
  #lastJournalled: { readonly timeline: number; readonly doWait: boolean } | null = null

  async journalIfChanged(
    ha: Scope,
    seen: Pick<Observation, 'inRecovery' | 'timeline' | 'synchronousStandbyNames'> | null,
    signal: AbortSignal,
  ): Promise<void> {
    const { settings, store } = ha.memory
    const isOff = syncMode(settings) === 'off'
    const ownNames = isOff && !settings.standbyCluster && seen?.inRecovery ? seen.synchronousStandbyNames : ''
    if (store.view) ha.problems.report('named_standby_missing', whyNoCommitsAsPrimary(ha.name, ownNames, store.view))
    if (!seen || seen.inRecovery || !store.view || (isOff && !this.#lastJournalled?.doWait)) return
    const found = await ha.sql.commitSettings?.(signal)
    if (!found) return
    const current = { timeline: seen.timeline, doWait: !isOff && doCommitsWait(found, { view: store.view, settings }) }
    if (current.timeline === this.#lastJournalled?.timeline && current.doWait === this.#lastJournalled.doWait) return
    this.#lastJournalled = current
    journalSeen(ha, 'commits wait for a standby', current)
  }
}

/** A listed name counts as a standby unless it is this member's own, or that of a member that is stopped or has only left its slot behind. */
export function whyNoCommitsAsPrimary(
  own: string,
  names: string,
  { members, status }: ClusterView,
): { readonly standbyNames: string } | null {
  const parsed = parseStandbyNames(names)
  if (!parsed || parsed.hasStar || parsed.members.length === 0) return null
  const mayStream = (name: string): boolean => {
    const member = members.find((one) => one.name.toLowerCase() === name.toLowerCase())
    return member
      ? member.name !== own && member.data.state !== 'stopped'
      : !status.retainSlots.includes(slotName(name))
  }
  return wouldCommitsWait(names, parsed.members.filter(mayStream)) ? { standbyNames: names } : null
}
