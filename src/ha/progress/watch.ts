/**
 * The lease shows only that the agent lives. PostgreSQL can hang meanwhile, on a dead disk for example, and the cluster would keep a primary that
 * serves no client. So each cycle samples the server's progress and starts the probes that signals.ts and findings.ts need. This file records and
 * reports the stalls, and failures/stalled-primary.ts fails over.
 *
 * A signal is something that stands still, such as the WAL flush or the server's answers. It becomes a confirmed stall only with a second piece of
 * evidence, such as a test write to the disk or the other members' attempts to reach this server. An agent is starved while it gets no CPU, and
 * that time is not held against the server.
 */
import { type InstanceState, isStarting } from '../../cluster/instance.ts'
import { diskFault } from '../../cluster/reports/disk-fault.ts'
import { PROGRESSING, type ProgressVerdict } from '../../cluster/reports/progress.ts'
import { requiresStandby } from '../../cluster/settings/settings.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { ZERO_LSN } from '../../cluster/wal/lsn.ts'
import type { ProbeReadings } from '../../ports/postgres-probes.ts'
import { addressesOf } from '../leadership/facts/known-members.ts'
import { isLeader } from '../lease/lease.ts'
import type { Memory } from '../memory.ts'
import type { FailoverPlan, Progress } from '../state/progress.ts'
import { type Cycle, type Ha, journalSeen } from '../world.ts'
import { crashesAfterDown, crashesAfterRunning, crashesAfterStarting, crashLoop, NO_CRASHES } from './crashes.ts'
import {
  discountStarvation,
  findStalls,
  isOverdue,
  type Links,
  needsDiskProbe,
  needsPeerProbe,
  needsSuccessorProbe,
  type StallSign,
  withPeerProbeResult,
  withSlowSuccessors,
} from './findings.ts'
import {
  hasSynchronousCommits,
  NO_SIGNALS,
  nextSignals,
  observationIn,
  type Sample,
  type Standstill,
} from './signals.ts'
import { nextStalls, type OpenStall } from './stalls.ts'
import { areSuccessorsSlow, askMembersToProbe, findCutOff } from './witness.ts'

export const NO_PROGRESS_SEEN: Progress = {
  sampleDueSince: null,
  sampledAt: null,
  signals: NO_SIGNALS,
  commitsAreSynchronous: false,
  crashes: NO_CRASHES,
  stalls: [],
  plan: null,
  loginAt: null,
  loginRestartAt: null,
}

type Reporter = Pick<Ha, 'memory' | 'clock' | 'journal' | 'log' | 'probes'>
type Watcher = Reporter & Pick<Ha, 'postgres' | 'actions'>

/**
 * The states in which a server is watched for stalls. A start, with its crash recovery, is limited by `primary_start_timeout` instead. A server
 * that is stopping stays watched, so a stall during a switchover or restart leads to a failover too.
 */
const WATCHED_STATES: readonly InstanceState[] = ['running', 'stopping', 'restarting', 'stop failed', 'restart failed']
/** The pause between two test connections, each of which costs PostgreSQL a fork. A stopped or blocked postmaster is probed at once. */
const CONNECTION_PAUSE_MS = 10_000
/** The pause between two test logins. It is a little less than the default `loop_wait`, so that every cycle makes one by default. */
const LOGIN_PAUSE_MS = 9000
/** If a cycle begins more than this much later than planned, the agent itself is taken to have been frozen. */
const LATE_CYCLE_MS = 8000
/** During a DCS outage, a test write that takes this long shows a hung disk. */
const DISK_HUNG_AFTER_MS = 3000
const DISK_TEST_PAUSE_MS = 10_000
/** The time between cycles while a failover may be near. */
export const STALL_CYCLE_MS = 2000

function updateProgress(memory: Pick<Memory, 'progress'>, changes: Partial<Progress>): void {
  memory.progress = { ...memory.progress, ...changes }
}

/** The verdict that REST, metrics and routers publish. */
export function progressVerdict({ memory, clock }: Pick<Ha, 'memory' | 'clock'>): ProgressVerdict {
  const { stalls, plan } = memory.progress
  if (stalls.length === 0) return PROGRESSING
  const now = clock.now()
  const between = (from: Instant, to: Instant): number => Math.max(0, Math.round(elapsedMs(from, to)))
  return {
    stalls: stalls.map(({ cause, beganAt, confirmed, detail, isProcessHalted, blocker }) => ({
      cause,
      forMs: between(beganAt, now),
      confirmed,
      detail,
      ...(isProcessHalted && { isProcessHalted }),
      ...(blocker && { blocker }),
    })),
    failover: plan && { inMs: plan.at === null ? null : between(now, plan.at), blockedBy: plan.blockedBy },
  }
}

