/**
 * Once a primary has begun to stop, its open transactions are lost, and clients get errors unless a router holds them (pauses their PgBouncer). A
 * user who asks for a gentle stop, or has set `routing.required`, would rather have the stop refused. So the clients are held first, while the stop
 * can still be called off.
 */
import type { HandoverReason } from '../../cluster/reports/routing.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import type { OpenTransaction } from '../../ports/postgres-sql.ts'
import { repeatCheckpoint } from '../../ports/repeat-checkpoint.ts'
import type { HoldReport } from '../../ports/routers.ts'
import type { Ha } from '../world.ts'
import { letClientsWait } from './waiting-clients.ts'

/** `isGentle`: the operator wants no client to notice anything. */
export interface PlannedStop {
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
