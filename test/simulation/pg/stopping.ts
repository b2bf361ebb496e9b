import { elapsedMs, later } from '../../../src/cluster/time.ts'
import type { StopRequest } from '../../../src/ports/postgres.ts'
import {
  blocksWritesNow,
  killAfterMs,
  planStop,
  STOP_POLL_MS,
  type StopFacts,
  type StopLimits,
  type StopPhase,
  SUSPECT_HOOK_MS,
  unchangedTimer,
} from '../../../src/postgres/core/stop-plan.ts'
import { type Local, pause, waitUntil } from './context.ts'
import type { Postmaster } from './postmaster.ts'
import { takeCheckpoint } from './running.ts'

const POLL_MS = 100

interface Stop {
  readonly local: Local
  readonly request: StopRequest
  readonly settings: Pick<StopLimits, 'retryTimeoutMs' | 'ttlMs'>
  readonly signal: AbortSignal
}

/**
 * Stops a simulated server, following the real decisions of `stop-plan.ts`.
 * @param begins is called after the CHECKPOINT that precedes the stop
 * @returns whether no postmaster is left
 */
export async function stopServer(stop: Stop, begins: () => void): Promise<boolean> {
  const { local, request, signal } = stop
  const { postmaster } = local.server
  let safePoint: Promise<void> | undefined
  const safe = async (): Promise<void> => {
    safePoint ??= request.onSafePoint?.()
    await safePoint
  }
  if (postmaster) {
    const isSuspect = request.seemsHung === true || (request.checkpoint && (await checkpointHangs(stop, postmaster)))
    begins()
    const { beforeSignal } = request
    if (beforeSignal && isSuspect) await firstOf(signal, beforeSignal, (over) => pause(local, SUSPECT_HOOK_MS, over))
    else await beforeSignal?.(signal)
    postmaster.stop(request.mode === 'smart' ? 'fast' : request.mode)
    if (request.mode !== 'immediate') await shutDownInOrder(stop, postmaster, isSuspect, safe)
    if (!hasEnded(postmaster) && !signal.aborted) {
      postmaster.stop('immediate')
      const deadline = later(local.clock.now(), killAfterMs(request.mode, isSuspect))
      await waitUntil(local, () => hasEnded(postmaster), { signal, deadline })
      if (!signal.aborted) postmaster.end()
    }
    if (!hasEnded(postmaster)) return false
  }
  await safe()
  return true
}

function hasEnded(postmaster: Postmaster): boolean {
  return postmaster.phase === 'ended'
}

/** The result of the task that ends first. The others are aborted. */
async function firstOf<T>(parent: AbortSignal, ...tasks: readonly ((over: AbortSignal) => Promise<T>)[]): Promise<T> {
  const over = new AbortController()
  const abort = (): void => over.abort()
  if (parent.aborted) abort()
  parent.addEventListener('abort', abort)
  try {
    return await Promise.race(tasks.map((task) => task(over.signal)))
  } finally {
    parent.removeEventListener('abort', abort)
    abort()
  }
}

/**
 * A value that changes between calls while the server makes progress, even on a slow disk. It is constant while the disk hangs or the server is
 * frozen.
 */
function workMark({ local }: Stop, postmaster: Postmaster): string {
  return local.server.disk.isHung || postmaster.process.isFrozen ? 'stuck' : String(local.clock.now())
}

async function nextLook({ local }: Stop, over: AbortSignal): Promise<boolean> {
  await pause(local, STOP_POLL_MS, over)
  return !over.aborted
}

