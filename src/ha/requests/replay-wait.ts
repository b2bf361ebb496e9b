/**
 * A promotion first replays all WAL that was received, and in a switchover clients would wait for that. So the old primary goes on serving them
 * while the candidates catch up.
 */
import { elapsedMs, later } from '../../cluster/time.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { successorCandidates } from '../leadership/facts/known-members.ts'
import { handoverQuestion } from '../leadership/succession/successors.ts'
import type { Cycle } from '../world.ts'

/** A standby replays this much WAL within milliseconds. */
const SMALL_LAG_BYTES = 1024 * 1024
const POLL_MS = 100
/**
 * The wait ends when the lag has not shrunk for this long. A replay that is paused, delayed or slower than the primary does not catch up by
 * waiting.
 */
const NO_PROGRESS_MS = 1000

/**
 * Waits while the candidates' replay lag shrinks, for at most `retry_timeout`. Only time is at stake: the switchover follows in any case.
 * @param first the primary's last observation, whose WAL senders show the lag at the start
 */
export async function awaitReplay(
  c: Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'signal' | 'log' | 'sql'>,
  first: Observation,
): Promise<void> {
  const { clock, signal } = c
  const candidates = successorCandidates(handoverQuestion(c)).map(({ name }) => name)
  let lowestLag = replayLag(first, candidates)
  if (lowestLag <= SMALL_LAG_BYTES) return
  c.log.info(`switchover: waiting for the candidate to replay ${lowestLag} bytes of WAL`)
  const deadline = later(clock.now(), c.settings.retryTimeoutMs)
  let lagShrankAt = clock.now()
  while (
    lowestLag > SMALL_LAG_BYTES &&
    clock.now() < deadline &&
    elapsedMs(lagShrankAt, clock.now()) < NO_PROGRESS_MS
  ) {
    await clock.sleep(POLL_MS, signal)
    if (signal.aborted) return
    const seen = await c.sql.observeNow(signal)
    if (seen.kind !== 'observed') return
    const lag = replayLag(seen.observation, candidates)
    if (lag < lowestLag) [lowestLag, lagShrankAt] = [lag, clock.now()]
  }
}

/** The greatest lag counts, because any of the candidates may win the race. */
function replayLag({ walSenders, primaryLsn }: Observation, candidates: readonly string[]): number {
  const lags = walSenders
    .filter(({ applicationName }) => candidates.includes(applicationName))
    .map(({ replayLsn }) => primaryLsn - (replayLsn ?? primaryLsn))
  return Math.max(0, ...lags)
}
