import { isNoloadbalance, publishedTags, type Tags } from '../../cluster/keys/tags.ts'
import { PROGRESSING, writeStall } from '../../cluster/reports/progress.ts'
import type { Json } from '../../cluster/text/json.ts'
import { parseInteger, textForm } from '../../cluster/text/values.ts'
import { maxLsn } from '../../cluster/wal/lsn.ts'
import type { MemberStatus } from '../../ports/control.ts'
import type { Target } from '../request.ts'
import type { MemberSnapshot } from './snapshot.ts'

/*
 * Decides the health checks that load balancers call, such as `/primary` and `/replica`. Most paths are matched by the words that they
 * contain, as in Patroni. The `MemberSnapshot` is the agent's state together with its last query of PostgreSQL.
 */

/** All health checks are composed of these conditions (spec rest-api.md 6.1). */
interface Conditions {
  readonly primary: boolean
  readonly standbyLeader: boolean
  readonly leader: boolean
  readonly replica: boolean
}

/** A health check answers 200 or 503, whatever its path (spec rest-api.md 6.2). */
export function healthCode(target: Target, snapshot: MemberSnapshot): 200 | 503 {
  return isHealthy(target, snapshot) ? 200 : 503
}

/**
 * Tells whether the leader lock alone decides a check. Such a check is answered at once, even if PostgreSQL hangs. The server's answer is needed with
 * `?writable`, in a standby cluster, and in a pause without a view of the DCS.
 */
export function isDecidedByLock({ path, query }: Target, { view, settings }: MemberStatus): boolean {
  const asksForLeader = path === '/' || /leader|master|primary|read-write/.test(path)
  return (
    asksForLeader && !query.has('writable') && (view !== null || !settings.paused) && settings.standbyCluster === null
  )
}

function isHealthy({ path: asked, query }: Target, snapshot: MemberSnapshot): boolean {
  const path = asked === '/' ? '/primary' : asked
  const has = (...words: readonly string[]): boolean => words.some((word) => path.includes(word))
  const ok = conditions(snapshot, query)
  const withTags = (condition: boolean): boolean => condition && tagsMatch(snapshot.status.configuredTags, query)
  const leads = ok.primary || ok.standbyLeader
  const { syncRole } = snapshot

  if (has('standby_leader', 'standby-leader')) return ok.standbyLeader
  if (has('leader')) return ok.leader
  if (has('master', 'primary', 'read-write')) return ok.primary
  if (has('replica')) return withTags(ok.replica)
  if (has('read-only') && !has('sync', 'quorum')) return withTags(leads || ok.replica)
  if (has('health')) return withTags(snapshot.state === 'running')
  switch (path) {
    case '/sync':
    case '/synchronous':
      return withTags(syncRole === 'sync_standby' && ok.replica)
    case '/quorum':
      return withTags(syncRole === 'quorum_standby' && ok.replica)
    case '/async':
    case '/asynchronous':
      // Without a view of the DCS, a standby cannot know that it is not a synchronous one.
      return withTags(snapshot.status.view !== null && syncRole === null && ok.replica)
    case '/read-only-quorum':
      return withTags(leads || (syncRole === 'quorum_standby' && ok.replica))
    case '/read-only-sync':
    case '/read-only-synchronous':
      return withTags(leads || (syncRole === 'sync_standby' && ok.replica))
    default:
      return false
  }
}

function conditions(snapshot: MemberSnapshot, query: Target['query']): Conditions {
  const { status, role } = snapshot
  const replica = isReplicaOk(snapshot, query)
  // In a pause without the DCS, the lock is unknown and the server's role alone decides.
  if (!status.view && status.settings.paused) {
    const primary = role === 'primary'
    const standbyLeader = role === 'standby_leader'
    return { primary, standbyLeader, leader: primary || standbyLeader, replica }
  }
  if (!status.holdsLock) return { primary: false, standbyLeader: false, leader: false, replica }
  if (!status.settings.standbyCluster) {
    // A new leader holds the lock for some time before its server takes writes.
    const leader = !query.has('writable') || isWritable(snapshot)
    return {
      // In an upgrade with a second cluster, the cluster without the clients (`isClosed`) fails `/primary`, so a load balancer follows the cutover. A
      // new leader also fails the check while its promotion waits for the synchronous standbys (`awaitsStandbys`).
      primary: leader && status.isClosed !== true && status.awaitsStandbys !== true,
      standbyLeader: false,
      leader,
      replica,
    }
  }
  return {
    primary: false,
    standbyLeader: role === 'replica' || role === 'standby_leader',
    leader: true,
    replica: false,
  }
}

