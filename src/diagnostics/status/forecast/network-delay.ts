/**
 * `matriarchctl status` forecasts how long writes would stop if the leader were lost. This file estimates the network's share: the round trips of the
 * election and, in the synchronous modes, the time until enough standbys have the winner's WAL and can confirm its commits. `npm run bench --
 * distance` compares the estimate with real failovers.
 */
import { syncMode } from '../../../cluster/settings/settings.ts'
import { bytesText } from '../../../cluster/text/quantities.ts'
import { own } from '../../../cluster/text/schema.ts'
import { type AnsweringMember, answeringMembers, type ClusterFacts } from '../facts.ts'
import { followsLate } from './slow-failover.ts'

/**
 * The agents' round trips in sequence from the end of the lease until the other standby follows the winner, with the built-in Raft: one each
 * for the voters' consent, the revocation of the leader key, a read of the DCS and the comparison of WAL positions, two for that standby's
 * refused write of the lock, and one more read. The winner is promoted while that standby logs in.
 */
const ELECTION_ROUND_TRIPS = 7
/** The round trips until a standby can confirm a commit, apart from the WAL: its login, the start of the stream and the timeline switch. */
const STANDBY_ROUND_TRIPS = 15
const MB = 1024 * 1024
/** PostgreSQL's default. A standby that turns to a new primary fetches its last WAL segment again from the start. */
const SEGMENT_BYTES = 16 * MB
/** What a new TCP connection carries in one round trip. That doubles from the first amount to the largest, with Linux's default buffers. */
const WINDOW_BYTES = { first: 14_600, largest: 2 * MB }
/** Between members that are this far apart, the link may be slow enough for a part of a segment to matter. */
const WAN = { roundTripMs: 10, bytes: 4 * MB }

export interface NetworkDelay {
  /** Rounded to tenths of a second. */
  readonly ms: number
  /** A phrase that is printed after the estimate, or empty. The bandwidth between standbys is not known, so it names the amount of WAL to be sent. */
  readonly caveat: string
}

/** The estimate is for the slowest of the possible winners. */
export function networkDelay(facts: ClusterFacts, leader: string, winners: readonly string[]): NetworkDelay {
  const survivors = answeringMembers(facts).filter(({ name }) => name !== leader)
  const delays = survivors
    .filter(({ name }) => winners.includes(name))
    .map((winner) => {
      const others = survivors.filter((one) => one !== winner)
      const names = syncMode(facts.settings) === 'off' ? [] : facts.standbysOf(winner.name, leader)
      const standbys = others.filter((one) => names.includes(one.name) && !followsLate(one))
      const catchUps = standbys.map((one) => catchUpDelay(one, winner)).sort((a, b) => a.ms - b.ms || a.bytes - b.bytes)
      const lastNeeded = catchUps.slice(0, Math.max(1, facts.settings.synchronousNodeCount)).at(-1)
      // The election needs the nearest majority. With no other member left, the witness or the DCS is taken to be as far away as the leader.
      const nearestFirst = others.map((one) => roundTripMs(winner, one)).sort((a, b) => a - b)
      const majorityMs =
        nearestFirst.slice(0, facts.members.length >> 1).at(-1) ?? own(winner.report.roundTripsMs, leader) ?? 0
      const ms = ELECTION_ROUND_TRIPS * majorityMs + (lastNeeded?.ms ?? 0)
      return { ms: Math.round(ms / 100) * 100, caveat: lastNeeded?.caveat ?? '' }
    })
  return delays.sort((a, b) => b.ms - a.ms)[0] ?? { ms: 0, caveat: '' }
}

/** Patroni measures nothing, so the figure of either side will do. */
function roundTripMs(a: AnsweringMember, b: AnsweringMember): number {
  return own(a.report.roundTripsMs, b.name) ?? own(b.report.roundTripsMs, a.name) ?? 0
}

/** The time until a standby can confirm a commit of the winner, and the WAL that it must fetch first. */
function catchUpDelay(standby: AnsweringMember, winner: AnsweringMember): NetworkDelay & { readonly bytes: number } {
  const end = winner.report.lsn ?? 0
  const from = Math.min(end, standby.report.lsn ?? end)
  const bytes = end - from + (from % SEGMENT_BYTES)
  const { first, largest } = WINDOW_BYTES
  // TCP's slow start: the window doubles in each round trip up to `largest`, and the rest of the WAL passes at that rate.
  const trips = Math.log2(1 + Math.min(bytes, largest) / first) + Math.max(0, bytes / largest - 1)
  const tripMs = roundTripMs(winner, standby)
  const mayMatter = end - from >= SEGMENT_BYTES || (tripMs >= WAN.roundTripMs && bytes >= WAN.bytes)
  const caveat = mayMatter
    ? `, or later if the network is slow to carry ${bytesText(bytes)} of WAL to ${standby.name}`
    : ''
  return { ms: (STANDBY_ROUND_TRIPS + trips) * tripMs, caveat, bytes }
}
