import { connect } from 'node:net'
import { later } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'

const LIMIT_MS = 300

/** Whether nobody takes connections there, or not in time. */
export function refusesConnections(
  { host, port }: { readonly host: string; readonly port: number },
  clock: Clock,
  parent: AbortSignal,
  limitMs = LIMIT_MS,
): Promise<boolean> {
  const { signal, done } = clock.deadline(later(clock.now(), limitMs), parent)
  return new Promise((resolve) => {
    const socket = connect({ host, port })
    const end = (refuses: boolean): void => {
      done()
      socket.destroy()
      resolve(refuses)
    }
    socket.once('connect', () => end(false))
    socket.once('error', () => end(true))
    signal.addEventListener('abort', () => end(!parent.aborted), { once: true })
  })
}
