/*
 * A primary's agent that has outlasted an outage of the DCS shows that its site was not lost. It offers the other members this record in
 * `GET /patroni`, so that trouble which the partner site had before the outage does not keep their site closed.
 */
import { PARTNER_STATES, type PartnerState } from '../site-promotion.ts'
import { isObject, type Json, type JsonObject } from '../text/json.ts'
import { parseTimeline, type Timeline } from '../wal/timeline.ts'

export interface PartnerRecord {
  /** The site's timeline at that time. The record does not count once a later primary has run. */
  readonly timeline: Timeline
  readonly was: PartnerState
}

/** 5.6 sends a list of signs for each state. */
const LISTS = [
  ['promotions', 'primary'],
  ['forks', 'forked'],
  ['errors', 'failing'],
] as const

export function printPartnerRecord({ timeline, was }: PartnerRecord): JsonObject {
  return { timeline, was }
}

/** @returns `null` if the record is damaged */
export function parsePartnerRecord(value: Json | undefined): PartnerRecord | null {
  if (!isObject(value)) return null
  const timeline = parseTimeline(value['timeline'])
  const hasSign = (signs: Json | undefined): boolean => Array.isArray(signs) && typeof signs[0] === 'string'
  const was = PARTNER_STATES.find((known) => known === value['was']) ?? LISTS.find(([key]) => hasSign(value[key]))?.[1]
  return timeline && was ? { timeline, was } : null
}
