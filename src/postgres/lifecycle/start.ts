/*
 * Starts the postmaster: prepares the data directory and the configuration files, spawns `postgres` without pg_ctl, and waits until it accepts
 * connections.
 */
import type { ChildProcess } from 'node:child_process'
import { join } from 'node:path'
import { serverEnvironment } from '../../cluster/connections/child-environment.ts'
import { isStarting, type Role } from '../../cluster/instance.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { FollowRequest, LaunchRequest, StartOutcome } from '../../ports/postgres.ts'
import type { PendingRestart } from '../../ports/postgres-settings.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { spawnBelowAgent } from '../../system/priority.ts'
import type { LaunchPlan } from '../configuration/configuration-files.ts'
import { withDataDirectory } from '../configuration/files/running-server-file.ts'
import type { Context } from '../context.ts'
import { overdueStart, roleAtStart, startLimitMs } from '../core/start-role.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { dataLockDescriptors } from '../data-lock.ts'
import { errorText, exists } from '../files.ts'
import { forgetFormerPrimary, prepareStandby } from '../former-primary/prepare-standby.ts'
import { type PlannedLaunch, ReplayFailure } from '../former-primary/replay.ts'
import { signalProcess } from '../processes/process-table.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { MEMBER_VARIABLE } from '../restore-command/wrapper.ts'
import { StartLog } from '../server-log/start-log.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import type { CallbackRunner } from '../tools/callbacks.ts'
import { commandWords } from '../tools/shell-words.ts'
import { removeTrailingPlaceholders } from '../wal/passed-timelines.ts'
import { moveWalToWalDir } from '../wal/wal-place.ts'
import { removeEmptyLockFiles } from './empty-lock-files.ts'
import type { Launch } from './launch.ts'
import { removePromotionMarker } from './promotion-note.ts'

/** What the agent needs to start, stop and promote the server. */
export interface LifecycleParts extends Context {
  readonly server: WatchedServer
  readonly sql: SqlSessions
  readonly callbacks: CallbackRunner
  readonly dataDirectory: LocalDataDirectory
  readonly files: ServerFiles
}

/** The files that a server is started with. */
export interface ServerFiles {
  /** @returns `null` if the server must not or cannot start now; the log says why */
  prepareStart(role: Role, signal: AbortSignal): Promise<LaunchPlan | null>
  /** Whether the last launch had other parameters than the last server that ran. */
  hasChangedParameters(): Promise<boolean>
  /** Makes launches use the last parameters that worked, until `endFallback` is called. @returns false: there are none to fall back to */
  fallBack(role: Role, reason: string, signal: AbortSignal): Promise<boolean>
  endFallback(): void
  /** Copies the configuration files to `.backup` (spec 2.1). */
  backupConfiguration(): Promise<void>
  /** Builds and remembers the recovery settings for `upstream`, and writes the signal file (spec 2.8). */
  putRecoverySettings(upstream: Upstream | null): Promise<void>
  /** Writes postgresql.conf before a reload. */
  writeServerConfiguration(signal: AbortSignal): Promise<void>
  readonly pendingRestart: PendingRestart
  /** Whether the recovery settings of the next start name a server to stream from. */
  readonly hasUpstream: boolean
}

export interface ServerStart extends LaunchRequest {
  /** The role in which the server starts. By default the signal files in the data directory decide. */
  readonly role?: Role
  /** A custom bootstrap: the state is `starting after custom bootstrap`. */
  readonly customBootstrap?: boolean
  /** A restart sets this, because `matriarchctl restart` waits for the result, and the first failure may be chance. */
  readonly triesTwice?: boolean
  /** It is set if the start makes the server follow an upstream. */
  readonly following?: FollowRequest
  /** Called for each process that is launched. */
  readonly launched?: () => void
}

/** postmaster.pid is read at this interval while a server starts. After `FAST_POLLING_MS` it is read less often, since the recovery is a long one. */
const POLL_MS = 20
const POLL_LATER_MS = 100
const FAST_POLLING_MS = 10_000

/**
 * Launches a postmaster where none runs. It gets its own process session, so it outlives the agent. A start makes up to three attempts, and goes on
 * to the next only if the server has exited:
 * 1. It tries the configured parameters.
 * 2. It tries them again, if they have changed or the caller asks for it. One exit may be chance, or a standby may just have replayed a higher limit
 * of its primary, such as `max_connections`. This attempt is skipped if the previous start has failed too.
 * 3. It falls back to the last parameters that worked. That is part of the same start, because a leader gives up its lock after a failed start.
 * @param launch the state of this start, through which it can be cancelled
 */
