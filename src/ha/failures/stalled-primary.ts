/**
 * A primary that hangs keeps its lock, because its agent goes on renewing it. So after `primary_stall_timeout` the agent stops the server and gives
 * the lock up. That helps only if another member can take over and does not share the fault, as on common storage. So the candidates test their disks
 * first, and such failovers are rate-limited.
 *
 * Each cycle finds the stall whose deadline comes first, and `planFailover` says when the failover is due or what blocks it. A due failover is
 * recorded in the DCS for the rate limit, and the primary then steps down. "Quick" (`quickMs`) refers to a timeout below 20 s for a disk that hangs.
 * A stall is `confirmed` if a second sign shows it too. An unconfirmed stall has a longer time limit.
 */
import { isStarting } from '../../cluster/instance.ts'
import { isSyncMember } from '../../cluster/keys/sync-state.ts'
import { memberNamed } from '../../cluster/keys/view.ts'
import type { FailoverBlocker } from '../../cluster/reports/progress.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { pollUntil } from '../../ports/clock.ts'
import type { ProbeAnswer } from '../../ports/peers.ts'
import { failoverBarredForMs, stepDown } from '../demotion/step-down.ts'
import { isSyncActive } from '../leadership/facts/facts.ts'
import { addressesOf, successorCandidates } from '../leadership/facts/known-members.ts'
import { localFault } from '../leadership/succession/hindrances.ts'
import { judgeSuccession } from '../leadership/succession/succession.ts'
import { askForSuccession, failoverQuestion, type SuccessorSearch } from '../leadership/succession/successors.ts'
import { observeServer, type ServerScope } from '../local-server.ts'
import { type CycleResult, result } from '../messages.ts'
import { QUICK_LOOK_MS, quickStallLimitMs } from '../progress/quick-stall.ts'
import { type Deadline, firstDeadline, type OpenStall, unconfirmedLimitMs, withRaftLimit } from '../progress/stalls.ts'
import {
  hasFailingRaftLog,
  isDiskStalled,
  recordServerRan,
  STALL_CYCLE_MS,
  setFailoverPlan,
  watchProgress,
} from '../progress/watch.ts'
import { askMembersToProbe } from '../progress/witness.ts'
import type { FailoverPlan } from '../state/progress.ts'
import { recordFailover } from '../status.ts'
import { memberNames } from '../sync/names.ts'
import { cappedCycleWaitMs } from '../waiting.ts'
import { type Cycle, considered, decided } from '../world.ts'

const NO_PLAN: FailoverPlan = { at: null, blockedBy: null, sharedAt: null, recordedAt: null }

const BLOCKER_TEXTS: Readonly<Record<FailoverBlocker, string>> = {
  disabled: 'primary_stall_timeout is 0',
  paused: 'the cluster is paused',
  rate_limit: 'a stalled primary has already failed over in the last 10 minutes',
  no_candidate: 'no other member can take over',
  candidate_stalled: 'no member that could take over has passed its own probe',
}

/** Between two crashes a standby may stream for a fraction of a second. */
const STREAM_POLL_MS = 50
/**
 * A crashed server is polled for this long. One that needs longer to restart is checked only once per cycle, because the agent and PostgreSQL
 * log each refused login.
 */
const QUICK_RESTART_MS = 500

type Planner = SuccessorSearch & ServerScope & Pick<Cycle, 'probes' | 'alarm' | 'storeFailed' | 'problems'>

/**
 * Kills a primary that has made no progress for `primary_stall_timeout`, and then gives up the lock. The stages are: find the first deadline, plan
 * the failover, record it in the DCS unless this cycle has found the DCS unreachable (`storeFailed`), and step down.
 * @returns `null` if the primary stays
 */
