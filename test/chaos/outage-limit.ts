// How long an outage may go on while a majority can act. Each term is a wait of docs/development/waits.md or a timer of docs/failover-timing.md, and counts
// only where it can occur. "Outages" in docs/development/chaos.md has the table.
import type { Expectation } from './checker.ts'
import type { FaultRecord } from './history.ts'

type Settings = Pick<Expectation, 'mode' | 'isStrict' | 'ttlMs' | 'loopWaitMs' | 'retryTimeoutMs'>

/** The DCS notices the end of a lease, the members elect and promote a leader, and a client gives up its silent session. */
const MARGIN_MS = 5000
/** The shortest default of `primary_stall_timeout`. */
const STALL_MS = 20_000
/** Under these faults the requests of a primary can reach the DCS without an answer, so that its retries renew the lock. */
const ONE_WAY = new Set(['cut-off-receiving', 'cut-from-store-one-way', 'loss'])

/** @param faults those that were going on during the outage */
export function outageLimitMs(
  faults: readonly Pick<FaultRecord, 'kind' | 'restriction'>[],
  settings: Settings,
): number {
  const { mode, isStrict, ttlMs, loopWaitMs, retryTimeoutMs } = settings
  const isStalled = faults.some(({ kind }) => kind === 'freeze-postmaster' || kind === 'held-promotion')
  const lock = isStalled ? Math.max(ttlMs, STALL_MS) + loopWaitMs : ttlMs
  const renewals = faults.some(({ kind }) => ONE_WAY.has(kind)) ? retryTimeoutMs : 0
  const admission = mode === 'async' || isStrict ? 0 : retryTimeoutMs
  // With a standby fewer, commits can depend on one that hangs, and the primary gives that up only after `ttl` and up to `loop_wait`.
  const restrictions = faults.flatMap(({ restriction }) => restriction ?? [])
  const standby = restrictions.length > 0 ? ttlMs + loopWaitMs : 0
  // The winner may have to fetch WAL from a standby that votes and will not lead.
  const mayFetch = restrictions.some(({ cannot }) => cannot.includes('lead') && !cannot.includes('confirm'))
  return Math.max(renewals + lock + admission + (mayFetch ? retryTimeoutMs : 0), standby) + MARGIN_MS
}
