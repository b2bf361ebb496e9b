// Reads the journal's files, in which each line is the JSON record of one HA cycle, or of several that were alike.

import { type Json, parseJson } from '../cluster/text/json.ts'
import * as s from '../cluster/text/schema.ts'
import { CycleRecord } from './journal.ts'

/** Consecutive cycles that are alike share one record. The agent writes that record again at this interval, because a crash would lose it. */
export const REWRITE_MS = 60_000

/** Reads one record from each line, and skips a line that a crash has truncated. Of several records with one number, the last counts. */
export function parseRecords(text: string): CycleRecord[] {
  const records = new Map<number, CycleRecord>()
  for (const line of text.split('\n')) {
    const record = line === '' ? null : parseRecord(parseJson(line))
    if (record) records.set(record.number, record)
  }
  return [...records.values()]
}

export function parseRecord(value: Json | undefined): CycleRecord | null {
  const record = s.read(CycleRecord, value)
  return record && Number.isNaN(record.until) ? { ...record, until: record.at } : record
}

/** The answer of `GET /journal`. */
export const JournalPage = s.lazy(() =>
  s.object({
    name: s.or(s.text, ''),
    scope: s.or(s.text, ''),
    now: s.or(s.number, 0),
    /** Earlier records did not fit into this answer. */
    earlier: s.flag,
    /** The REST address of each member. */
    members: s.orAbsent(s.goodValues(s.text)),
    records: s.goodItems(s.parsed(CycleRecord, parseRecord)),
  }),
)
