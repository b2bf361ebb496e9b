/**
 * Crash recovery can take longer than the promotion of a synchronous standby. With fast failover the leader compares the two (crash-plan.ts),
 * before and during its recovery. It records such a failover in the DCS first, so that a crash that repeats on the successor does not move the lock
 * again at once.
 */
import { memberNamed } from '../../cluster/keys/view.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { failoverBarredForMs, stepDown } from '../demotion/step-down.ts'
import { addressesOf } from '../leadership/facts/known-members.ts'
import { askMembers } from '../leadership/gathering/ask-members.ts'
import { judgeSuccession } from '../leadership/succession/succession.ts'
import { failoverQuestion, type SuccessorSearch } from '../leadership/succession/successors.ts'
import { type CycleResult, result } from '../messages.ts'
import { crashesOnItsDisk } from '../progress/watch.ts'
import { recordFailover } from '../status.ts'
import type { Cycle } from '../world.ts'
import {
  CRASH_RECOVERY_MS,
  type CrashFacts,
  prefersFailover,
  whyFailoverIsHeldBack,
  whyPromotionIsFaster,
} from './crash-plan.ts'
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
  // `winners` are the standbys that would win the election, and `obstacle` is why a failover would not help all the same. This member does not count
  // as a standby of its successor: in strict mode it would rejoin too late for the successor's commits.
  const { winners, obstacle } = judgeSuccession(failoverQuestion(c), answers)
  return answers.flatMap((answer) => {
    const member = obstacle === null && winners.includes(answer.name) ? memberNamed(c.view, answer.name) : null
    return member && answer.kind === 'reachable' ? [{ member, lsn: answer.lsn }] : []
  })
}