export async function endStalledPrimary(c: Cycle): Promise<CycleResult | null> {
  const { memory, postgres, clock, log, alarm } = c
  await watchProgress(c)
  // If this member cannot write its Raft log either, the timeouts are capped at `raft_stall_timeout`.
  const settings = hasFailingRaftLog(c) ? withRaftLimit(c.settings) : c.settings
  // While the server starts, `primary_start_timeout` applies instead of the stall timeout. Each crash restarts that limit, so a crash loop that this
  // host's disk explains (`isLocal`) still counts.
  const stalls = memory.progress.stalls.filter(({ isLocal }) => isLocal || !isStarting(postgres.state))
  // A stall's deadline is normally extended by the time in which the host was starved of CPU. `raft_stall_timeout` is an upper limit, so it is not.
  const counted = hasFailingRaftLog(c) ? stalls.map((stall) => ({ ...stall, starvedMs: 0 })) : stalls
  const deadline = firstDeadline(counted, settings, quickStallLimitMs(c))
  if (deadline === null || postgres.role !== 'primary') {
    setFailoverPlan(memory, null)
    return null
  }
  const { cause, detail, beganAt } = deadline.stall
  const before = memory.progress.plan ?? NO_PLAN
  const { isDue, ...plan } = await planFailover({ ...c, settings }, deadline, before)
  setFailoverPlan(memory, plan)
  if (plan.blockedBy !== null && plan.blockedBy !== before.blockedBy) {
    log.warning(`The stalled primary keeps the leader lock: ${BLOCKER_TEXTS[plan.blockedBy]}`)
    decided(c, 'keep stalled primary', { cause, blockedBy: plan.blockedBy })
  }
  // The alarm starts a cycle at the deadline, and every `STALL_CYCLE_MS` as long as nothing blocks the failover.
  if (plan.at !== null && plan.at > clock.now()) alarm.set(plan.at)
  if (plan.blockedBy === null) alarm.set(later(clock.now(), STALL_CYCLE_MS))
  if (!isDue || hasJustRecovered(c, deadline.stall)) return null
  const recordedAt = Math.floor(clock.wallMs() / 1000)
  setFailoverPlan(memory, { ...plan, recordedAt })
  if (!c.storeFailed && !(await recordFailover(c, { stallFailoverAt: recordedAt }))) {
    // The write has failed. It is tried again in the next cycle. If it fails there too, the failover goes ahead without it, provided that a ready
    // candidate reaches the DCS, because the record serves only the rate limit.
    if (before.recordedAt === null) return null
    if ((await judgeCandidates({ ...c, storeFailed: true }, deadline.stall)) !== 'ready') return null
  }
  const forMs = Math.round(elapsedMs(beganAt, clock.now()))
  log.warning(`Failing over: PostgreSQL has made no progress for ${Math.round(forMs / 1000)} s: ${detail}`)
  decided(c, 'fail over stalled primary', { cause, forMs, detail })
  if (c.storeFailed) await stepDown(c, 'stalled without the DCS')
  else await stepDown(c, deadline.quickMs === null ? 'stalled' : 'disk hangs')
  return result('stopped-stalled-primary')
}

