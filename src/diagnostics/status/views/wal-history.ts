import type { Member } from '../../../cluster/keys/member.ts'
import type { Json } from '../../../cluster/text/json.ts'
import * as s from '../../../cluster/text/schema.ts'
import { elapsedMs, type Instant } from '../../../cluster/time.ts'
import { type MemberLag, WalSample } from '../../../ports/insight.ts'
import type { Observation } from '../../../ports/postgres-sql.ts'

/** Each HA cycle adds one sample, so these cover over an hour at the default `loop_wait`. */
const RECENT_MAX = 400
/** Older samples are merged into one for each period of this length, and kept for a day. */
const MERGED_MS = 180_000
const MERGED_MAX = 480
/** Samples are at least this far apart, because cycles follow each other at once during a failover. */
const MIN_INTERVAL_MS = 1000
/** A sample keeps only this many members, those with the most lag. */
const MEMBERS_MAX = 12

interface Context {
  readonly name: string
  readonly members: readonly Member[]
  readonly loopWaitMs: number
  /** The time of the observation, in milliseconds since 1970. */
  readonly wallMs: number
}

/**
 * The history of the WAL rate and the replication lag for the dashboard's plots, as one member measured them. It uses what the HA cycle has queried
 * anyway. It is kept only in memory, so a restart of the agent erases it.
 */
export class WalHistory {
  #last: { readonly at: Instant; readonly lsn: number } | null = null
  readonly #recent: WalSample[] = []
  readonly #merged: WalSample[] = []

  addObservation(seen: Observation, context: Context): void {
    const last = this.#last
    const ms = last ? Math.round(elapsedMs(last.at, seen.at)) : 0
    if (last && ms < MIN_INTERVAL_MS) return
    const lsn = seen.inRecovery ? Math.max(seen.receivedLsn, seen.replayedLsn) : seen.primaryLsn
    this.#last = { at: seen.at, lsn }
    // After an outage or a rewind, the difference between two positions is no WAL rate.
    if (!last || ms > 3 * context.loopWaitMs + 5000 || lsn < last.lsn) return
    const at = Math.round(context.wallMs)
    this.#recent.push({ at, ms, walBytes: lsn - last.lsn, isPrimary: !seen.inRecovery, lag: lagIn(seen, lsn, context) })
    const oldest = this.#recent.length > RECENT_MAX ? this.#recent.shift() : undefined
    if (oldest) this.#merge(oldest)
  }

  /** Oldest first. */
  since(wallMs: number): readonly WalSample[] {
    return [...this.#merged, ...this.#recent].filter(({ at }) => at > wallMs)
  }

  /** Merges a sample into the older, coarser samples, which keep the peak of the lag and the sum of the WAL. */
  #merge(sample: WalSample): void {
    const last = this.#merged.at(-1)
    // A sample covers the `ms` before its time `at`. It is merged only if it begins where the last one ends, and the role is the same.
    const isContiguous =
      last?.isPrimary === sample.isPrimary && Math.abs(sample.at - sample.ms - last.at) < MIN_INTERVAL_MS
    if (isContiguous && last.ms < MERGED_MS) {
      const [ms, walBytes] = [last.ms + sample.ms, last.walBytes + sample.walBytes]
      this.#merged[this.#merged.length - 1] = {
        ...sample,
        ms,
        walBytes,
        lag: highestLags([...last.lag, ...sample.lag]),
      }
    } else if (this.#merged.push(sample) > MERGED_MAX) this.#merged.shift()
  }
}

/** The replay lag in bytes of the members that this member can measure. `lsn` is the end of its own WAL. */
function lagIn(seen: Observation, lsn: number, { name: own, members }: Context): readonly MemberLag[] {
  const senders = new Map(
    seen.walSenders.flatMap((one) => (one.replayLsn ? [[one.applicationName, one.replayLsn]] : [])),
  )
  const others = members.flatMap(({ name, data }) => {
    // The WAL position in a member key is used only for a member that does not stream. It is up to a cycle old, so for a streaming member it would
    // show lag that does not exist. The upstream of a streaming member measures its lag instead.
    const byKey =
      seen.inRecovery || data.replicationState === 'streaming' ? null : (data.replayLsn ?? data.xlogLocation)
    const replayed = senders.get(name) ?? byKey
    return name === own || replayed === null ? [] : [{ member: name, bytes: Math.max(0, lsn - replayed) }]
  })
  if (seen.walReceiver?.status !== 'streaming') return highestLags(others)
  // The upstream's samples are lost with its host, so a replica also records its own lag.
  const end = Math.max(lsn, seen.walReceiver.latestEndLsn ?? 0)
  return highestLags([...others, { member: own, bytes: end - seen.replayedLsn }])
}

/** The highest lag of each member. */
function highestLags(lag: readonly MemberLag[]): readonly MemberLag[] {
  const ascending = lag.toSorted((a, b) => a.bytes - b.bytes)
  const highest = new Map(ascending.map((one) => [one.member, one]))
  return [...highest.values()].sort((a, b) => b.bytes - a.bytes).slice(0, MEMBERS_MAX)
}

/** Reads the answer to `GET /dashboard/history`. Patroni answers with its status instead, which has no samples. */
export function readSamples(document: Json | undefined): readonly WalSample[] {
  return s.readFields(s.object({ samples: s.listOf(WalSample) }), document).samples
}