/** Runs the CHECKPOINT that precedes a stop. @returns whether it was abandoned because it stalled or exceeded `checkpointLimitMs` */
function checkpointHangs(stop: Stop, postmaster: Postmaster): Promise<boolean> {
  const { local, request } = stop
  const { limitMs, stallLimitMs = null, checkpointLimitMs } = request
  const checkpoint = async (signal: AbortSignal): Promise<boolean> => {
    await takeCheckpoint(local, limitMs === null ? { signal } : { signal, deadline: later(local.clock.now(), limitMs) })
    return false
  }
  const stalls = async (over: AbortSignal): Promise<boolean> => {
    const since = local.clock.now()
    const age = unchangedTimer(since)
    while (await nextLook(stop, over)) {
      const now = local.clock.now()
      if (checkpointLimitMs !== undefined && elapsedMs(since, now) >= checkpointLimitMs) break
      if (stallLimitMs !== null && age(workMark(stop, postmaster), now) >= stallLimitMs) break
    }
    return true
  }
  return firstOf(stop.signal, checkpoint, stalls)
}

/** Returns when the postmaster has ended, or is due for an immediate stop. */
async function shutDownInOrder(
  stop: Stop,
  postmaster: Postmaster,
  isSuspect: boolean,
  safe: () => Promise<void>,
): Promise<void> {
  const { local, request } = stop
  const { limitMs, onShutdownCheckpoint: offer } = request
  const { files } = postmaster
  let offered = Promise.resolve(false)
  const toTheEnd = async (signal: AbortSignal): Promise<void> => {
    if (await waitUntil(local, () => postmaster.clientsAreGone, { signal })) await safe()
    await waitUntil(local, () => hasEnded(postmaster) || files.state.startsWith('shut down'), { signal })
    while (!hasEnded(postmaster) && files.state === 'shut down' && !signal.aborted) {
      offered =
        offer?.({ checkpoint: files.checkpoint.start, previous: files.checkpoint.start }) ?? Promise.resolve(true)
      if (await offered) break
      await pause(local, POLL_MS, signal)
    }
    await waitUntil(local, () => hasEnded(postmaster), { signal })
  }
  const limit = limitMs === null ? [] : [(over: AbortSignal) => pause(local, limitMs, over)]
  await firstOf(stop.signal, toTheEnd, (over) => watchStop(stop, postmaster, isSuspect, over), ...limit)
  // The callback `onShutdownCheckpoint` may still be releasing the leader lock.
  await offered
}

async function watchStop(stop: Stop, postmaster: Postmaster, isSuspect: boolean, over: AbortSignal): Promise<void> {
  const { local, request, settings } = stop
  const limits = { ...settings, stallMs: request.stallLimitMs ?? null, isSuspect }
  const [phaseAge, progressAge] = [unchangedTimer(local.clock.now()), unchangedTimer(local.clock.now())]
  while (await nextLook(stop, over)) {
    const phase = phaseOf(postmaster)
    const { lsn } = postmaster.files.position
    // A WAL sender exits when its standby has confirmed everything.
    const links = [...postmaster.links.values()].filter(({ flushLsn }) => flushLsn < lsn)
    const progress = phase === 'last-wal' ? links.map(({ flushLsn }) => flushLsn).join() : workMark(stop, postmaster)
    const facts: StopFacts = {
      phase,
      phaseMs: phaseAge(phase, local.clock.now()),
      stalledMs: progressAge(`${phase} ${progress}`, local.clock.now()),
      senders: links.map(({ pid, standby, flushLsn }) => ({
        pid,
        name: standby.server.member,
        isLogical: false,
        lagBytes: lsn - flushLsn,
      })),
      archiver: local.server.archiverHangs ? 'archiver' : null,
      blocksWrites: blocksWritesNow(request),
    }
    const step = planStop(facts, limits)
    if (step.kind === 'kill') return postmaster.end()
    if (step.kind === 'skip-rest') return
    if (step.kind === 'end-senders')
      for (const link of links) if (step.senders.some(({ pid }) => pid === link.pid)) link.close()
  }
}

/** The phase that the shutdown has reached. In the model, a WAL sender never delays the shutdown checkpoint. */
function phaseOf(postmaster: Postmaster): StopPhase {
  if (postmaster.phase === 'starting' || postmaster.phase === 'ready') return 'signal'
  if (!postmaster.clientsAreGone) return 'sessions'
  return postmaster.files.state.startsWith('shut down') ? 'last-wal' : 'checkpoint'
}