/** Decides when the failover is due (`at`, `isDue`), or why it is blocked. `sharedAt` is when the candidates last seemed to share the stall. */
async function planFailover(
  c: Planner,
  deadline: Deadline,
  before: FailoverPlan,
): Promise<FailoverPlan & { readonly isDue: boolean }> {
  const { settings, clock } = c
  const now = clock.now()
  const waiting = { ...before, at: null, blockedBy: null, isDue: false }
  if (settings.primaryStallTimeoutMs === 0) return { ...waiting, blockedBy: 'disabled' }
  if (settings.paused) return { ...waiting, blockedBy: 'paused' }
  // Shared storage does not recover for all members at the same moment. So after a candidate's disk was last seen hanging, the failover waits
  // this much longer, in case the primary's disk recovers too.
  const graceMs = (deadline.quickMs ?? settings.primaryStallTimeoutMs) / 2
  const cycleMs = deadline.quickMs === null ? settings.loopWaitMs : QUICK_LOOK_MS
  const sharedStallUntil = later(before.sharedAt ?? LONG_AGO, graceMs + cycleMs)
  const at = Math.max(deadline.at, sharedStallUntil, testWriteHungAt(c, deadline)) as Instant
  // A second attempt for the same stall (`recordedAt`) is exempt from the rate limit, which its own record would otherwise trigger.
  const allowedAt = later(now, before.recordedAt === null ? rateLimitLeftMs(c) : 0)
  if (allowedAt > Math.max(at, now)) return { ...waiting, at: allowedAt, blockedBy: 'rate_limit' }
  // An asynchronous primary in a crash loop waits for a successor that streams, or its last commits would be lost.
  const awaitsStream = deadline.stall.cause === 'crash_loop' && !isSyncActive(c)
  // The candidates are asked from `graceMs` before the deadline on, because it takes seconds to tell a hung test write from a slow one.
  if (elapsedMs(now, deadline.at) > graceMs) return { ...waiting, at: awaitsStream ? null : at }
  const candidates = await judgeCandidates(c, deadline.stall)
  if (candidates === 'none') return { ...waiting, blockedBy: 'no_candidate' }
  if (candidates === 'stalled') return { ...waiting, blockedBy: 'candidate_stalled', sharedAt: now }
  // With a timeout below 20 s, a candidate's test write would need that whole timeout to count as hung. So a pending test write already counts
  // as a sign that the candidate shares the stalled storage.
  if (candidates === 'pending' && deadline.quickMs !== null) return { ...waiting, at, sharedAt: now }
  // If no candidate can test its disk, the primary gets the longer time limit of an unconfirmed stall.
  const uncheckedDueAt = later(deadline.stall.since, unconfirmedLimitMs(settings))
  if (candidates === 'unchecked' && uncheckedDueAt > Math.max(at, now)) return { ...waiting, at: uncheckedDueAt }
  const isDue = candidates !== 'pending' && deadline.hasEnoughSamples && clock.now() >= at
  if (!awaitsStream) return { ...waiting, at, isDue }
  if (candidates === 'ready' && Math.max(sharedStallUntil, allowedAt) <= now && (await awaitStreamingSuccessor(c)))
    return { ...waiting, at: now, isDue: true }
  // While the failover waits for a successor to stream, no time is announced for it, unless the server is down.
  if (!isDown(c)) return waiting
  // No successor streams, so the server is replaced only after it has been down for a whole stall timeout. If its crashes no longer count as a crash
  // loop by then, the stall ends, and `primary_start_timeout` applies instead.
  const downLongEnoughAt = later(c.memory.progress.crashes.ranAt ?? LONG_AGO, settings.primaryStallTimeoutMs)
  return { ...waiting, at: Math.max(at, downLongEnoughAt) as Instant, isDue: isDue && now >= downLongEnoughAt }
}

/**
 * Polls briefly for a successor that streams from an asynchronous primary in a crash loop. Each crash disconnects the standbys, which try again
 * only after `wal_retrieve_retry_interval`. The primary acknowledges commits meanwhile, and may soon stay down for good. So it fails over as
 * soon as a successor streams, even before the deadline. If none ever does, it is replaced only once it has stayed down.
 */
async function awaitStreamingSuccessor(c: Planner): Promise<boolean> {
  const [successors, nameOf] = [successorCandidates(failoverQuestion(c)).map(({ name }) => name), memberNames(c)]
  const polling = { everyMs: STREAM_POLL_MS, limitMs: cappedCycleWaitMs(c, STALL_CYCLE_MS), signal: c.signal }
  const found = await pollUntil(c.clock, polling, async () => {
    c.sql.forgetObservation()
    const seen = await observeServer(c)
    if (!seen) return isDown(c) && 'down'
    recordServerRan(c.memory, c.clock.now())
    return seen.walSenders.some((one) => one.state === 'streaming' && successors.includes(nameOf(one.applicationName)))
  })
  // The poll has ended without a result, so the next cycle goes on with it at once.
  if (found === null) c.alarm.set(c.clock.now())
  return found === true
}

/** Whether the server has been down for longer than a quick restart after a crash takes. */
function isDown({ memory, clock }: Pick<Cycle, 'memory' | 'clock'>): boolean {
  return elapsedMs(memory.progress.crashes.ranAt ?? LONG_AGO, clock.now()) > QUICK_RESTART_MS
}

/**
 * With a timeout below 20 s, the moment at which the pending test write has hung for that whole timeout. The start of the stall cannot be
 * used, because it may date from the previous cycle, and `loop_wait` may be longer than the whole timeout.
 */
