import * as v from 'valibot'
import { SeenPartner } from '../site-promotion.ts'
import { parseJson } from '../text/json.ts'
import * as s from '../text/schema.ts'
import { Lsn, parseLsn, ZERO_LSN } from '../wal/lsn.ts'
import { Timeline } from '../wal/timeline.ts'
import { SEGMENT_NAME } from '../wal/wal-segment.ts'
import { printSlotRecords, SlotRecords } from './logical-slots.ts'
import type { StoredValue, Version } from './stored.ts'

/** What the leader publishes about its WAL: the `status` key (spec dcs.md 2.7). */
export type Status = s.Output<typeof Status>
export const Status = s.lazy(() => {
  const records = s.printedBy(printSlotRecords, v.pipe(alsoAsText(SlotRecords), v.minEntries(1)))
  return s.snakeCase({
    /** The leader's WAL position when it last wrote the key. */
    lastLsn: s.named('optime', s.or(Lsn, ZERO_LSN)),
    /** This equals `lastLsn` if the last primary shut down cleanly at that position, and is absent otherwise. Patroni neither writes nor reads it. */
    shutdownLsn: s.orAbsent(Lsn),
    /** Slot name to position; `null` where none were published. */
    slots: s.sparse(s.orNull(Slots)),
    /** Slots of these names are kept for absent members. The list is sorted. */
    retainSlots: s.sparse(s.or(alsoAsText(s.goodItems(s.text)), [])),
    /** The site of the last leader. */
    currentSite: s.orUndefined(s.nonEmptyText),
    /**
     * The records of the logical slots that have to survive a failover. The field is absent if there are no records. Patroni drops it when it writes
     * the key.
     */
    logicalSlots: s.orAbsent(records),
    /** The last records of permanent logical slots that are gone with their entries (`removed-slots.ts`). */
    removedSlots: s.orAbsent(records),
    /**
     * The highest timeline that any leader has begun or was about to begin. A leader writes it before each promotion, so that no two
     * promotions take the same number. Patroni neither writes nor reads it.
     */
    timeline: s.orAbsent(Timeline),
    /**
     * The last timeline that a standby leader of this site has streamed from the other site. It stays after a promotion, and shows that the site left
     * this timeline by that promotion and not by a failover. Only a cluster with `partner_site` has it, and Patroni drops it.
     */
    followedTimeline: s.orUndefined(Timeline),
    /** How the partner site looked to the leader. Only a cluster with `partner_site` has it, and Patroni and 5.6 drop it. */
    partner: v.exactOptional(s.or(SeenPartner, { was: 'sound' })),
    /** A stalled primary last gave up the lock at this time, in seconds since 1970. Each new leader keeps the value, but Patroni drops it. */
    stallFailoverAt: s.orUndefined(s.number),
    /** This is like `stallFailoverAt`, for a crashed primary that gave up the lock instead of running crash recovery. */
    crashFailoverAt: s.orUndefined(s.number),
    /** A leader writes this before each promotion. Patroni neither writes nor reads it. */
    leader: s.named('last_leader', s.orAbsent(LastLeader)),
  })
})

/** This record lets the members reach the last leader after its member key has expired with its session. Its keys are those of a member key. */
export type LastLeader = s.Output<typeof LastLeader>
export const LastLeader = s.lazy(() =>
  s.snakeCase({
    name: s.nonEmptyText,
    connUrl: s.text,
    apiUrl: s.text,
    agentVersion: s.named('version', s.text),
    /** The leader relies on the lock for this long after a renewal. */
    leaseMs: s.number,
    /** The cluster was paused, so no lease guard stops the leader's server. */
    paused: s.named('pause', s.sparse(s.flag)),
    /** `fast_failover` was on, so the lease guard may have suspended the leader's server. */
    hasPeerLease: s.named('peer_lease', s.optionalFlag),
    /** At its clean shutdown the leader has recorded every permanent logical slot that it had. Releases up to 5.5 do not write this. */
    hasRecordedSlots: s.named('slots_recorded', s.mark),
    /**
     * This number changes with each renewal of the leader lock, and so shows that the leader is alive. That costs a write per cycle, so it is written
     * only to a DCS that may end a session before its `ttl` has passed.
     */
    renewal: s.orAbsent(s.number),
    /** The oldest WAL segment that the leader has not archived. It is absent if the leader does not archive. */
    unarchived: s.orAbsent(v.pipe(s.text, v.regex(SEGMENT_NAME))),
  }),
)

export interface StoredStatus extends Status {
  /** `null` if the key does not exist. A key with a malformed value still has its version. */
  readonly version: Version | null
}

export const NO_STATUS: StoredStatus = { version: null, lastLsn: ZERO_LSN, slots: null, retainSlots: [] }

/** @param legacy text of the key `optime/leader`, consulted only where `status` is missing */
export function parseStatus(stored: StoredValue | undefined, legacy: string | undefined): StoredStatus {
  if (!stored) return legacy === undefined ? NO_STATUS : { ...NO_STATUS, lastLsn: parseLsn(legacy) ?? ZERO_LSN }
  const { version } = stored
  const parsed = parseJson(stored.text)
  // A bare number is the leader's WAL position alone.
  if (typeof parsed === 'number') return { ...NO_STATUS, version, lastLsn: parseLsn(parsed) ?? ZERO_LSN }
  const { shutdownLsn, ...status } = s.readFields(Status, parsed)
  // `shutdown_lsn` counts only if it equals `lastLsn`. On Kubernetes, a leader that does not know this annotation leaves a stale one in place.
  return { version, ...status, ...(shutdownLsn === status.lastLsn && { shutdownLsn }) }
}

export function withSlotRecords(logicalSlots: SlotRecords = {}): Pick<Status, 'logicalSlots'> {
  return Object.keys(logicalSlots).length > 0 ? { logicalSlots } : {}
}

export function withRemovedSlots(removedSlots: SlotRecords = {}): Pick<Status, 'removedSlots'> {
  return Object.keys(removedSlots).length > 0 ? { removedSlots } : {}
}

/** Kubernetes stores maps and lists as JSON text inside strings. */
function alsoAsText<S extends s.Schema>(schema: S): s.Schema<s.Output<S>> {
  return s.parsed(s.json, (value) => s.read(schema, typeof value === 'string' ? parseJson(value) : value))
}

const Slots = s.lazy(() => alsoAsText(s.goodValues(Lsn)))
export const parseSlots = s.reader(Slots)

export const printLastLeader = s.printer(LastLeader)
export const printStatus = s.printer(Status)
