/**
 * A server whose WAL was cut short or replaced by a backup can start without an error, and lack commits that other members have. So the agent
 * measures the WAL of the stopped server first. If data/wal-check-plan.ts objects, a former primary recovers as a standby.
 */
import { isLocked } from '../../cluster/keys/view.ts'
import { withBudget } from '../../ports/clock.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import type { MeasuredWal } from '../../ports/postgres-recovery.ts'
import { type IncompleteWalScope, NEW_COPY, setIncompleteWalMarker } from '../data/incomplete-wal.ts'
import { hasCrashed } from '../data/recovery-plan.ts'
import { checkWal, isCountedBySyncKey, objectionToUnmeasuredWal, type PlannedStart } from '../data/wal-check-plan.ts'
import { otherAddresses } from '../leadership/facts/known-members.ts'
import { askMembers } from '../leadership/gathering/ask-members.ts'
import { type Cycle, holdsLock } from '../world.ts'
import { endOfWal, recordWalEndOnDisk, setMeasuringWalEnd } from './start.ts'

export type WalCheckScope = IncompleteWalScope &
  Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'journal' | 'peers' | 'dataDirectory'>

/**
 * The time limit for finding the end of the WAL. Reading WAL is several times faster than replaying it, so only a delayed replica has more
 * WAL than can be read in this time.
 */
const MEASURE_LIMIT_MS = 60_000

/**
 * Measures the WAL of the stopped server and compares it with what the DCS and the other members know of it. If WAL may be missing, it writes the
 * incomplete-WAL marker (`setIncompleteWalMarker`), which keeps this member from voting and leading. It runs as part of a long action.
 * @returns whether the server may recover as a primary, and its WAL if that could be measured
 */
export async function checkWalBeforeStart(
  c: WalCheckScope,
  start: PlannedStart,
  signal: AbortSignal,
): Promise<{ readonly mayRecover: boolean; readonly wal: MeasuredWal | null }> {
  const { view, settings, name, memory, recovery, clock, log } = c
  // A `backup_label` marks a backup that was restored by hand, or a copy whose agent was killed before it wrote the marker that the copy may lack
  // WAL. pg_rewind leaves a `backup_label` too, so rewound data are exempt. A copy matters only if the `sync` key counts on this member to have
  // acknowledged commits.
  const isCopy =
    memory.divergence.lastRepair !== 'rewound' &&
    isCountedBySyncKey(c, name) &&
    (await c.dataDirectory.hasBackupLabel())
  setMeasuringWalEnd(memory, !isCopy)
  if (isCopy) {
    await setIncompleteWalMarker(c, NEW_COPY)
    return { mayRecover: false, wal: null }
  }
  const wal = await withBudget(clock, MEASURE_LIMIT_MS, signal, (budget) =>
    recovery.measureWal(null, budget.signal),
  ).finally(() => setMeasuringWalEnd(memory, false))
  if (wal === null) return { mayRecover: start === 'standby' || (await mayRecoverUnmeasured(c, start, signal)), wal }
  recordWalEndOnDisk(memory, wal)
  const answers = mayHaveRebooted(c, start) ? await askOthers(c, signal) : []
  const crashed = wal.damage !== null && hasCrashed(await c.dataDirectory.controlData(signal))
  const { objection, incomplete } = checkWal({ view, settings, name, wal, start, hasCrashed: crashed, answers })
  const markerKind = memory.wal.incomplete?.kind
  // A marker for a crashed primary's unreadable WAL always stays, because its tables may hold changes from beyond the damage. One for other
  // unreadable WAL is cleared if the WAL can be read now.
  if (markerKind !== 'unreadable primary' && (incomplete !== null || markerKind === 'unreadable'))
    await setIncompleteWalMarker(c, incomplete)
  if (objection === null || start === 'standby') return { mayRecover: true, wal }
  log.warning(`PostgreSQL recovers as a standby, because ${objection}`)
  await archiveIfAnotherLeads(c, signal)
  return { mayRecover: false, wal }
}

/** A reboot may have lost WAL. If this agent took the lock itself and still has it, the host has not rebooted. */
function mayHaveRebooted({ memory }: Pick<Cycle, 'memory'>, start: PlannedStart): boolean {
  return start === 'crash recovery' || (start === 'in place' && !memory.lease.isSelfAcquired)
}

function askOthers(c: WalCheckScope, signal: AbortSignal): Promise<readonly PeerStatus[]> {
  return askMembers({ ...c, signal }, otherAddresses({ ...c, lastLeaderView: c.memory.store.lastLeaderView }))
}

/** Whether a former primary may recover as one although pg_waldump is missing, has failed or has taken too long. */
async function mayRecoverUnmeasured(c: WalCheckScope, start: PlannedStart, signal: AbortSignal): Promise<boolean> {
  const { view, settings, name, dataDirectory, log } = c
  // In a pause the agent would not promote the standby. With a `backup_label`, a standby would wait for the end of that backup.
  const mayLead = !isLocked(view) || holdsLock(c)
  if (!mayLead || settings.paused || (await dataDirectory.hasBackupLabel())) return true
  const control = await dataDirectory.controlData(signal)
  const known = control && endOfWal(control)
  const answers = mayHaveRebooted(c, start) || isCountedBySyncKey(c, name) ? await askOthers(c, signal) : []
  const chainEnd =
    answers.length === 0
      ? null
      : await withBudget(c.clock, MEASURE_LIMIT_MS, signal, (one) => c.recovery.measureWal(null, one.signal, 'lengths'))
  const objection = known && objectionToUnmeasuredWal({ known, hasCrashed: hasCrashed(control), chainEnd, answers })
  log.warning(
    objection === null
      ? 'The WAL could not be measured with pg_waldump. PostgreSQL recovers unchecked, because no member is known to have more'
      : `PostgreSQL recovers as a standby, because ${objection}`,
  )
  return objection === null
}

/**
 * Saves the unarchived WAL segments before the start if another member leads, because a standby may recycle them. Without such a leader the
 * cluster may be waiting for this member, so the start copies the segments in the background.
 */
export async function archiveIfAnotherLeads(
  c: Pick<Cycle, 'name' | 'view' | 'memory' | 'recovery'>,
  signal: AbortSignal,
): Promise<void> {
  if (isLocked(c.view) && !holdsLock(c)) await c.recovery.archiveBacklog(signal)
}
