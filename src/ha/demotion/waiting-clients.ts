/**
 * Clients get errors while no server takes writes, unless their pooler holds (pauses) them. So a planned stop first asks the routers, which control
 * the poolers, to hold their clients. On a Citus worker, the coordinator is asked to hold its queries too.
 *
 * The server still takes writes during that wait. When the agent exits, no cycle renews or watches the lock any more, so the wait is then bounded by
 * the lease, and ends if the lock is lost.
 */
import { EMPTY_VIEW, isSystemIdentifier, lockOwner } from '../../cluster/keys/view.ts'
import type { HandoverReason } from '../../cluster/reports/routing.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { withBudget } from '../../ports/clock.ts'
import type { StopRequest } from '../../ports/postgres.ts'
import type { OpenTransaction } from '../../ports/postgres-sql.ts'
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

/*
 * Once a primary has begun to stop, its open transactions are lost, and clients get errors unless a router holds them (pauses their PgBouncer). A
 * user who asks for a gentle stop, or has set `routing.required`, would rather have the stop refused. So the clients are held first, while the stop
 * can still be called off.
 */

/** `isGentle`: the operator wants no client to notice anything. */
interface PlannedStop {
  readonly because: HandoverReason
  readonly isGentle: boolean
}

/**
 * A transaction that bypasses the poolers is ignored if it is younger than this: monitoring queries come and go, and the stop does not wait
 * for them.
 */
const SHORT_TRANSACTION_MS = 1000

/** Why the routers that are present do not allow a planned stop of the primary; `null`: they allow it. */
export function missingRouters(
  { routingRequired }: Pick<ClusterSettings, 'routingRequired'>,
  isGentle: boolean,
  present: readonly string[],
): string | null {
  const missing = routingRequired.filter((router) => !present.includes(router))
  if (missing.length > 0) return `routing.required names ${missing.join(', ')}, and no such router is there`
  return isGentle && present.length === 0 ? 'no router is there that could let clients wait' : null
}

/**
 * Has the routers hold their clients before a planned stop that the clients must not notice. After an objection the server still runs, and
 * the clients go on.
 * @returns why the primary must not stop; `null`: the clients wait now, or neither a gentle stop nor `routing.required` asks for that
 */
export async function objectionToStop(
  ha: Pick<Ha, 'memory' | 'clock' | 'journal' | 'log' | 'postgres' | 'routers' | 'sql'>,
  stop: PlannedStop,
  signal: AbortSignal,
): Promise<string | null> {
  const { memory, postgres, sql, routers } = ha
  const { routingHoldLimitMs: limitMs, routingRequired } = memory.settings
  if (postgres.role !== 'primary' || (!stop.isGentle && routingRequired.length === 0)) return null
  const missing = missingRouters(memory.settings, stop.isGentle, routers.present)
  if (missing !== null) return missing
  const openLongerThan = async (minAgeMs: number): Promise<readonly OpenTransaction[]> =>
    stop.isGentle ? ((await sql.openTransactions(signal)) ?? []).filter(({ ageMs }) => ageMs >= minAgeMs) : []
  // A transaction that is already older than the time limit is unlikely to end, so all other clients would be held in vain.
  const long = await openLongerThan(limitMs)
  if (long.length > 0) return openTransactionsText(long)
  // A checkpoint now leaves little to write for the shutdown checkpoint, during which clients wait.
  await repeatCheckpoint(ha.clock, () => sql.checkpoint(signal))
  const report = await letClientsWait(ha, stop.because, limitMs, signal)
  // The poolers are paused now, so a transaction that is still open has either outlasted the hold or bypassed them.
  const objection =
    whyHoldFailed(report, routingRequired, stop.isGentle) ??
    openTransactionsText(await openLongerThan(SHORT_TRANSACTION_MS))
  if (objection !== null) routers.release()
  return objection
}

function whyHoldFailed({ unheld, open }: HoldReport, required: readonly string[], isGentle: boolean): string | null {
  const failed = isGentle ? unheld : unheld.filter((router) => required.includes(router))
  if (failed.length > 0) return `clients do not wait at ${failed.join(', ')}`
  if (!isGentle || open === 0) return null
  return `${open} ${open === 1 ? 'transaction has' : 'transactions have'} not ended at the poolers`
}

function openTransactionsText(transactions: readonly OpenTransaction[]): string | null {
  if (transactions.length === 0) return null
  const each = transactions.map(({ pid, user, application, state, ageMs }) => {
    const program = application === '' ? '' : ` with ${application}`
    return `process ${pid} of ${user}${program} (${state}, ${Math.round(ageMs / 1000)} s)`
  })
  return `these transactions have not ended: ${each.join(', ')}`
}
