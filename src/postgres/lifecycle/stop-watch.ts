/*
 * Polls a running shutdown of PostgreSQL, or the CHECKPOINT before it, so that a hang is reported and does not last for ever. core/stop-plan.ts
 * decides what to do about each sample.
 */
import { elapsedMs } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import type { StopRequest } from '../../ports/postgres.ts'
import { type ClusterState, peekClusterState } from '../control-data.ts'
import {
  blocksWritesNow,
  planStop,
  type Sender,
  STOP_POLL_MS,
  type StopFacts,
  unchangedTimer,
  waitsFor,
} from '../core/stop-plan.ts'
import { isSameProcessAlive, signalProcess } from '../processes/process-table.ts'
import type { Postmaster } from '../processes/watched-server.ts'
import type { LifecycleParts } from './start.ts'
import { type ChildProcessTitle, checkpointProgress, sampleStop } from './stop-progress.ts'

const REPORT_AFTER_MS = 600
/** Until then a wait is part of an ordinary shutdown, and needs no repair. */
const BRIEF_MS = 10_000

type Parts = Pick<LifecycleParts, 'clock' | 'config' | 'log' | 'problems' | 'settings'>

export interface WatchedStop {
  readonly postmaster: Postmaster
  readonly request: StopRequest
  readonly senders: readonly Sender[]
  /** The server already seemed to hang before the stop signal. */
  readonly isSuspect: boolean
  /** To be called only after the shutdown has begun. */
  readonly processes: () => readonly ChildProcessTitle[]
  /** The postmaster has reacted to the signal. */
  readonly hasBegun: () => boolean
}

/**
 * Reports what a shutdown waits for, and ends WAL senders that hold it up. Returns when the remaining processes must be ended by force.
 * @returns `skip-rest`: the shutdown checkpoint is written, and an immediate stop ends the rest; `kill`: the server hangs; `wait`: the signal has
 * aborted
 */
export async function watchStop(
  parts: Parts,
  { postmaster, request, senders, isSuspect, hasBegun, processes }: WatchedStop,
  signal: AbortSignal,
): Promise<'skip-rest' | 'kill' | 'wait'> {
  const { clock, log, config } = parts
  const limits = { ...parts.settings(), stallMs: request.stallLimitMs ?? null, isSuspect }
  // Each timer is given a value at every poll, and returns for how long that value has been unchanged.
  const [phaseAge, progressAge] = [unchangedTimer(clock.now()), unchangedTimer(clock.now())]
  const state = lastClusterState(config().postgresql.dataDir)
  const disconnected = new Set<number>()
  while (await awaitNextPoll(clock, signal)) {
    if (!isSameProcessAlive(postmaster)) continue
    const sample = sampleStop(postmaster, processes, { hasBegun: hasBegun(), state: state(), senders })
    const facts: StopFacts = {
      ...sample,
      senders: sample.senders.filter(({ pid }) => !disconnected.has(pid)),
      phaseMs: phaseAge(sample.phase, clock.now()),
      // Disconnecting a WAL sender counts as progress too.
      stalledMs: progressAge(`${disconnected.size} ${sample.progress}`, clock.now()),
      blocksWrites: blocksWritesNow(request),
    }
    report(parts, waitsFor({ ...facts, senders: sample.senders }), facts.phaseMs)
    const step = planStop(facts, limits)
    if (step.kind === 'end-senders')
      for (const { pid, name } of step.senders) {
        log.warning(`Disconnecting ${name}: it holds up the shutdown`)
        disconnected.add(pid)
      }
    else if (step.kind !== 'wait') {
      const archive = step.kind === 'skip-rest' && facts.archiver !== null ? '. The archive lacks the last WAL' : ''
      log.warning(`The shutdown waits no longer for ${waitsFor(facts)}${archive}`)
      return step.kind
    }
    // The signal is repeated at each poll, because a sender with a full socket blocks again while it sends its error message.
    for (const { pid } of sample.senders) if (disconnected.has(pid)) signalProcess(pid, 'SIGTERM')
  }
  return 'wait'
}

/** Returns when the CHECKPOINT before a stop has made no progress for `stallMs`, or when the signal aborts. With `null` there is no such limit. */
export async function watchCheckpoint(
  parts: Parts,
  postmaster: Postmaster,
  stallMs: number | null,
  signal: AbortSignal,
): Promise<'stalled'> {
  const { clock } = parts
  const since = clock.now()
  const progressAge = unchangedTimer(since)
  while (await awaitNextPoll(clock, signal)) {
    report(parts, 'a CHECKPOINT', elapsedMs(since, clock.now()))
    if (stallMs !== null && progressAge(checkpointProgress(postmaster), clock.now()) >= stallMs) break
  }
  return 'stalled'
}

function report({ log, problems }: Parts, awaited: string, forMs: number): void {
  if (forMs < REPORT_AFTER_MS) return
  problems.report('shutdown_waits', { awaited, reasons: forMs < BRIEF_MS ? ['brief'] : [] }, (text) => log.info(text))
}

async function awaitNextPoll(clock: Clock, signal: AbortSignal): Promise<boolean> {
  await clock.sleep(STOP_POLL_MS, signal)
  return !signal.aborted
}

/**
 * Returns a function that gives the state last read from the control file, and starts the next read. The disk may hang, so only one read runs at a
 * time, and the caller never waits for it.
 */
function lastClusterState(dataDir: string): () => ClusterState | null {
  let state: ClusterState | null = null
  let isReading = false
  const read = async (): Promise<void> => {
    isReading = true
    state = await peekClusterState(dataDir)
    isReading = false
  }
  return () => {
    if (!isReading) void read()
    return state
  }
}
