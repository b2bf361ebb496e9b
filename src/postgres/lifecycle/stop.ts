import { isStarting } from '../../cluster/instance.ts'
import { withBudget } from '../../ports/clock.ts'
import type { StopMode, StopRequest } from '../../ports/postgres.ts'
import type { ControlData, ShutdownPositions } from '../../ports/postgres-data.ts'
import { repeatCheckpoint } from '../../ports/repeat-checkpoint.ts'
import { peekClusterState, readControlData } from '../control-data.ts'
import { killAfterMs, SUSPECT_HOOK_MS } from '../core/stop-plan.ts'
import { signalProcess } from '../processes/process-table.ts'
import { isUserBackend, type Postmaster } from '../processes/watched-server.ts'
import { shutdownPositions } from '../wal/waldump.ts'
import { type LifecycleParts, runHook } from './start.ts'
import { askSenders, stoppingProcesses, type WatchedStop, watchCheckpoint, watchStop } from './stop-watch.ts'

const SIGNALS: Readonly<Record<StopMode, NodeJS.Signals>> = { smart: 'SIGTERM', fast: 'SIGINT', immediate: 'SIGQUIT' }
/** PostgreSQL offers no event for the steps of its shutdown. */
const POLL_MS = 10
/** This poll is fast, because the cluster takes no writes while the agent waits for the shutdown checkpoint. */
const CHECKPOINT_POLL_MS = 3
/**
 * The first pause before the agent calls `onShutdownCheckpoint` again after that hook has answered "not yet". It is short, because the standby that
 * the hook waits for usually needs only one more fsync.
 */
const FIRST_HOOK_PAUSE_MS = 5
const LONGEST_HOOK_PAUSE_MS = 100

/**
 * Stops PostgreSQL by signals, never by pg_ctl. A demotion can act at two moments within the shutdown. `onSafePoint` runs once no client can write.
 * `onShutdownCheckpoint` runs once that checkpoint is written, and may release the leader lock before the postmaster has exited. A shutdown that
 * hangs becomes an immediate one, and then a kill.
 * @param isCalledOff returns true to give the stop up. It is asked after the CHECKPOINT, which may take minutes, and before `before_stop`, which
 * nothing would undo
 */
export async function stopServer(
  parts: LifecycleParts,
  request: StopRequest,
  signal: AbortSignal,
  isCalledOff?: () => Promise<boolean>,
): Promise<'stopped' | 'failed'> {
  const { server, callbacks, log, sql } = parts
  const { onShutdownCheckpoint: checkpointHook } = request
  let lastCheckpointHook: Promise<boolean> = Promise.resolve(false)
  const hooked: RequestWithSafePoint = {
    ...request,
    onSafePoint: safePointOnce(parts, request.onSafePoint),
    ...(checkpointHook
      ? { onShutdownCheckpoint: (positions) => (lastCheckpointHook = checkpointHook(positions)) }
      : {}),
  }
  const end = await shutDown(parts, hooked, signal, isCalledOff)
  // The shutdown-checkpoint hook may be releasing the leader lock, and the caller must not decide about that lock meanwhile.
  await Promise.allSettled([lastCheckpointHook])
  parts.problems.report('shutdown_waits', null)
  if (end === 'called off') {
    server.syncStateWithProcess('stopped')
    return 'failed'
  }
  // With `untilFenced` it suffices that no process can run again, although killed ones may still hang on the disk.
  if (end === 'failed' || !(request.untilFenced || (await server.killed.waitForEnd(signal)))) {
    log.warning('PostgreSQL could not be stopped, and some of its processes may still run')
    if (!request.forRestart) server.setState('stop failed')
    return 'failed'
  }
  sql.close()
  if (request.forRestart) return 'stopped'
  server.setState('stopped')
  if (end === 'signalled') callbacks.fire('on_stop', request.callbackRole ?? server.role)
  return 'stopped'
}

type RequestWithSafePoint = StopRequest & { readonly onSafePoint: () => Promise<void> }
type ShutdownOutcome = 'was-not-running' | 'signalled' | 'failed' | 'called off'

