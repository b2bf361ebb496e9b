/**
 * A logical slot survives a switchover only if the successor has a usable copy of it. Otherwise its consumer misses changes. So the old primary
 * waits a short time for such a copy, names a candidate that has one, or refuses the switchover.
 */
import type { FailoverRequest } from '../../cluster/keys/failover-request.ts'
import { requiredSlots } from '../../cluster/keys/logical-slots.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { judgeSlots } from '../leadership/rules/slot-rules.ts'
import { currentSlotRecords } from '../status.ts'
import { freshCycle, type StoreReader } from '../view-loading.ts'
import { type Cycle, withDcsBudget } from '../world.ts'

/**
 * How long a switchover waits for a candidate to verify its copy of a logical slot. That takes one standby feedback message, which is sent
 * every 10 s by default.
 */
const VERIFYING_LIMIT_MS = 15_000
/** How long a switchover waits for a missing slot, because a slot that was copied a moment ago is not in the member key yet. */
const MISSING_LIMIT_MS = 3000
const POLL_MS = 250

/** `reassigned`: the request names a candidate now, and the next cycle takes it up again. */
export type SlotHandover =
  | { readonly kind: 'ready' | 'reassigned' }
  | { readonly kind: 'refused'; readonly because: string }

/** Makes sure that a switchover ends on a member that has the logical slots. The primary still serves its clients meanwhile. */
export async function handOverSlots(
  c: StoreReader & Pick<Cycle, 'name' | 'view' | 'settings' | 'signal' | 'clock' | 'slots' | 'dcs' | 'log'>,
  request: FailoverRequest,
  seen: Observation | null,
): Promise<SlotHandover> {
  const { clock, log, name, settings, signal } = c
  if (request.allowSlotLoss || settings.standbyCluster) return { kind: 'ready' }
  const required = requiredSlots(seen ? currentSlotRecords(c, seen) : c.view.status.logicalSlots)
  const since = clock.now()
  let { view } = c
  for (let round = 0; ; round++) {
    const verdict = judgeSlots({ view: { ...view, failover: request }, settings }, name, required)
    if (verdict.kind === 'ready') return verdict
    // `choose`: the verdict has picked a member that has the slots. Otherwise a slot is missing, or its copy is still being verified.
    if (verdict.kind === 'choose') return reassign(c, request, verdict.candidate)
    const limitMs = verdict.isVerifying ? VERIFYING_LIMIT_MS : MISSING_LIMIT_MS
    if (signal.aborted || elapsedMs(since, clock.now()) >= limitMs)
      return { kind: 'refused', because: `${verdict.because}; try again later, or use --allow-slot-loss` }
    if (round === 0) log.info(`switchover: waiting at most ${limitMs / 1000} s: ${verdict.because}`)
    await clock.sleep(POLL_MS, signal)
    view = (await freshCycle(c, signal))?.view ?? view
  }
}

async function reassign(
  c: Pick<Cycle, 'memory' | 'clock' | 'signal' | 'dcs' | 'log'>,
  request: FailoverRequest,
  candidate: string,
): Promise<SlotHandover> {
  c.log.info(`switchover: choosing ${candidate}, which has the logical slots`)
  const named = { ...request, candidate, scheduledAt: null }
  const outcome = await withDcsBudget(c, (budget) => c.dcs.writeFailover(named, request.version, budget))
  return outcome.kind === 'done'
    ? { kind: 'reassigned' }
    : { kind: 'refused', because: `the candidate ${candidate} could not be written to the DCS: ${outcome.reason}` }
}
