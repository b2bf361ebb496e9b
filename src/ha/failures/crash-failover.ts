/**
 * Crash recovery can take longer than the promotion of a synchronous standby. With fast failover the leader compares the two,
 * before and during its recovery. It records such a failover in the DCS first, so that a crash that repeats on the successor does not move the lock
 * again at once.
 */

import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import type { Member } from '../../cluster/keys/member.ts'
import { isSyncLeader } from '../../cluster/keys/sync-state.ts'
import { memberNamed } from '../../cluster/keys/view.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { ControlData } from '../../ports/postgres-data.ts'
import { hasCrashed } from '../data/recovery-plan.ts'
import { failoverBarredForMs, stepDown } from '../demotion/step-down.ts'
import { type ClusterFacts, isSyncActive } from '../leadership/facts/facts.ts'
import { addressesOf } from '../leadership/facts/known-members.ts'
import { askMembers } from '../leadership/gathering/ask-members.ts'
import { judgeSuccession } from '../leadership/succession/succession.ts'
import { failoverQuestion, type SuccessorSearch } from '../leadership/succession/successors.ts'
import { type CycleResult, result } from '../messages.ts'
import { crashesOnItsDisk } from '../progress/watch.ts'
import { recordFailover } from '../status.ts'
import type { Cycle } from '../world.ts'
import { endStalledPrimary } from './stalled-primary.ts'

/** A silent standby delays crash recovery by at most this time. */
const ANSWER_MS = 250
const RECHECK_MS = 1000

/**
 * Replaces a crashed primary if a failover ends the outage sooner than crash recovery. The caller has just renewed the lock, and its
 * PostgreSQL is down or starting.
 * @param since when crash recovery began; `null`: it has not begun
 * @returns `null`: this member recovers
 */
export async function failOverIfFaster(c: Cycle, since: Instant | null): Promise<CycleResult | null> {
  const { postgres, clock } = c
  // A crash loop on a faulty disk is checked here even without fast failover, because if the crashes follow each other quickly, no cycle may
  // ever find the server running.
  const stallResult = crashesOnItsDisk(c.memory) ? await endStalledPrimary(c) : null
  if (stallResult) return stallResult
  if (postgres.role !== 'primary' || !prefersFailover(c) || postgres.isShuttingDown) return null
  // The second argument says whether the last failover after a crash is too recent for another one.
  const objection = whyFailoverIsHeldBack(c, failoverBarredForMs(c.view.status.crashFailoverAt, clock.wallMs()) > 0)
  if (objection !== null) {
    c.log.info(`Fast failover: PostgreSQL recovers in place, because ${objection}`)
    return null
  }
  const [control, successors, rewindObstacle] = await Promise.all([
    c.dataDirectory.controlData(c.signal),
    fitSuccessors(c),
    // Without pg_rewind this member would not rejoin.
    c.recovery.rewindObstacle(c.signal),
  ])
  if (control === null || rewindObstacle !== null || postgres.state === 'running') return null
  const recoveringMs = since === null ? 0 : elapsedMs(since, clock.now())
  const because = whyPromotionIsFaster({ control, recoveringMs, successors })
  // Recovery is the faster way for now. The alarm wakes the loop to compare again.
  if (because === null) {
    const leftMs = CRASH_RECOVERY_MS - recoveringMs
    c.alarm.set(later(clock.now(), leftMs > 0 ? Math.ceil(leftMs) : RECHECK_MS))
    return null
  }
  if (!(await recordFailover(c, { crashFailoverAt: Math.floor(clock.wallMs() / 1000) }))) return null
  c.log.warning(`Fast failover: ${because}, failing over to a synchronous standby`)
  await stepDown(c, 'failover is faster than crash recovery')
  return result('crashed-fail-over')
}

/** Returns the standbys that could take over now, with their WAL positions. */
async function fitSuccessors(c: SuccessorSearch): Promise<CrashFacts['successors']> {
  const others = addressesOf(c.view.members.filter(({ name }) => name !== c.name))
  const answers = await askMembers(c, others, ANSWER_MS)
  // This member does not count as a standby of its successor: in strict mode it would rejoin too late for its commits.
  const { winners, obstacle } = judgeSuccession(failoverQuestion(c), answers)
  return answers.flatMap((answer) => {
    const member = obstacle === null && winners.includes(answer.name) ? memberNamed(c.view, answer.name) : null
    return member && answer.kind === 'reachable' ? [{ member, lsn: answer.lsn }] : []
  })
}