function testWriteHungAt({ probes }: Pick<Cycle, 'probes'>, { quickMs }: Deadline): Instant {
  return quickMs === null ? LONG_AGO : later(probes.read()?.disk.openSince ?? LONG_AGO, quickMs)
}

/**
 * The time until the rate limit allows another failover. The limit guards against a load that stalls each primary in turn. It does not apply to a
 * Raft log that cannot be written, which shows a fault of this host.
 */
function rateLimitLeftMs({ view, settings, clock, problems }: Planner): number {
  if (hasFailingRaftLog({ problems })) return 0
  return settings.limitsStallFailovers ? failoverBarredForMs(view.status.stallFailoverAt, clock.wallMs()) : 0
}

/**
 * Asks the likely successors for a test write, and says whether a failover would help.
 * - `ready`: one has passed the test, or this stall needs none.
 * - `pending`: a test write has not ended yet.
 * - `unchecked`: they cannot test their disks (Patroni), and may share the storage that hangs.
 * - `stalled`: none has passed, and a test has failed.
 * - `none`: no member can take over.
 */
async function judgeCandidates(
  c: Planner,
  stall: OpenStall,
): Promise<'ready' | 'unchecked' | 'pending' | 'stalled' | 'none'> {
  const question = failoverQuestion(c)
  const members = addressesOf(successorCandidates(question))
  const [peerStatuses, tests, dcs] = await Promise.all([
    askForSuccession(c, question, { hearsAllCandidates: true }),
    askMembersToProbe(c, members, 'candidate'),
    c.storeFailed ? askMembersToProbe(c, members, 'dcs') : null,
  ])
  // While the DCS does not answer this member, only the candidates that still reach it count. If the DCS is down for all, no member can be elected,
  // and a stopped primary could not even serve again when its stall ends.
  const statuses = peerStatuses.filter(
    (peer) => !members.some(({ name }, i) => name === peer.name && dcs && dcs[i] !== 'passed'),
  )
  // In a crash loop that this host's disk explains (`isLocal`), a candidate with a full disk counts as failed. Standbys receive the same WAL, so
  // their disks may be as full, and a test write that needs no new space would still pass.
  const isFaulty = (name: string): boolean => localFault(memberNamed(c.view, name)?.data) !== null
  const probes = members.map(({ name }, i) => (stall.isLocal && isFaulty(name) ? 'failed' : tests[i]))
  const succession = judgeSuccession(question, statuses)
  for (const { member, verdict, detail } of succession.considered) considered(c, member, verdict, detail)
  // A standby in the `sync` key usually wins before one outside it, so the working disk of the latter is no reason for a failover.
  const synchronous = succession.winners.filter((name) => isSyncActive(c) && isSyncMember(c.view.sync, name))
  const likely = (synchronous.length > 0 ? synchronous : succession.winners).filter(
    (name) => !stall.cutOff?.includes(name),
  )
  // Whether one of the likely winners has given one of these answers to the test write.
  const isPossibleWith = (...answers: readonly ProbeAnswer[]): boolean =>
    members.some(({ name }, i) => likely.includes(name) && answers.includes(probes[i] ?? 'pending'))
  if (isPossibleWith('passed')) return 'ready'
  if (isPossibleWith('pending')) return 'pending'
  // A missing test write does not matter if the stall is confirmed and this member's disk works, because shared storage is then not its cause.
  if (isPossibleWith('unavailable')) return isDiskStalled(c.memory) || !stall.confirmed ? 'unchecked' : 'ready'
  return probes.includes('failed') ? 'stalled' : 'none'
}

/**
 * Whether the probe that showed the stall succeeds by now. The probes are read again, because asking the candidates has taken time since the sample.
 * A probe's `openSince` is `null` once its series of failed or unfinished attempts has ended.
 */
function hasJustRecovered({ probes }: Pick<Cycle, 'probes'>, { cause, confirmed }: OpenStall): boolean {
  const readings = probes.read()
  if (readings === null || !confirmed || cause === 'unreachable' || cause === 'crash_loop') return false
  if (cause === 'login_fails') return readings.login === undefined || readings.login.fault === 'other'
  return readings[cause === 'disk_stalled' ? 'disk' : 'connection'].openSince === null
}
