import { readdir, readFile } from 'node:fs/promises'
import { elapsedMs } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'
import { systemClock } from '../system/clock.ts'

const PAUSE_MIN_MS = 1000
/** The pause after a measurement is this many times its duration. A measurement may walk a million files, so it gets at most a tenth of the time. */
const PAUSE_FACTOR = 9

/**
 * Measures the progress of work that reports none. A measurement that fails or hangs does not affect the work.
 * @param measure its signal aborts when the work has ended, and it must report nothing after that
 */
export async function whileMeasuring<T>(
  clock: Pick<Clock, 'now' | 'sleep'>,
  measure: (signal: AbortSignal) => Promise<void>,
  work: () => Promise<T>,
): Promise<T> {
  const ended = new AbortController()
  const { signal } = ended
  const repeat = async (): Promise<void> => {
    while (!signal.aborted) {
      const began = clock.now()
      await measure(signal).catch(() => undefined)
      await clock.sleep(Math.max(PAUSE_MIN_MS, PAUSE_FACTOR * elapsedMs(began, clock.now())), signal)
    }
  }
  void repeat()
  try {
    return await work()
  } finally {
    ended.abort()
  }
}

/**
 * Measures the progress of a tool that prints none, by the bytes that it reads.
 * @param run calls its argument with the process ID of the tool
 */
export function whileCountingReads<T>(
  onRead: (bytes: number) => void,
  run: (onStarted: (pid: number) => void) => Promise<T>,
): Promise<T> {
  let pid: number | null = null
  const measure = async (ended: AbortSignal): Promise<void> => {
    const bytes = pid === null ? null : await bytesReadBy(pid)
    if (bytes !== null && !ended.aborted) onRead(bytes)
  }
  return whileMeasuring(systemClock, measure, () =>
    run((started) => {
      pid = started
    }),
  )
}

/** Returns the bytes that a process and its descendants have read so far, by the kernel's count, or `null` if this user cannot read that count. */
async function bytesReadBy(pid: number): Promise<number | null> {
  const read = (path: string): Promise<string> => readFile(`/proc/${pid}/${path}`, 'utf8').catch(() => '')
  const own = /^rchar: (\d+)$/m.exec(await read('io'))?.[1]
  if (own === undefined) return null
  let bytes = Number(own)
  for (const thread of await readdir(`/proc/${pid}/task`).catch(() => []))
    for (const child of (await read(`task/${thread}/children`)).match(/\d+/g) ?? [])
      bytes += (await bytesReadBy(Number(child))) ?? 0
  return bytes
}
