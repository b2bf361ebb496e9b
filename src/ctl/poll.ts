import { pollUntil } from '../ports/clock.ts'
import type { Session } from './session.ts'

/** Like `pollUntil`, but Ctrl-C ends the command. Returns `null` if the limit has passed. */
export async function poll<T>(
  { clock, signal }: Pick<Session, 'clock' | 'signal'>,
  { everyMs, limitMs }: { readonly everyMs: number; readonly limitMs: number },
  probe: () => Promise<T | null | false>,
): Promise<T | null> {
  const result = await pollUntil<T>(clock, { everyMs, limitMs, signal }, probe)
  if (result === null) signal.throwIfAborted()
  return result
}
