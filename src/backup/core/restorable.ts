import { epochMs, parseTimestamp, printTimestamp, printUtcSeconds, utcTimestamp } from '../../cluster/text/timestamp.ts'
import { type Backup, backupBefore, type Repository } from './repository.ts'

/**
 * Reads the moment that a person wants back. Clients, servers and people have zones of their own, and an hour too much or too little
 * is found out too late: a time without one is refused.
 * @returns milliseconds since 1970, or what is wrong with it
 */
export function parseMoment(text: string, nowMs: number): number | string {
  const at = /\d:\d\d/.test(text) ? parseTimestamp(text) : null
  const shown = `'${text.slice(0, 60)}'`
  if (!at) return `${shown} is no moment: write it like '${example(nowMs)}'`
  const ms = epochMs(at)
  if (ms === null) return `${shown} has no time zone: if you mean UTC, write it like '${printTimestamp(at, ' ')}+00'`
  return ms > nowMs ? `${shown} has not come yet: it is ${printUtcSeconds(nowMs)}` : ms
}

function example(nowMs: number): string {
  return `${printTimestamp(utcTimestamp(nowMs - 3_600_000), ' ').slice(0, 19)}+00`
}

/**
 * @param atMs `null`: as new as possible
 * @returns the backup to begin with, or why there is none
 */
export function backupFor({ backups, problem }: Repository, atMs: number | null, stanza: string): Backup | string {
  const [first] = backups
  if (!first)
    return problem === null
      ? `the repository has no backup of ${stanza}`
      : `the repository has no usable stanza ${stanza}: ${problem}`
  const found = backupBefore(backups, atMs ?? Number.POSITIVE_INFINITY)
  return (
    found ??
    `the first moment that can be restored is ${printUtcSeconds(first.stopMs)}, when the oldest backup was finished`
  )
}
