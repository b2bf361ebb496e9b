import type { Voter } from '../../cluster/keys/peer-lease.ts'
import { later } from '../../cluster/time.ts'
import { Acknowledgements } from './acknowledgements.ts'
import type { PeerLeaseContext } from './context.ts'
import { type Evidence, TRIAL_MS } from './evidence.ts'
import { peerTiming } from './timing.ts'

type Scope = Pick<PeerLeaseContext, 'clock' | 'signal' | 'send'>

/**
 * Measures the silences without arming. A `release` takes the way of a heartbeat, can be repeated, and leaves the voter
 * unable to revoke. A restarted voter refuses it, so its downtime is no silence.
 * @param isOver ends the trial early
 */
export async function runTrial(
  c: Scope,
  evidence: Evidence,
  { voters, timeoutMs }: { readonly voters: readonly Voter[]; readonly timeoutMs: number },
  isOver: () => boolean,
): Promise<void> {
  const { clock, signal } = c
  const heard = new Acknowledgements(voters, clock.now(), evidence.recorder(timeoutMs))
  const until = later(clock.now(), TRIAL_MS + 1000)
  while (!signal.aborted && !isOver() && clock.now() < until && evidence.obstacle(timeoutMs, clock.now()) !== null) {
    heard.ask(c, timeoutMs, (ticket) => ({ kind: 'release', ticket }))
    await clock.sleep(peerTiming(timeoutMs).intervalMs, signal)
  }
}