export function isDiskStalled({ progress }: Pick<Memory, 'progress'>): boolean {
  return progress.stalls.some(({ cause }) => cause === 'disk_stalled')
}

export function hasFailingRaftLog({ problems }: Pick<Ha, 'problems'>): boolean {
  return problems.list.some(({ code }) => code === 'raft_storage')
}

/**
 * Whether this member must stop using the DCS, so that its lock expires. A member whose own Raft log fails can still reach the DCS through the
 * others. A watched primary keeps doing so, because failures/stalled-primary.ts decides whether it fails over. That file replaces no other kind of
 * leader, such as that of a standby cluster, so those must lose the lock this way.
 */
export function mustLetLockExpire(ha: Pick<Ha, 'problems' | 'postgres'>): boolean {
  return hasFailingRaftLog(ha) && !(ha.postgres.role === 'primary' && WATCHED_STATES.includes(ha.postgres.state))
}

/** Whether PostgreSQL is in a crash loop that a full or failing disk of this host explains. */
export function crashesOnItsDisk({ progress }: Pick<Memory, 'progress'>): boolean {
  return progress.stalls.some(({ isLocal }) => isLocal)
}

export function setFailoverPlan(memory: Pick<Memory, 'progress'>, plan: FailoverPlan | null): void {
  updateProgress(memory, { plan })
}

/**
 * Records that the server was seen running between two cycles. A cycle that begins during a start does not query the server, and in a quick
 * crash loop that may be every cycle.
 */
export function recordServerRan(memory: Pick<Memory, 'progress'>, ranAt: Instant): void {
  updateProgress(memory, { crashes: { ...memory.progress.crashes, ranAt } })
}

/**
 * Records a wait for the disk that was seen outside a cycle, so that a stall counts from then even if the next sample comes late. An unchanged `mark`
 * means that it is the wait that is already recorded.
 */
export function recordDiskWait(memory: Pick<Memory, 'progress'>, io: Standstill): void {
  const { signals } = memory.progress
  if (signals.io?.mark !== io.mark) updateProgress(memory, { signals: { ...signals, io } })
}

export function recordLoginRestart(memory: Pick<Memory, 'progress'>, loginRestartAt: Instant): void {
  updateProgress(memory, { loginRestartAt })
}

/**
 * Notes that this cycle owes a sample (`sampleDueSince`), and starts the test connection and the test login if they are due. It runs first in a
 * cycle, before a query can use up its time limit and before a crashed server is started again.
 */
export function beginProgressWatch(ha: Watcher): void {
  const { memory, postgres, probes } = ha
  const readings = readingsOrEndWatch(ha)
  updateProgress(memory, { sampleDueSince: readings?.at ?? null, ...(postgres.role !== 'primary' && { plan: null }) })
  if (readings === null) return
  const { at, process, connection } = readings
  // The postmaster is stopped by a signal or blocked in the kernel, or the server has left the status query unanswered.
  const isSuspect = process === 'stopped' || process === 'blocked' || memory.progress.signals.silence !== null
  const hasFailedProbe = connection.last !== null && connection.last.kind !== 'passed'
  const isDue = postgres.role === 'primary' && elapsedMs(connection.settledAt, at) >= CONNECTION_PAUSE_MS
  if (isSuspect || hasFailedProbe || isDue) probes.testConnection()
  if (postgres.state !== 'running' || !isLoginDue(memory.progress, readings)) return
  updateProgress(memory, { loginAt: at })
  probes.testLogin()
}

function isLoginDue({ loginAt, signals }: Progress, { at, login }: ProbeReadings): boolean {
  // While no member reaches this primary, the session of a test login would count as a sign of clients, and would prevent the failover.
  if (signals.replies?.peers === 'fail') return false
  // While the server itself is at fault, a primary's cycles come every `STALL_CYCLE_MS`, and each tries again.
  const pauseMs = login && login.fault !== 'other' ? STALL_CYCLE_MS / 2 : LOGIN_PAUSE_MS
  return loginAt === null || elapsedMs(loginAt, at) >= pauseMs
}