export async function launchWithFallback(
  parts: LifecycleParts,
  request: ServerStart,
  launch: Launch,
  signal: AbortSignal,
): Promise<StartOutcome> {
  const { files, problems, server, clock } = parts
  const role = request.role ?? roleAtStart(await parts.dataDirectory.role(), server.role)
  server.setRole(role)
  server.setState(request.customBootstrap ? 'starting after custom bootstrap' : 'starting')
  launch.since = clock.now()
  let replayFailure: string | null = null
  const attempt = async (isRetry: boolean): Promise<StartOutcome | 'exited'> => {
    launch.isRetry = isRetry
    const launchResult = await launchServer(parts, { ...request, role }, launch, signal)
    replayFailure = launchResult instanceof ReplayFailure ? launchResult.message : null
    if (launchResult instanceof ReplayFailure) return 'exited'
    if (launchResult !== true) {
      server.setState('start failed')
      if (launchResult !== false) reportCannotStart(parts, launchResult)
      return 'failed'
    }
    request.launched?.()
    return waitUntilRunning(parts, request.timeoutMs, launch, signal)
  }
  files.endFallback()
  // If the previous start has failed (`cannot_start`), this attempt already counts as the second.
  let outcome = await attempt(problems.list.some(({ code }) => code === 'cannot_start'))
  // A second attempt is made only if the caller asks for it, or if a fallback to other parameters could follow.
  if (outcome === 'exited' && !launch.isRetry && (request.triesTwice || (await files.hasChangedParameters())))
    outcome = await attempt(true)
  if (outcome !== 'exited') return outcome
  const fatal = replayFailure ?? (await launch.log?.failure(clock, signal)) ?? null
  if (await files.fallBack(role, fatal ?? 'the agent can read no FATAL line in its log', signal)) {
    outcome = await attempt(false)
    if (!server.isAlive()) files.endFallback()
    if (outcome !== 'exited') return outcome
  }
  launch.end('start failed', fatal)
  return 'failed'
}

/** What one attempt to launch is asked for. */
type Attempt = ServerStart & { readonly role: Role }

/**
 * All that happens to the data directory before a launch, in order.
 * @returns `null`: the server must not be started, as with the marker of an unfinished rewind or copy
 */
async function prepareData(
  parts: LifecycleParts,
  { role, following, customBootstrap, timeoutMs }: Attempt,
  launch: Launch,
  signal: AbortSignal,
): Promise<LaunchPlan | null> {
  const { config, clock, server, files } = parts
  const { dataDir } = config().postgresql
  // A promotion that never happened may have left its marker, and the history files by which it meant to skip timeline IDs ("placeholders").
  await removeTrailingPlaceholders(dataDir)
  await removePromotionMarker(dataDir)
  const plan = await files.prepareStart(role, signal)
  // The attempt before may have failed on a lock file that a power failure or a full disk has left empty.
  if (plan && launch.isRetry) await removeEmptyLockFiles(parts, plan)
  await server.endOrphans()
  // This moves `pg_wal` to `postgresql.wal_dir` if it is not there yet.
  if (plan) await moveWalToWalDir(parts, signal)
  // A former primary that starts as a standby is checked first, and may have to replay its own WAL. A start as a primary, or after a custom
  // bootstrap, drops the marker for that check.
  if (role === 'primary' || customBootstrap) await forgetFormerPrimary(dataDir)
  else if (plan && (await exists(join(dataDir, 'standby.signal')))) {
    // A restart names no upstream, and keeps the one in the recovery settings.
    const hasUpstream = Boolean(following?.upstream) || files.hasUpstream
    const isGivenUp = (): boolean =>
      launch.cancelled || (timeoutMs !== null && elapsedMs(launch.since, clock.now()) > timeoutMs)
    await prepareStandby(parts, { ...serverCommand(parts, plan), isGivenUp, hasUpstream }, signal)
    // The preparation does not count against pg_ctl_timeout. It does count against a limit that the caller has set (`timeoutMs`).
    if (timeoutMs === null) launch.since = clock.now()
  }
  return plan
}

function serverCommand(
  { config, server }: LifecycleParts,
  { options }: LaunchPlan,
): Pick<PlannedLaunch, 'argv' | 'env'> {
  const { dataDir, configDir, configBaseName } = config().postgresql
  const argv = ['-D', dataDir, `--config-file=${join(configDir, `${configBaseName}.conf`)}`, ...options]
  return { argv, env: { [MEMBER_VARIABLE]: '1', ...server.envToIgnoreStalePid() } }
}