/*
 * When the primary crashes, the promotion of a synchronous standby can end the outage sooner than crash recovery. But the crashed member must then be
 * rewound. These pure rules say when the failover is worth that.
 */

/** How long crash recovery may take before a failover. Together with the promotion, the outage then stays below a second. */
const CRASH_RECOVERY_MS = 400
/** Crash recovery cannot replay and checkpoint more WAL than this within `CRASH_RECOVERY_MS`. */
const CRASH_RECOVERY_BYTES = 16 * 1024 * 1024

/** Whether this cluster replaces its crashed primary `name` by a synchronous standby, rather than wait for crash recovery. */
function prefersFailover(facts: ClusterFacts & { readonly name: string }): boolean {
  const { view, settings, name } = facts
  // `primary_race_backoff` delays the election, so with it a failover would not be faster.
  if (!settings.failsOverOnCrash || settings.paused || settings.primaryRaceBackoffMs > 0) return false
  // Only a `sync` key that names this primary proves that a standby has all its commits.
  if (!isSyncActive(facts) || !isSyncLeader(view.sync, name)) return false
  // A pending manual failover may promote an asynchronous member, which would lose commits.
  // A request without a leader is a manual failover. No request at all gives `undefined`, which passes.
  return pendingRequest(view.failover)?.leader !== null
}

/**
 * A query that crashes one server crashes its successor too, and each failover leaves a member to be rewound. The DCS records such failovers
 * separately from those after stalls, because a crashed primary recovers by itself and a stalled one does not.
 * @returns why this crash is recovered in place, although the cluster prefers a failover; `null`: nothing speaks against one
 */
function whyFailoverIsHeldBack(
  { view, name }: Pick<ClusterFacts, 'view'> & { readonly name: string },
  isRateLimited: boolean,
): string | null {
  if (isRateLimited) return 'a crashed primary has already failed over in the last 10 minutes'
  const newest = Math.max(...view.members.map(({ data }) => data.timeline ?? 0))
  // The member key does not show a rewind. A member that awaits its rewind is on an older timeline, and during the rewind it reports no
  // timeline.
  const rejoining = view.members.find(
    (member) => member.name !== name && (member.data.state !== 'running' || (member.data.timeline ?? 0) < newest),
  )
  return rejoining ? `${rejoining.name} is being rewound, or has not rejoined for another reason` : null
}

interface CrashFacts {
  readonly control: Pick<ControlData, 'clusterState' | 'redoLsn'>
  /** How long crash recovery has been running. */
  readonly recoveringMs: number
  /** The standbys under which commits would resume, and what they have received. */
  readonly successors: readonly { readonly member: Member; readonly lsn: Lsn }[]
}

/** @returns why a promotion ends the outage sooner than crash recovery; `null`: it does not */
function whyPromotionIsFaster({ control, recoveringMs, successors }: CrashFacts): string | null {
  if (!hasCrashed(control) || control.redoLsn === null) return null
  // Crash recovery replays from the last checkpoint's redo point to the end of the WAL, which is estimated from what the standbys have received.
  const walBytes = Math.max(...successors.map(({ lsn }) => lsn)) - control.redoLsn
  // A standby replays all that it has received before it is promoted.
  // So a failover helps only if some successor has no more WAL left to replay than crash recovery has, or just a little.
  if (!successors.some(({ member }) => replayLag(member) <= Math.max(walBytes, CRASH_RECOVERY_BYTES))) return null
  if (walBytes > CRASH_RECOVERY_BYTES) return `crash recovery has ${Math.floor(walBytes / 2 ** 20)} MB of WAL to replay`
  return recoveringMs >= CRASH_RECOVERY_MS ? `crash recovery has not ended after ${Math.round(recoveringMs)} ms` : null
}

/** The WAL that a standby has received but not replayed yet, in bytes. It is 0 if the member key does not say. */
function replayLag({ data: { receiveLsn, replayLsn } }: Member): number {
  return receiveLsn === null || replayLsn === null ? 0 : receiveLsn - replayLsn
}
