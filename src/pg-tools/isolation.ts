/*
 * A restored backup has the configuration of the live cluster. Started unchanged, its server could take the changes of the cluster's subscriptions,
 * run its scheduled jobs or write into its tablespaces. This starts such a copy without those effects.
 */

import { readdir, readFile, readlink } from 'node:fs/promises'
import { join } from 'node:path'
import { appendFile } from '../files/write.ts'
import type { Clock } from '../ports/clock.ts'
import { type CopyServer, copySettings, signalCopy, startCopy } from './copy.ts'
import { missingLibraries } from './installation.ts'
import { endPrefetch, killPrefetch } from './prefetch.ts'
import { printSettings } from './recovery-settings.ts'
import { runTool } from './tool.ts'

/** These settings keep a restored copy from doing the work of the cluster a second time. */
const NO_BACKGROUND_JOBS = {
  // A subscription would take changes out of the publisher's slot, and the cluster would never get them.
  max_logical_replication_workers: '0',
  'cron.launch_active_jobs': 'off',
}
/** The server must log in English and to stderr, because the reason for a failed start is parsed from that log. */
const READABLE_LOG = { log_destination: 'stderr', lc_messages: 'C' }
/** Matches the settings that recovery and pg_upgrade depend on: limits, the content of the WAL, and libraries with their own settings. */
const NEEDED_FOR_RECOVERY =
  /^\s*(max_(connections|prepared_transactions|locks_per_transaction|worker_processes|wal_senders|replication_slots|active_replication_origins)|wal_level|wal_log_hints|track_commit_timestamp|shared_preload_libraries|dynamic_library_path|\w+\.[\w.]+)[\s=]/i
const READ_SETTING_LIMIT_MS = 60_000

/**
 * PostgreSQL replays CREATE TABLESPACE with the original folder, so a copy could write into the files of the member on this host.
 * @param liveDir the data directory of that member, or `null` if this host has none
 * @returns the reason why the restored data must not be recovered here, or `null` if it may
 */
export async function tablespaceObstacle(restoredDir: string, liveDir: string | null): Promise<string | null> {
  if (liveDir === null) return null
  const links = (dataDir: string): Promise<readonly string[]> => readdir(join(dataDir, 'pg_tblspc')).catch(() => [])
  const restored = await links(restoredDir)
  // A tablespace that the live server has and the backup lacks was created later, so the copy would replay its creation.
  const newer = (await links(liveDir)).find((oid) => !restored.includes(oid))
  if (newer === undefined) return null
  const link = join(liveDir, 'pg_tblspc', newer)
  const folder = await readlink(link).catch(() => link)
  return `the tablespace in ${folder} is newer than the backup, and the copy could write into it. Restore on a host that is no member, with an empty directory of that name`
}

/**
 * Starts a temporary server on restored data (`startCopy`), with the overrides of this file, whatever settings came with the backup. If this program
 * exits during the recovery, the server is stopped too.
 * @returns the reason why the server did not start, or `null` once it accepts connections
 */
export async function startIsolated(place: CopyServer, clock: Clock, signal: AbortSignal): Promise<string | null> {
  const { dataDir } = place
  await addOutsideSettings(dataDir)
  // The restored file may name the data directory of the cluster. It is overridden here, because PostgreSQL reads this setting only from the
  // main file.
  await appendFile(join(dataDir, 'postgresql.conf'), `\n${printSettings({ data_directory: dataDir })}`)
  const settings = {
    ...copySettings(place),
    ...NO_BACKGROUND_JOBS,
    ...READABLE_LOG,
    ...(await installedLibraries(place, signal)),
  }
  // The other settings go into postgresql.auto.conf, because what ALTER SYSTEM has set there overrides the main file.
  await appendFile(join(dataDir, 'postgresql.auto.conf'), `\n${printSettings(settings)}`)
  const stopServer = (): void => {
    signalCopy(dataDir, 'SIGQUIT')
    killPrefetch(dataDir)
  }
  process.prependOnceListener('exit', stopServer)
  try {
    return await startCopy(place, clock, signal)
  } finally {
    process.removeListener('exit', stopServer)
    await endPrefetch(dataDir)
  }
}

/**
 * Adds the settings that recovery needs to the restored postgresql.conf. With `config_dir`, the configuration is outside the data directory, and a
 * backup has it only in the `.backup` copies that the agent makes at each start. Those copies cannot be used whole, because they include and name
 * files of the running server.
 */
async function addOutsideSettings(dataDir: string): Promise<void> {
  const read = (name: string): Promise<string> => readFile(join(dataDir, name), 'latin1').catch(() => '')
  // A postgresql.conf that the agent wrote has an include line, and then the cluster's settings are already there. One that initdb left behind
  // has no such line.
  if (/^include '/m.test(await read('postgresql.conf'))) return
  const texts = await Promise.all(['postgresql.base.conf.backup', 'postgresql.conf.backup'].map(read))
  const lines = texts.flatMap((text) => text.split('\n')).filter((line) => NEEDED_FOR_RECOVERY.test(line))
  await appendFile(join(dataDir, 'postgresql.conf'), `\n${lines.join('\n')}\n`, 'latin1')
}

/** Leaves out preloaded libraries that this host lacks, such as one for monitoring, because the server would not start otherwise. */
async function installedLibraries(
  { binDir, dataDir }: CopyServer,
  signal: AbortSignal,
): Promise<Readonly<Record<string, string>>> {
  const argv = [join(binDir, 'postgres'), '-D', dataDir, '-C', 'shared_preload_libraries']
  const answer = await runTool(argv, { limitMs: READ_SETTING_LIMIT_MS, signal })
  if (answer.kind === 'failed') return {}
  const names = answer.output.split(',').map((name) => name.trim())
  const missing = missingLibraries(binDir, names)
  if (missing.length === 0) return {}
  return { shared_preload_libraries: names.filter((name) => !missing.includes(name)).join() }
}
