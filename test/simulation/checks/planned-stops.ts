import type { JournalEvent } from '../../../src/cluster/reports/journal-event.ts'
import type { PgServer } from '../pg/server.ts'
import type { Durability } from './durability.ts'

/** Tells `Durability` when an agent gives up the lock as planned: in a switchover, or after any clean shutdown of its primary. */
export function watchPlannedStops(server: PgServer, durability: Durability): (step: JournalEvent) => void {
  let isSwitchover = false
  let isEnding = false
  return (step) => {
    if (step.kind !== 'did') return
    if (step.what === 'accept request') isSwitchover = step.detail.action === 'switchover'
    if (step.what === 'end action' || (step.what === 'demote' && step.detail.mode !== 'graceful')) isSwitchover = false
    if (step.what === 'stop PostgreSQL for shutdown') isEnding = true
    if (step.what !== 'delete leader key' || step.detail.outcome !== 'done' || !server.files) return
    const isClean = server.files.state === 'shut down' && (isEnding || server.postmaster !== null)
    if (isSwitchover || isClean) durability.handedOver(server.files.position.branch)
  }
}
