import type { CycleRecord } from '../../ports/journal.ts'
import { shownText } from '../access/shown.ts'
import type { ReadingHandler } from '../call.ts'
import { jsonText, text } from '../response.ts'

/** An answer has this many records unless the client gives a `limit`. */
const RECORDS = 200
const RECORDS_MAX = 1_000
/** An answer is limited to this length, because serializing it blocks the agent's event loop. This length takes a few milliseconds. */
const LENGTH_MAX = 512 * 1024

/**
 * `GET /journal?since=…&before=…&limit=…` shows what this member did and why. It returns the newest records that fit, oldest first. If `earlier`
 * is true in the answer, the client gets older records by passing the first record's number as `before`. `since` is milliseconds since 1970, or a
 * time with its zone.
 */
export const journal: ReadingHandler = async ({ query }, { control, status, clock, caller }) => {
  const since = query.get('since')
  const sinceMs = since === undefined ? 0 : momentOf(since)
  if (sinceMs === null) return text(400, `since=${since} is no time: milliseconds since 1970 or ISO 8601 is expected`)
  const before = countOf(query.get('before'), Number.POSITIVE_INFINITY)
  const limit = countOf(query.get('limit'), RECORDS)
  if (before === null || limit === null) return text(400, 'before and limit are numbers from 1 on')
  const records = (control.journal?.(sinceMs) ?? []).filter(({ number }) => number < before)
  const page = newest(records, Math.min(limit, RECORDS_MAX))
  const { name, scope } = status
  const members = control.knownMembers?.() ?? {}
  const head = JSON.stringify({ name, scope, now: clock.wallMs(), members, earlier: page.length < records.length })
  const whole = `${head.slice(0, -1)},"records":[${page.join()}]}`
  return jsonText(200, (await caller.mayWrite()) ? whole : shownText(whole))
}

/** Serializes the newest records, oldest first. It returns at least one, however long it is. */
function newest(records: readonly CycleRecord[], limit: number): readonly string[] {
  const page: string[] = []
  let length = 0
  for (const record of records.slice(-limit).toReversed()) {
    const one = JSON.stringify(record)
    length += one.length
    if (page.length > 0 && length > LENGTH_MAX) break
    page.push(one)
  }
  return page.toReversed()
}

/** @returns `null` if the text is no positive whole number */
function countOf(given: string | undefined, otherwise: number): number | null {
  if (given === undefined) return otherwise
  return /^\d{1,15}$/.test(given) && Number(given) > 0 ? Number(given) : null
}

function momentOf(given: string): number | null {
  if (/^\d{1,16}$/.test(given)) return Number(given)
  const ms = Date.parse(given)
  return /^\d{4}-\d\d-\d\d/.test(given) && Number.isFinite(ms) ? ms : null
}
