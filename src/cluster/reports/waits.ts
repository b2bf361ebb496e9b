/**
 * The waits between the loss of a primary and the first commit on its successor. The rules take their deadlines from this table, `status` its
 * words, and docs/development/waits.md is generated from it.
 *
 * Invariant: a wait has no end only if going on could lose a commit or make two writers.
 */
import type { ClusterSettings } from '../settings/settings.ts'
import type { JsonObject } from '../text/json.ts'
import { elapsedMs, type Instant, later } from '../time.ts'

/** Maps each setting that a limit may name to its field in `ClusterSettings`. */
const SETTINGS = {
  ttl: 'ttlMs',
  loop_wait: 'loopWaitMs',
  retry_timeout: 'retryTimeoutMs',
  primary_race_backoff: 'primaryRaceBackoffMs',
  primary_start_timeout: 'primaryStartTimeoutMs',
  primary_stall_timeout: 'primaryStallTimeoutMs',
} as const

/** A setting, or a number of milliseconds. A limit is the sum of its terms. */
type Term = keyof typeof SETTINGS | number

/**
 * One wait. `admission` is the stage in which the winner of the election stays read-only until its synchronous standbys have its WAL. A bounded wait
 * ends `limit` after the event in `since`, and `afterwards` says what happens then. An endless wait says why it has no limit.
 */
export type WaitRow = { readonly stage: 'election' | 'admission' | 'promotion'; readonly waitsFor: string } & (
  | { readonly since: string; readonly limit: readonly Term[]; readonly afterwards: string }
  | { readonly endlessBecause: string }
)

export const WAITS = {
  'silent partner': {
    stage: 'election',
    waitsFor: 'the servers of `partner_site`, after this agent has started, was cut off from the DCS or was paused',
    since: 'it asked them',
    limit: [5000],
    afterwards: 'the partner counts as absent',
  },
  'slow partner': {
    stage: 'election',
    waitsFor:
      'a server of `partner_site` that then accepts connections without answering, has fallen silent after an error, or sends errors while another shows no promotion',
    since: 'that was first seen',
    limit: [60_000],
    afterwards: 'the site opens with a warning',
  },
  'promoted partner': {
    stage: 'election',
    waitsFor:
      'a rejoin, if `partner_site` was promoted; or an answer that rules this out, if it sends only errors or has a suspect timeline',
    endlessBecause: 'both sites could take writes',
  },
  'race backoff': {
    stage: 'election',
    waitsFor: 'WAL from a primary that may only have lost the DCS, if `primary_race_backoff` is set',
    since: 'the lock is free',
    limit: ['primary_race_backoff'],
    afterwards: 'the election begins',
  },
  'failed promotion': {
    stage: 'election',
    waitsFor: 'another member to take the lock, after this one could not be promoted',
    since: 'it released the lock',
    limit: ['ttl'],
    afterwards: 'it is a candidate again',
  },
  'failed watchdog': {
    stage: 'election',
    waitsFor: 'another member to take the lock, after this one could not arm its watchdog',
    since: 'it released the lock',
    limit: ['loop_wait'],
    afterwards: 'it is a candidate again',
  },
  'own position': {
    stage: 'election',
    waitsFor: 'its own PostgreSQL to start, and to show where its WAL ends',
    endlessBecause: 'a server that lacks confirmed WAL could lose commits',
  },
  'living primary': {
    stage: 'election',
    waitsFor: 'an old primary that answers any standby, or sends it WAL, to stop, or a restore by hand to end',
    endlessBecause: 'two servers would take writes',
  },
  'old lease': {
    stage: 'election',
    waitsFor:
      'a silent old primary that may still take writes: it has answered without the lock, was left in a pause, or lost its DCS session early',
    since: 'its last sign of life',
    limit: ['ttl'],
    afterwards: 'the old primary counts as stopped',
  },
  'unknown to primary': {
    stage: 'election',
    waitsFor:
      'a silent primary that may not count on this member: in failsafe mode after a restart of this agent, or with fast failover after this member has appeared',
    since: 'that start or appearance',
    limit: ['ttl'],
    afterwards: 'the old primary counts as stopped',
  },
  'failsafe primary': {
    stage: 'election',
    waitsFor:
      'proof that no primary runs in failsafe mode, if the `failsafe` key leaves this member out or another member has consented to one',
    endlessBecause: 'two servers could take writes',
  },
  'doubtful DCS': {
    stage: 'election',
    waitsFor: 'members with more WAL, if the DCS may have been restored from a snapshot',
    since: 'the doubt arose',
    limit: ['ttl'],
    afterwards: 'the members that answer decide',
  },
  'acknowledged commits': {
    stage: 'election',
    waitsFor:
      'a member that has or may have commits which this one lacks: after a clean shutdown, without enough votes, with a restored DCS in a synchronous mode, or if that member cannot send its WAL',
    endlessBecause: 'acknowledged commits could be lost',
  },
  'missing WAL': {
    stage: 'election',
    waitsFor: 'the WAL of a standby that is ahead and will not lead',
    since: 'that standby was seen',
    limit: ['retry_timeout'],
    afterwards: 'it goes on with its own WAL, if the replication mode allows that',
  },
  'starting member': {
    stage: 'election',
    waitsFor:
      'a member that is starting and may have more WAL, in asynchronous mode; or the old leader of a switchover, if the candidate needs its vote',
    since: 'the start was seen',
    limit: ['ttl'],
    afterwards: 'it goes on without that member',
  },
  'returning members': {
    stage: 'election',
    waitsFor:
      'absent members that may have more WAL, in asynchronous mode after this agent has started or was cut off from the DCS',
    since: 'it reached the DCS',
    limit: ['loop_wait', 'retry_timeout'],
    afterwards: 'it goes on without them',
  },
  'head start': {
    stage: 'election',
    waitsFor:
      'a member with the same WAL that has the libraries, collation versions or logical slots, or that is synchronous while this one is tagged nosync; a silent standby that has published more WAL, in asynchronous mode; or any other member, if its own last promotion failed',
    since: 'the lock is free, or two members with the same WAL have both waited for absent or silent members',
    limit: [3000],
    afterwards: 'it takes the leader lock itself',
  },
  'preferred site': {
    stage: 'election',
    waitsFor: 'a member with the same WAL in the site of the last leader',
    since: 'the lock is free, or it has waited for absent members',
    limit: ['primary_race_backoff', 'loop_wait', 'retry_timeout'],
    afterwards: 'sites no longer count',
  },
  'better member': {
    stage: 'election',
    waitsFor: 'the candidate of a request, or a member with more WAL or a higher `failover_priority`',
    since: 'it first gave way',
    limit: ['ttl', 'retry_timeout'],
    afterwards: 'it fetches any WAL that it lacks, and competes for the leader lock',
  },
  'further standbys': {
    stage: 'admission',
    waitsFor: 'standbys that its commits do not need, or that are silent without strict mode',
    since: 'the wait began, or a needed standby received WAL',
    limit: [1000],
    afterwards: 'it is promoted',
  },
  standbys: {
    stage: 'admission',
    waitsFor: 'standbys to receive its WAL, without strict mode or while none of them accepts connections',
    since: 'the wait began; in strict mode, a standby last received WAL',
    limit: ['retry_timeout'],
    afterwards: 'it is promoted',
  },
  'strict standbys': {
    stage: 'admission',
    waitsFor: 'standbys to receive its WAL, in strict mode',
    since: 'a standby last received WAL',
    limit: ['ttl'],
    afterwards: 'it is promoted, and commits wait for a standby',
  },
  'any standby': {
    stage: 'admission',
    waitsFor: 'any other member, in strict mode',
    endlessBecause: 'clients would read commits that the next failover could lose, and could not commit',
  },
  votes: {
    stage: 'promotion',
    waitsFor: 'the voters to leave the old primary, in quorum mode',
    since: 'it first asked them',
    limit: ['ttl'],
    afterwards: 'it releases the leader lock',
  },
  script: {
    stage: 'promotion',
    waitsFor: 'the `pre_promote` script',
    since: 'the script began',
    limit: ['primary_start_timeout', 300_000],
    afterwards: 'it passes the leader lock to a member with the same WAL',
  },
  obstacle: {
    stage: 'promotion',
    waitsFor:
      'its timeline, the writes to the DCS, a restartpoint that keeps commits from waiting for standbys, or PostgreSQL to accept the request',
    since: 'the first attempt',
    limit: ['ttl'],
    afterwards: 'it passes the leader lock to a member with the same WAL',
  },
  'stuck replay': {
    stage: 'promotion',
    waitsFor: 'a replay that stands still during the promotion, unless `primary_stall_timeout` is 0',
    since: 'replay last advanced',
    limit: ['primary_stall_timeout'],
    afterwards: 'it passes the leader lock to a member with the same WAL',
  },
  successor: {
    stage: 'promotion',
    waitsFor:
      'the obstacle to go away, while every other member lacks WAL, may not lead or has failed in the last 10 minutes',
    endlessBecause: 'no other member is known to be able to take over with every commit',
  },
} as const satisfies Record<string, WaitRow>