/** Runs the CHECKPOINT and `before_stop`, signals the postmaster, and waits for its end. `signalled` means that this call has stopped the server. */
async function shutDown(
  parts: LifecycleParts,
  request: RequestWithSafePoint,
  signal: AbortSignal,
  isCalledOff?: () => Promise<boolean>,
): Promise<ShutdownOutcome> {
  const { server, config, log, sql } = parts
  const postmaster = server.current()
  if (!postmaster) {
    await request.onSafePoint()
    return 'was-not-running'
  }
  // A server that seems to hang gets short time limits in all further steps.
  const isSuspect = request.seemsHung === true || (await checkpointBeforeStop(parts, postmaster, request, signal))
  if (isCalledOff && (await isCalledOff())) return 'called off'
  if (!request.forRestart) server.setState('stopping')
  const { beforeStop } = config().postgresql
  // The time limit of `before_stop`: `retry_timeout` in an immediate stop, `checkpointLimitMs` in an urgent stop (one that sets this limit), and
  // otherwise none.
  const usualMs = request.mode === 'immediate' ? parts.settings().retryTimeoutMs : (request.checkpointLimitMs ?? null)
  const beforeStopMs = isSuspect ? SUSPECT_HOOK_MS : usualMs
  if (beforeStop) await raceWithTimeout(parts, beforeStopMs, signal, (limited) => [runHook(parts, beforeStop, limited)])
  if (postmaster.singleUser) {
    log.warning(`PostgreSQL runs in single-user mode as process ${postmaster.pid}, which the agent does not stop`)
    return 'failed'
  }
  // The WAL senders are listed now, because a server that shuts down answers no query. The watch ends those that hold up the shutdown.
  const senders = request.mode === 'immediate' || isSuspect ? [] : await askSenders(parts, signal)
  // This is the caller's last step before the signal, such as having the routers hold their clients.
  const { beforeSignal } = request
  if (beforeSignal)
    await raceWithTimeout(parts, isSuspect ? beforeStopMs : null, signal, (limited) => [beforeSignal(limited)])
  const sent = signalProcess(postmaster.pid, SIGNALS[request.mode])
  if (sent === 'forbidden') {
    log.warning(`Cannot stop server; the agent may not signal its process ${postmaster.pid}`)
    return 'failed'
  }
  if (sent === 'sent') sql.onStopSignalled()
  if (sent === 'sent' && !(await awaitShutdown({ parts, postmaster, request, signal }, { senders, isSuspect })))
    return 'failed'
  // A postmaster that was killed may have left processes behind.
  await server.endOrphans()
  await request.onSafePoint()
  return sent === 'sent' ? 'signalled' : 'was-not-running'
}

/** The result of the task that ends first; `null`: the time is over. The others are aborted and not waited for: they may hang on the disk. */
export function raceWithTimeout<T>(
  { clock }: Pick<LifecycleParts, 'clock'>,
  limitMs: number | null,
  parent: AbortSignal,
  tasks: (signal: AbortSignal) => readonly Promise<T>[],
): Promise<T | null> {
  return withBudget(clock, limitMs, parent, async ({ signal }) => {
    if (signal.aborted) return null
    const over = new AbortController()
    const late = new Promise<null>((resolve) =>
      signal.addEventListener('abort', () => resolve(null), { once: true, signal: over.signal }),
    )
    try {
      return await Promise.race([late, ...tasks(over.signal)])
    } finally {
      over.abort()
    }
  })
}

/** Runs the CHECKPOINT that keeps the shutdown itself short. @returns whether it hung, and was given up */
async function checkpointBeforeStop(
  parts: LifecycleParts,
  postmaster: Postmaster,
  request: StopRequest,
  signal: AbortSignal,
): Promise<boolean> {
  if (!request.checkpoint || isStarting(parts.server.state)) return false
  const checkpoint = (limited: AbortSignal): Promise<'done' | 'failed'> =>
    parts.sql.checkpoint(limited, request.limitMs)
  // An urgent stop does not repeat the CHECKPOINT: that would use up its time limit, and make a healthy server seem to hang.
  const mayRepeat = request.checkpointLimitMs === undefined && parts.server.role === 'primary'
  const outcome = await raceWithTimeout<string>(parts, request.checkpointLimitMs ?? null, signal, (limited) => [
    mayRepeat ? repeatCheckpoint(parts.clock, () => checkpoint(limited)) : checkpoint(limited),
    watchCheckpoint(parts, postmaster, request.stallLimitMs ?? null, limited),
  ])
  return outcome === null || outcome === 'stalled'
}

/**
 * Watches the shutdown to its end. `watchStop` may cut it short: its result `skip-rest` asks for an immediate shutdown, and `kill` for a kill.
 * @returns false if the wait was aborted, or the server cannot be ended
 */
async function awaitShutdown(shutdown: Shutdown, before: Pick<WatchedStop, 'senders' | 'isSuspect'>): Promise<boolean> {
  const { parts, postmaster, request, signal } = shutdown
  const { sql, server, log } = parts
  if (request.mode === 'immediate') return awaitExitOrKill(shutdown, before.isSuspect)
  // A smart shutdown waits for every client, including the agent's own sessions.
  if (request.mode === 'smart') sql.close()
  let hasBegun = false
  const processes = stoppingProcesses(postmaster)
  const toTheEnd = async (limited: Shutdown): Promise<'ended' | 'wait'> => {
    hasBegun = await awaitShutdownBegin(limited)
    if (hasBegun) {
      // A PostgreSQL that another program started with systemd's notify socket may have told systemd that the service stops. This tells systemd that
      // it still runs.
      parts.notify('READY=1')
      await awaitSafePoint(limited, processes)
      await awaitShutdownCheckpoint(limited)
    }
    return (await server.waitForEnd(postmaster, limited.signal)) ? 'ended' : 'wait'
  }
  const outcome = await raceWithTimeout<'ended' | 'wait' | 'skip-rest' | 'kill'>(
    parts,
    request.limitMs,
    signal,
    (limited) => [
      toTheEnd({ ...shutdown, signal: limited }),
      watchStop(parts, { postmaster, request, ...before, processes, hasBegun: () => hasBegun }, limited),
    ],
  )
  if (outcome === 'ended' || !isRunning(parts, postmaster)) return true
  if (signal.aborted) return false
  if (outcome === 'kill') return server.kill(postmaster)
  if (outcome !== 'skip-rest')
    log.warning('PostgreSQL has not shut down in time, so the agent switches to an immediate shutdown.')
  signalProcess(postmaster.pid, 'SIGQUIT')
  return awaitExitOrKill(shutdown, before.isSuspect)
}

