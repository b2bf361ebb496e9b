import { elapsedMs } from '../../cluster/time.ts'
import { flag, float } from '../cli/command.ts'
import { shownError } from '../errors.ts'
import type { Session } from '../session.ts'

export const WATCH_OPTIONS = {
  everyTwoSeconds: flag('-W', 'Repeat every 2 seconds until interrupted'),
  every: float('-w, --watch', 'Repeat at this interval, in seconds, until interrupted'),
} as const

/**
 * Prints the result of `render` once, or repeatedly until Ctrl-C (spec ctl.md 4.9). An error in a later round is shown
 * and does not end the command, because a user who watches a cluster in trouble wants to see it recover.
 */
export async function watched(
  session: Session,
  given: { readonly everyTwoSeconds: boolean; readonly every: number | null },
  render: () => Promise<string>,
  { clears }: { readonly clears: boolean },
): Promise<void> {
  const { terminal, clock, signal } = session
  const intervalMs = (given.every ?? (given.everyTwoSeconds ? 2 : 0)) * 1000
  const clear = (): void => {
    if (clears && terminal.isInteractive) terminal.clear('screen')
  }
  if (!(intervalMs > 0)) return terminal.write(await render())
  let shown = false
  while (!signal.aborted) {
    const began = clock.now()
    try {
      const picture = await render()
      clear()
      terminal.write(picture)
      shown = true
    } catch (error) {
      if (!shown || signal.aborted) throw error
      clear()
      terminal.writeError(`Error: ${shownError(error)}\n`)
    }
    await clock.sleep(intervalMs - elapsedMs(began, clock.now()), signal)
  }
}
