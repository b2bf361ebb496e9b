// Reads the journal's files, in which each line is the JSON record of one HA cycle, or of several that were alike.

import { isObject, type Json, parseJson } from '../cluster/text/json.ts'
import type { CycleRecord, TimedEntry } from './journal.ts'

/** Consecutive cycles that are alike share one record. The agent writes that record again at this interval, because a crash would lose it. */
export const REWRITE_MS = 60_000

const KINDS: readonly TimedEntry['kind'][] = ['saw', 'asked', 'considered', 'decided', 'did']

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
  if (!isObject(value)) return null
  const { number, at, until, times, rule, text, tookMs, entries } = value
  if (typeof number !== 'number' || typeof at !== 'number' || typeof rule !== 'string') return null
  return {
    number,
    at,
    until: typeof until === 'number' ? until : at,
    times: typeof times === 'number' ? times : 1,
    rule,
    text: typeof text === 'string' ? text : '',
    tookMs: typeof tookMs === 'number' ? tookMs : 0,
    entries: Array.isArray(entries) ? (entries as readonly Json[]).flatMap(parseEntry) : [],
  }
}

function parseEntry(value: Json): TimedEntry[] {
  if (!isObject(value)) return []
  const { at, what, detail } = value
  const kind = KINDS.find((known) => known === value['kind'])
  if (!kind || typeof at !== 'number' || typeof what !== 'string') return []
  return [{ at, kind, what, ...(detail === undefined ? {} : { detail }) }]
}