interface Shutdown {
  readonly parts: LifecycleParts
  readonly postmaster: Postmaster
  readonly request: RequestWithSafePoint
  readonly signal: AbortSignal
}

/**
 * Waits until the postmaster has reacted to the signal. From then on it refuses new connections. Returns false if it has exited, or the wait was
 * aborted.
 */
async function awaitShutdownBegin({ parts, postmaster, signal }: Shutdown): Promise<boolean> {
  const { clock, server } = parts
  while (!signal.aborted) {
    if (!isRunning(parts, postmaster)) return false
    // This is the status line of postmaster.pid. A missing status counts as a shutdown too.
    if (['stopping', ''].includes(server.pidFile()?.status ?? '')) return true
    await clock.sleep(POLL_MS, signal)
  }
  return false
}

/** Waits for the safe point, from which no client can write because no user session is left. */
async function awaitSafePoint(
  { parts, postmaster, request, signal }: Shutdown,
  processes: WatchedStop['processes'],
): Promise<void> {
  const { clock } = parts
  while (isRunning(parts, postmaster)) {
    if (signal.aborted) return
    if (!processes().some(({ title }) => isUserBackend(title))) break
    await clock.sleep(POLL_MS, signal)
  }
  await request.onSafePoint()
}

/**
 * Calls `onShutdownCheckpoint` as soon as the shutdown checkpoint is written. A successor can take over from then on, although the postmaster
 * still sends and archives WAL.
 */
async function awaitShutdownCheckpoint({ parts, postmaster, request, signal }: Shutdown): Promise<void> {
  const { clock, log, commands, config } = parts
  const hook = request.onShutdownCheckpoint
  if (!hook) return
  const { dataDir } = config().postgresql
  let positions: ShutdownPositions | null = null
  let pauseMs = FIRST_HOOK_PAUSE_MS
  while (!signal.aborted && isRunning(parts, postmaster)) {
    const state = await peekClusterState(dataDir)
    // A standby writes no shutdown checkpoint, so the hook is not called for it.
    if (state === 'shut down in recovery') return
    if (state === 'shut down' || state === null) {
      // The positions are read only once. The hook is then called again and again until it returns true. If the server has shut down and the
      // positions cannot be found, the hook is never called.
      const control: ControlData | null = positions ? null : await readControlData(commands, dataDir, signal)
      positions ??= await shutdownPositions(commands, dataDir, control, signal)
      if (signal.aborted) return
      if (positions) {
        try {
          if (await hook(positions)) return
        } catch (error) {
          log.error('The hook at the shutdown checkpoint failed', error)
          return
        }
      } else if (control?.clusterState === 'shut down') return
      await clock.sleep(pauseMs, signal)
      pauseMs = Math.min(2 * pauseMs, LONGEST_HOOK_PAUSE_MS)
    } else await clock.sleep(CHECKPOINT_POLL_MS, signal)
  }
}

/**
 * After SIGQUIT, waits briefly for the server's end, and then kills it. Returns false if the wait was aborted, or the kill has failed. It reads only
 * /proc, because the data disk may hang.
 */
async function awaitExitOrKill(
  { parts: { clock, server }, postmaster, request, signal }: Shutdown,
  isSuspect: boolean,
): Promise<boolean> {
  const limitMs = killAfterMs(request.mode, isSuspect)
  const ended = await withBudget(clock, limitMs, signal, (budget) => server.waitForEnd(postmaster, budget.signal))
  return ended || (!signal.aborted && server.kill(postmaster))
}

function isRunning(parts: LifecycleParts, postmaster: Postmaster): boolean {
  return parts.server.current()?.pid === postmaster.pid
}

/**
 * Wraps `onSafePoint`, the hook for the moment when no client can write any more, so that it runs only once. Its failure does not keep the server
 * from stopping.
 */
function safePointOnce({ log }: LifecycleParts, hook: (() => Promise<void>) | undefined): () => Promise<void> {
  let called: Promise<void> | undefined
  return async () => {
    called ??= hook?.().catch((error: unknown) => log.error('The hook at the safe point of the shutdown failed', error))
    await called
  }
}