type WaitName = keyof typeof WAITS
export type BoundedWait = {
  [Name in WaitName]: (typeof WAITS)[Name] extends { limit: unknown } ? Name : never
}[WaitName]
export type EndlessWait = Exclude<WaitName, BoundedWait>

/** A wait that is under way. `because` has its cause, with the names of the members and any error text. */
export type Wait = { readonly because: string } & (
  | { readonly name: BoundedWait; readonly until: Instant }
  | { readonly name: EndlessWait; readonly until: null }
)

export function waitLimitMs(name: BoundedWait, settings: ClusterSettings): number {
  const terms: readonly Term[] = WAITS[name].limit
  return terms.reduce<number>(
    (sum, term) => sum + (typeof term === 'number' ? term : Math.max(0, settings[SETTINGS[term]])),
    0,
  )
}

export interface WaitClock {
  readonly settings: ClusterSettings
  readonly now: Instant
}

/** Returns the wait that began at `since`, with its deadline from the table, or `null` if that deadline has passed. */
export function boundedWait(
  name: BoundedWait,
  since: Instant,
  { settings, now }: WaitClock,
  because: string,
): Wait | null {
  const until = later(since, waitLimitMs(name, settings))
  return now < until ? { name, until, because } : null
}

export const endlessWait = (name: EndlessWait, because: string): Wait => ({ name, until: null, because })

/** The field `wait` of a member's report to `status`. It carries its own words, because the reader may be of another release. */
export function waitJson(wait: Wait | null | undefined, now: Instant): JsonObject {
  if (!wait) return {}
  const end =
    wait.until === null
      ? { left_ms: null, outlook: WAITS[wait.name].endlessBecause }
      : { left_ms: Math.max(0, Math.ceil(elapsedMs(now, wait.until))), outlook: WAITS[wait.name].afterwards }
  return { wait: { name: wait.name, because: wait.because, ...end } }
}
