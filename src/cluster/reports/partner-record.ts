/*
 * A primary's agent that has outlasted an outage of the DCS shows that its site was not lost. It offers the other members this record in
 * `GET /patroni`, so that trouble which the partner site had before the outage does not keep their site closed.
 */
import * as v from 'valibot'
import { PARTNER_STATES, type PartnerState } from '../site-promotion.ts'
import type { Json, JsonObject } from '../text/json.ts'
import * as s from '../text/schema.ts'
import { Timeline } from '../wal/timeline.ts'

export interface PartnerRecord {
  /** The site's timeline at that time. The record does not count once a later primary has run. */
  readonly timeline: Timeline
  readonly was: PartnerState
}

/** 5.6 sends no `was`, but a list of signs for each state. */
export const PartnerRecord = s.lazy(() => {
  const signs = s.orNull(v.tuple([s.text]))
  return s.object({
    timeline: Timeline,
    was: s.orNull(v.picklist(PARTNER_STATES)),
    promotions: signs,
    forks: signs,
    errors: signs,
  })
})

export function printPartnerRecord({ timeline, was }: PartnerRecord): JsonObject {
  return { timeline, was }
}

/** @returns `null` if the record is damaged */
export function parsePartnerRecord(value: Json | undefined): PartnerRecord | null {
  const record = s.read(PartnerRecord, value)
  if (!record) return null
  const was =
    record.was ?? (record.promotions && 'primary') ?? (record.forks && 'forked') ?? (record.errors && 'failing')
  return was && { timeline: record.timeline, was }
}
