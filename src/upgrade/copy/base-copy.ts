/*
 * The new cluster of a logical upgrade begins as a physical copy of the old one. This file takes that copy with pg_basebackup, and recovers it to the
 * LSN at which logical replication takes over.
 */
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type Amount, parseBaseBackupLine } from '../../cluster/reports/work-progress.ts'
import { later } from '../../cluster/time.ts'
import { appendFile, writeFile } from '../../files/write.ts'
import type { CopyServer } from '../../pg-tools/copy.ts'
import { startIsolated } from '../../pg-tools/isolation.ts'
import { printSettings } from '../../pg-tools/recovery-settings.ts'
import { runTool } from '../../pg-tools/tool.ts'
import type { Clock } from '../../ports/clock.ts'
import { type Login, loginArguments, loginEnvironment, quotedConninfo } from '../login.ts'

const DAY_MS = 86_400_000
/** A copy that fails within this time is retried, because each replica restarts soon after `upgrade prepare` to receive the new logical slots. */
const RETRY_WITHIN_MS = 30_000
const RETRY_PAUSE_MS = 2000
const SIGNAL_FILES = ['standby.signal', 'recovery.signal']

/**
 * Copies the files of a running primary or standby.
 * @returns the reason why the copy failed, or `null` on success
 */
export async function takeBaseCopy(
  from: Login,
  { binDir, dataDir }: Pick<CopyServer, 'binDir' | 'dataDir'>,
  clock: Pick<Clock, 'now' | 'sleep'>,
  signal: AbortSignal,
  onAmount?: (amount: Amount) => void,
): Promise<string | null> {
  const address = loginArguments(from)
  const argv = [join(binDir, 'pg_basebackup'), ...address, '-D', dataDir, '-X', 'stream', '-c', 'fast', '--progress']
  // pg_basebackup prints its progress to stderr. The result says whether this line was such a report.
  const onErrorLine = (line: string): boolean => {
    const amount = parseBaseBackupLine(line)
    if (amount) onAmount?.(amount)
    return amount !== null
  }
  const retryDeadline = later(clock.now(), RETRY_WITHIN_MS)
  for (;;) {
    const taken = await runTool(argv, {
      limitMs: DAY_MS,
      signal,
      env: loginEnvironment(from),
      inBackground: true,
      onErrorLine,
    })
    if (taken.kind === 'done') break
    if (signal.aborted || clock.now() >= retryDeadline) return taken.reason
    await clock.sleep(RETRY_PAUSE_MS, signal)
  }
  // With these files, a copy of a standby would go on replicating.
  for (const name of SIGNAL_FILES) await rm(join(dataDir, name), { force: true })
  await appendFile(join(dataDir, 'postgresql.auto.conf'), NO_REPLICATION + NO_WORKERS)
  return null
}

const NO_REPLICATION = `primary_conninfo = ''\nprimary_slot_name = ''\nrestore_command = ''\nsynchronous_standby_names = ''\n`
/** A background worker of an extension could change rows in the copy, which would then differ from the cluster. */
const NO_WORKERS = 'max_worker_processes = 0\n'

/**
 * Starts the copy and replicates from the primary up to an exact LSN. The copy then has everything that was committed before that LSN, and
 * nothing else.
 * @returns the reason why it did not get there, or `null` once it has been promoted there
 */
export async function recoverTo(
  position: string,
  from: Login,
  place: CopyServer,
  clock: Clock,
  signal: AbortSignal,
): Promise<string | null> {
  const { host, port, user, password, security } = from
  const keywords = Object.entries({ ...security, host, port, user, password: password ?? '' })
  const settings = {
    primary_conninfo: quotedConninfo(Object.fromEntries(keywords.filter(([, value]) => value !== ''))),
    recovery_target_lsn: position,
    recovery_target_inclusive: 'off',
    recovery_target_action: 'promote',
  }
  await appendFile(join(place.dataDir, 'postgresql.auto.conf'), printSettings(settings))
  await writeFile(join(place.dataDir, 'standby.signal'), '')
  return startIsolated(place, clock, signal)
}

/** @returns whether the directory is empty or missing, so that using it destroys no data */
export async function isEmptyOrMissing(path: string): Promise<boolean> {
  // A directory that cannot be read counts as not empty.
  const names = await readdir(path).catch((error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? [] : ['?']))
  return names.length === 0
}