/**
 * Samples the server's progress, once per cycle. A leader renews its lock first, because this may wait for PostgreSQL and for other members.
 * 1. It takes the sample, and updates the signals with it.
 * 2. It gathers the second piece of evidence that a signal needs: a test write to the disk, or the other members' probes.
 * 3. It records the stalls that follow from both.
 * 4. It asks for an early next cycle if a failover may be near.
 */
export async function watchProgress(
  c: Watcher & Pick<Cycle, 'name' | 'signal' | 'sql' | 'peers' | 'alarm' | 'recovery'>,
): Promise<void> {
  const { memory, postgres, probes, sql, signal } = c
  const askedAt = memory.progress.sampleDueSince
  if (askedAt === null) return
  updateProgress(memory, { sampleDueSince: null })
  const answer = postgres.state === 'running' ? await sql.observe(signal) : null
  const readings = readingsOrEndWatch(c)
  if (readings === null || signal.aborted) return
  const { view } = memory.store
  const isPrimary = postgres.role === 'primary'
  const starvedSince = (since: Instant): number => c.clock.starvedMs?.(since) ?? 0
  const sample: Sample = {
    ...readings,
    starvedMs: starvedSince(readings.disk.openSince ?? readings.at),
    askedAt,
    answer,
    isPrimary,
    leaderLsn: view?.status.lastLsn ?? ZERO_LSN,
  }
  let signals = nextSignals(memory.progress.signals, sample)
  if (needsDiskProbe(signals, sample)) probes.testDisk()
  let links: Links | null = null
  // Without a current view, the last one that had a leader names the successors.
  const viewOfSuccessors = view ?? memory.store.lastLeaderView
  const others = addressesOf(view?.members.filter(({ name }) => name !== c.name) ?? [])
  // The other members are asked whether this primary answers them, and whether its possible successors are slow too, so that a failover would not
  // help.
  const [peerResults, areSuccessorsSlowToo] = await Promise.all([
    isPrimary && view && needsPeerProbe(signals, sample) && isLeader(c) ? askMembersToProbe(c, others, 'leader') : null,
    isPrimary && viewOfSuccessors && needsSuccessorProbe(signals, sample)
      ? areSuccessorsSlow(c, viewOfSuccessors)
      : false,
  ])
  if (areSuccessorsSlowToo) signals = withSlowSuccessors(signals, sample.at)
  if (peerResults) {
    // One member that reaches this primary clears it. If none has passed or failed, the result is unknown (`null`).
    const isUnreachableForPeers = peerResults.includes('passed') ? false : peerResults.includes('failed') || null
    signals = withPeerProbeResult(signals, isUnreachableForPeers, sample.at)
    if (isUnreachableForPeers) {
      const witnesses = others.filter((_, i) => peerResults[i] === 'failed')
      // If the server is late for its own agent too, the network is not in question.
      const cutOff = isOverdue(sample.connection, sample.at) ? [] : await findCutOff(c, others, witnesses)
      const gainsStandby =
        requiresStandby(memory.settings) && (witnesses.length > 1 || (await c.recovery.rewindObstacle(signal)) === null)
      links = { primary: c.name, witnesses: witnesses.map(({ name }) => name), cutOff, gainsStandby }
    }
  }
  const seen = observationIn(sample)
  updateProgress(memory, { signals, ...(seen ? { crashes: crashesAfterRunning(memory.progress.crashes, seen) } : {}) })
  if (answer?.kind !== 'unreachable')
    updateProgress(memory, { commitsAreSynchronous: !!seen && hasSynchronousCommits(seen) })
  const findings = findStalls(signals, sample, links)
  updateStalls(c, discountStarvation(findings, starvedSince, sample.at), sample.at)
  // The hung disk explains why the server has not answered so far. That silence must not count as a second stall when the disk is back.
  if (isDiskStalled(memory)) updateProgress(memory, { signals: { ...signals, silence: null } })
  // These signs may lead to a failover, so the next cycle comes early.
  const isFlushStanding = signals.flush !== null && signals.flush.since < sample.at
  const refusesLogins = sample.login !== undefined && sample.login.fault !== 'other'
  if (isPrimary && (isFlushStanding || refusesLogins || sample.process === 'stopped'))
    c.alarm.set(later(sample.at, STALL_CYCLE_MS))
}

/**
 * The log of the embedded Raft may lie on the data disk, and then a hung disk looks like a lost DCS. This runs beside the cycle, which
 * spends the rest of the lease on retries and takes no sample meanwhile.
 */