/** @returns `true`: it is launched; `false`: the start was cancelled or forbidden; else why it failed */
async function launchServer(
  parts: LifecycleParts,
  attempt: Attempt,
  launch: Launch,
  signal: AbortSignal,
): Promise<boolean | string | ReplayFailure> {
  const { config, log, commands, server, sql } = parts
  const { mayLaunch } = attempt
  const { dataDir } = config().postgresql
  let plan: LaunchPlan | null
  try {
    plan = await prepareData(parts, attempt, launch, signal)
  } catch (error) {
    if (launch.cancelled || signal.aborted) return false
    if (!(error instanceof ReplayFailure)) return errorText(error)
    log.error(`PostgreSQL cannot replay its own WAL: ${error.message}`)
    return error
  }
  const startLog = await StartLog.before(dataDir)
  launch.log = startLog
  // No await stands between these checks and the launch, so they still hold when the process exists.
  if (!plan || launch.cancelled || signal.aborted) return false
  if (mayLaunch?.() === false) {
    log.warning('PostgreSQL is not started as a primary: its lease has ended')
    return false
  }
  sql.setListening(plan)
  const { argv, env } = serverCommand(parts, plan)
  const start = (stderr: number | 'inherit'): Promise<ChildProcess | string> =>
    spawnDetached(commands.path('postgres'), argv, serverEnvironment(process.env, env), stderr, dataDir)
  const child = await startLog.attach(start)
  if (typeof child === 'string') return child
  // After a clean shutdown (0) the copy of stderr is not needed. An error (1) counts as a failed start if a standby had only just opened.
  child.once('exit', (code) => {
    if (code === 0) void startLog.discard()
    if (code === 1) void launch.reportEarlyExit()
  })
  launch.setPostmaster(server.adopt(child))
  log.info(`postmaster pid=${child.pid}`)
  if (launch.cancelled) signalProcess(child.pid as number, 'SIGQUIT')
  return true
}

/** @returns the child, or why there is none */
function spawnDetached(
  program: string,
  argv: readonly string[],
  env: Readonly<Record<string, string>>,
  stderr: number | 'inherit',
  dataDir: string,
): Promise<ChildProcess | string> {
  return new Promise((resolve) => {
    try {
      // The server inherits the agent's lock on the data directory, and `withDataDirectory` adds a descriptor of that directory.
      const inherited = ['ignore', 'inherit', stderr, ...dataLockDescriptors(dataDir)] as const
      const child = withDataDirectory(dataDir, inherited, (stdio) =>
        spawnBelowAgent(program, argv, { env, detached: true, stdio }),
      )
      child.once('error', (error) => resolve(error.message))
      child.once('spawn', () => resolve(child))
      child.unref()
    } catch (error) {
      resolve(errorText(error))
    }
  })
}

async function waitUntilRunning(
  parts: LifecycleParts,
  timeoutMs: number | null,
  launch: Launch,
  signal: AbortSignal,
): Promise<StartOutcome | 'exited'> {
  const { clock, log, server, config } = parts
  const limitMs = startLimitMs(timeoutMs, config().postgresql.pgCtlTimeoutMs)
  for (;;) {
    if (!isStarting(server.state)) return server.state === 'running' ? 'running' : 'failed'
    if (launch.cancelled || signal.aborted) return 'failed'
    if (!server.isAlive()) {
      log.error('PostgreSQL exited during its start. Look for the cause in the PostgreSQL log')
      return 'exited'
    }
    // PostgreSQL writes its status, such as `starting` or `ready`, into postmaster.pid.
    const status = server.pidFile()?.status ?? ''
    // `Lifecycle.endStartWait` sets `isWaitOver`, because a server that recovers without hot standby never gets ready by itself.
    if (status === 'ready') launch.end('running')
    else if (launch.isWaitOver) return 'starting'
    else {
      const waitedMs = elapsedMs(launch.since, clock.now())
      if (waitedMs > limitMs) {
        if (status === '')
          log.error(`PostgreSQL has written no status to postmaster.pid within ${limitMs / 1000} s of its start`)
        // Recovery may take any time. So the start fails only if the caller has set the limit or there is no status, and otherwise goes on.
        return overdueStart(timeoutMs, status !== '')
      }
      await clock.sleep(waitedMs < FAST_POLLING_MS ? POLL_MS : POLL_LATER_MS, signal)
    }
  }
}

export function reportCannotStart({ log, problems }: LifecycleParts, reason: string): void {
  log.error(`PostgreSQL cannot be started: ${reason}`)
  // The random part of a temporary file's name is removed. Otherwise each attempt would be a new problem in the DCS and in the journal.
  const stableReason = reason.replace(/\/\.([^/]+)\.[0-9a-f]{12}\.tmp/g, '/$1')
  problems.report('cannot_start', { case: 'not_launched', error: stableReason })
}

/**
 * Runs one of the user's hook scripts without additional arguments (spec postgres.md 9.4).
 * @returns its exit code; `null`: it could not be started, or was cancelled
 */
export async function runHook(
  { commands, log }: LifecycleParts,
  command: string,
  signal: AbortSignal,
): Promise<number | null> {
  const words = commandWords(`\`${command}\``, command, log)
  if (!words) return null
  const { code, failure, stderr } = await commands.run(words, { inheritOutput: true, signal })
  if (failure === 'not-started') log.error(`\`${command}\` cannot be run: ${stderr}`)
  return code
}
