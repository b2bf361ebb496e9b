/**
 * Clients get errors while no server takes writes, unless their pooler holds (pauses) them. So a planned stop first asks the routers, which control
 * the poolers, to hold their clients. On a Citus worker, the coordinator is asked to hold its queries too.
 *
 * The server still takes writes during that wait. When the agent exits, no cycle renews or watches the lock any more, so the wait is then bounded by
 * the lease, and ends if the lock is lost.
 */
import { EMPTY_VIEW, isSystemIdentifier, lockOwner } from '../../cluster/keys/view.ts'
import type { HandoverReason } from '../../cluster/reports/routing.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { withBudget } from '../../ports/clock.ts'
import type { StopRequest } from '../../ports/postgres.ts'
import { repeatCheckpoint } from '../../ports/repeat-checkpoint.ts'
import type { HoldReport } from '../../ports/routers.ts'
import { isLeader } from '../lease/lease.ts'
import { awaitDcsEvent } from '../waiting.ts'
import { type Ha, journalAction, withDcsBudget } from '../world.ts'
import { isAnotherServerRunning } from './handover.ts'

type HoldScope = Pick<Ha, 'memory' | 'journal' | 'log' | 'postgres' | 'routers' | 'coordinator'>
type LockWatcher = Pick<Ha, 'name' | 'memory' | 'clock' | 'dcs' | 'log'>

/**
 * Stops a primary while the poolers hold their clients, and on a Citus worker while the coordinator holds its queries. The clients go on as
 * soon as this or another server takes writes again, which the poolers and the coordinator find out for themselves.
 * @param work stops the server. It must pass `beforeSignal` on to the stop request, because that hook is what holds the clients.
 */
export async function whileClientsWait<T>(
  ha: HoldScope,
  because: HandoverReason,
  work: (hook: Pick<StopRequest, 'beforeSignal'>) => Promise<T>,
): Promise<T> {
  const { postgres, routers, coordinator, memory } = ha
  if (postgres.role !== 'primary') return work({})
  try {
    return await work({
      beforeSignal: async (signal) => {
        await Promise.all([
          letClientsWait(ha, because, memory.settings.routingHoldLimitMs, signal),
          coordinator.hold(memory.settings.ttlMs, signal),
        ])
      },
    })
  } finally {
    routers.release()
  }
}

/**
 * Holds the clients before a leader's agent exits, while its REST server still answers. No cycle renews the lease any more, so the checkpoint may
 * take a quarter of the lease that is left, and the hold a third of what then remains.
 */
export async function letClientsWaitForShutdown(
  ha: HoldScope & LockWatcher & Pick<Ha, 'sql'>,
  signal: AbortSignal,
): Promise<void> {
  const { memory, postgres, sql, routers, coordinator, clock } = ha
  // Without a successor the clients of a pooler would wait for nothing. A Citus worker without a successor is often back within ttl, and until
  // then the coordinator could only fail its queries.
  const asksRouters = routers.present.length > 0 && isAnotherServerRunning(memory.store.view ?? EMPTY_VIEW, ha.name)
  if (!asksRouters && !coordinator.isWorker) return
  if (memory.settings.paused || !isLeader(ha) || postgres.role !== 'primary') return
  if (!mayHaveSuccessor(ha)) return
  const leaseLeftMs = (): number => elapsedMs(clock.now(), memory.lease.until)
  await runUntilLockIsLost(ha, signal, async (untilLockLost) => {
    // A checkpoint now shortens the shutdown checkpoint, during which clients wait.
    await withBudget(ha.clock, leaseLeftMs() / 4, untilLockLost, (budget) =>
      repeatCheckpoint(clock, () => sql.checkpoint(budget.signal)),
    )
    if (untilLockLost.aborted) return
    const limitMs = leaseLeftMs() / 3
    await Promise.all([
      asksRouters &&
        letClientsWait(ha, 'shutdown', Math.min(memory.settings.routingHoldLimitMs, limitMs), untilLockLost),
      coordinator.hold(limitMs, untilLockLost),
    ])
  })
}

/** How often the DCS is read even without an event. */
const DCS_POLL_MS = 1000

/**
 * Runs `work` while the agent exits. The server still takes writes, and no cycle watches the lock any more. If the DCS ends the lock early,
 * the work is aborted, so that the server can be stopped before another member is promoted.
 */
async function runUntilLockIsLost(
  ha: LockWatcher,
  parent: AbortSignal,
  work: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const ending = new AbortController()
  const end = (): void => ending.abort()
  parent.addEventListener('abort', end, { once: true })
  const watching = endWhenLockIsLost(ha, ending)
  try {
    await work(ending.signal)
  } finally {
    parent.removeEventListener('abort', end)
    end()
    await watching
  }
}

async function endWhenLockIsLost(ha: LockWatcher, ending: AbortController): Promise<void> {
  const { dcs, log, name } = ha
  const { signal } = ending
  while (!signal.aborted) {
    const read = await withDcsBudget({ ...ha, signal }, (budget) => dcs.load(budget))
    if (signal.aborted) return
    if (read.kind === 'done' && lockOwner(read.value) !== name) {
      log.warning('The lock was lost while clients were asked to wait: PostgreSQL is stopped at once')
      return ending.abort()
    }
    await awaitDcsEvent(ha, DCS_POLL_MS, signal, ['leader'])
  }
}

/**
 * Whether the lock is this member's or free, and belongs to this member's database. If not, another member leads already or no member can, so holding
 * the clients gains nothing.
 */
function mayHaveSuccessor({ memory, name: self }: Pick<Ha, 'name' | 'memory'>): boolean {
  const { view } = memory.store
  if (!view || (lockOwner(view) ?? self) !== self) return false
  // If the `initialize` key has the system identifier of another database, every agent exits, so no member can take over.
  const { systemIdentifier } = memory.bootstrap
  return (
    !isSystemIdentifier(view.initialize) ||
    !isSystemIdentifier(systemIdentifier) ||
    view.initialize === systemIdentifier
  )
}

/** Asks the routers to hold their clients. The caller must release them afterwards. */
export async function letClientsWait(
  ha: Pick<Ha, 'journal' | 'log' | 'routers'>,
  because: HandoverReason,
  limitMs: number,
  signal: AbortSignal,
): Promise<HoldReport> {
  const { routers, log } = ha
  const report = await routers.hold(because, Math.max(0, limitMs), signal)
  if (report.routers === 0) return report
  const { held, open, tookMs, unheld } = report
  log.info(
    `Clients wait at ${held} of ${report.routers} poolers after ${Math.round(tookMs)} ms, ${open} transactions have not ended`,
  )
  if (unheld.length > 0)
    log.warning(`Clients do not wait at ${unheld.join(', ')}: no answer in time, or it cannot do it`)
  journalAction(ha, 'let clients wait', { because, routers: report.routers, held, open, tookMs: Math.round(tookMs) })
  return report
}
