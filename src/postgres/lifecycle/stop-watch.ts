/*
 * Polls a running shutdown of PostgreSQL, or the CHECKPOINT before it, so that a hang is reported and does not last for ever. core/stop-plan.ts
 * decides what to do about each sample.
 */

import { readFileSync } from 'node:fs'
import { elapsedMs } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import { withBudget } from '../../ports/clock.ts'
import type { StopRequest } from '../../ports/postgres.ts'
import { type ClusterState, peekClusterState } from '../control-data.ts'
import type { StopPhase } from '../core/stop-plan.ts'
import {
  blocksWritesNow,
  planStop,
  type Sender,
  STOP_POLL_MS,
  type StopFacts,
  unchangedTimer,
  waitsFor,
} from '../core/stop-plan.ts'
import { children, isSameProcessAlive, processCpuMs, signalProcess, titleOf } from '../processes/process-table.ts'
import type { Postmaster } from '../processes/watched-server.ts'
import { isUserBackend } from '../processes/watched-server.ts'
import type { LifecycleParts } from './start.ts'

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

/*
 * A server that shuts down answers no query. So its phase and its progress are read from the titles and counters of its processes in /proc.
 * core/stop-plan.ts decides from them whether the shutdown hangs.
 */

const SENDERS = `SELECT r.pid, r.application_name, s.slot_name, a.datid IS NOT NULL AS logical,
    CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - r.flush_lsn AS lag
  FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid) LEFT JOIN pg_replication_slots s ON s.active_pid = r.pid`
const SENDERS_LIMIT_MS = 300
/** A process's I/O counts as progress only in whole pages, because keepalives also move its counters a little. */
const PAGE_BYTES = 8192

/**
 * Lists the WAL senders. Call this before the stop signal, because a server that shuts down answers no query. The list is empty unless the server
 * answers at once.
 */
export async function askSenders(
  { clock, sql }: Pick<LifecycleParts, 'clock' | 'sql'>,
  signal: AbortSignal,
): Promise<readonly Sender[]> {
  // No login is begun for this query. But one that is under way, as after a cancelled cycle, is waited for: the stop
  // signal would make it fail with a FATAL line in the log.
  if (!sql.hasHeartbeat) return []
  const rows = await withBudget(clock, SENDERS_LIMIT_MS, signal, (budget) => sql.rows(SENDERS, [], budget.signal))
  return (rows ?? []).map((row) => {
    const isLogical = row['logical'] === true
    const slot = row['slot_name']
    const client = `${isLogical ? 'logical consumer' : 'standby'} ${String(row['application_name'])}`
    const name = isLogical && typeof slot === 'string' ? `the consumer of logical slot ${slot}` : client
    return { pid: Number(row['pid']), name, isLogical, lagBytes: Number(row['lag'] ?? Number.MAX_SAFE_INTEGER) }
  })
}

interface ChildProcessTitle {
  readonly pid: number
  readonly title: string
}

function processesOf(postmaster: Postmaster): readonly ChildProcessTitle[] {
  return children(postmaster.pid).map(({ pid }) => ({ pid, title: titleOf(pid) }))
}

/**
 * Returns a function that lists the processes of a server whose shutdown has begun. It leaves out the short-lived processes that only refuse a new
 * connection, because they are no sessions and would look like progress. They are recognized by being absent from the first list and having no
 * process title of their own.
 */
export function stoppingProcesses(postmaster: Postmaster): () => readonly ChildProcessTitle[] {
  let first: ReadonlySet<number> | undefined
  return () => {
    const all = processesOf(postmaster)
    first ??= new Set(all.map(({ pid }) => pid))
    return all.filter(({ pid, title }) => first?.has(pid) || title.startsWith('postgres: '))
  }
}

function processesOfKind(
  kind: 'checkpointer' | 'archiver' | 'walsender',
  all: readonly ChildProcessTitle[],
): readonly ChildProcessTitle[] {
  const pattern = new RegExp(`^postgres:(?: .+:)? ${kind}(?: |$)`)
  return all.filter(({ title }) => pattern.test(title))
}

function counter(pid: number, file: 'io' | 'status', name: string): number {
  try {
    return Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(readFileSync(`/proc/${pid}/${file}`, 'utf8'))?.[1] ?? 0)
  } catch {
    return 0 // The process has ended, or the kernel does not count.
  }
}

const pages = (pid: number, name: 'rchar' | 'wchar'): number => Math.floor(counter(pid, 'io', name) / PAGE_BYTES)

/** A text that changes while the checkpointer works. Context switches count because fsync uses almost no CPU. */
export function checkpointProgress(postmaster: Postmaster): string {
  return processesOfKind('checkpointer', processesOf(postmaster))
    .map(({ pid }) => `${counter(pid, 'status', 'voluntary_ctxt_switches')} ${processCpuMs(pid)}`)
    .join()
}

interface StopSample extends Pick<StopFacts, 'phase' | 'senders' | 'archiver'> {
  /** Changes whenever the shutdown makes progress. */
  readonly progress: string
}

/**
 * Finds the phase of a shutdown from /proc. In PostgreSQL's order the phases are: `signal` (the postmaster has not reacted), `sessions` (they are
 * ending), `senders` (the WAL senders finish), `checkpoint`, and `last-wal` (the shutdown checkpoint goes to the standbys and the archive).
 * @param known whether the postmaster has begun to shut down, the state in the control file, and the result of `askSenders`
 */
export function sampleStop(
  postmaster: Postmaster,
  processes: () => readonly ChildProcessTitle[],
  known: { readonly hasBegun: boolean; readonly state: ClusterState | null; readonly senders: readonly Sender[] },
): StopSample {
  const all = known.hasBegun ? processes() : processesOf(postmaster)
  const senderProcesses = processesOfKind('walsender', all)
  const senders = senderProcesses.map((one) => known.senders.find(({ pid }) => pid === one.pid) ?? unknownSender(one))
  const archiver = processesOfKind('archiver', all)[0]?.title.replace(/^.*: (?=archiver)/, '') ?? null
  const sample = (phase: StopPhase, ...progressSigns: readonly unknown[]): StopSample => ({
    phase,
    senders,
    archiver,
    progress: JSON.stringify([phase, progressSigns]),
  })
  if (!known.hasBegun) return sample('signal')
  // A WAL sender makes progress if its title, which shows its position, changes, or if it reads more WAL.
  const sent = senderProcesses.map(({ pid, title }) => [title, pages(pid, 'rchar')])
  if (known.state?.startsWith('shut down')) return sample('last-wal', sent, archiver, checkpointProgress(postmaster))
  const sessions = all.filter(({ title }) => isUserBackend(title)).length
  if (sessions > 0) return sample('sessions', sessions)
  if (known.state === 'shutting down' || senders.length === 0)
    return sample('checkpoint', checkpointProgress(postmaster))
  // The checkpointer polls while it waits for the senders: only its writes are progress.
  const written = processesOfKind('checkpointer', all).map(({ pid }) => pages(pid, 'wchar'))
  return sample('senders', sent, written)
}

/**
 * Describes a sender that the query before the stop has missed, because it connected at the last moment or the server did not answer. Only
 * physical senders show a position in their process title.
 */
function unknownSender({ pid, title }: ChildProcessTitle): Sender {
  const isLogical = !/ streaming [0-9A-F]+\//.test(title)
  return { pid, name: `WAL sender ${pid}`, isLogical, lagBytes: Number.MAX_SAFE_INTEGER }
}
