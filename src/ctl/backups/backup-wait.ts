import { parseWorkProgress } from '../../cluster/reports/work-progress.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { inOneLine, textForm } from '../../cluster/text/values.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'
import { ProgressDisplay } from '../term/progress-display.ts'

const POLL_MS = 1000
const SILENCE_LIMIT_MS = 300_000

/**
 * Shows the progress of the backup or test restore that a member has accepted, until it ends. The member enforces the deadline.
 * @param ask returns that member's answer to `GET /backups`, or why there is none
 * @throws {CtlError} unless the work succeeded
 */
export async function awaitBackup(
  session: Session,
  member: string,
  ask: () => Promise<JsonObject | string>,
): Promise<void> {
  const { clock, signal } = session
  const display = new ProgressDisplay(session)
  let heardAt = clock.now()
  try {
    for (; ; await clock.sleep(POLL_MS, signal)) {
      signal.throwIfAborted()
      const report = await ask()
      if (typeof report === 'string') {
        if (elapsedMs(heardAt, clock.now()) > SILENCE_LIMIT_MS)
          throw new CtlError(`${member} has not answered for ${SILENCE_LIMIT_MS / 1000} s: ${report}`)
        display.show([`${member}: no answer`])
        continue
      }
      heardAt = clock.now()
      const { requested, running } = report
      if (!isObject(requested))
        throw new CtlError(
          `${member} cannot report the result: its agent was restarted, or is too old for --wait. See matriarchctl backups`,
        )
      if (requested['state'] === 'done') return
      if (requested['state'] === 'failed')
        throw new CtlError(`Failed on ${member}: ${inOneLine(textForm(requested['reason'] ?? ''), 500)}`)
      const progress = isObject(running) ? parseWorkProgress(running['progress']) : null
      if (progress) display.showProgress(progress)
      else display.show([`${member}: waiting for the repository`])
    }
  } finally {
    display.clear()
  }
}
