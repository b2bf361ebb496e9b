import { longAction } from '../../cluster/reports/long-action.ts'
import { later } from '../../cluster/time.ts'
import { aborted } from '../../ports/clock.ts'
import type { Cycle } from '../world.ts'

const CHECK_MS = 1000

/**
 * Runs a step of the loop that touches files in the data directory. If the disk hangs meanwhile, the step becomes the long action:
 * the following cycles renew the lock and apply the stall rule, and begin nothing else until the step has ended.
 * @param step its signal aborts when that action is cancelled, so that the step changes nothing in the DCS once the disk is back
 * @returns `null`: the step waits for the disk
 */
export async function unlessDiskHangs<T>(
  { clock, probes, actions, signal }: Pick<Cycle, 'clock' | 'probes' | 'actions' | 'signal'>,
  step: (signal: AbortSignal) => Promise<T>,
): Promise<{ readonly value: T } | null> {
  const stop = new AbortController()
  const abort = (): void => stop.abort(signal.reason)
  if (signal.aborted) abort()
  signal.addEventListener('abort', abort, { once: true })
  const ended = step(stop.signal)
    .then((value) => ({ value }))
    .finally(() => signal.removeEventListener('abort', abort))
  for (let readings = probes.read(); readings !== null && !signal.aborted; readings = probes.read()) {
    const check = clock.deadline(later(readings.at, CHECK_MS))
    const outcome = await Promise.race([ended, aborted(check.signal)]).finally(check.done)
    if (outcome !== null) return outcome
    if (probes.isDiskTestPending() && actions.running === null) {
      actions.begin(longAction('wait-for-disk'), async (cancel) => {
        await Promise.race([ended, aborted(cancel).then(abort)])
        // A step that gave up while the disk still hangs counts as failed, so that the next attempt backs off.
        return cancel.aborted || !probes.isDiskTestPending()
      })
      return null
    }
    probes.testDisk()
  }
  return ended
}