export async function testDiskDuringOutage(c: Reporter & Pick<Cycle, 'signal'>): Promise<void> {
  const { memory, probes, clock, signal } = c
  const before = probes.read()
  if (before === null || isDiskStalled(memory)) return
  if (!probes.isDiskTestPending() && elapsedMs(before.disk.settledAt, before.at) < DISK_TEST_PAUSE_MS) return
  probes.testDisk()
  await clock.sleep(DISK_HUNG_AFTER_MS, signal)
  const after = probes.read()
  if (signal.aborted || after?.disk.settledAt !== before.disk.settledAt || !probes.isDiskTestPending()) return
  const since = before.disk.openSince ?? before.at
  // A starved agent is late to run the test write, and to see its end.
  if (elapsedMs(since, after.at) - (clock.starvedMs?.(since) ?? 0) < DISK_HUNG_AFTER_MS / 2) return
  const detail = 'a test write to the disk hangs'
  updateStalls(c, [...memory.progress.stalls, { cause: 'disk_stalled', since, confirmed: true, detail }], after.at)
}

/**
 * Returns the probes' readings, or `null` if there is no server to watch now. In that case it also forgets the signals, updates the record of
 * crashes, and ends all stalls except a crash loop and a disk that still hangs.
 */
function readingsOrEndWatch(ha: Watcher): ProbeReadings | null {
  const { memory, postgres, actions, probes, clock } = ha
  const readings = probes.read()
  if (readings !== null && WATCHED_STATES.includes(postgres.state)) return readings
  const { sampledAt, crashes, stalls } = memory.progress
  const starting = readings?.starting
  if (sampledAt === null && !starting) return null
  const now = clock.now()
  const shouldRun = postgres.state === 'running' || postgres.state === 'crashed' || isStarting(postgres.state)
  // The server's absence is no crash if it is meant to be down, if a long action works on it, or in a pause.
  const isPlanned = !shouldRun || actions.running !== null || memory.settings.paused
  updateProgress(memory, {
    signals: NO_SIGNALS,
    commitsAreSynchronous: false,
    ...(!crashesOnItsDisk(memory) && { plan: null }),
    crashes: crashesAfterDown(starting ? crashesAfterStarting(crashes, starting, now) : crashes, now, isPlanned),
  })
  // A hung disk outlasts the server that was killed because of it, and explains why the server does not start.
  const stillHung = stalls.filter(({ cause }) => cause === 'disk_stalled' && probes.isDiskTestPending())
  updateStalls(ha, stillHung, now)
  return null
}

/** Replaces the recorded stalls by these findings and a crash loop, if there is one, and journals each stall that has begun or ended. */
function updateStalls(ha: Reporter, findings: readonly StallSign[], now: Instant): void {
  const { memory, log, probes } = ha
  const { stalls: before, sampledAt, crashes, plan } = memory.progress
  // The time since the last sample, beyond a late cycle, in which the agent must have been frozen and saw nothing.
  const unobservedMs = Math.max(0, elapsedMs(sampledAt ?? now, now) - memory.settings.loopWaitMs - LATE_CYCLE_MS)
  const loop = before.find(({ cause }) => cause === 'crash_loop')
  const fault = loop ? diskFault(memory.report.problems, probes.read()?.disk.last ?? null, loop.isLocal === true) : null
  const stalls = nextStalls(before, [...findings, ...crashLoop(crashes, now, fault, loop)], unobservedMs)
  if (stalls.some(({ cause }) => cause === 'crash_loop')) probes.testDisk()
  updateProgress(memory, { stalls, sampledAt: now, plan: stalls.length > 0 ? plan : null })
  for (const { cause, beganAt } of without(before, stalls)) {
    const forMs = Math.round(elapsedMs(beganAt, now))
    log.info(`Stall ended after ${Math.round(forMs / 1000)} s (${cause})`)
    journalSeen(ha, 'stall ended', { cause, forMs })
  }
  for (const { cause, beganAt, detail } of without(stalls, before)) {
    log.warning(`Stall detected (${cause}): ${detail}`)
    journalSeen(ha, 'stall began', { cause, forMs: Math.round(elapsedMs(beganAt, now)), detail })
  }
}

function without(stalls: readonly OpenStall[], others: readonly OpenStall[]): readonly OpenStall[] {
  return stalls.filter(({ cause }) => !others.some((other) => other.cause === cause))
}
