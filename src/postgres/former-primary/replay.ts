/**
 * A standby regards its data as consistent at the minimum recovery point of its control file. On a crashed primary that point is wrong:
 *
 * - From a promotion to the first checkpoint it is the point of the promotion. The server would open for reads there, and would follow a timeline
 *   from the archive that forks before changes which its pages already hold.
 * - Later there is none, and PostgreSQL sets it after it has replayed `pg_wal`. But a checkpointer or background writer that works meanwhile never
 *   advances it again, so the pages get ahead of it for as long as that standby runs.
 *
 * PostgreSQL writes the right point when it replays only `pg_wal` and shuts down. That server admits no client, writes no WAL, and ends by itself,
 * also if the agent has died.
 */
import { elapsedMs } from '../../cluster/time.ts'
import { printLsn } from '../../cluster/wal/lsn.ts'
import { withScratchFolder } from '../../files/scratch.ts'
import type { Context } from '../context.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { processActivity, startingProcesses } from '../processes/process-table.ts'
import { fatalLine } from '../server-log/fatal-line.ts'
import { lastWalRecord } from '../wal/measure-wal.ts'

export interface ReplayParts extends Pick<Context, 'commands' | 'config' | 'clock' | 'log'> {
  readonly dataDirectory: LocalDataDirectory
}

/** The regular start of PostgreSQL that will follow the replay. */
export interface PlannedLaunch {
  readonly argv: readonly string[]
  readonly env: Readonly<Record<string, string>>
  /** Whether the start was cancelled or has run out of time. */
  readonly isGivenUp: () => boolean
}

/** PostgreSQL has ended with an error, which other parameters might cure. */
export class ReplayFailure extends Error {}

const POLL_MS = 200
/** These settings make the server replay only `pg_wal`, without an upstream, the archive or the user's recovery target, and log to stderr. */
const ONLY_OWN_WAL = [
  ...['', '_lsn', '_name', '_time', '_xid'].map((kind) => `recovery_target${kind}=`),
  'primary_conninfo=',
  'restore_command=',
  'recovery_target_timeline=current',
  'recovery_min_apply_delay=0',
  'archive_command=',
  'archive_cleanup_command=',
  // The interval is long because each retry to get WAL would look like progress of the replay.
  'wal_retrieve_retry_interval=1d',
  'logging_collector=off',
  'log_destination=stderr',
]
/**
 * A restore_command that shuts the server down. It is used for data without a minimum recovery point, for which PostgreSQL refuses a recovery target
 * in `pg_wal`. PostgreSQL asks the archive for a segment only after it has replayed `pg_wal` and set that point, so the command stops it at the
 * right moment.
 */
const STOP_AT_ARCHIVE =
  'restore_command=case %f in *.history) ;; *) read pid < postmaster.pid; kill -INT "$pid" ;; esac; exit 1'

/** @throws unless the minimum recovery point is at the end of the WAL afterwards, or that end cannot be known */
export async function replayOwnWal(parts: ReplayParts, launch: PlannedLaunch, signal: AbortSignal): Promise<void> {
  const { dataDirectory, log } = parts
  const minRecoveryPoint = async (): Promise<number> => (await dataDirectory.controlData(signal))?.minRecoveryLsn ?? 0
  const hasPoint = (await minRecoveryPoint()) > 0
  const last = hasPoint ? await lastWalRecord(parts, signal) : null
  signal.throwIfAborted()
  if (hasPoint && !last)
    return log.warning('The end of the WAL of this crashed primary is unknown. As a standby it may show wrong data')
  const stop = last
    ? [`recovery_target_lsn=${printLsn(last.begin)}`, 'recovery_target_inclusive=on', 'recovery_target_action=shutdown']
    : [STOP_AT_ARCHIVE]
  // A shutdown that makes a restartpoint advances the minimum recovery point only for the pages that it writes. A second run makes no
  // restartpoint, and so reaches the end.
  for (let runs = 0; (await minRecoveryPoint()) < (last?.end ?? 1); runs++) {
    if (runs === 2) throw new Error('the replay of its own WAL has not moved the minimum recovery point to the end')
    log.info('The crashed primary opens for reads when it has replayed its own WAL, in a separate start')
    await runWithoutClients(parts, launch, [...ONLY_OWN_WAL, ...stop], signal)
  }
}

/** Newer versions refuse `hot_standby=off` on a standby with a logical slot. Such a server instead listens only on a private socket. */
async function runWithoutClients(
  parts: ReplayParts,
  launch: PlannedLaunch,
  settings: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  try {
    await run(parts, launch, [...settings, 'hot_standby=off'], signal)
  } catch (error) {
    if (!(error instanceof ReplayFailure && error.message.includes('hot_standby'))) throw error
    await withScratchFolder({ prefix: 'matriarch-replay-' }, (folder) => {
      const hidden = ['hot_standby=on', 'listen_addresses=', `unix_socket_directories=${folder}`]
      return run(parts, launch, [...settings, ...hidden], signal)
    })
  }
}

/**
 * Runs `postgres` with these settings until it shuts down by itself. It is killed if the start is given up, or after `pg_ctl_timeout` without
 * progress.
 */
async function run(
  { commands, config, clock }: ReplayParts,
  { argv, env, isGivenUp }: PlannedLaunch,
  settings: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const limitMs = config().postgresql.pgCtlTimeoutMs || 60_000
  const end = new AbortController()
  const watch = async (pid: number): Promise<void> => {
    for (let seen = '', since = clock.now(); !end.signal.aborted; await clock.sleep(POLL_MS, end.signal)) {
      const now = progressOf(pid)
      if (now !== seen) [seen, since] = [now, clock.now()]
      if (signal.aborted || isGivenUp()) end.abort('was given up')
      else if (elapsedMs(since, clock.now()) > limitMs) end.abort(`made no progress for ${limitMs / 1000} s`)
    }
  }
  // The form --name=value is avoided, because a single-user recovery would take such options over from postmaster.opts.
  const args = [...argv, ...settings.flatMap((setting) => ['-c', setting])]
  const options = { env, killsTree: true, onStart: (pid: number) => void watch(pid), signal: end.signal }
  const { code, failure, stderr } = await commands.tool('postgres', args, options)
  end.abort()
  if (failure === 'cancelled') throw new Error(`the replay of its own WAL ${String(end.signal.reason)}`)
  if (code !== 0) throw new ReplayFailure(fatalLine(stderr) ?? `its replay failed: ${stderr.trim().slice(-300)}`)
}

/**
 * Returns a text that changes while the startup process works. Once that process has exited, the text follows the checkpointer instead. Other
 * processes are left out, because they wake up on timers, which would look like progress.
 */
function progressOf(postmaster: number): string {
  const { startup, checkpointer } = startingProcesses(postmaster)
  return processActivity(startup ?? checkpointer ?? postmaster)
}
