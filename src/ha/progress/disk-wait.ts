/**
 * A file operation on a disk that hangs cannot be cancelled. If the loop waited for it, no further cycle would renew the lock or detect the stall.
 * So the loop leaves such a step behind, in the slot for long actions (long-action.ts). The following cycles renew the lock and apply the stall
 * rule, and begin nothing else until the step has ended.
 */
import { longAction } from '../../cluster/reports/long-action.ts'
import { later } from '../../cluster/time.ts'
import { aborted } from '../../ports/clock.ts'
import type { Cycle } from '../world.ts'

/** A step that takes this long starts a test of the disk. If that test is still pending after the same time again, the disk counts as hung. */
const CHECK_MS = 1000

/**
 * Runs a step of the loop that touches files in the data directory, and waits for it unless the disk hangs.
 * @param step the work. If it was left behind as a long action, its signal aborts when that action is cancelled, so that the step changes nothing in
 * the DCS once the disk is back
 * @returns `null`: the step still waits for the disk, and its result will be dropped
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
  // Without a postmaster there are no readings, and the loop waits for the step however long that takes.
  for (let readings = probes.read(); readings !== null && !signal.aborted; readings = probes.read()) {
    const check = clock.deadline(later(readings.at, CHECK_MS))
    const outcome = await Promise.race([ended, aborted(check.signal)]).finally(check.done)
    if (outcome !== null) return outcome
    if (probes.isDiskTestPending() && actions.running === null) {
      awaitBesideCycle({ probes, actions }, ended, abort)
      return null
    }
    probes.testDisk()
  }
  return ended
}

/** Occupies the slot for long actions until the step has ended, or until that action is cancelled, which aborts the step. */
function awaitBesideCycle(
  { probes, actions }: Pick<Cycle, 'probes' | 'actions'>,
  ended: Promise<unknown>,
  abortStep: () => void,
): void {
  actions.begin(longAction('wait-for-disk'), async (cancel) => {
    await Promise.race([ended, aborted(cancel).then(abortStep)])
    // A step that gave up while the disk still hangs counts as failed, so that the next attempt backs off.
    return cancel.aborted || !probes.isDiskTestPending()
  })
}
