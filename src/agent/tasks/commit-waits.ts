import { syncMode } from '../../cluster/settings/settings.ts'
import { doCommitsWait } from '../../diagnostics/status/forecast/commit-safety.ts'
import { type Ha, journalSeen } from '../../ha/world.ts'
import type { Observation } from '../../ports/postgres-sql.ts'

type Scope = Pick<Ha, 'memory' | 'sql' | 'journal'>

/**
 * Writes a journal entry whenever the commits of this primary begin or cease to wait for a standby. After a failover, only these entries tell whether
 * the commits that the new primary lacks were made with synchronous replication.
 */
export class CommitWaits {
  #lastJournalled: { readonly timeline: number; readonly doWait: boolean } | null = null

  async journalIfChanged(
    ha: Scope,
    seen: Pick<Observation, 'inRecovery' | 'timeline'> | null,
    signal: AbortSignal,
  ): Promise<void> {
    const { settings, store } = ha.memory
    const isOff = syncMode(settings) === 'off'
    if (!seen || seen.inRecovery || !store.view || (isOff && !this.#lastJournalled?.doWait)) return
    const found = await ha.sql.commitSettings?.(signal)
    if (!found) return
    const current = { timeline: seen.timeline, doWait: !isOff && doCommitsWait(found, { view: store.view, settings }) }
    if (current.timeline === this.#lastJournalled?.timeline && current.doWait === this.#lastJournalled.doWait) return
    this.#lastJournalled = current
    journalSeen(ha, 'commits wait for a standby', current)
  }
}