/**
 * A commit stall shorter than this passes `?writable=true`, because load balancers close all sessions when the check fails. Commits that are only
 * delayed, by a disk frozen for a snapshot or by a change of the synchronous standby, still succeed.
 */
const TOLERATED_COMMIT_STALL_MS = 12_000

function isWritable({ observation, status }: MemberSnapshot): boolean {
  if (observation?.inRecovery !== false || status.awaitsStandbys) return false
  // Of the limits on writes, only the stop before transaction ID wraparound fails the check. `default_transaction_read_only` is the DBA's choice,
  // and sessions can override it.
  if (observation.writeLimit === 'wraparound') return false
  // A stall in which the server cannot be reached or logged in to fails the check at once. Any other stall of writes is tolerated for a while.
  const stall = writeStall(status.progress ?? PROGRESSING)
  if (stall === null) return true
  return (
    !['not_responding', 'login_fails', 'unreachable'].includes(stall.cause) && stall.forMs < TOLERATED_COMMIT_STALL_MS
  )
}

/** Whether this is a running replica that may serve reads. One whose data are not in the leader's history (`onDeadTimeline`) may not. */
function isReplicaOk(snapshot: MemberSnapshot, query: Target['query']): boolean {
  const wanted = query.get('replication_state')
  return (
    snapshot.role === 'replica' &&
    // The observation of the server is cached, so it may be from before a promotion.
    !['promoted', 'primary'].includes(snapshot.status.role) &&
    snapshot.state === 'running' &&
    snapshot.status.onDeadTimeline !== true &&
    !isNoloadbalance(snapshot.status.configuredTags) &&
    !isLagging(snapshot, query.get('lag')) &&
    (wanted === undefined || wanted === snapshot.replicationState)
  )
}

/**
 * Whether replay is more than `?lag=` behind the primary. The primary's position is the later of the one in the DCS and the last one that the WAL
 * sender has reported. A missing or invalid limit is ignored.
 */
function isLagging({ status, observation }: MemberSnapshot, lag: string | undefined): boolean {
  const limit = lag === undefined ? undefined : parseSizeCached(lag)
  if (limit === undefined) return false
  const reference = maxLsn(status.view?.status.lastLsn, observation?.walReceiver?.latestEndLsn)
  return reference > 0 && reference > (observation?.replayedLsn ?? 0) + limit
}

const SIZES_KEPT_MAX = 100
const sizes = new Map<string, number | undefined>()

/** Parses a size such as `10MB`. The result is cached, because load balancers send the same text for ever. */
function parseSizeCached(text: string): number | undefined {
  if (!sizes.has(text)) {
    if (sizes.size >= SIZES_KEPT_MAX) sizes.clear()
    sizes.set(text, parseInteger(text, 'B'))
  }
  return sizes.get(text)
}

/** Every `tag_<name>=<text>` must be a configured tag with exactly this text. */
function tagsMatch(configured: Tags, query: Target['query']): boolean {
  if (query.size === 0) return true
  const tags = publishedTags(configured)
  for (const [name, wanted] of query) {
    if (!name.startsWith('tag_')) continue
    const tag = name.slice(4)
    if (!Object.hasOwn(tags, tag) || tagText(tags[tag]) !== wanted) return false
  }
  return true
}

function tagText(value: Json | undefined): string {
  return typeof value === 'string' ? value : textForm(value).toLowerCase()
}
