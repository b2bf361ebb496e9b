import { readdir, readFile } from 'node:fs/promises'
import { systemClock } from '../system/clock.ts'
import { whileMeasuring } from './measuring.ts'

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
